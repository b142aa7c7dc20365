//! New shares of the same key, for the same participants and for others.

use super::*;
use crate::threshold::{GroupKey, SignatureShare};

/// The shares of a key, after its generation or a resharing.
struct Held {
    group: GroupKey,
    shares: Vec<KeyShare>,
}

impl Held {
    fn first(cast: &Cast) -> Held {
        let dealers = cast.everyone().into_iter().take(cast.setup.dealings.into());
        let mut ceremony = cast.dealt(dealers.map(|dealer| (dealer, cast.dealing(dealer))));
        let group = cast.finish(&mut ceremony, &cast.everyone()).group;
        Held { group, shares: cast.everyone().iter().map(|me| cast.share(&ceremony, *me).unwrap()).collect() }
    }

    fn signs(&self, signers: &[usize]) -> Vec<(u16, SignatureShare)> {
        signers.iter().map(|me| (self.shares[*me].index(), self.shares[*me].sign(&statement()))).collect()
    }

    fn signature(&self, signers: &[usize]) -> Option<ServiceSignature> {
        self.group
            .combine_verified(&statement(), &self.signs(signers))
            .ok()
            .map(|combined| combined.signature)
    }

    /// A resharing for the participants of `cast`, of which `barred` have no present share.
    fn resharing(&self, cast: &Cast, barred: &[u16]) -> Resharing {
        let setup = Setup { dealings: self.group.threshold, ..cast.setup.clone() };
        Resharing::new(self.group.clone(), barred.iter().copied().collect(), setup)
    }

    fn dealing(&self, resharing: &Resharing, dealer: u16) -> Dealing {
        let share = &self.shares[usize::from(dealer)];
        Dealing::of_share(resharing.ceremony().setup(), share, &seed(3, dealer))
    }
}

fn statement() -> Digest {
    Digest::of("TEST", &[b"signed in both"])
}

/// Lets `dealers` deal and all participants confirm.
fn reshare(held: &Held, cast: &Cast, barred: &[u16], dealers: &[u16]) -> Held {
    let mut resharing = held.resharing(cast, barred);
    for dealer in dealers {
        resharing.apply(*dealer, Command::Deal(held.dealing(&resharing, *dealer))).unwrap();
    }
    if cast.setup.assurance != Assurance::Attested {
        for me in cast.everyone() {
            let confirm = resharing.ceremony().confirmation(me, &cast.keys[usize::from(me)]);
            assert!(confirm.complaints.is_empty());
            resharing.apply(me, Command::Confirm(confirm)).unwrap();
        }
        resharing.apply(0, Command::Close).unwrap();
    }
    let group = resharing.ceremony().closed().expect("it closed").group.clone();
    let shares = cast.keys.iter().zip(0..).map(|(key, me)| resharing.key_share(me, key).unwrap());
    Held { group, shares: shares.collect() }
}

#[test]
fn the_key_and_its_signatures_stay_the_same_for_more_fewer_and_other_participants() {
    let first = Held::first(&Cast::new(1));
    let signature = first.signature(&[0, 3]).unwrap();
    let seven = reshare(&first, &Cast::new(2), &[2, 4, 5, 6], &[3, 1]);
    assert_eq!((seven.group.threshold, seven.group.service_key), (3, first.group.service_key));
    let again = reshare(&seven, &Cast::new(2), &[], &[6, 0, 5]);
    let four = reshare(&again, &Cast::new(1), &[], &[0, 1, 3]);
    for (held, signers) in [(&seven, &[6, 4, 2][..]), (&again, &[0, 1, 2]), (&four, &[2, 3])] {
        assert_eq!(held.signature(signers), Some(signature));
        for share in &held.shares {
            assert_eq!(held.group.share_keys[usize::from(share.index())], share.public());
        }
    }
}

#[test]
fn trusted_cores_reshare_without_confirmations() {
    let first = Held::first(&Cast::new(1));
    let three = reshare(&first, &Cast::attested(1), &[], &[0, 2]);
    let five = reshare(&three, &Cast::attested(2), &[1, 3, 4], &[2, 0]);
    assert_eq!(five.signature(&[1, 3, 4]), first.signature(&[0, 1]));
}

#[test]
fn fewer_old_shares_than_their_threshold_cannot_sign_with_new_ones() {
    let first = Held::first(&Cast::new(2));
    let new = reshare(&first, &Cast::new(2), &[], &[0, 1, 2]);
    let expected = first.signature(&[0, 1, 2]).unwrap();
    // The shares of f faulty participants before the change, and of f others after it.
    let (old_signs, new_signs) = (first.signs(&[0, 1]), new.signs(&[5, 6]));
    let mixed: Vec<_> = old_signs.iter().chain(&new_signs).copied().collect();
    assert!(mixed.len() > usize::from(first.group.threshold));
    for some in [[0, 1, 2], [0, 1, 3], [0, 2, 3], [1, 2, 3]].map(|places| places.map(|place| mixed[place])) {
        for group in [&first.group, &new.group] {
            assert_ne!(group.combine(&some).unwrap(), expected);
            assert!(group.combine_verified(&statement(), &some).is_err());
        }
    }
}

#[test]
fn a_dealer_shares_only_its_own_share() {
    let (cast, first) = (Cast::new(1), Held::first(&Cast::new(1)));
    let mut resharing = first.resharing(&cast, &[3]);
    let setup = resharing.ceremony().setup().clone();
    let other = Dealing::make(&setup, 1, &seed(3, 1));
    let refused = resharing.apply(1, Command::Deal(other));
    assert_eq!(refused, Err(Refused::BadDealing(BadDealing::OtherShare)));
    let barred = first.dealing(&resharing, 3);
    assert_eq!(resharing.apply(3, Command::Deal(barred)), Err(Refused::Excluded));
}

#[test]
fn a_dealer_with_bad_shares_costs_one_attempt() {
    let (cast, first) = (Cast::new(1), Held::first(&Cast::new(1)));
    let mut resharing = first.resharing(&cast, &[]);
    let mut bad = first.dealing(&resharing, 2);
    bad.shares[0][31] ^= 1;
    for (dealer, dealing) in [(2, bad), (1, first.dealing(&resharing, 1))] {
        resharing.apply(dealer, Command::Deal(dealing)).unwrap();
    }
    for me in [0, 1, 3] {
        let confirm = resharing.ceremony().confirmation(me, &cast.keys[usize::from(me)]);
        resharing.apply(me, Command::Confirm(confirm)).unwrap();
    }
    let failure = Failure::TooFewDealers { dealers: 1 };
    assert_eq!(resharing.apply(0, Command::Close), Ok(Progress::Failed(failure)));
    assert_eq!(resharing.barred_next(), [2].into());
    let next = reshare(&first, &cast, &[2], &[3, 0]);
    assert_eq!(next.signature(&[2, 3]), first.signature(&[0, 1]));
}

#[test]
fn a_resharing_by_rules_that_do_not_fit_fails_at_once() {
    let (cast, first) = (Cast::new(2), Held::first(&Cast::new(2)));
    let setup = Setup { dealings: first.group.threshold - 1, ..cast.setup.clone() };
    let resharing = Resharing::new(first.group.clone(), [].into(), setup);
    assert_eq!(resharing.ceremony().phase(), Phase::Failed);
}
