//! Closes the slots that are open where a replay stops, as the later log has closed them.

use std::collections::BTreeSet;

use smr_wire::Slot;

use super::Fate;
use crate::replica::Replica;

impl Replica {
    /// Gives each open slot the fate that it has at `scout`. If the log ends before the verdict, a slot
    /// counts only if the service has `answered` from it, or from one that was open with it.
    pub(in crate::replica) fn close_as(&mut self, scout: &Replica, answered: &BTreeSet<Slot>) {
        let last_answered = scout.system.confirmation.open_slots().rfind(|slot| answered.contains(slot));
        while let Some(slot) = self.system.confirmation.first_open() {
            let fate = match scout.confirming.pending[&slot].fate {
                confirmed @ Fate::Confirmed(_) => confirmed,
                Fate::Open if Some(slot) <= last_answered => Fate::Final,
                _ => {
                    self.system.confirmation.abort();
                    return self.on_aborted();
                }
            };
            self.confirming.pending.get_mut(&slot).expect("an open slot has not ended").fate = fate;
            self.system.confirmation.close_first();
        }
    }
}
