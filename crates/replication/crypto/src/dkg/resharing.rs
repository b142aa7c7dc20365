//! New shares of a key that exists: the ceremony of key generation, in which dealers share their shares.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};

use super::ceremony::{Ceremony, Command, NoShare, Progress, Refused};
use super::encryption::DecryptionKey;
use super::origin::Origin;
use super::setup::Setup;
use crate::Digest;
use crate::threshold::{GroupKey, KeyShare};

/// A ceremony that gives the participants of its setup shares of a present key. A participant keeps its index
/// if it has a present share. [`crate::dkg`] states the properties.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Resharing {
    present: GroupKey,
    /// Participants that cannot deal.
    barred: BTreeSet<u16>,
    ceremony: Ceremony,
}

impl Resharing {
    /// A resharing of the `present` key under the rules of `setup`. Participants in `barred` have no present
    /// share, or dealt badly in an earlier attempt. It has failed already if the rules do not fit.
    #[must_use]
    pub fn new(present: GroupKey, barred: BTreeSet<u16>, setup: Setup) -> Resharing {
        let content = (setup.context, &present, &barred);
        let context = Digest::of_value("SMRCLOUD-DKG-RESHARING-V1", &content);
        let setup = Setup { context, ..setup };
        let valid = setup.validate_for(present.threshold);
        Resharing { ceremony: Ceremony::begin(setup, valid), present, barred }
    }

    /// As [`Ceremony::apply`].
    ///
    /// # Errors
    /// The reason why the command is refused.
    pub fn apply(&mut self, from: u16, command: Command) -> Result<Progress, Refused> {
        let Resharing { present, barred, ceremony } = self;
        ceremony.apply_for(&Origin::Shares { of: present, barred }, from, command)
    }

    /// As [`Ceremony::key_share`].
    ///
    /// # Errors
    /// The reason why this participant has no share.
    pub fn key_share(&self, me: u16, key: &DecryptionKey) -> Result<KeyShare, NoShare> {
        let origin = Origin::Shares { of: &self.present, barred: &self.barred };
        self.ceremony.key_share_for(&origin, me, key)
    }

    /// The ceremony, for its progress and its rules.
    #[must_use]
    pub fn ceremony(&self) -> &Ceremony {
        &self.ceremony
    }

    /// The key with the previous shares.
    #[must_use]
    pub fn present(&self) -> &GroupKey {
        &self.present
    }

    /// Whether a participant may deal.
    #[must_use]
    pub fn lets_deal(&self, participant: u16) -> bool {
        Origin::Shares { of: &self.present, barred: &self.barred }.lets_deal(participant)
    }

    /// The participants that cannot deal in the next attempt: the current ones, and the dealers that this one
    /// has proven faulty.
    #[must_use]
    pub fn barred_next(&self) -> BTreeSet<u16> {
        self.barred.iter().copied().chain(self.ceremony.excluded()).collect()
    }
}
