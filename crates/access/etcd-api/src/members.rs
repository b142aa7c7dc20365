//! The members of the cluster are its gateways. Each one renews its entry in the store.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use borsh::BorshSerialize;
use smr_crypto::Digest;
use smr_etcd_store::{Alarm, Command, Member, Overview, Upkeep};
use smr_proto::etcd::{self as pb, MemberListResponse};
use smr_wire::Descriptor;
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use crate::membership::{Membership, is_loopback};
use crate::options::{Advertised, Options};
use crate::store::Store;

const RENEWAL: Duration = Duration::from_millis(Member::LISTED_MS / 3);

/// After so long, a list is answered from memory. Clients ask for it in an outage, with short timeouts.
const LIST_TIMEOUT: Duration = Duration::from_millis(500);

/// Most time that the member list adds to the start of a gateway, and to its stop.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The id follows from the URLs, so a restarted gateway takes over its entry.
pub(crate) async fn membership(
    service: &Descriptor,
    listen: SocketAddr,
    scheme: &str,
    options: Options,
) -> Membership {
    let urls = if let Advertised::Urls(urls) = &options.advertised {
        urls.clone()
    } else {
        let ip = timeout(DELAY_MAX, own_ip(service, listen.ip())).await.ok().flatten();
        let ip = ip.map_or(Ipv4Addr::LOCALHOST.into(), |ip| ip.to_canonical());
        vec![format!("{scheme}://{}", SocketAddr::new(ip, listen.port()))]
    };
    let interface = loopback_interface();
    let loopback = urls.iter().all(|url| is_loopback(url)).then_some(interface);
    Membership::new(
        options,
        Member { id: id_of(&(service.service, &urls, loopback)), urls, loopback },
        interface,
    )
}

pub(crate) async fn attend(store: &Store) -> ! {
    let (membership, mut has_warned) = (&store.membership, false);
    while membership.is_listed() {
        let attended = store.call::<()>(Command::Upkeep(Upkeep::Attend(membership.own.clone()))).await;
        let code = attended.map_or_else(|status| status.code(), |_| Code::Ok);
        if code == Code::InvalidArgument && !std::mem::replace(&mut has_warned, true) {
            (membership.options.warn)(
                "other gateways do not list this one: the member list is full, or the URLs are too long",
            );
        }
        let _ = refresh(store).await;
        sleep(if code == Code::Unavailable { RENEWAL / 10 } else { RENEWAL }).await;
    }
    std::future::pending().await
}

/// If this fails, the entry lapses.
pub(crate) async fn leave(store: &Store) {
    if store.membership.is_listed() {
        let _ = timeout(DELAY_MAX, store.ask::<()>(Command::Upkeep(Upkeep::Leave(store.membership.own.id))))
            .await;
    }
}

/// Updates the membership. Returns the activated alarms and the revision, which the same reply has.
pub(crate) async fn refresh(store: &Store) -> Result<(Vec<Alarm>, i64), Status> {
    let store = store.as_gateway();
    let (Overview { members, alarms }, revision) = store.call(Command::Upkeep(Upkeep::Overview)).await?;
    store.membership.note(members);
    Ok((alarms, revision))
}

pub(crate) async fn list(store: &Store, url: String) -> MemberListResponse {
    let _ = timeout(LIST_TIMEOUT, refresh(store)).await;
    let shown = |Member { id, urls, .. }| pb::Member {
        id,
        name: format!("{}-{:08x}", store.gateway.descriptor().name, id >> 32),
        peer_ur_ls: urls.clone(),
        client_ur_ls: urls,
    };
    let members = store.membership.seen_from(url).into_iter().map(shown).collect();
    MemberListResponse { header: store.header(0), members }
}

/// For a listener on all addresses, the one on the route to the replicas. The socket sends nothing.
async fn own_ip(service: &Descriptor, listen: IpAddr) -> Option<IpAddr> {
    if !listen.is_unspecified() {
        return Some(listen);
    }
    for endpoint in &service.endpoints {
        let socket = UdpSocket::bind((listen, 0)).await.ok()?;
        if socket.connect(endpoint).await.is_ok() {
            return socket.local_addr().ok().map(|address| address.ip());
        }
    }
    None
}

/// Each network namespace of each running kernel has its own. If they are unknown, no gateway shares it.
fn loopback_interface() -> u64 {
    match (fs::read("/proc/sys/kernel/random/boot_id"), fs::metadata("/proc/self/ns/net")) {
        (Ok(kernel), Ok(namespace)) => id_of(&(kernel, namespace.ino())),
        _ => getrandom::u64().unwrap_or_default(),
    }
}

fn id_of(value: &impl BorshSerialize) -> u64 {
    let digest = Digest::of_value("SMRCLOUD-ETCD-MEMBER", value);
    u64::from_be_bytes(*digest.0.first_chunk().expect("a digest is longer"))
}
