//! The ceremony as all participants see it: a state machine that applies the commands of an agreed order.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};

use super::complaint::{Complaint, Confirm};
use super::dealing::{BadDealing, Dealing};
use super::encryption::{DecryptionKey, Route};
use super::origin::{Origin, Part};
use super::setup::{Assurance, BadSetup, Setup};
use crate::curve::{self, Point, Scalar};
use crate::threshold::{GroupKey, KeyShare, ServiceKey, SharePublicKey};

/// One ceremony. It contains no secret, so it may be encoded, compared and sent. It is equal on all machines
/// that applied the same commands in the same order.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Ceremony {
    setup: Setup,
    stage: Stage,
    /// Valid dealings by dealer, without those of excluded dealers.
    dealings: BTreeMap<u16, Dealing>,
    excluded: BTreeMap<u16, Reason>,
    /// Participants that confirmed, each with the number of its complaints that proved nothing.
    confirmed: BTreeMap<u16, u16>,
    /// Attested dealers with a proven bad share, each with the participant that proved it first.
    broken: BTreeMap<u16, u16>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
enum Stage {
    Dealing,
    Confirming,
    Closed(Outcome),
    Failed(Failure),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Phase {
    /// More dealings are needed.
    Dealing,
    /// The dealings are fixed, and more confirmations are needed.
    Confirming,
    /// The key exists.
    Closed,
    /// The ceremony will give no key.
    Failed,
}

/// A command of a participant.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Command {
    Deal(Dealing),
    /// The participant has decrypted its share of each dealing, and complains about bad ones. With attested
    /// dealings, only complaints are sent, once the key exists.
    Confirm(Confirm),
    /// Proposes to end the ceremony with the present dealings.
    Close,
}

/// The result of a valid command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Progress {
    /// The dealing counts, and more are needed.
    Dealt,
    /// The dealing counts, and it was the last one needed. The participants can confirm now.
    DealingsComplete,
    /// The dealer has sent two different dealings, and is excluded.
    Equivocated,
    /// The confirmation counts.
    Confirmed {
        /// Dealers that its complaints exclude.
        excluded: Vec<u16>,
        /// Number of its complaints that proved nothing.
        unproven: u16,
    },
    /// The key exists.
    Closed(Outcome),
    /// Complaints about attested dealings, after the key exists.
    Broken {
        /// Dealers whose bad shares are proven now, without those known before.
        dealers: Vec<u16>,
        /// Number of complaints that proved nothing.
        unproven: u16,
    },
    /// The ceremony gives no key. A new one needs another context.
    Failed(Failure),
}

/// The result of a closed ceremony.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Outcome {
    pub group: GroupKey,
    /// Dealers whose dealings make up the key, ascending.
    pub qualified: Vec<u16>,
    /// Excluded dealers, ascending.
    pub excluded: Vec<(u16, Reason)>,
}

impl Ceremony {
    /// A ceremony under the rules of `setup`. It has failed already if [`Setup::validate`] refuses them.
    #[must_use]
    pub fn new(setup: Setup) -> Ceremony {
        let valid = setup.validate();
        Ceremony::begin(setup, valid)
    }

    pub(super) fn begin(setup: Setup, valid: Result<(), BadSetup>) -> Ceremony {
        let stage = match valid {
            Ok(()) => Stage::Dealing,
            Err(bad) => Stage::Failed(Failure::Setup(bad)),
        };
        Ceremony {
            setup,
            stage,
            dealings: BTreeMap::new(),
            excluded: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            broken: BTreeMap::new(),
        }
    }

    /// Applies the next command of the agreed order. The caller has authenticated the participant `from`.
    ///
    /// # Errors
    /// The reason why the command is refused. The ceremony has not changed then.
    pub fn apply(&mut self, from: u16, command: Command) -> Result<Progress, Refused> {
        self.apply_for(&Origin::Chance, from, command)
    }

