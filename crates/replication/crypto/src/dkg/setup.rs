//! The parameters of a ceremony, which all participants know before it begins.

use borsh::{BorshDeserialize, BorshSerialize};

use super::encryption::EncryptionKey;
use crate::Digest;

/// Limit for participants. The work of each grows with participants times threshold.
pub const PARTICIPANTS_MAX: usize = 256;

/// The parameters of a ceremony. n participants, of which f may be faulty, need:
/// - n = 3f+1: threshold f+1, and n-f dealings and confirmations;
/// - n = 2f+1 with attested dealings: threshold and dealings f+1.
///
/// [`crate::dkg`] explains these numbers and the consequences of others.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Setup {
    /// Identifies the ceremony: the digest of service, epoch and attempt.
    pub context: Digest,
    /// Participants that are needed to sign, 1..=`dealings` for a new key.
    pub threshold: u16,
    /// By participant, 1..=[`PARTICIPANTS_MAX`].
    pub encryption_keys: Vec<EncryptionKey>,
    /// Valid dealings that end the first phase, `threshold`..=participants for a new key.
    pub dealings: u16,
    /// How participants get good shares.
    pub assurance: Assurance,
}

/// The mechanism by which enough participants have a good share when the key exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Assurance {
    /// Participants confirm that their shares are good, or complain about bad ones. The number is that of
    /// confirmations needed to close, at most that of participants.
    Confirmed(u16),
    /// The caller accepts only dealings from trusted components, which cannot make bad ones. The ceremony is
    /// closed when the dealings are complete.
    Attested,
}

impl Setup {
    /// Checks the parameters. A ceremony with invalid ones fails at once.
    ///
    /// # Errors
    /// The first invalid parameter.
    pub fn validate(&self) -> Result<(), BadSetup> {
        self.validate_for(self.threshold)
    }

    /// As [`Setup::validate`], if `needed` dealings make up the key, as in a [`super::Resharing`].
    ///
    /// # Errors
    /// The first invalid parameter.
    pub fn validate_for(&self, needed: u16) -> Result<(), BadSetup> {
        let participants = self.encryption_keys.len();
        if !(1..=PARTICIPANTS_MAX).contains(&participants) {
            return Err(BadSetup::Participants(participants));
        }
        let Setup { threshold, dealings, .. } = *self;
        let confirmations = self.confirmations();
        let in_order = 1 <= threshold && 1 <= needed && needed <= dealings;
        let most = usize::from(threshold.max(dealings).max(confirmations));
        if !in_order || most > participants {
            return Err(BadSetup::Counts { participants, threshold, dealings, confirmations });
        }
        match (0..).zip(&self.encryption_keys).find(|(_, key)| !key.is_valid()) {
            Some((participant, _)) => Err(BadSetup::Key(participant)),
            None => Ok(()),
        }
    }

    #[must_use]
    pub fn participants(&self) -> usize {
        self.encryption_keys.len()
    }

    /// Confirmations that are needed to close.
    pub(super) fn confirmations(&self) -> u16 {
        match self.assurance {
            Assurance::Confirmed(needed) => needed,
            Assurance::Attested => 0,
        }
    }

    /// The digest to which all commands of the ceremony are bound.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest::of_value("SMRCLOUD-DKG-SETUP-V1", self)
    }
}

/// The reason why a setup is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum BadSetup {
    #[error("{0} participants; key generation is for 1 to {PARTICIPANTS_MAX}")]
    Participants(usize),
    /// The numbers contradict each other, or the key would be unusable.
    #[error(
        "threshold {threshold}, {dealings} dealings and {confirmations} confirmations do not fit \
         {participants} participants"
    )]
    Counts { participants: usize, threshold: u16, dealings: u16, confirmations: u16 },
    #[error("the encryption key of participant {0} is no point of the curve")]
    Key(u16),
}
