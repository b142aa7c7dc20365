//! The disruption budget of a service in each namespace. It lets Kubernetes evict one replica at a time.
//!
//! It has `minAvailable`. With `maxUnavailable`, a replica would not count as away while its StatefulSet is
//! being replaced.

use serde_json::{Value, json};
use smr_crypto::PublicKey;
use smr_plan::{Blueprint, Cluster, Place, ServiceName};

use super::facts::is_deleted;
use super::objects::{AGENT_LABEL, GROUP_LABEL, group, group_labels, name};
use super::{Kubectl, KubectlError};
use crate::ProviderError;
use crate::new_agent::NewAgent;

/// Writes the budget at `place` for the first `replicas` of the blueprint. `first` is the key that the
/// genesis names.
///
/// # Errors
/// `kubectl` fails.
pub async fn write(
    place: &Place,
    blueprint: &Blueprint,
    replicas: usize,
    first: PublicKey,
) -> Result<(), ProviderError> {
    let Some(cluster) = place.cluster() else { return Ok(()) };
    let (kubectl, name) = (Kubectl::of(cluster), group(&blueprint.name, first));
    let written = async {
        let (here, claims) = (in_namespace(cluster, blueprint, replicas), claims(&kubectl, &name).await?);
        match of_service(&blueprint.name, first, here, &claims) {
            Some(budget) => kubectl.apply(&budget).await,
            None => delete(&kubectl, &name).await,
        }
    };
    written.await.map_err(|error| ProviderError::Cluster { place: place.name.clone(), error })
}

/// While a claim is being deleted, an eviction could cost a disk, so none is allowed. Otherwise a single
/// replica gets no budget: one that allows nothing would block each upgrade of the cluster.
pub(super) fn of_service<'a>(
    service: &ServiceName,
    first: PublicKey,
    replicas: usize,
    claims: impl IntoIterator<Item = &'a Value>,
) -> Option<Value> {
    let spared = usize::from(!claims.into_iter().any(is_deleted));
    (replicas > spared)
        .then(|| budget(&group(service, first), replicas - spared, &group_labels(service, first)))
}

/// The budget of the service does not cover an interim pod. So that pod gets one which allows no eviction.
pub(super) fn of_interim(agent: &NewAgent) -> Option<Value> {
    agent.is_interim.then(|| {
        let mut own = budget(&name(agent), 1, &group_labels(&agent.service, agent.first));
        own["spec"]["selector"]["matchLabels"] = json!({ AGENT_LABEL: name(agent) });
        own
    })
}

/// The last replica of a service in a namespace takes the budget with it, and an interim one its own.
pub(super) async fn delete_if_unused(kubectl: &Kubectl, agent: &NewAgent) -> Result<(), KubectlError> {
    if agent.is_interim {
        delete(kubectl, &name(agent)).await?;
    }
    let name = group(&agent.service, agent.first);
    if claims(kubectl, &name).await?.is_empty() { delete(kubectl, &name).await } else { Ok(()) }
}

async fn claims(kubectl: &Kubectl, group: &str) -> Result<Vec<Value>, KubectlError> {
    kubectl.list("persistentvolumeclaims", &format!("{GROUP_LABEL}={group}")).await
}

fn in_namespace(cluster: &Cluster, blueprint: &Blueprint, replicas: usize) -> usize {
    let clusters = (0..replicas).filter_map(|replica| blueprint.place_of(replica)?.cluster());
    clusters.filter(|other| other.shares_namespace_with(cluster)).count()
}

fn budget(name: &str, available_min: usize, labels: &Value) -> Value {
    json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": { "name": name, "labels": labels },
        "spec": { "minAvailable": available_min, "selector": { "matchLabels": { GROUP_LABEL: name } } },
    })
}

async fn delete(kubectl: &Kubectl, name: &str) -> Result<(), KubectlError> {
    kubectl.delete(&[format!("poddisruptionbudget/{name}")]).await
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_plan::description::parse_places;

    use super::*;

    #[test]
    fn a_budget_spares_one_of_the_replicas_in_its_namespace() {
        let place = |(name, context)| {
            format!(
                "[[place]]\nname = '{name}'\nkubernetes = '{context}'\nimage = 'i'\naddress = 'a'\nports = '1-9'\n"
            )
        };
        let text = [("a", "one"), ("b", "two"), ("c", "one"), ("d", "one")].map(place).concat();
        let mut blueprint = blueprint("kv", 1);
        blueprint.places = parse_places(&text, "p").unwrap();
        blueprint.spread = blueprint.spread_without(&[].into());
        let least = |(place, replicas): (usize, _)| {
            let here = in_namespace(blueprint.places[place].cluster().unwrap(), &blueprint, replicas);
            of_service(&blueprint.name, PublicKey([0; 32]), here, [])?["spec"]["minAvailable"].as_u64()
        };
        assert_eq!([(0, 4), (1, 4), (0, 3), (0, 1)].map(least), [Some(2), None, Some(1), None]);
    }
}
