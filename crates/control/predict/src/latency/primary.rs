//! The walk for any replica as the primary. Running replicas compare the results.

use smr_consensus::profile::Profile;

use super::{Answering, Group, Pace, Proposers};

impl Group {
    /// Whether one replica proposes all slots, so that its place matters.
    #[must_use]
    pub fn has_primary(protocol: &Profile) -> bool {
        Proposers::of(protocol) == Some(Proposers::Primary)
    }

    /// For each contact, the delays from a write to its reply under this `primary`.
    #[must_use]
    pub fn by_contact_ms(&self, primary: usize, answering: Answering) -> Vec<f64> {
        let pace = Pace { window_slots: self.window_slots(), load_per_s: 0.0, local_ms: 0.0, answering };
        let mut renumbered = self.clone();
        renumbered.delays_ms.swap(0, primary);
        renumbered.delays_ms.iter_mut().for_each(|delays_ms| delays_ms.swap(0, primary));
        let mut times_ms = renumbered.with_primary_ms(&pace);
        times_ms.swap(0, primary);
        times_ms
    }
}
