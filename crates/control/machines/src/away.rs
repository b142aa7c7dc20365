//! A replica at another place: where it is to run, and what the record stores of its agent.

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_plan::place::Host;
use smr_plan::{Place, PlaceName, ServiceName};
use smr_wire::ReplicaId;

use super::agent::AgentError;
use super::process::no_process;
use super::{Handle, ProviderError};
use crate::new_agent::NewAgent;

/// A replica under an agent, as the record stores it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Away {
    /// Has the `cores` and `memory` with which the agent runs. The blueprint may name others by now.
    pub place: Place,
    pub(super) service: ServiceName,
    pub replica: ReplicaId,
    /// See [`Spot::is_interim`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_interim: bool,
    /// Its own host name. `None`: the address of its place leads to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) host: Option<Host>,
    /// The first of its ports; see [`Place::PORTS_PER_REPLICA`].
    pub(super) port: u16,
    /// The channel key of the agent.
    pub agent: PublicKey,
    /// The last known process of the replica, on its machine.
    pub(super) process: Handle,
    /// The image in which the agent runs. The place may name another one by now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Set if the replica is of a service that a restore or a rescue has replaced. It may know later commands
    /// than the new service, so it is stopped and never erased.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) predecessor: Option<Predecessor>,
}

/// The service after which an agent is named. Its successor may have another name and another key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Predecessor {
    service: ServiceName,
    /// The key of the administrator that its genesis names.
    first: PublicKey,
}

impl Away {
    /// Where the agent is reached.
    pub fn address(&self) -> String {
        self.host().with_port(self.port)
    }

    pub(super) fn host(&self) -> &Host {
        self.host.as_ref().unwrap_or(&self.place.address)
    }

    /// With the place as its pod has it, whatever image that is to get.
    pub(super) fn as_it_runs(&self) -> Away {
        let image = if self.runs_own_program() { &self.place.image } else { &self.image };
        Away { place: Place { image: image.clone(), ..self.place.clone() }, ..self.clone() }
    }

    /// Whether the agent runs with the image and the limits of `place`.
    pub fn fits(&self, place: &Place) -> bool {
        self.image == place.image && self.place.has_limits_of(place)
    }

    /// Whether the agent is a copy of the administrator's program. That of a pod comes with its image.
    pub(super) fn runs_own_program(&self) -> bool {
        self.place.cluster().is_none()
    }

    /// The agent in the record of the `successor` of its service, whose genesis names the key `first`.
    pub fn inherited_by(&self, successor: &ServiceName, first: PublicKey) -> Away {
        let own = || Predecessor { service: self.service.clone(), first };
        let predecessor = Some(self.predecessor.clone().unwrap_or_else(own));
        Away { service: successor.clone(), predecessor, ..self.clone() }
    }

    /// See [`Spot::unfinished`].
    pub fn is_unfinished(&self) -> bool {
        self.port == 0
    }

    pub fn is_inherited(&self) -> bool {
        self.predecessor.is_some()
    }

    /// Whether an agent at `spot` would have the name and the machine of this one.
    pub fn is_at(&self, spot: &Spot, first: PublicKey) -> bool {
        self.place.kind.shares_agents_with(&spot.place.kind)
            && self.new_agent(first).name() == spot.away().new_agent(first).name()
    }

    pub(super) fn new_agent(&self, administrator: PublicKey) -> NewAgent {
        let own = || Predecessor { service: self.service.clone(), first: administrator };
        let Predecessor { service, first } = self.predecessor.clone().unwrap_or_else(own);
        let Away { replica, is_interim, port, .. } = *self;
        NewAgent { service, replica, is_interim, first, administrator, port, token: None }
    }

    pub(super) fn failed(&self, error: AgentError) -> ProviderError {
        ProviderError::Agent { place: self.place.name.clone(), error }
    }
}

/// What stays of a replica that is given up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Left {
    pub replica: ReplicaId,
    pub place: PlaceName,
    /// In words.
    pub what: String,
}

/// Where a replica runs that is not a process of this machine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Spot {
    pub place: Place,
    pub service: ServiceName,
    pub replica: ReplicaId,
    /// Whether it stands in during a replacement. Its agent then has another name, so that both can run.
    pub is_interim: bool,
    /// The handle of its last start.
    pub before: Option<Handle>,
    /// The port at which clients know its predecessor at this place.
    pub port: Option<u16>,
}

impl Spot {
    /// The replica while it is being started, which an interrupted deployment leaves behind.
    pub fn unfinished(&self) -> Handle {
        Handle::Agent(Box::new(self.away()))
    }

    pub(super) fn away(&self) -> Away {
        let Spot { place, service, replica, is_interim, .. } = self.clone();
        let (agent, image) = (PublicKey([0; 32]), place.image.clone());
        Away {
            place,
            service,
            replica,
            is_interim,
            host: None,
            port: 0,
            agent,
            process: no_process(),
            image,
            predecessor: None,
        }
    }
}
