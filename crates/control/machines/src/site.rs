//! How an agent comes to a place, and whether it runs there.

use std::time::Duration;

use smr_crypto::PublicKey;
use smr_plan::{Place, PlaceKind, ServiceName};

use super::ProviderError;
use super::docker::Containers;
use super::kubernetes::Pods;
use super::reservations::Reservations;
use super::ssh::Machine;
use crate::away::{Away, Left};
use crate::kubernetes;
use crate::new_agent::{AfterReboot, AgentState, BEGIN_TIMEOUT, NewAgent, Remains};
use crate::ssh::AGENTS;

/// Starts agents at one place.
pub(super) enum Site {
    Machine(Machine),
    Containers(Box<Containers>),
    Pods(Box<Pods>),
}

impl Site {
    pub(super) async fn of(place: &Place) -> Result<Site, ProviderError> {
        match &place.kind {
            PlaceKind::Here => Err(ProviderError::NotAway { place: place.name.clone() }),
            PlaceKind::Ssh(target) => Ok(Site::Machine(Machine::new(place, target.clone()))),
            PlaceKind::Docker(engine) => Ok(Site::Containers(Box::new(Containers::of(place, engine).await?))),
            PlaceKind::Kubernetes(cluster) => Ok(Site::Pods(Box::new(Pods::new(place, cluster)))),
        }
    }

    /// Brings the agent's program to the place, or checks that a cluster would accept its pod.
    pub(super) async fn check(&self, agent: &NewAgent) -> Result<AfterReboot, ProviderError> {
        match self {
            Site::Machine(machine) => machine.check().await,
            Site::Containers(containers) => containers.prepare().await.map(|()| AfterReboot::Starts),
            Site::Pods(pods) => pods.check(agent).await.map(|()| AfterReboot::Starts),
        }
    }

    /// Starts an agent. Returns false if one of its ports is in use.
    pub(super) async fn start(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        match self {
            Site::Machine(machine) => machine.start(agent).await,
            Site::Containers(containers) => containers.start(agent).await,
            Site::Pods(pods) => pods.start(agent).await,
        }
    }

    /// A cluster itself keeps the node ports of a stopped replica, and no offer has containers.
    pub(super) async fn reservations(&self) -> Result<Reservations, ProviderError> {
        match self {
            Site::Machine(machine) => machine.reservations().await,
            Site::Containers(_) | Site::Pods(_) => Ok(Reservations::default()),
        }
    }

    /// How long an agent that was started may take until it answers.
    pub(super) fn begin_timeout(&self) -> Duration {
        // The name servers of a cluster keep the address of a former Service for 30 s.
        if let Site::Pods(_) = self { 3 * BEGIN_TIMEOUT } else { BEGIN_TIMEOUT }
    }

    /// Must follow once a new agent has proven its key.
    pub(super) async fn enrolled(&self, agent: &NewAgent) {
        if let Site::Pods(pods) = self {
            pods.delete_token(agent).await;
        }
    }

    /// The state of an agent that does not answer. A cluster also gives its reason.
    pub(super) async fn state(&self, agent: &NewAgent) -> (AgentState, Option<String>) {
        match self {
            Site::Machine(machine) => (machine.state(agent).await, None),
            Site::Containers(containers) => (containers.state(agent).await, None),
            Site::Pods(pods) => pods.examine(agent).await,
        }
    }

    /// Whether the directory or the volume of an agent exists.
    pub(super) async fn has_files(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        match self {
            Site::Machine(machine) => {
                machine.check().await?;
                Ok(machine.state(agent).await != AgentState::Lost)
            }
            Site::Containers(containers) => containers.has_volume(agent).await,
            Site::Pods(pods) => pods.has_claim(agent).await,
        }
    }

    /// Whether an agent of a service with this name has files here, under any key.
    pub(super) async fn has_service(&self, service: &ServiceName) -> Result<bool, ProviderError> {
        match self {
            Site::Machine(machine) => machine.has_service(service).await,
            Site::Containers(containers) => containers.has_service(service).await,
            Site::Pods(pods) => pods.has_service(service).await,
        }
    }

    /// The last line that an agent wrote that does not answer, if it is known.
    pub(super) async fn last_line(&self, agent: &NewAgent) -> Option<String> {
        match self {
            // It answers before `start` returns.
            Site::Machine(_) => None,
            Site::Containers(containers) => containers.last_line(agent).await,
            Site::Pods(pods) => pods.last_line(agent).await,
        }
    }

    /// Removes an agent that had no replica. Its program stays for the next one.
    pub(super) async fn remove_temporary(&self, agent: &NewAgent) -> Result<(), ProviderError> {
        match self {
            Site::Machine(machine) => machine.remove_temporary(agent).await,
            Site::Containers(_) | Site::Pods(_) => self.remove(agent, Remains::Nothing).await,
        }
    }

    /// Removes an agent that has ended.
    pub(super) async fn remove(&self, agent: &NewAgent, remains: Remains) -> Result<(), ProviderError> {
        match self {
            Site::Machine(machine) => machine.remove(agent, remains).await,
            Site::Containers(containers) => containers.remove(agent, remains).await,
            Site::Pods(pods) => pods.remove(agent, remains).await,
        }
    }
}

impl Away {
    /// What stays of the replica while its place is out of reach.
    pub fn left(&self, administrator: PublicKey) -> Left {
        let name = self.name(administrator);
        let what = match &self.place.kind {
            PlaceKind::Kubernetes(cluster) => {
                format!(
                    "the StatefulSet, the Service and the claim {name} in the namespace {}",
                    cluster.namespace
                )
            }
            PlaceKind::Docker(_) => format!("the container and the volume {name}"),
            PlaceKind::Here | PlaceKind::Ssh(_) => format!("the directory {AGENTS}/{name}"),
        };
        Left { replica: self.replica, place: self.place.name.clone(), what }
    }

    /// The name of the agent at its place.
    pub(super) fn name(&self, first: PublicKey) -> String {
        let agent = self.new_agent(first);
        if self.place.cluster().is_some() { kubernetes::name(&agent) } else { agent.name() }
    }
}
