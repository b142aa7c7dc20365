//! Writes the disruption budgets of a service in Kubernetes clusters.

use smr_machines::kubernetes::budget;
use smr_plan::{Blueprint, Place};
use smr_records::error::DeployError;
use smr_records::record::Record;

use super::administrator::Administrator;

impl Administrator<'_> {
    /// Writes the budget at a place that gets a replica in `placed`, before that replica exists.
    pub(super) async fn budget_for(&self, placed: &Record, replica: usize) -> Result<(), DeployError> {
        let replicas = placed.replicas.len().max(placed.blueprint.replicas.into()).max(replica + 1);
        self.write_budgets(&placed.blueprint, replicas, placed.blueprint.place_of(replica)).await
    }

    /// Writes the budgets at these places for the first `replicas` of the blueprint.
    pub(super) async fn write_budgets<'a>(
        &self,
        blueprint: &Blueprint,
        replicas: usize,
        places: impl IntoIterator<Item = &'a Place>,
    ) -> Result<(), DeployError> {
        for place in places.into_iter().filter(|place| place.cluster().is_some()) {
            budget::write(place, blueprint, replicas, self.service.first_administrator()?).await?;
        }
        Ok(())
    }
}
