//! Many connections from unknown clients, silent or with incomplete requests. They must not disturb accepted
//! clients and the administrator.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use smr_client::connect::frame::{read_frame, write_frame};
use smr_client::connect::tls::{ALPN_CLIENT, Expect, client_config, connect};
use smr_client::{Client, Config, Failure};
use smr_crypto::IdentityKey;
use smr_wire::client::WIRE_VERSION;
use smr_wire::{Call, Descriptor, Request, ToContact};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, PAXOS, PBFT, resident_kib};

/// The largest request that a contact reads, with default settings.
const FRAME_BYTES: u32 = 1 << 20;

/// Raises the limit of open files for this test.
fn raise_open_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("up to the maximum");
}

/// A client connection to the first contact, after handshake and welcome.
async fn welcomed(descriptor: &Descriptor) -> impl AsyncRead + AsyncWrite + Unpin + use<> {
    let stream = TcpStream::connect(&descriptor.endpoints[0]).await.expect("a contact");
    let config = client_config(None, Expect::Any, ALPN_CLIENT);
    let (mut stream, _) = connect(&config, stream).await.expect("a handshake");
    let hello = ToContact::Hello { service: descriptor.service, version: WIRE_VERSION };
    write_frame(&mut stream, &smr_wire::encode(&hello)).await.expect("it listens");
    stream.flush().await.expect("it listens");
    read_frame(&mut stream, 1 << 20).await.expect("a welcome");
    stream
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_listed_client_is_served_while_another_holds_half_requests_and_opens_sessions() {
    raise_open_files();
    let deployed = Deployed::up(PBFT);
    let descriptor = deployed.descriptor();
    let listed = IdentityKey::from_seed(&[8; 32]);
    deployed.describe_also(&format!("[access]\nclients = [\"{}\"]\n", listed.public()));
    deployed.up_again();
    let refused = client(&descriptor, 30_000).call(b"size".to_vec()).await;
    assert!(matches!(refused, Err(Failure::Unwelcome { .. })), "{refused:?}");

    let pid = deployed.pid(0);
    let (before_kib, mut held) = (resident_kib(pid), Vec::new());
    let half = vec![7; FRAME_BYTES as usize / 2];
    for number in 0..300u64 {
        let mut stream = welcomed(&descriptor).await;
        let key = IdentityKey::from_seed(&smr_client::connect::tls::system_seed().expect("chance"));
        let open = Request::sign(&key, descriptor.service, Call::Open { nonce: number, window: 1 });
        write_frame(&mut stream, &smr_wire::encode(&ToContact::Request(open))).await.expect("it listens");
        // A replaced connection may fail here. It is still kept open.
        let _ = stream.write_all(&FRAME_BYTES.to_le_bytes()).await;
        let _ = stream.write_all(&half).await;
        let _ = stream.flush().await;
        held.push(stream);
    }
    let only = Descriptor { endpoints: vec![descriptor.endpoints[0].clone()], ..descriptor };
    let client = Client::connect(only, listed, Config::default()).expect("a valid descriptor");
    for number in 0..20 {
        client.call(format!("put k{number} v").into_bytes()).await.expect("it is served");
    }
    let more_kib = resident_kib(pid).saturating_sub(before_kib);
    assert!(more_kib < 64 << 10, "{more_kib} KiB more");
    assert!(deployed.is_healthy(|_| true));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_status_answers_while_hundreds_of_connections_say_nothing() {
    raise_open_files();
    let deployed = Deployed::up(PAXOS);
    let descriptor = deployed.descriptor();
    let mut silent = Vec::new();
    for _ in 0..400 {
        silent.push(TcpStream::connect(&descriptor.endpoints[0]).await.expect("a contact"));
    }
    assert!(deployed.is_healthy(|_| true), "before a handshake");
    let mut clients = Vec::new();
    for _ in 0..400 {
        clients.push(welcomed(&descriptor).await);
    }
    assert!(deployed.is_healthy(|_| true), "as clients");
}
