//! Cases that wait for their last reports.
//!
//! If n-f reports differ, the missing ones can still make f+1 equal. Their authors may have crashed, so the
//! wait is limited. It ends with an ordered [`Overdue`]:
//!
//! - [`WAIT_MS`] of agreed time after the (n-f)th report;
//! - earlier if f+1 replicas say that the log is filling up. No checkpoint becomes stable while results
//!   differ, and a full log could not order the decision any more.
//!
//! A replica whose replay differs reports nothing. Under crash faults, a peer that has the results of its
//! stored digests reports for it, with [`Reason::Witnessed`].

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Group;
use smr_wire::{ReplicaId, Slot, Timestamp};

use super::CommandRun;

/// How long a case waits for its last reports, in ms of agreed time.
pub const WAIT_MS: u64 = 5_000;

/// The ordered request of a replica to decide cases without their last reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Overdue {
    /// The last slot that the author knows. The request does not apply to later commands.
    pub end: Slot,
    pub reason: Reason,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Reason {
    /// The author has waited for [`WAIT_MS`]. Only the agreed time counts.
    Timeout,
    /// The author's log is three quarters full.
    LogFills,
    /// The silent `witness` had the author's results in `block`, so the author's reports count for both.
    Witnessed { witness: ReplicaId, block: Slot },
}

/// Part of the replicated state from [`crate::Version::V0_3_0`] on.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Waits(BTreeMap<CommandRun, Wait>);

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Wait {
    /// Agreed time of the (n-f)th report.
    since: Timestamp,
    /// Replicas whose log is three quarters full.
    filling: BTreeSet<ReplicaId>,
}

impl Waits {
    /// The commands whose cases wait, oldest first.
    pub fn runs(&self) -> impl Iterator<Item = &CommandRun> {
        self.0.keys()
    }

    /// The oldest command for which `replica` has not said that its log fills.
    pub fn first_without(&self, replica: ReplicaId) -> Option<&CommandRun> {
        self.0.iter().find(|(_, wait)| !wait.filling.contains(&replica)).map(|(run, _)| run)
    }

    pub(super) fn contains(&self, run: &CommandRun) -> bool {
        self.0.contains_key(run)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// A wait that has begun keeps its time.
    pub(super) fn begin(&mut self, run: &CommandRun, now: Timestamp) {
        self.0.entry(run.clone()).or_insert(Wait { since: now, filling: BTreeSet::new() });
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&CommandRun) -> bool) {
        self.0.retain(|run, _| keeps(run));
    }

    /// Counts the request of `author`. Returns the commands whose cases wait no longer.
    pub(super) fn due(
        &mut self,
        author: ReplicaId,
        Overdue { end, reason }: Overdue,
        now: Timestamp,
        group: &Group,
    ) -> Vec<CommandRun> {
        let mut due = Vec::new();
        for (run, wait) in self.0.iter_mut().filter(|(run, _)| run.block <= end) {
            wait.filling.extend((reason == Reason::LogFills).then_some(author));
            if now.since(wait.since) >= WAIT_MS || wait.filling.len() >= group.one_correct() {
                due.push(run.clone());
            }
        }
        due
    }
}
