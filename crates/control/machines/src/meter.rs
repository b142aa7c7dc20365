//! Reads the processor time of a replica's container, and changes its limit while it runs.

use std::num::NonZeroU32;
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_docker::Engine;
use smr_os::cgroup::ProcessorTime;
use smr_plan::{Cores, Millicores, Place, PlaceKind, ServiceName};
use tokio::time::sleep;

use super::agent::Client;
use super::kubernetes::Pods;
use super::machine::{Reply, Request};
use super::{AdministratorKeys, ProviderError};
use crate::away::Away;

/// As Docker engines take their samples.
const INTERVAL: Duration = Duration::from_secs(1);

/// A container with a processor limit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limited {
    pub(super) place: Place,
    pub(super) service: ServiceName,
    /// Of the container, or of the objects in a cluster.
    pub(super) name: String,
    pub(super) address: String,
    /// Distinguishes it from the container of a replaced replica, which has the same name.
    pub(super) agent: PublicKey,
    pub cores: Cores,
}

pub enum Meter {
    Engine(Box<smr_docker::Meter>),
    Pod(Box<PodMeter>),
}

/// The agent reads its own control group, so samples cost the cluster nothing.
pub struct PodMeter {
    pods: Pods,
    name: String,
    agent: Client,
    /// A node takes seconds for a resize, or defers it.
    asked: Option<Millicores>,
}

impl Limited {
    /// `None` while the container is missing.
    ///
    /// # Errors
    /// The engine does not answer, or the administrator's key is missing.
    pub async fn meter(&self, keys: &impl AdministratorKeys) -> Result<Option<Meter>, ProviderError> {
        Ok(match &self.place.kind {
            PlaceKind::Docker(engine) => {
                let meter = Engine::connect(&engine.to_string()).await?.meter(&self.name).await?;
                meter.map(|meter| Meter::Engine(Box::new(meter)))
            }
            PlaceKind::Kubernetes(cluster) => {
                let agent = Client::connect(&self.address, self.agent, &keys.current(&self.service)?).await;
                let (pods, name) = (Pods::new(&self.place, cluster), self.name.clone());
                agent.ok().map(|agent| Meter::Pod(Box::new(PodMeter { pods, name, agent, asked: None })))
            }
            PlaceKind::Here | PlaceKind::Ssh(_) => None,
        })
    }
}

impl Meter {
    /// Waits for the next sample, and returns it with the limit. `None` if the container does not run.
    ///
    /// # Errors
    /// The engine does not answer.
    pub async fn next(&mut self) -> Result<Option<(ProcessorTime, Millicores)>, ProviderError> {
        match self {
            Meter::Engine(meter) => {
                Ok(meter.next().await?.map(|time| (time, Millicores(meter.millicores().get()))))
            }
            Meter::Pod(meter) => {
                sleep(INTERVAL).await;
                Ok(match meter.agent.perform(Request::ContainerUse).await {
                    Ok(Reply::ContainerUse(Some(it))) => {
                        Some((ProcessorTime { used: it.used, throttled: it.throttled }, it.limit))
                    }
                    _ => None,
                })
            }
        }
    }

    /// # Errors
    /// The engine or the cluster refuses.
    pub async fn limit(&mut self, limit: Millicores) -> Result<(), ProviderError> {
        match (self, NonZeroU32::new(limit.0)) {
            (Meter::Engine(meter), Some(limit)) => meter.limit(limit).await?,
            (Meter::Pod(meter), Some(_)) if meter.asked != Some(limit) => {
                meter.pods.resize(&meter.name, limit).await?;
                meter.asked = Some(limit);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Away {
    /// Its container, if that has a processor limit. `first` is the key that the genesis names.
    pub fn limited(&self, first: PublicKey) -> Option<Limited> {
        Some(Limited {
            cores: self.place.container_cores()?,
            place: self.place.clone(),
            service: self.service.clone(),
            name: self.name(first),
            address: self.address(),
            agent: self.agent,
        })
    }
}