    /// As [`Ceremony::apply`], for a key of this origin.
    pub(super) fn apply_for(
        &mut self,
        origin: &Origin<'_>,
        from: u16,
        command: Command,
    ) -> Result<Progress, Refused> {
        if usize::from(from) >= self.setup.participants() {
            return Err(Refused::NoParticipant(from));
        }
        match (self.phase(), command) {
            (Phase::Closed, Command::Confirm(confirm)) if self.setup.assurance == Assurance::Attested => {
                self.accuse(from, &confirm)
            }
            (Phase::Closed | Phase::Failed, _) => Err(Refused::Over),
            (Phase::Dealing, Command::Deal(dealing)) => self.deal(origin, from, dealing),
            (Phase::Confirming, Command::Deal(_)) => Err(Refused::Late),
            (Phase::Dealing, Command::Confirm(_) | Command::Close) => Err(Refused::Early),
            (Phase::Confirming, Command::Confirm(confirm)) => self.confirm(from, &confirm),
            (Phase::Confirming, Command::Close) => self.close(origin),
        }
    }

    fn deal(&mut self, origin: &Origin<'_>, dealer: u16, dealing: Dealing) -> Result<Progress, Refused> {
        if self.excluded.contains_key(&dealer) || !origin.lets_deal(dealer) {
            return Err(Refused::Excluded);
        }
        if self.dealings.get(&dealer) == Some(&dealing) {
            return Err(Refused::Repeated);
        }
        // Only a valid second dealing counts against its dealer. One from another ceremony is never valid.
        dealing.check(&self.setup, dealer)?;
        origin.check(dealer, &dealing)?;
        if self.dealings.contains_key(&dealer) {
            // A trusted core that was started again has forgotten its dealing. The share cannot be replaced.
            let is_excused =
                matches!(origin, Origin::Shares { .. }) && self.setup.assurance == Assurance::Attested;
            return if is_excused {
                Err(Refused::Repeated)
            } else {
                Ok(self.on_equivocation(origin, dealer))
            };
        }
        self.dealings.insert(dealer, dealing);
        if self.dealings.len() < usize::from(self.setup.dealings) {
            return Ok(Progress::Dealt);
        }
        match self.setup.assurance {
            Assurance::Confirmed(_) => {
                self.stage = Stage::Confirming;
                Ok(Progress::DealingsComplete)
            }
            Assurance::Attested => Ok(self.end(origin)),
        }
    }

    /// Excludes a dealer. Fails the ceremony if too few participants remain that could still deal.
    fn on_equivocation(&mut self, origin: &Origin<'_>, dealer: u16) -> Progress {
        self.exclude(dealer, Reason::Equivocated);
        let left = origin.dealers(&self.setup) - self.excluded.len();
        if left < usize::from(self.setup.dealings) { self.fail(left) } else { Progress::Equivocated }
    }

    fn confirm(&mut self, accuser: u16, confirm: &Confirm) -> Result<Progress, Refused> {
        let Judged { proven: excluded, unproven } = self.judge(accuser, confirm)?;
        excluded.iter().for_each(|dealer| self.exclude(*dealer, Reason::BadShare { accuser }));
        self.confirmed.insert(accuser, unproven);
        Ok(Progress::Confirmed { excluded, unproven })
    }

    /// Handles complaints about attested dealings, whose sum is already in use.
    fn accuse(&mut self, accuser: u16, confirm: &Confirm) -> Result<Progress, Refused> {
        if confirm.complaints.is_empty() {
            return Err(Refused::Over);
        }
        let Judged { proven: dealers, unproven } = self.judge(accuser, confirm)?;
        self.broken.extend(dealers.iter().map(|dealer| (*dealer, accuser)));
        self.confirmed.insert(accuser, unproven);
        Ok(Progress::Broken { dealers, unproven })
    }

