//! The part of the record that names the second replica of a planned replacement.

use serde::{Deserialize, Serialize};
use smr_machines::Handle;
use smr_plan::Place;
use smr_wire::{ConfigurationNumber, ReplicaId};

use super::{Record, ReplicaRecord};

/// Two replicas have one number. The list in the record has the member, and this has its *partner*.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Handover {
    pub replica: ReplicaId,
    pub partner: ReplicaRecord,
    pub role: Role,
    /// Of the partner. `None` in a service without places.
    pub place: Option<Place>,
    /// The last configuration for which an order names the successor. The log may accept that order until
    /// the configuration ends.
    pub signed_for: Option<ConfigurationNumber>,
}

/// What the partner is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A successor that is to be erased: its start was interrupted, it has failed, or it is not wanted.
    Surplus,
    Successor,
    /// The previous member.
    Leaver,
}

impl Record {
    /// The handles of all replicas, and that of a partner whose start has succeeded.
    pub fn handles_with_partner(&self) -> Vec<Handle> {
        let partner = self.partner().filter(|handle| handle.agent().is_none_or(|away| !away.is_unfinished()));
        self.handles().into_iter().chain(partner.cloned()).collect()
    }

    pub fn partner(&self) -> Option<&Handle> {
        Some(&self.handover.as_ref()?.partner.handle)
    }

    /// The record with the partner in the list, and the member as its partner. Code for members thus serves
    /// the partner, too.
    pub fn swapped(&self) -> Record {
        let mut record = self.clone();
        let Some(Handover { replica, partner, place, .. }) = &mut record.handover else { return record };
        std::mem::swap(&mut record.replicas[replica.index()], partner);
        if let (replica, Some(place)) = (*replica, place.clone()) {
            record.put_at(replica, &place);
        }
        record
    }

    /// Notes a successor that is about to start with this handle.
    pub fn begin_handover(&mut self, replica: ReplicaId, handle: Handle, successor: Successor) {
        let address = || self.endpoint(replica).unwrap_or_default().to_owned();
        let interim_for = (successor == Successor::Interim).then(address);
        let (partner, place) =
            (ReplicaRecord { interim_for, ..ReplicaRecord::new(handle) }, self.next_place(replica));
        self.handover = Some(Handover { replica, partner, role: Role::Surplus, place, signed_for: None });
    }

    /// Notes a process of the partner.
    pub fn partner_started(&mut self, handle: Handle) {
        self.forget_namesake(&handle);
        let core = Some(self.needed_core());
        let Some(Handover { partner, role, .. }) = &mut self.handover else { return };
        partner.core = core;
        if partner.public.is_some() {
            partner.restarted(handle, None);
        } else {
            (partner.handle, *role) = (handle, Role::Successor);
        }
    }
}

/// Whether a successor stays.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Successor {
    Final,
    /// The leaver has the directory, the agent's name or the port that the final successor needs. So this one
    /// takes over with others, and is replaced in turn.
    Interim,
}
