//! Another scheduler, from the administrator's order to the host that uses it. A host keeps its scheduler, so
//! each replica restores the state with which the configuration begins into a new one.
//!
//! ```text
//!   NewScheduling --> ordered: the next configuration has the other scheduler
//!   configuration begins after slot e --Restore--> Restored: slots after e are executed by the new host
//! ```

use smr_wire::Slot;

use super::Replica;
use super::stored_snapshots::Restoring;
use crate::interface::effect::{Effect, WhichHost};
use crate::state::system::SystemState;

impl Replica {
    /// The host for a state. `usual` if the current one has the right scheduler.
    pub(super) fn host_for(&mut self, system: &SystemState, usual: WhichHost) -> WhichHost {
        let needed = &system.configurations.current().scheduling;
        if self.hosted == *needed {
            return usual;
        }
        self.hosted = needed.clone();
        WhichHost::Scheduled(needed.clone())
    }

    /// Whether another host is due while a fetched state is being installed. [`Replica::replace_host`] would
    /// lose that state, which brings its own host and configuration.
    pub(super) fn awaits_host(&self) -> bool {
        matches!(self.restoring, Some(Restoring::Keeping { .. } | Restoring::Application { .. }))
            && self.hosted != self.system.configurations.current().scheduling
    }

    /// Replaces the host if the configuration that begins after `slot` has another scheduler.
    pub(super) fn replace_host(&mut self, slot: Slot) {
        let needed = self.system.configurations.current().scheduling.clone();
        // The next program need not be able to restore this state. Its standby has the right scheduler.
        if self.hosted == needed || self.is_successor_in(&self.system) {
            return;
        }
        let image =
            self.checkpoints.image(slot).expect("a configuration begins with a state that is on disk");
        match image.read() {
            Ok((_, chunks)) => {
                self.hosted = needed.clone();
                self.restoring = Some(Restoring::Rescheduled(slot));
                self.effects.push(Effect::Restore { slot, chunks, host: WhichHost::Scheduled(needed) });
            }
            Err(why) => self.cannot_restore(why.to_string()),
        }
    }

    /// Continues with the new host. Returns false if it restored something else.
    pub(super) fn on_rescheduled(&mut self, slot: Slot, result: &Result<(), String>) -> bool {
        let is_new = |state: &mut Restoring| matches!(state, Restoring::Rescheduled(at) if *at == slot);
        if self.restoring.take_if(is_new).is_none() {
            return false;
        }
        match result {
            Ok(()) => self.admit_decided(),
            Err(why) => self.cannot_restore(why.clone()),
        }
        true
    }
}
