//! One round of a running service: compares its namespace with its record, and removes the differences.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;
use smr_machines::kubernetes::{Footprint, Object};
use smr_orchestrator::supervisor_port;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceError;
use smr_wire::ReplicaId;
use tokio::sync::OnceCell;

use crate::api::Api;
use crate::gateway::{Gateway, GatewaySpec, Steps};
use crate::objects;
use crate::resource::Metadata;
use crate::service::Service;
use crate::status::{Event, Fault, Severity, words};

pub(crate) struct Round<'a> {
    pub(crate) service: &'a Service,
    pub(crate) api: &'a Api,
    pub(crate) owner: &'a Metadata,
    /// That of the spec. The record does not have it.
    pub(crate) gateway: &'a Value,
    /// That of the operator, once a gateway has needed it.
    pub(crate) image: &'a OnceCell<String>,
    pub(crate) on_event: &'a dyn Fn(Event),
}

impl Round<'_> {
    /// Returns the fault that remains. The `listed` objects may be older than the record, so they only show
    /// whether a round is due. Its steps follow from a new list, under the lock of the service.
    pub(crate) async fn run(&self, listed: &[Value]) -> Option<Fault> {
        let fault = self.try_run(listed).await.unwrap_or_else(|why| Some(Fault::Drifted(why)));
        fault.or(self.keep_gateway(listed).await.err().map(Fault::Drifted))
    }

    async fn keep_gateway(&self, listed: &[Value]) -> Result<(), String> {
        if self.plan_gateway(listed).await? == Steps::default() {
            return Ok(());
        }
        let steps = self.plan_gateway(&self.api.objects().await.map_err(words)?).await?;
        if !steps.deleted.is_empty() {
            self.api.0.delete(&steps.deleted).await.map_err(words)?;
        }
        if let Some(secret) = steps.secret {
            self.api.0.create(&[secret]).await.map_err(words)?;
        }
        for object in &steps.written {
            self.write(object).await?;
        }
        Ok(())
    }

    async fn plan_gateway(&self, found: &[Value]) -> Result<Steps, String> {
        let Some(spec) = &Option::<GatewaySpec>::deserialize(self.gateway).map_err(words)? else {
            return Ok(Steps::removing(self.owner, found));
        };
        let Some(record) = self.service.running().filter(|record| record.blueprint.web.is_some()) else {
            return Ok(Steps::default());
        };
        let image = self.image.get_or_try_init(|| self.api.own_image()).await.map_err(words)?;
        let relay_seed = *self.service.dir.relay_seed().map_err(words)?;
        Ok(Gateway { owner: self.owner, spec, blueprint: &record.blueprint, image, relay_seed }.steps(found))
    }

    async fn try_run(&self, listed: &[Value]) -> Result<Option<Fault>, String> {
        if self.plan(listed)? == Plan::default() {
            return Ok(None);
        }
        let lock = match self.service.dir.lock() {
            Err(ServiceError::Busy { .. }) => None,
            locked => Some(locked.map_err(words)?),
        };
        let mut plan = self.plan(&self.api.objects().await.map_err(words)?)?;
        if lock.is_none() {
            // The holder of the lock may be deleting these objects.
            plan = Plan { of_replicas: Vec::new(), replaced: BTreeSet::new(), ..plan };
        }
        let mut written = Ok(());
        for object in plan.of_replicas.iter().chain(&plan.of_resource) {
            written = written.and(self.write(object).await);
        }
        drop(lock);
        if !plan.replaced.is_empty()
            && let Err(why) = self.service.replace(plan.replaced).await
        {
            (self.on_event)(Event::new(Severity::Warning, "NotRepaired", why));
        }
        Ok(plan.fault.or(written.err().map(Fault::Drifted)))
    }

    fn plan(&self, found: &[Value]) -> Result<Plan, String> {
        let (dir, Some(record)) = (&self.service.dir, self.service.running()) else {
            return Ok(Plan::default());
        };
        let footprint = dir.footprint(&record).map_err(words)?;
        Ok(Plan::of(self.owner, &record, &footprint, supervisor_port(dir), found))
    }

    async fn write(&self, object: &Object) -> Result<(), String> {
        self.api.0.put(object).await.map_err(|error| format!("cannot write the {object}: {error}"))?;
        (self.on_event)(Event::new(
            Severity::Normal,
            "Written",
            format!("the {object} was missing, or differed"),
        ));
        Ok(())
    }
}

/// The pure decision of a round.
#[derive(PartialEq, Eq, Debug, Default)]
struct Plan {
    of_replicas: Vec<Object>,
    of_resource: Vec<Object>,
    replaced: BTreeSet<ReplicaId>,
    fault: Option<Fault>,
}

impl Plan {
    fn of(
        owner: &Metadata,
        record: &Record,
        footprint: &Footprint,
        supervisor_port: Option<u16>,
        found: &[Value],
    ) -> Plan {
        let supervisor = supervisor_port.map(|port| objects::supervisor(owner, port));
        let owned = [objects::descriptor(owner, record)].into_iter().chain(supervisor);
        Plan {
            of_replicas: footprint.drifted(found),
            of_resource: owned.filter(|object| !object.is_among(found)).collect(),
            ..Plan::for_claims(record, footprint.deleted_claims(found))
        }
    }

    fn for_claims(record: &Record, deleted: BTreeMap<ReplicaId, String>) -> Plan {
        if deleted.is_empty() {
            return Plan::default();
        }
        let names = Vec::from_iter(deleted.values().map(String::as_str)).join(", ");
        let fact = format!("a deleted claim disappears when its pod stops: {names}");
        if record.blueprint.faults == 0 {
            let why =
                format!("{fact}. A single replica cannot be replaced: take a backup now, and restore it");
            return Plan { fault: Some(Fault::OnlyClaimDeleted(why)), ..Plan::default() };
        }
        Plan {
            // The change under way may replace them, and a second wish would also replace their successors.
            replaced: deleted.into_keys().filter(|_| record.change.is_none()).collect(),
            fault: Some(Fault::ClaimDeleted(format!(
                "{fact}. Their replicas are replaced in turn: delete no pod"
            ))),
            ..Plan::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::description::tests::planned;

    #[test]
    fn a_replica_with_a_deleted_claim_is_replaced_once_unless_it_is_the_only_one() {
        let [single, mut group] = [0, 1].map(|faults| {
            let spec = json!({ "application": { "builtin": "kv" }, "wish": { "faults": faults } });
            Record::new(planned(&[], spec).unwrap())
        });
        let plan = |record: &Record| {
            let plan = Plan::for_claims(record, [(ReplicaId(0), "kv-0".to_owned())].into());
            (plan.replaced.len(), plan.fault)
        };
        assert_eq!(Plan::for_claims(&group, [].into()), Plan::default());
        assert!(matches!(plan(&single), (0, Some(Fault::OnlyClaimDeleted(_)))));
        assert!(matches!(plan(&group), (1, Some(Fault::ClaimDeleted(_)))));
        group.change = serde_json::from_value(json!({ "blueprint": group.blueprint, "anew": [0] })).unwrap();
        assert!(matches!(plan(&group), (0, Some(Fault::ClaimDeleted(_)))));
    }
}
