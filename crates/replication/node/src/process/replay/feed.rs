//! The slots that a replay gets from the administrator while it runs.

use smr_crypto::Digest;
use smr_replica::ended::EndedSlot;
use smr_replica::system::SystemState;
use smr_replica::{Replica, Snapshot};
use smr_wire::ConfigurationNumber;

use super::Failure;
use super::conversation::{Call, Conversation, Mandate};

/// The source of a run that has no draft.
pub(super) struct Feed {
    pub(super) administrator: Conversation,
    pub(super) mandate: Mandate,
    pub(super) configuration: ConfigurationNumber,
    pub(super) has_ended: bool,
    /// That of the last checkpoint, with which another program would begin.
    pub(super) state: Snapshot,
}

impl Feed {
    pub(super) fn supply(&mut self, replica: &mut Replica) -> Result<(), Failure> {
        while !self.has_ended && replica.wants_slots() {
            self.administrator.send(&Call::Slots)?;
            let slots: Vec<EndedSlot> = self.administrator.receive()?;
            self.has_ended = slots.is_empty();
            replica.supply(slots);
        }
        Ok(())
    }

    /// Whether another process has to continue from the checkpoint with this state.
    pub(super) fn stops_with(&self, system: &SystemState) -> bool {
        self.mandate == Mandate::Replacement || system.configurations.number() != self.configuration
    }

    pub(super) fn pass(&mut self, system: &SystemState, state: Snapshot) -> Result<(), Failure> {
        self.state = state;
        Ok(self.administrator.send(&Call::Passed(system.slot, system.time))?)
    }

    pub(super) fn fetch(&mut self, builds: &[Digest]) -> Result<(), Failure> {
        self.administrator.send(&Call::Program(builds.to_vec()))?;
        self.administrator.receive::<Digest>()?;
        Ok(())
    }
}
