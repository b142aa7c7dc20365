//! Compares the objects of a namespace with those that a running service needs there. It is pure.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};
use smr_crypto::PublicKey;
use smr_plan::ServiceName;
use smr_wire::ReplicaId;

use super::budget;
use super::facts::{is_deleted, text};
use super::kubectl::{Kubectl, KubectlError};
use super::objects::{GROUP_LABEL, Objects, group, name};
use crate::Away;

const CLAIM: &str = "PersistentVolumeClaim";

/// The agents of a service that runs in one namespace.
pub struct Footprint {
    pub service: ServiceName,
    /// The key of the administrator that the genesis names.
    pub first: PublicKey,
    pub members: Vec<Away>,
    /// The second replica of a planned replacement.
    pub partner: Option<Away>,
    /// Whether a change of members is under way.
    pub is_changing: bool,
}

impl Footprint {
    /// The kinds of the objects that are `found`.
    pub const KINDS: &str = "persistentvolumeclaims,statefulsets,services,poddisruptionbudgets";

    /// The objects that are missing, or have been edited. A new claim would be empty, so it is never one.
    #[must_use]
    pub fn drifted(&self, found: &[Value]) -> Vec<Object> {
        let of_agents = self.members.iter().chain(&self.partner).flat_map(|away| self.of_agent(away, found));
        self.budget(found).into_iter().chain(of_agents).filter(|object| !object.is_among(found)).collect()
    }

    /// The claims of members that Kubernetes removes as soon as their pods stop.
    #[must_use]
    pub fn deleted_claims(&self, found: &[Value]) -> BTreeMap<ReplicaId, String> {
        let is_being_erased = |name: &str| self.is_changing && find(found, "StatefulSet", name).is_none();
        let claims = self.members.iter().map(|away| (away.replica, name(&away.new_agent(self.first))));
        claims
            .filter(|(_, name)| find(found, CLAIM, name).is_some_and(is_deleted) && !is_being_erased(name))
            .collect()
    }

    /// An agent without a claim is lost or erased, and needs no objects.
    fn of_agent(&self, away: &Away, found: &[Value]) -> Vec<Object> {
        let (agent, place) = (away.new_agent(self.first), away.as_it_runs().place);
        let Some((claim, cluster)) = find(found, CLAIM, &name(&agent)).zip(place.cluster()) else {
            return Vec::new();
        };
        let objects = Objects { place: &place, cluster, agent: &agent };
        // The API server and its webhooks rewrite pod templates, so these are not compared.
        let set = (!is_deleted(claim)).then(|| Object {
            manifest: objects.stateful_set(),
            compared: json!({ "spec": { "replicas": 1 } }),
            pod: cluster.pod.clone(),
        });
        let others = [objects.service()].into_iter().chain(budget::of_interim(&agent));
        others.map(Object::new).chain(set).collect()
    }

    fn budget(&self, found: &[Value]) -> Option<Object> {
        let group = group(&self.service, self.first);
        let claims =
            found.iter().filter(|it| it["kind"] == CLAIM && it["metadata"]["labels"][GROUP_LABEL] == group);
        let wanted = budget::of_service(&self.service, self.first, self.members.len(), claims)?;
        // A change raises the budget before its new replica exists.
        let least = |budget: &Value| budget["spec"]["minAvailable"].as_u64();
        let is_raised = find(found, "PodDisruptionBudget", &group).and_then(least) > least(&wanted);
        (!(self.is_changing && is_raised)).then(|| Object::new(wanted))
    }
}

/// An object that a namespace should have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    pub(super) manifest: Value,
    /// The user's patch for its pod template.
    pub(super) pod: Option<Value>,
    compared: Value,
}

impl Object {
    #[must_use]
    pub fn new(manifest: Value) -> Object {
        Object { compared: manifest.clone(), manifest, pod: None }
    }

    /// Whether it exists with the wanted fields. Kubernetes and its users may have added others.
    #[must_use]
    pub fn is_among(&self, found: &[Value]) -> bool {
        let (kind, name) = identity(&self.manifest);
        find(found, kind, name).is_some_and(|found| contains(found, &self.compared))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = identity(&self.manifest);
        write!(f, "{kind} {name}")
    }
}

