//! Closes the slots that are open where a replay stops, as the later log has closed them.

use smr_wire::Slot;

use super::{Confirming, Fate};

impl Confirming {
    /// Gives an open slot the fate that it has in `scout`. Returns false if it has to be aborted.
    pub(crate) fn adopt_fate(&mut self, slot: Slot, scout: &Confirming, last_answered: Option<Slot>) -> bool {
        let fate = match scout.pending[&slot].fate {
            confirmed @ Fate::Confirmed(_) => confirmed,
            Fate::Open if Some(slot) <= last_answered => Fate::Final,
            _ => return false,
        };
        self.pending.get_mut(&slot).expect("an open slot has not ended").fate = fate;
        true
    }
}
