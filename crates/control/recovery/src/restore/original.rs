//! Finds out whether the service of a backup still runs. Its members and its administrator's key may have
//! changed since, so this asks as a client does: a contact shows a certificate under the service key.
//!
//! The greeting needs no quorum and no right of a client, and changes nothing in the service.

use std::collections::BTreeSet;
use std::io;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use smr_crypto::PublicKey;
use smr_machines::enrolment::first_addresses;
use smr_orchestrator::ASK_TIMEOUT;
use smr_plan::{Place, PlaceKind};
use smr_records::placement::here;
use smr_records::record::Record;
use smr_transport::dial::dial;
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{self, ALPN_CLIENT, Expect};
use smr_wire::client::WIRE_VERSION;
use smr_wire::{Descriptor, FromContact, Timestamp, ToContact};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// Most bytes of a contact's first frame.
const WELCOME_BYTES_MAX: usize = 64 << 10;

/// An address at which a replica of the service in `record` answers. It may have moved to the `new` places.
pub async fn find(record: &Record, new: &[Place]) -> Option<String> {
    let descriptor = record.descriptor.as_ref()?;
    let members = record.replicas.iter().filter_map(|kept| Some(kept.public.as_ref()?.channel));
    let members: &[PublicKey] = &members.collect::<Vec<_>>();
    let ask = async |address: String| {
        let answers = dial(&address, ASK_TIMEOUT, |stream| greet(stream, descriptor, members)).await;
        answers.is_ok().then_some(address)
    };
    let mut answers: FuturesUnordered<_> = addresses(record, new).into_iter().map(ask).collect();
    while let Some(answer) = answers.next().await {
        if answer.is_some() {
            return answer;
        }
    }
    None
}

/// Where the replicas were, where an earlier restore on this machine has put them, and where their places put
/// new ones.
fn addresses(record: &Record, new: &[Place]) -> BTreeSet<String> {
    let known = record.replicas.iter().filter_map(|kept| Some(&kept.public.as_ref()?.address));
    let places = record.blueprint.places.iter().chain(new).filter(|place| place.kind != PlaceKind::Here);
    known
        .filter(|address| !address.is_empty())
        .flat_map(|address| [address.clone(), here(address)])
        .chain(places.flat_map(first_addresses))
        .collect()
}

/// Succeeds if the other end proves that it is a replica of the service.
async fn greet(stream: TcpStream, service: &Descriptor, members: &[PublicKey]) -> io::Result<()> {
    let other = || io::Error::other("another program answers there");
    let (mut stream, peer) =
        tls::connect(&tls::client_config(None, Expect::Any, ALPN_CLIENT), stream).await?;
    let key = peer.key.ok_or_else(other)?;
    // A member of the backup counts also while it has no certificate.
    if members.contains(&key) {
        return Ok(());
    }
    let hello = ToContact::Hello { service: service.service, version: WIRE_VERSION };
    write_frame(&mut stream, &smr_wire::encode(&hello)).await?;
    stream.flush().await?;
    let welcome = read_frame(&mut stream, WELCOME_BYTES_MAX).await?.ok_or_else(other)?;
    let Ok(FromContact::Welcome { certificate: Some(certificate), .. }) =
        smr_wire::decode(&welcome, WELCOME_BYTES_MAX)
    else {
        return Err(other());
    };
    // An expired certificate counts: the service renews it as soon as it has a quorum again.
    certificate.check(service.service, &service.service_key, &key, Timestamp(0)).map_err(|_| other())
}