    fn judge(&self, accuser: u16, confirm: &Confirm) -> Result<Judged, Refused> {
        if self.confirmed.contains_key(&accuser) {
            return Err(Refused::Repeated);
        }
        if confirm.complaints.len() > self.setup.participants() {
            return Err(Refused::TooManyComplaints(confirm.complaints.len()));
        }
        let mut judged = Judged::default();
        for complaint in &confirm.complaints {
            // A complaint about a known dealer needs no check, and does not count against the accuser.
            let dealer = complaint.dealer;
            let known = self.excluded.contains_key(&dealer) || self.broken.contains_key(&dealer);
            if known || judged.proven.contains(&dealer) {
                continue;
            }
            let dealing = self.dealings.get(&dealer);
            if dealing.is_some_and(|dealing| complaint.is_proven(&self.setup, accuser, dealing)) {
                judged.proven.push(dealer);
            } else {
                judged.unproven += 1;
            }
        }
        Ok(judged)
    }

    fn close(&mut self, origin: &Origin<'_>) -> Result<Progress, Refused> {
        let (confirmations, needed) = (self.confirmed.len(), self.setup.confirmations());
        if confirmations < usize::from(needed) {
            return Err(Refused::Unconfirmed { confirmations, needed });
        }
        if self.dealings.len() < origin.needed(&self.setup) {
            return Ok(self.fail(self.dealings.len()));
        }
        Ok(self.end(origin))
    }

    /// Closes the ceremony with the present dealings.
    fn end(&mut self, origin: &Origin<'_>) -> Progress {
        match self.outcome(origin) {
            Some(outcome) => {
                self.stage = Stage::Closed(outcome.clone());
                Progress::Closed(outcome)
            }
            None => self.fail(0),
        }
    }

    fn exclude(&mut self, dealer: u16, reason: Reason) {
        self.dealings.remove(&dealer);
        self.excluded.insert(dealer, reason);
    }

    fn fail(&mut self, dealers: usize) -> Progress {
        let failure = Failure::TooFewDealers { dealers: u16::try_from(dealers).unwrap_or(u16::MAX) };
        self.stage = Stage::Failed(failure);
        Progress::Failed(failure)
    }

    /// Combines the dealings. `None` if a dealing is invalid, which is possible only in a state that did
    /// not come from commands. Also `None` if the key is the identity, which dealers that proved
    /// their constant terms cannot cause.
    fn outcome(&self, origin: &Origin<'_>) -> Option<Outcome> {
        let mut sums = vec![Point::identity(); usize::from(self.setup.threshold)];
        let parts = origin.parts(self.dealings.keys().copied())?;
        for Part { dealer, weight } in &parts {
            let points = self.dealings[dealer].points().filter(|points| points.len() == sums.len())?;
            for (sum, point) in sums.iter_mut().zip(&points) {
                *sum = sum.plus(&weight.as_ref().map_or(*point, |weight| point.times(weight)));
            }
        }
        let constant = sums.first().filter(|sum| !sum.is_identity())?;
        let participants = 0..u16::try_from(self.setup.participants()).ok()?;
        let share_key = |participant| SharePublicKey(curve::public_share_of(&sums, participant).encode());
        Some(Outcome {
            group: GroupKey {
                threshold: self.setup.threshold,
                service_key: ServiceKey(constant.encode()),
                share_keys: participants.map(share_key).collect(),
            },
            qualified: parts.iter().map(|part| part.dealer).collect(),
            excluded: self.excluded.iter().map(|(dealer, reason)| (*dealer, *reason)).collect(),
        })
    }

    /// The confirmation of participant `me`: it decrypts its share of each dealing and complains
    /// about bad ones. It is made when the dealings are complete, or for attested dealings when
    /// `me` finds that it has no share.
    ///
    /// Deterministic. With a wrong key all shares seem bad, and the complaints prove nothing. Takes 0.3 ms
    /// for each dealing, and 70 us per coefficient.
    #[must_use]
    pub fn confirmation(&self, me: u16, key: &DecryptionKey) -> Confirm {
        let complaint = |(dealer, dealing): (&u16, &Dealing)| {
            let route = Route { setup: self.setup.digest(), dealer: *dealer, participant: me };
            match open(dealing, route, key) {
                Some(_) => None,
                None => Complaint::make(route, dealing, key),
            }
        };
        Confirm { complaints: self.dealings.iter().filter_map(complaint).collect() }
    }

