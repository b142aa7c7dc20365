//! The part of the record that names an unfinished restore or rescue.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_machines::Away;
use smr_plan::PlaceName;
use smr_wire::{Descriptor, ReplicaId, Slot};

use super::Record;

/// A restore or rescue that has not finished. The first record of its service has it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OpenRecovery {
    /// The digest of the command's arguments, by which a repeated command recognises its work.
    pub request: Digest,
    /// `None` for a restore.
    pub rescue: Option<OpenRescue>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct OpenRescue {
    /// Names the directory with the previous files.
    pub number: u32,
    /// The replicas whose previous stores were lost.
    pub lost: BTreeSet<ReplicaId>,
    /// `None` under the previous key.
    pub predecessor: Option<Predecessor>,
    /// A repeated command shows these again.
    pub findings: serde_json::Value,
}

/// The service that a rescue continues under a new key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Predecessor {
    pub descriptor: Descriptor,
    pub slot: Slot,
    pub reason: String,
    /// The record gets these last, because it forgets an abandoned agent when it creates one at that place.
    pub abandoned: Vec<Away>,
    pub drained: BTreeSet<PlaceName>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Key {
    /// If enough shares are left.
    #[default]
    Kept,
    New,
}

impl Record {
    pub fn open_rescue(&self) -> Option<&OpenRescue> {
        self.recovery.as_ref()?.rescue.as_ref()
    }

    pub fn is_being_restored(&self) -> bool {
        // Earlier releases did not note a recovery.
        let is_unnoted = self.has_initial_state && self.descriptor.is_none();
        self.recovery.as_ref().map_or(is_unnoted, |open| open.rescue.is_none())
    }

    pub fn end_recovery(&mut self) {
        if let Some(predecessor) = self.recovery.take().and_then(|open| open.rescue?.predecessor) {
            self.abandoned.extend(predecessor.abandoned);
            self.drained.extend(predecessor.drained);
        }
    }

    /// Whether no replica has had a process or an agent.
    pub fn is_unstarted(&self) -> bool {
        self.replicas.iter().all(|kept| kept.handle.is_unstarted())
    }

    /// Whether a rescue has yet to bring the state to a place where this record alone finds it.
    pub fn needs_previous_files(&self) -> bool {
        self.open_rescue().is_some() && (self.descriptor.is_none() || self.is_unstarted())
    }
}