fn identity(object: &Value) -> (&str, &str) {
    (text(&object["kind"]), text(&object["metadata"]["name"]))
}

fn find<'a>(found: &'a [Value], kind: &str, name: &str) -> Option<&'a Value> {
    found.iter().find(|object| identity(object) == (kind, name))
}

fn contains(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (_, Value::Object(fields)) => fields.iter().all(|(key, field)| {
            // With a further label, a selector finds no pod.
            if key == "selector" { found[key] == *field } else { contains(&found[key], field) }
        }),
        (Value::Array(found), Value::Array(items)) => {
            items.iter().all(|item| found.iter().any(|found| contains(found, item)))
        }
        _ => found == wanted,
    }
}

impl Kubectl {
    /// As [`Kubectl::apply`], with the patch for its pods.
    ///
    /// # Errors
    /// `kubectl` fails.
    pub async fn put(&self, object: &Object) -> Result<(), KubectlError> {
        self.apply(&self.patched(object.manifest.clone(), object.pod.as_ref()).await?).await
    }
}

#[cfg(test)]
mod tests {
    use smr_plan::description::parse_places;

    use super::*;
    use crate::Spot;

    /// A service with its objects: the claims, the budget, and then Service and StatefulSet of each replica.
    fn deployed(replicas: u16) -> (Footprint, Vec<Value>) {
        let place =
            parse_places("[[place]]\nname = 'a'\nkubernetes = 'c'\nimage = 'i'", "p").unwrap().remove(0);
        let (service, first) = (ServiceName::new("kv").unwrap(), PublicKey([0; 32]));
        let members = Vec::from_iter((0..replicas).map(ReplicaId).map(|replica| {
            let (place, service) = (place.clone(), service.clone());
            Spot { place, service, replica, is_interim: false, before: None, port: None }.away()
        }));
        let cluster = place.cluster().unwrap();
        let claim = |away: &Away| Objects { place: &place, cluster, agent: &away.new_agent(first) }.claim();
        let mut found = Vec::from_iter(members.iter().map(claim));
        let footprint = Footprint { service, first, members, partner: None, is_changing: false };
        found.extend(footprint.drifted(&found).into_iter().map(|object| object.manifest));
        (footprint, found)
    }

    #[test]
    fn each_deleted_object_returns_except_a_claim() {
        let (footprint, found) = deployed(3);
        assert_eq!(found.len(), 10);
        for index in 0..found.len() {
            let mut rest = found.clone();
            let expected = Vec::from_iter(Some(rest.remove(index)).filter(|it| it["kind"] != CLAIM));
            assert_eq!(Vec::from_iter(footprint.drifted(&rest).into_iter().map(|it| it.manifest)), expected);
        }
    }

    #[test]
    fn an_edit_is_drift_and_a_default_is_not() {
        let (mut footprint, mut found) = deployed(3);
        found[3]["spec"]["minAvailable"] = 3.into();
        found[4]["spec"]["selector"]["other"] = "label".into();
        found[5]["spec"]["replicas"] = 0.into();
        found[6]["spec"]["ports"][0]["protocol"] = "TCP".into();
        let names =
            |footprint: &Footprint| Vec::from_iter(footprint.drifted(&found).iter().map(Object::to_string));
        let expected =
            ["PodDisruptionBudget kv-00000000", "Service kv-0-00000000", "StatefulSet kv-0-00000000"];
        assert_eq!(names(&footprint), expected);
        footprint.is_changing = true;
        assert_eq!(names(&footprint), expected[1..]);
    }

    #[test]
    fn a_deleted_claim_is_reported_and_forbids_evictions() {
        for replicas in [1, 3] {
            let (mut footprint, mut found) = deployed(replicas);
            found[0]["metadata"]["deletionTimestamp"] = "t".into();
            assert_eq!(footprint.deleted_claims(&found), [(ReplicaId(0), "kv-0-00000000".to_owned())].into());
            assert_eq!(footprint.drifted(&found)[0].manifest["spec"]["minAvailable"], replicas);
            footprint.is_changing = true;
            found.retain(|object| object["kind"] != "StatefulSet");
            assert_eq!(footprint.deleted_claims(&found), [].into(), "the change itself erases it");
        }
    }
}
