//! Invalid dealings of the service key, and manipulations by a host whose trusted core deals.

use smr_consensus::trusted_core::{Attempt, AttestedDealing, Refusal};
use smr_crypto::dkg::{Dealing, EncryptionKey, Setup};

use super::floods::entries_of;
use super::*;

/// The action of a compromised host when its trusted core should deal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trick {
    Withhold,
    /// Changes a share, and presents the attestation of the original dealing.
    AlterAShare,
    /// Makes an invalid dealing, and presents the attestation of the core's dealing.
    DealByItself,
    /// Makes an invalid dealing, and attests it with its identity key.
    AttestByItself,
    /// Replaces all encryption keys by its own, so that it could read all shares and compute the polynomial.
    DealToItself,
    /// Asks the core to deal for the next attempt, and presents that dealing in this one.
    AnotherAttempt,
    /// Waits for the dealing of another core, and presents it as its own.
    Borrow,
}

const TRICKS: &[Trick] = &[
    Trick::Withhold,
    Trick::AlterAShare,
    Trick::DealByItself,
    Trick::AttestByItself,
    Trick::DealToItself,
    Trick::AnotherAttempt,
    Trick::Borrow,
];

impl Adversary {
    /// The answers of the trusted core that the replica receives.
    pub(crate) fn deal(
        &mut self,
        attempt: &Attempt,
        core: &mut SoftwareCore,
    ) -> Vec<Result<AttestedDealing, Refusal>> {
        if self.misdeed != Misdeed::DealBadShares {
            return vec![core.deal(attempt)];
        }
        let me = self.local.me;
        match *self.rng.pick(TRICKS) {
            Trick::Withhold => Vec::new(),
            Trick::AlterAShare => {
                let alter = |mut dealt: AttestedDealing| {
                    spoil(&mut dealt.dealing, me);
                    dealt
                };
                vec![core.deal(attempt).map(alter)]
            }
            Trick::DealByItself => {
                let dealing = self.own_dealing(attempt);
                vec![core.deal(attempt).map(|dealt| AttestedDealing { dealing, ..dealt })]
            }
            Trick::AttestByItself => {
                let dealing = self.own_dealing(attempt);
                let attestation = self.local.sign(&Digest::of_value("SMRCLOUD-CORE-DEAL-V1", &dealing));
                vec![Ok(AttestedDealing { attempt: attempt.number, dealing, attestation })]
            }
            Trick::DealToItself => {
                let setup = &attempt.setup;
                let own: EncryptionKey = setup.encryption_keys[me.index()];
                let encryption_keys = vec![own; setup.participants()];
                let setup = Setup { encryption_keys, ..setup.clone() };
                vec![core.deal(&Attempt { setup, ..attempt.clone() })]
            }
            Trick::AnotherAttempt => {
                let next = Attempt { number: attempt.number + 1, ..attempt.clone() };
                let of_this = |dealt| AttestedDealing { attempt: attempt.number, ..dealt };
                // The second answer is a refusal, because the core has dealt already.
                vec![core.deal(&next).map(of_this), core.deal(attempt)]
            }
            Trick::Borrow => {
                self.borrows = true;
                Vec::new()
            }
        }
    }

    fn own_dealing(&mut self, attempt: &Attempt) -> Dealing {
        let mut dealing = Dealing::make(&attempt.setup, self.local.me.0, &self.rng.bytes32());
        spoil(&mut dealing, self.local.me);
        dealing
    }

    /// The first dealing of another core in `message`, if the replica waits for one.
    pub(crate) fn overhear(&mut self, message: &Message) -> Option<Box<AttestedDealing>> {
        if !self.borrows {
            return None;
        }
        let dealt = entries_of(message).iter().find_map(|entry| {
            let EntryBody::System(SystemEntry { payload, .. }) = entry.body() else { return None };
            match smr_wire::decode(payload, payload.len()) {
                Ok(SystemCommand::Attested(dealt)) => Some(dealt),
                _ => None,
            }
        });
        self.borrows &= dealt.is_none();
        dealt
    }

    /// Damages its own dealing in any message, if no trusted core deals.
    pub(super) fn spoil(&mut self, message: Message) -> Message {
        let Message::Consensus(Ordering::Pbft(message)) = message else { return message };
        let altered = match message {
            pbft::Message::SyncMessage(SyncMessage::Forward(entries)) => pbft::Message::SyncMessage(
                SyncMessage::Forward(entries.into_iter().map(|entry| self.spoil_entry(entry)).collect()),
            ),
            pbft::Message::Proposal { view, slot, batch, .. } => {
                let entries = batch.entries().iter().map(|entry| self.spoil_entry(entry.clone())).collect();
                self.propose(view, slot, Batch::new(batch.time(), entries))
            }
            other => other,
        };
        Message::Consensus(Ordering::Pbft(altered))
    }

    pub(super) fn spoil_entry(&self, entry: Entry) -> Entry {
        let EntryBody::System(SystemEntry { author, payload, .. }) = entry.body() else { return entry };
        if *author != self.local.me {
            return entry;
        }
        let Ok(mut command) = smr_wire::decode(payload, payload.len()) else { return entry };
        let dealing = match &mut command {
            SystemCommand::Ceremony { command, .. } => match &mut **command {
                dkg::Command::Deal(dealing) => dealing,
                _ => return entry,
            },
            SystemCommand::Attested(dealt) => &mut dealt.dealing,
            _ => return entry,
        };
        spoil(dealing, *author);
        Entry::new(EntryBody::System(SystemEntry::sign(&self.local, smr_wire::encode(&command))))
    }
}

/// Damages the share for another replica, which must then complain.
fn spoil(dealing: &mut Dealing, dealer: ReplicaId) {
    let victim = (dealer.index() + 1) % dealing.shares.len();
    dealing.shares[victim][0] ^= 1;
}
