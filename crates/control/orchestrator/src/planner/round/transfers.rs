//! Follows state transfers, so that a command waits for as long as one makes progress.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_wire::ReplicaId;

use super::Round;
use crate::planner::news::Progress;
use crate::planner::wait::Wait;

/// Only a new highest percentage is progress. So neither a liar nor a transfer that starts over prolongs a
/// wait for ever.
#[derive(Default)]
pub(in crate::planner) struct Transfers {
    wait: Option<Wait>,
    /// By replica, and by the number of its earlier copies.
    percent: BTreeMap<(ReplicaId, u32), u64>,
    advanced: Duration,
}

impl Transfers {
    /// Returns the percentage if it has reached another tenth.
    fn note(&mut self, transfer: (ReplicaId, u32), (done, all): (u32, u32), now: Duration) -> Option<u64> {
        let percent = u64::from(done.min(all)) * 100 / u64::from(all.max(1));
        let highest =
            Some(self.percent.entry(transfer).or_default()).filter(|highest| **highest < percent)?;
        self.advanced = now;
        (std::mem::replace(highest, percent) / 10 < percent / 10).then_some(percent)
    }
}

impl Round<'_> {
    /// Reports the progress of transfers. Returns for how long none has made any during this wait.
    pub(in crate::planner) fn watch_transfers(&mut self, wait: &Wait) -> Duration {
        let now = self.now.elapsed;
        if self.memory.transfers.wait.as_ref() != Some(wait) {
            self.memory.transfers = Transfers { wait: Some(wait.clone()), ..Transfers::default() };
        }
        for health in self.replicas.iter().chain(self.inventory.partner.as_ref().map(|it| &it.health)) {
            let (replica, (copies, _)) = (health.replica, health.vitals.inherited.progress());
            if let Some(fetched) = health.status().and_then(|status| status.fetched)
                && let Some(percent) = self.memory.transfers.note((replica, copies), fetched, now)
                && copies == 0
            {
                self.report(Progress::Fetching { replica, percent });
            }
        }
        now.saturating_sub(self.memory.transfers.advanced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_that_starts_over_makes_no_progress() {
        let mut transfers = Transfers::default();
        let seen = [(1, 30), (2, 34), (3, 0), (4, 34), (5, 900), (6, 999)].map(|(second, done)| {
            let reported = transfers.note((ReplicaId(0), 0), (done, 200), Duration::from_secs(second));
            (reported, transfers.advanced.as_secs())
        });
        assert_eq!(seen, [(Some(15), 1), (None, 2), (None, 2), (None, 2), (Some(100), 5), (None, 5)]);
    }
}
