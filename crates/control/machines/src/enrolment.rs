//! The first contact with an agent: starts it at free ports, and learns its key.

use std::ops::RangeInclusive;
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_plan::{Place, PlaceKind};
use smr_transport::tls::ChannelKey;
use smr_wire::ReplicaId;
use tokio::time::{Instant, sleep};

use super::kubernetes::own_host;
use super::site::Site;
use super::{ProviderError, Spot, Tenancy};
use crate::agent::{AgentError, Client, Token};
use crate::new_agent::{NewAgent, POLL, Remains};

/// The ports that are tried at a place that names none. Well-known services use lower ones, and systems
/// assign higher ones to outgoing connections.
const USUAL: RangeInclusive<u16> = 17_000..=29_999;

/// How many of them are tried.
const TRIES: usize = 64;

/// Number of addresses of a place at which a restore looks for replicas that joined after its backup.
const FIRST_ADDRESSES: usize = 16;

/// How long a new replica waits for the port of its predecessor, before it takes another one.
pub const PORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts an agent for a new replica: at the ports of its predecessor, or else at the first free ones. Its
/// name has the `first` key of the administrator.
pub(super) async fn begin(
    spot: &Spot,
    administrator: &ChannelKey,
    first: PublicKey,
    tenancy: Tenancy,
) -> Result<(Client, u16), ProviderError> {
    let site = Site::of(&spot.place).await?;
    let (known, began) = (spot.port.and_then(|port| port.checked_sub(1)), Instant::now());
    let mut untried = Vec::from_iter(ports(&spot.place, spot.replica));
    loop {
        let token = Token::random()?;
        let mut agent = NewAgent {
            service: spot.service.clone(),
            replica: spot.replica,
            is_interim: spot.is_interim,
            first,
            administrator: administrator.public(),
            port: 0,
            token: Some(token.clone()),
        };
        // The processes of a predecessor may need a moment to close their sockets.
        let (known, reserved) =
            (known.filter(|_| began.elapsed() < PORT_TIMEOUT), site.reservations().await?);
        let port =
            [known.as_slice(), &untried].iter().find_map(|ports| reserved.choose(ports, &agent, tenancy));
        agent.port = port.ok_or_else(|| ProviderError::NoPorts { place: spot.place.name.clone() })?;
        untried.retain(|other| *other != agent.port || port == known);
        if site.start(&agent).await? {
            let address = address(&spot.place, &agent);
            return match patiently(&site, || Client::enrol(&address, &token, administrator)).await {
                Ok(client) => {
                    site.enrolled(&agent).await;
                    Ok((client, agent.port))
                }
                Err(error) => Err(given_up(spot, &site, &agent, error).await),
            };
        }
    }
}

fn address(place: &Place, agent: &NewAgent) -> String {
    own_host(place, agent).as_ref().unwrap_or(&place.address).with_port(agent.port)
}

/// Removes an agent that does not answer. Returns why, as far as it is known.
async fn given_up(spot: &Spot, site: &Site, agent: &NewAgent, error: AgentError) -> ProviderError {
    let (place, said) = (spot.place.name.clone(), site.last_line(agent).await);
    // The reason matters more than what may be left.
    let _ = site.remove(agent, Remains::Nothing).await;
    match said {
        Some(said) => ProviderError::Site { place, why: format!("{error}. Its agent says: {said}") },
        None if error.may_pass() => {
            let address = address(&spot.place, agent);
            let why = format!(
                "its agent was started, but does not answer at {address} ({error}). `address` of the place has to lead there from here, \
                 and no firewall may close the port"
            );
            ProviderError::Site { place, why }
        }
        None => ProviderError::Agent { place, error },
    }
}

/// Repeats an attempt for as long as an agent may need until it listens.
pub(super) async fn patiently<F: Future<Output = Result<Client, AgentError>>>(
    site: &Site,
    attempt: impl Fn() -> F,
) -> Result<Client, AgentError> {
    let began = Instant::now();
    loop {
        match attempt().await {
            Err(error) if error.may_pass() && began.elapsed() < site.begin_timeout() => sleep(POLL).await,
            tried => return tried,
        }
    }
}

/// The addresses that a place gives its first replicas. Each listens at the port after that of its agent.
pub fn first_addresses(place: &Place) -> impl Iterator<Item = String> {
    let count = if place.is_cluster_internal() { 0 } else { FIRST_ADDRESSES };
    ports(place, ReplicaId(0)).take(count).map(|port| place.address.with_port(port + 1))
}

/// The address that a new replica gets if its ports are free.
pub fn first_address(place: &Place, replica: ReplicaId) -> String {
    place.address.with_port(ports(place, replica).next().map_or(0, |port| port + 1))
}

/// The addresses at which the agents of a place are likely to listen.
pub fn agent_addresses(place: &Place) -> impl Iterator<Item = String> {
    let count = if place.kind == PlaceKind::Here || place.is_cluster_internal() { 0 } else { TRIES };
    ports(place, ReplicaId(0)).take(count).map(|port| place.address.with_port(port))
}

/// The ports that may begin those of a new replica. Replicas of one service begin to look at different ones.
pub fn ports(place: &Place, replica: ReplicaId) -> impl Iterator<Item = u16> {
    let all: Vec<u16> = place.ports.map_or_else(|| USUAL.collect(), |ports| ports.iter().collect());
    let firsts: Vec<u16> = all.chunks_exact(Place::PORTS_PER_REPLICA.into()).map(|ports| ports[0]).collect();
    let first = replica.index() % firsts.len().max(1);
    let tries = if place.ports.is_some() { usize::MAX } else { TRIES };
    firsts.clone().into_iter().skip(first).chain(firsts.into_iter().take(first)).take(tries)
}
