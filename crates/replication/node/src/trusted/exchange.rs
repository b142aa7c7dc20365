//! The packets between a replica and the process of its trusted core. A packet contains one value in
//! canonical encoding. The socket pair keeps packets separate and in order, so they need no length and no
//! number.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Group;
use smr_consensus::trusted_core::{Attempt, AttestedDealing, Operation, Refusal, SoftwareCore};
use smr_crypto::dkg::DealingSeed;
use smr_crypto::{IdentityKey, PublicKey, Signature};
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId};

use super::precautions::Precautions;
use crate::dir::identity::{IdentityError, fresh_seed};

/// Maximum size of a packet in bytes. The largest ones contain the precautions, or a dealing for the largest
/// group. A vote for the maximum number of slots has less than 1 KiB.
pub const PACKET_BYTES_MAX: usize = 4096;

/// Maximum size of the window, as in [`smr_consensus::config`]. The core keeps a register for each slot.
pub const WINDOW_SLOTS_MAX: u64 = 1024;

/// Requests to a trusted core.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Ask {
    /// Make a key. Must come first, and only once.
    Begin,
    /// Accept this place. Only once.
    Join(CoreContext),
    /// Update the registers for this operation and sign it.
    Attest(Operation),
    /// Make and sign a dealing for key generation.
    Deal(Box<Attempt>),
}

/// Answers of a trusted core, one for each request.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Said {
    Born {
        /// Verifies the core's signatures.
        key: PublicKey,
        precautions: Precautions,
    },
    Joined,
    /// The signature, or why the registers do not allow the operation.
    Attested(Result<Signature, Refusal>),
    /// The request was invalid and had no effect.
    Refused(Misuse),
    /// The dealing, or why the core refuses it.
    Dealt(Result<Box<AttestedDealing>, Refusal>),
}

/// Why a request is rejected before the registers are checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Misuse {
    /// The packet does not decode.
    Garbage,
    /// The core already has a key or a place.
    Again,
    /// The core has no key or no place yet.
    Early,
    /// The window has no slots, or too many.
    Window,
}

/// The place of a trusted core: the context in which all its signatures hold.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct CoreContext {
    pub service: ServiceId,
    /// The configuration.
    pub configuration: ConfigurationNumber,
    pub window_slots: u64,
    pub replica: ReplicaId,
}

impl CoreContext {
    /// The place of a member of `group`.
    #[must_use]
    pub fn of(group: &Group, window_slots: u64, replica: ReplicaId) -> CoreContext {
        CoreContext { service: group.service, configuration: group.configuration, window_slots, replica }
    }

    /// Whether the size of the window is valid.
    #[must_use]
    pub fn is_possible(&self) -> bool {
        (1..=WINDOW_SLOTS_MAX).contains(&self.window_slots)
    }

    /// Empty registers for this place.
    pub(super) fn core(&self, secrets: CoreSecrets) -> SoftwareCore {
        // Only these fields are part of the signed statements. A core verifies no messages, so it needs no
        // keys of peers.
        let group = Group {
            service: self.service,
            configuration: self.configuration,
            model: FaultModel::Hybrid,
            faults: 0,
            keys: Vec::new(),
            incarnations: Vec::new(),
            opening: None,
        };
        SoftwareCore::new(Arc::new(group), self.window_slots, self.replica, secrets.key, secrets.seed)
    }
}

/// The secrets of a trusted core. They are new in each run and never stored.
#[derive(Clone)]
pub(super) struct CoreSecrets {
    pub(super) key: Arc<IdentityKey>,
    /// Derives the dealings.
    pub(super) seed: DealingSeed,
}

impl CoreSecrets {
    pub(super) fn draw() -> Result<CoreSecrets, IdentityError> {
        let key = Arc::new(IdentityKey::from_seed(&*fresh_seed()?));
        Ok(CoreSecrets { key, seed: DealingSeed(*fresh_seed()?) })
    }
}
