//! What `up` does with replicas whose replay differs; see [`crate::replays`].

use std::time::Duration;

use smr_node::operator::Client;
use tokio::time::Instant;

use super::deployment::Deployment;
use crate::diagnosis::statuses;
use crate::error::DeployError;
use crate::look::{ASK_PATIENCE, ask_all};
use crate::progress::Progress;
use crate::provider::stop_all;
use crate::refusal::Refusal;
use crate::replays::{DifferingReplay, Outlook};
use crate::replica_health::ReplicaHealth;

/// How long a replica may take to end. It has no commands to finish.
const END_TIMEOUT: Duration = Duration::from_secs(3);

impl Deployment<'_> {
    /// Restarts the replicas that differed before this deployment, because the operator may have put the old
    /// code back. Returns whether there were any.
    pub(super) async fn replay_again(&mut self, replicas: &[ReplicaHealth]) -> Result<bool, DeployError> {
        let mut has_restarted = false;
        for (index, _) in replicas.iter().enumerate().filter(|(_, of)| of.replay_differs()) {
            let handle = self.record.replicas[index].handle.clone();
            if !self.started.contains(&handle) {
                stop_all(self.provider, &[handle], END_TIMEOUT).await?;
                self.start(index).await?;
                has_restarted = true;
            }
        }
        Ok(has_restarted)
    }

    /// Reports replicas that differ, and has them continue if the operator accepts that. `since` keeps the
    /// time at which the first was seen.
    ///
    /// # Errors
    /// The service cannot continue without that acceptance.
    pub(super) async fn judge_replay(
        &mut self,
        replicas: &[ReplicaHealth],
        since: &mut Option<Instant>,
    ) -> Result<(), DeployError> {
        let Some(differing) = DifferingReplay::of(replicas) else {
            *since = None;
            return Ok(());
        };
        if since.is_none() {
            self.tell(Progress::ReplayDiffers { difference: differing.difference.clone() });
        }
        let silent = since.get_or_insert_with(Instant::now).elapsed();
        let outlook = differing.outlook(self.record.blueprint.faults.into(), replicas, silent);
        let accepts = self.options.accepts_replay || self.options.replaces_program;
        if !accepts && outlook == Outlook::Stopped {
            return Err(self.refused(Refusal::Replay(differing)));
        }
        let Some(accepted) = outlook.accepted().filter(|_| accepts) else { return Ok(()) };
        for status in statuses(replicas) {
            let Some(difference) = &status.replay_differs else { continue };
            let slot = difference.slot;
            let send = move |mut client: Client| async move { client.accept_replay(slot, accepted).await };
            // The next round repeats an order that was lost.
            ask_all(self.service, &self.record, ASK_PATIENCE, |replica| replica == status.replica, send)
                .await?;
        }
        Ok(())
    }
}
