//! Whether a successor can run beside its leaver.

use smr_machines::machine::Seen;
use smr_node::Cause;
use smr_records::endpoints::{is_local, port_for};
use smr_records::record::handover::{Handover, Successor};
use smr_wire::ReplicaId;

use crate::planner::round::Round;

/// A store takes about so many times its state: two snapshots, their replaced chunks, and the next one.
const STORE_FACTOR: u64 = 3;

impl Round<'_> {
    /// Not for a pod: it has its own volume, and the cluster decides whether a node has room.
    pub(super) fn stays_on_machine(&self, replica: ReplicaId) -> bool {
        let (from, to) = (self.record.blueprint.place_of(replica.index()), self.record.next_place(replica));
        from.zip(to).is_none_or(|(from, to)| from.kind == to.kind && to.cluster().is_none())
    }

    pub(super) fn kind_of_successor(&self, replica: ReplicaId) -> Successor {
        let (from, to) = (self.record.blueprint.place_of(replica.index()), self.record.next_place(replica));
        let collides = is_local(from) && is_local(to.as_ref())
            || from.zip(to.as_ref()).is_some_and(|(from, to)| from.kind.shares_agents_with(&to.kind))
            || self.record.endpoint(replica).and_then(|endpoint| port_for(endpoint, to.as_ref())).is_some();
        let is_interim = self.record.replicas[replica.index()].is_interim();
        if collides && !is_interim { Successor::Interim } else { Successor::Final }
    }

    /// What the machine of a member lacks for a successor beside it.
    pub(super) fn lack_of_room(&self, replica: ReplicaId) -> Option<&'static str> {
        let place = self.record.blueprint.place_of(replica.index());
        if !self.stays_on_machine(replica) {
            return None;
        }
        let state_bytes = self.reports().reached(|status| status.state_bytes).flatten()?;
        if self.inventory.machines[replica.index()].free_bytes / STORE_FACTOR < state_bytes {
            return Some("its disk has less free space than three times the state");
        }
        let memory = self.replicas[replica.index()].status()?.memory?;
        // The successor gets a limit of its own.
        let is_of_machine = place.and_then(|it| it.memory_bytes).is_none_or(|own| memory.limit_bytes < own);
        (is_of_machine && memory.limit_bytes / 2 < memory.used_bytes)
            .then_some("its machine has too little free memory")
    }
}

/// What its machine lacks, according to the exit of a successor.
pub(super) fn lack_by_exit(handover: &Handover, machine: &Seen) -> Option<&'static str> {
    match machine.exit_report.as_ref()?.cause {
        Cause::DiskFull => Some("the successor has filled the disk"),
        Cause::Killed { .. } if handover.partner.restarts > 1 => {
            Some("the successor is killed again and again, as by a lack of memory")
        }
        _ => None,
    }
}
