//! Ends the wait of a release for a checkpoint that cannot form.

use std::time::Duration;

use smr_plan::Blueprint;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_replica::vitals::RiskKind;
use smr_wire::client::FaultModel;
use tokio::time::sleep;

use super::administrator::Administrator;
use crate::inventory::collection::look;
use crate::inventory::risks::Risk;
use crate::inventory::stalls::common_state;

/// Most checkpoints form before the first look.
const LOOK: Duration = Duration::from_secs(1);

impl Administrator<'_> {
    /// Awaits a `checkpoint`, unless the replicas report different states first.
    pub(super) async fn unless_states_differ<T>(
        &self,
        record: &Record,
        checkpoint: impl Future<Output = T>,
    ) -> Result<T, DeployError> {
        tokio::select! {
            result = checkpoint => Ok(result),
            error = self.differing_states(record) => Err(error),
        }
    }

    async fn differing_states(&self, record: &Record) -> DeployError {
        loop {
            sleep(LOOK).await;
            if let Ok(replicas) = look(self.service, record, self.provider, self.ask_timeout).await
                && !adopts_by_itself(&record.blueprint)
                && Risk::all(&record.blueprint, &replicas).iter().any(|it| it.kind == RiskKind::StatesDiffer)
            {
                return DeployError::StatesDiffer { cure: common_state(&record.blueprint, &replicas) };
            }
        }
    }
}

fn adopts_by_itself(blueprint: &Blueprint) -> bool {
    blueprint.against == FaultModel::Crash && blueprint.confirms()
}