    /// The share of participant `me` in the key, once the ceremony is closed. It follows from the transcript
    /// alone, so absent participants get theirs too.
    ///
    /// # Errors
    /// The reason why this participant has no share under this key.
    pub fn key_share(&self, me: u16, key: &DecryptionKey) -> Result<KeyShare, NoShare> {
        self.key_share_for(&Origin::Chance, me, key)
    }

    /// As [`Ceremony::key_share`], for a key of this origin.
    pub(super) fn key_share_for(
        &self,
        origin: &Origin<'_>,
        me: u16,
        key: &DecryptionKey,
    ) -> Result<KeyShare, NoShare> {
        if !matches!(self.stage, Stage::Closed(_)) {
            return Err(NoShare::NotClosed);
        }
        let own = self.setup.encryption_keys.get(usize::from(me)).ok_or(NoShare::NoParticipant(me))?;
        if *own != key.public() {
            return Err(NoShare::OtherKey);
        }
        let parts = origin.parts(self.dealings.keys().copied()).ok_or(NoShare::NotClosed)?;
        let (mut sum, mut dealers) = (Scalar::zero(), Vec::new());
        for Part { dealer, weight } in parts {
            let route = Route { setup: self.setup.digest(), dealer, participant: me };
            match (open(&self.dealings[&dealer], route, key), weight) {
                (Some(share), None) => sum = sum.plus(&share),
                (Some(share), Some(weight)) => sum = sum.plus_product(&weight, &share),
                (None, _) => dealers.push(dealer),
            }
        }
        if !dealers.is_empty() {
            return Err(NoShare::BadShares { dealers });
        }
        KeyShare::new(me, sum).ok_or(NoShare::Zero)
    }

    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    #[must_use]
    pub fn phase(&self) -> Phase {
        match self.stage {
            Stage::Dealing => Phase::Dealing,
            Stage::Confirming => Phase::Confirming,
            Stage::Closed(_) => Phase::Closed,
            Stage::Failed(_) => Phase::Failed,
        }
    }

    /// The outcome, once the ceremony is closed.
    #[must_use]
    pub fn closed(&self) -> Option<&Outcome> {
        match &self.stage {
            Stage::Closed(outcome) => Some(outcome),
            Stage::Dealing | Stage::Confirming | Stage::Failed(_) => None,
        }
    }

    /// Whether a correct participant proposes to close: all have confirmed, or enough have and `waited` shows
    /// that the others had time to. Waiting lets more participants make sure that their share is good.
    #[must_use]
    pub fn may_close(&self, waited: bool) -> bool {
        let confirmed = self.confirmed.len();
        let enough = confirmed >= usize::from(self.setup.confirmations());
        self.phase() == Phase::Confirming && enough && (waited || confirmed >= self.setup.participants())
    }

    /// Whether the participant has confirmed. Then every remaining dealing has a good share for it.
    #[must_use]
    pub fn has_confirmed(&self, participant: u16) -> bool {
        self.confirmed.contains_key(&participant)
    }

    /// Dealers that are proven faulty, ascending.
    pub(super) fn excluded(&self) -> impl Iterator<Item = u16> {
        self.excluded.keys().copied()
    }

    /// Attested dealers with a proven bad share, ascending, each with the participant that proved it first.
    #[must_use]
    pub fn broken(&self) -> &BTreeMap<u16, u16> {
        &self.broken
    }

    /// Participants whose complaints proved nothing, ascending, with the number of these. Such a participant
    /// is faulty, or its decryption key is not the announced one.
    #[must_use]
    pub fn unproven(&self) -> Vec<(u16, u16)> {
        self.confirmed.iter().filter(|(_, count)| **count > 0).map(|(who, count)| (*who, *count)).collect()
    }

