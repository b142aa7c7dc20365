//! A temporary agent at a place, for `smrcloud calibrate`. It has no replica, and obeys a key that exists
//! only in this process. Its name contains that key, so it shares no file with any service.

use std::time::Duration;

use futures_util::future::join_all;
use smr_crypto::PublicKey;
use smr_plan::{Durability, Place, PlaceKind, ServiceName};
use smr_transport::tls::{ChannelKey, system_seed};
use smr_wire::ReplicaId;

use super::machine::{Reply, Request, measuring};
use super::{AdministratorKeys, Away, Handle, Places, Provider, ProviderError, Remains, Spot};

pub struct Visit {
    provider: Places,
    key: PublicKey,
    spot: Spot,
    /// `None` at this machine, and until [`Visit::begin`] has succeeded.
    agent: Option<Handle>,
}

impl Visit {
    /// # Errors
    /// The system gives no random numbers.
    pub fn to(place: &Place) -> Result<Visit, ProviderError> {
        let no_key = || ProviderError::NoKey { error: "the system gives no random numbers".to_owned() };
        let seed = system_seed().ok_or_else(no_key)?;
        // The limits are those of one replica, and the whole machine is measured.
        let place = Place { cores: None, memory_bytes: None, ..place.clone() };
        let service = ServiceName::new("calibration").expect("a valid name");
        let spot =
            Spot { place, service, replica: ReplicaId(0), is_interim: false, before: None, port: None };
        let key = ChannelKey::from_seed(&seed).public();
        Ok(Visit { provider: Places::new(Seed(seed)), key, spot, agent: None })
    }

    pub fn place(&self) -> &Place {
        &self.spot.place
    }

    /// Starts the agent, unless the place is this machine. [`Visit::end`] must follow, also after an error.
    ///
    /// # Errors
    /// The place does not answer, or has no free ports.
    pub async fn begin(&mut self) -> Result<(), ProviderError> {
        if self.place().kind != PlaceKind::Here {
            self.agent = Some(self.provider.enrol(&self.spot).await?);
        }
        Ok(())
    }

    /// The output of `smrcloud measure` at the place.
    ///
    /// # Errors
    /// There is no agent, it does not answer, or the measurement fails.
    pub async fn measure(&self, durability: Durability) -> Result<String, ProviderError> {
        let agent = self.agent.as_ref().ok_or(ProviderError::NoAgent)?;
        match self.provider.ask(agent, Request::Measure(durability)).await? {
            Reply::Measured(json) => Ok(json),
            _ => Err(ProviderError::OtherReply),
        }
    }

    /// The round trip of each pair of visits that have begun, measured side by side.
    pub async fn round_trips(pairs: &[[&Visit; 2]]) -> Vec<Result<Duration, ProviderError>> {
        let between = async |[one, other]: &[&Visit; 2]| match (one.address(), other.address()) {
            (_, Some(address)) => one.round_trip(address).await,
            (Some(address), None) => other.round_trip(address).await,
            // Both are this machine.
            (None, None) => Ok(Duration::ZERO),
        };
        join_all(pairs.iter().map(between)).await
    }

    /// Removes the agent with all its files.
    ///
    /// # Errors
    /// A sentence on what stays at the place.
    pub async fn end(&self) -> Result<(), String> {
        if self.place().kind == PlaceKind::Here {
            return Ok(());
        }
        let cleared = self.provider.clear(&self.spot.unfinished(), Remains::Nothing).await;
        match (cleared, self.agent.as_ref().and_then(Handle::agent)) {
            (Err(error), Some(away)) => {
                Err(format!("{error}. End its temporary agent, and remove {}", away.left(self.key).what))
            }
            // The reason why no agent started is known already.
            _ => Ok(()),
        }
    }

    fn address(&self) -> Option<String> {
        self.agent.as_ref().and_then(Handle::agent).map(Away::address)
    }

    async fn round_trip(&self, address: String) -> Result<Duration, ProviderError> {
        let Some(agent) = &self.agent else { return measuring::round_trip(&address).await };
        match self.provider.ask(agent, Request::RoundTrip(address)).await? {
            Reply::RoundTrip(time) => Ok(time),
            _ => Err(ProviderError::OtherReply),
        }
    }
}

/// Of the key that the agent obeys.
struct Seed([u8; 32]);

impl AdministratorKeys for Seed {
    fn current(&self, _: &ServiceName) -> Result<ChannelKey, ProviderError> {
        Ok(ChannelKey::from_seed(&self.0))
    }

    fn first(&self, _: &ServiceName) -> Option<PublicKey> {
        None
    }
}
