//! How far `up` has come in replacing outdated agents.

use std::collections::BTreeSet;

use smr_records::error::DeployError;
use smr_wire::ReplicaId;

use super::Recovery;
use super::news::Progress;
use super::step::Step;

#[derive(Default)]
pub(super) struct Renewal {
    /// Each start of a replica replaces its outdated agent.
    pub(super) outdated: BTreeSet<ReplicaId>,
    /// The replica that has restarted last, until it works.
    pub(super) returning: Option<ReplicaId>,
    pub(super) has_failed: bool,
}

impl Renewal {
    /// Ends the renewal, but not `up`. A failed `up` would stop the replicas that it has started.
    pub(super) fn failed(&mut self, step: &Step, error: &DeployError) -> Recovery {
        self.has_failed = true;
        let why = error.to_string();
        Recovery::Continue(
            step.replica().map(|replica| Progress::NotStarted { replica: replica.index(), why }.into()),
        )
    }
}
