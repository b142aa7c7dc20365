//! Work on a whole place, without the record or the key of a service: a probe, and the removal of leftovers.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_plan::{Place, PlaceKind, ServiceName};
use smr_wire::ReplicaId;

use super::kubernetes::{self, Pods};
use super::ssh::Machine;
use super::{Away, ProviderError};
use crate::new_agent::{NewAgent, Probe, Remains};

/// Selects agents at a place. Services of others may have the same name there, but not the same key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trace {
    pub service: ServiceName,
    /// The key of the administrator that the genesis names.
    pub first: PublicKey,
    /// The channel key of one agent, because a later member may have its name. `None` selects all.
    pub agent: Option<PublicKey>,
}

/// A machine that hangs may take long, so the caller sets a time limit.
pub async fn probe(place: &Place) -> Probe {
    let probed = match &place.kind {
        PlaceKind::Ssh(target) => Machine::new(place, target.clone()).probe().await,
        PlaceKind::Kubernetes(cluster) => Pods::new(place, cluster).agents().await.map(|_| Probe::Works),
        PlaceKind::Here | PlaceKind::Docker(_) => Ok(Probe::Works),
    };
    probed.unwrap_or_else(|error| match error {
        ProviderError::Site { why, .. } => Probe::Silent(why),
        error => Probe::Silent(error.to_string()),
    })
}

/// The services whose agents have files at a place of an offer.
///
/// # Errors
/// The place does not answer.
pub async fn services_at(place: &Place) -> Result<BTreeSet<ServiceName>, ProviderError> {
    let (agents, prefix) = match &place.kind {
        PlaceKind::Ssh(target) => (Machine::new(place, target.clone()).agents().await?, "smrcloud-"),
        PlaceKind::Kubernetes(cluster) => (Pods::new(place, cluster).agents().await?, ""),
        PlaceKind::Here | PlaceKind::Docker(_) => return Ok(BTreeSet::new()),
    };
    let service = |agent: &String| ServiceName::new(agent.strip_prefix(prefix)?.rsplitn(3, '-').nth(2)?).ok();
    Ok(agents.iter().filter_map(service).collect())
}

/// Stops and erases the agents with these traces at a place of an offer. Returns their names.
///
/// # Errors
/// Some of them may be left.
pub async fn sweep(place: &Place, traces: &[Trace]) -> Result<Vec<String>, ProviderError> {
    let mut erased = Vec::new();
    match &place.kind {
        PlaceKind::Ssh(target) => {
            let machine = Machine::new(place, target.clone());
            for (agent, key) in selected(&machine.agents().await?, traces, NewAgent::name) {
                let is_erased = match key {
                    Some(key) => machine.erase_if_it_has(&agent, key).await?,
                    None => machine.remove(&agent, Remains::Nothing).await.map(|()| true)?,
                };
                erased.extend(is_erased.then(|| agent.name()));
            }
        }
        PlaceKind::Kubernetes(cluster) => {
            let pods = Pods::new(place, cluster);
            let selected = selected(&pods.agents().await?, traces, kubernetes::name);
            // A claim does not show the key of its agent.
            for (agent, _) in selected.iter().filter(|(_, key)| key.is_none()) {
                pods.remove(agent, Remains::Nothing).await?;
                erased.push(kubernetes::name(agent));
            }
        }
        PlaceKind::Here | PlaceKind::Docker(_) => {}
    }
    Ok(erased)
}

impl Away {
    /// Selects this agent alone. `first` is the key that the genesis names.
    pub fn trace(&self, first: PublicKey) -> Trace {
        let NewAgent { service, first, .. } = self.new_agent(first);
        Trace { service, first, agent: Some(self.agent) }
    }
}

/// The agents whose `listed` names fit a trace, each with the key that it must have. A machine may list any
/// text, so only the number of the replica is taken from it.
fn selected(
    listed: &[String],
    traces: &[Trace],
    name_of: fn(&NewAgent) -> String,
) -> Vec<(NewAgent, Option<PublicKey>)> {
    let select = |name: &String, trace: &Trace| {
        let number = name.rsplit('-').nth(1)?;
        let agent = NewAgent {
            service: trace.service.clone(),
            replica: ReplicaId(number.trim_end_matches('i').parse().ok()?),
            is_interim: number.ends_with('i'),
            first: trace.first,
            administrator: trace.first,
            port: 0,
            token: None,
        };
        (name_of(&agent) == *name).then_some((agent, trace.agent))
    };
    listed.iter().flat_map(|name| traces.iter().filter_map(move |trace| select(name, trace))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_selects_no_agent_with_another_name_or_key() {
        let trace =
            Trace { service: ServiceName::new("kv").unwrap(), first: PublicKey([17; 32]), agent: None };
        let listed =
            ["kv-0-11111111", "kv-12i-11111111", "kv-0-11111112", "kv-1-0-11111111", "kv-*-11111111", ""];
        let listed = listed.map(|name| format!("smrcloud-{name}"));
        let names = selected(&listed, &[trace], NewAgent::name).into_iter().map(|(agent, _)| agent.name());
        assert_eq!(Vec::from_iter(names), listed[..2]);
    }
}
