//! Derives from the record what a service needs in Kubernetes clusters, and writes its disruption budgets.

use smr_plan::{Blueprint, Place};

use super::administrator::Administrator;
use crate::inventory::targets;
use crate::provider::Handle;
use crate::provider::kubernetes::{Footprint, budget};
use crate::state::error::DeployError;
use crate::state::record::Record;
use crate::state::service::{ServiceDir, ServiceError};

impl ServiceDir {
    /// # Errors
    /// Neither the genesis nor the administrator's key can be read.
    pub fn footprint(&self, record: &Record) -> Result<Footprint, ServiceError> {
        let started = |handle: &Handle| handle.agent().filter(|away| !away.is_unfinished()).cloned();
        Ok(Footprint {
            service: self.name().clone(),
            first: self.first_administrator()?,
            members: record.handles().iter().filter_map(started).collect(),
            partner: record.partner().and_then(started),
            is_changing: record.change.is_some(),
        })
    }

    /// The port at which the last supervisor has its metrics.
    pub fn supervisor_port(&self) -> Option<u16> {
        Some(targets::supervisor(self)?.port())
    }
}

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
