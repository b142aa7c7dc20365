//! The address at which other places reach this machine, for a [move](crate::planner::crossing) between them.

use std::io;
use std::net::SocketAddr;

use smr_machines::agent::AgentError;
use smr_machines::{Provider, ProviderError, Spot, any};
use smr_plan::place::Host;
use smr_plan::{Blueprint, Place, PlaceKind};
use smr_records::endpoints::is_open;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_wire::ReplicaId;
use tokio::net::{TcpListener, UdpSocket, lookup_host};

use crate::planner::crossing::remote_places;

/// Names the agent that tests a place without replicas. No replica has this number.
const TESTER: ReplicaId = ReplicaId(u16::MAX);

/// The address that a description gives this machine, or else its own on the route to the places. `None` if
/// the change to `wanted` needs none.
pub(super) async fn find(record: &Record, wanted: &Blueprint) -> Result<Option<Host>, DeployError> {
    let Some(place) = remote_places(&record.blueprint, wanted)?.first().copied() else { return Ok(None) };
    let mut described = wanted.places.iter().chain(&record.blueprint.places);
    match described.find(|place| place.kind == PlaceKind::Here && is_open(Some(place))) {
        Some(own) => Ok(Some(own.address.clone())),
        None => source(place).await.map(Some).map_err(|error| failed(place, "the route to it", &error)),
    }
}

/// As [`find`], and has each of the places connect to that address.
pub(super) async fn tested(
    record: &Record,
    wanted: &Blueprint,
    provider: &dyn Provider,
) -> Result<Option<Host>, DeployError> {
    let Some(address) = find(record, wanted).await? else { return Ok(None) };
    for place in remote_places(&record.blueprint, wanted)? {
        let mut replicas = record.blueprint.spread.iter().zip(&record.replicas);
        let before = replicas.find(|(name, _)| **name == place.name).map(|(_, kept)| kept.handle.clone());
        // A machine that is lost must not keep the other replicas from moving.
        if let Some(handle) = &before
            && provider.look(handle).await?.public.is_none()
        {
            continue;
        }
        let service = record.blueprint.name.clone();
        let spot =
            Spot { place: place.clone(), service, replica: TESTER, is_interim: false, before, port: None };
        test(&spot, &address, provider).await?;
    }
    Ok(Some(address))
}

async fn test(spot: &Spot, address: &Host, provider: &dyn Provider) -> Result<(), DeployError> {
    let failed = |error: &dyn ToString| failed(&spot.place, &address.to_string(), error);
    let listener = TcpListener::bind(any(0)).await.map_err(|error| failed(&error))?;
    let port = listener.local_addr().map_err(|error| failed(&error))?.port();
    match provider.connect_from(spot, address.with_port(port)).await {
        Err(ProviderError::Agent { error: AgentError::Refused(why), .. }) => {
            let earlier =
                "its agent is of an earlier release, and cannot test that; `smrcloud up` replaces it";
            return Err(if why.contains("unknown variant") { failed(&earlier) } else { failed(&why) });
        }
        connected => connected?,
    }
    // The socket does not block, and a connection that was made waits in its queue.
    let accepted = listener.into_std().and_then(|listener| listener.accept());
    accepted.map(drop).map_err(|_| failed(&"another machine answers there"))
}

/// The address from which this machine sends to a place. No packet is sent to find it.
async fn source(place: &Place) -> io::Result<Host> {
    let mut addresses: Vec<SocketAddr> = lookup_host(place.address.with_port(1)).await?.collect();
    // Containers often have no IPv6.
    addresses.sort_by_key(SocketAddr::is_ipv6);
    let socket = UdpSocket::bind(any(0)).await?;
    socket.connect(addresses.as_slice()).await?;
    Ok(Host::Ip(socket.local_addr()?.ip().to_canonical()))
}

fn failed(place: &Place, at: &str, why: &dyn ToString) -> DeployError {
    DeployError::NotReached { place: place.name.clone(), why: format!("{at}: {}", why.to_string()) }
}