    /// The phase and the missing participants, as text for a status line.
    #[must_use]
    pub fn progress(&self) -> String {
        match &self.stage {
            Stage::Dealing => {
                let spoke = self.dealings.keys().chain(self.excluded.keys()).copied().collect();
                let (have, needed) = (self.dealings.len(), self.setup.dealings);
                format!("key generation: {have} of {needed} dealings; {}", self.awaited(&spoke))
            }
            Stage::Confirming => {
                let (have, needed) = (self.confirmed.len(), self.setup.confirmations());
                let awaited = self.awaited(&self.confirmed.keys().copied().collect());
                format!("key generation: {have} confirmations, {needed} needed; {awaited}")
            }
            Stage::Closed(outcome) => {
                let (dealers, excluded) = (outcome.qualified.len(), outcome.excluded.len());
                let broken: Vec<String> = self.broken.keys().map(u16::to_string).collect();
                let broken = match &broken[..] {
                    [] => String::new(),
                    dealers => format!("; bad shares under attestation of: {}", dealers.join(", ")),
                };
                format!("key generation: done with {dealers} dealers, {excluded} excluded{broken}")
            }
            Stage::Failed(failure) => format!("key generation: failed, {failure}"),
        }
    }

    fn awaited(&self, spoke: &BTreeSet<u16>) -> String {
        let missing =
            (0..).take(self.setup.participants()).filter(|participant| !spoke.contains(participant));
        let missing: Vec<String> = missing.map(|participant: u16| participant.to_string()).collect();
        if missing.is_empty() {
            "nobody is missing".to_owned()
        } else {
            format!("missing: {}", missing.join(", "))
        }
    }
}

/// The result of checking complaints.
#[derive(Default)]
struct Judged {
    /// Dealers whose bad shares are proven now, without those known before.
    proven: Vec<u16>,
    /// Number of complaints that prove nothing.
    unproven: u16,
}

/// Decrypts and checks the share for the owner of `key`. `None` if the share is bad.
fn open(dealing: &Dealing, route: Route, key: &DecryptionKey) -> Option<Scalar> {
    let shared = Point::decode_key(&dealing.ephemeral.0)?.times(key.scalar());
    dealing.open(route, &shared)
}

/// The reason why a dealer is excluded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum Reason {
    /// It sent two different dealings before the dealings were complete.
    #[error("it dealt twice, differently")]
    Equivocated,
    /// A participant's share does not fit the dealer's polynomial.
    #[error("its share for participant {accuser} was bad")]
    BadShare {
        /// The participant that proved it first.
        accuser: u16,
    },
}

/// The reason why a ceremony gives no key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum Failure {
    /// More participants are faulty than the setup tolerates.
    #[error("only {dealers} usable dealers are left")]
    TooFewDealers { dealers: u16 },
    #[error(transparent)]
    Setup(BadSetup),
}

/// The reason why a command is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refused {
    #[error("there is no participant {0}")]
    NoParticipant(u16),
    #[error("the ceremony is over")]
    Over,
    /// A dealing came after the dealings were complete.
    #[error("the dealings are complete already")]
    Late,
    /// A confirmation or a close came before the dealings were complete.
    #[error("the dealings are not complete yet")]
    Early,
    #[error("this dealer is excluded")]
    Excluded,
    /// The same participant has sent this command before.
    #[error("this participant has said so before")]
    Repeated,
    #[error("not a dealing: {0}")]
    BadDealing(#[from] BadDealing),
    #[error("{0} complaints are more than there are participants")]
    TooManyComplaints(usize),
    #[error("{confirmations} confirmations, but {needed} are needed to close")]
    Unconfirmed { confirmations: usize, needed: u16 },
}

/// The reason why a participant has no share.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoShare {
    #[error("the ceremony is not closed")]
    NotClosed,
    #[error("there is no participant {0}")]
    NoParticipant(u16),
    /// The decryption key does not belong to the announced encryption key.
    #[error("the decryption key does not belong to the announced encryption key")]
    OtherKey,
    /// Shares of some dealers are bad, and the participant was too late to complain. The others can sign
    /// without it, and the next change of shares gives it a good one.
    #[error("the shares of dealers {dealers:?} are bad, and no complaint came in time")]
    BadShares { dealers: Vec<u16> },
    /// The sum of the shares is zero, which cannot sign. The probability is negligible.
    #[error("the share is zero")]
    Zero,
}
