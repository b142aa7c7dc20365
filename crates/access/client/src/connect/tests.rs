//! Tests with real sockets, TLS channels and a real service key. A map stands in for the replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_crypto::{Digest, Verifier, merkle};
use smr_wire::client::{
    CommandId, Contact, EndpointCertificate, Endpoints, FaultModel, FromContact, ToContact, WIRE_VERSION,
};
use smr_wire::{
    Call, Epoch, Outcome, Reply, ReplyProof, Request, RequestNumber, ServiceId, SessionId, Slot, Timestamp,
};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::outcome::{Lie, Trouble};
use crate::proof::tests::{Signer, remembers};
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{ALPN_CLIENT, ALPN_CLIENT_ADDRESSES, ChannelKey, accept, server_config};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Manner {
    Honest,
    /// Accepts all requests and answers none.
    Silent,
    /// Sends replies that the service never gave.
    Lying,
    /// Lacks a certificate yet.
    NotReady,
    /// Speaks a later protocol version.
    Newer,
    /// Shows a channel key that is not certified.
    Impostor,
    /// Closes the connection at the first request.
    Rude,
    /// Sends bytes that are no frame.
    Garbling,
    /// Answers each request with [`Hint::Busy`].
    Busy,
    /// Announces where all contacts are now, and with each reply who they are.
    Announcing,
}

struct Service {
    signer: Signer,
    executed: Mutex<BTreeMap<CommandId, Outcome>>,
    count: Mutex<u64>,
    closed: Mutex<Vec<SessionId>>,
    /// All contacts, for the certificate.
    contacts: Mutex<Vec<Contact>>,
    /// Where they are now.
    now: Mutex<Vec<Contact>>,
}

impl Service {
    fn id() -> ServiceId {
        ServiceId(Digest::of("TEST", &[b"service"]))
    }

    fn certificate(&self) -> EndpointCertificate {
        let contacts = self.contacts.lock().unwrap().clone();
        let endpoints = Endpoints {
            service: Service::id(),
            epoch: Epoch(1),
            model: FaultModel::Byzantine,
            issued: Timestamp(contacts.len() as u64),
            contacts,
            expires: Timestamp(u64::MAX),
        };
        let signature = self.signer.sign(&endpoints.statement());
        EndpointCertificate { endpoints, signature }
    }

    /// Executes each command once, and certifies the reply. An answer is the command and the number of
    /// commands before it.
    fn replies(&self, request: &Request) -> Vec<FromContact> {
        assert_eq!(request.check(Service::id(), &Verifier::new(1)), Ok(()));
        let outcomes: Vec<(CommandId, Outcome)> = match &request.call {
            Call::Close { session } => {
                self.closed.lock().unwrap().push(*session);
                return Vec::new();
            }
            Call::Open { nonce, .. } => vec![(CommandId::opening(*nonce), Outcome::Opened(SessionId(5)))],
            call => call
                .commands()
                .map(|(session, command)| {
                    let about = CommandId { session, number: command.number };
                    let mut executed = self.executed.lock().unwrap();
                    let count = executed.len();
                    let outcome = executed.entry(about).or_insert_with(|| {
                        Outcome::Answer([&command.bytes[..], format!("#{count}").as_bytes()].concat())
                    });
                    (about, outcome.clone())
                })
                .collect(),
        };
        let mut count = self.count.lock().unwrap();
        *count += 1;
        let (client, slot) = (request.client, Slot(*count));
        let leaves = outcomes.iter().map(|(about, outcome)| Reply::leaf(&client, about, outcome)).collect();
        let tree = merkle::Tree::new(leaves);
        let statement = Reply::block_statement(
            &Service::id(),
            slot,
            &tree.root(),
            u32::try_from(outcomes.len()).unwrap(),
        );
        let signature = self.signer.sign(&statement);
        let reply = |(at, (about, outcome)): (usize, (CommandId, Outcome))| {
            let proof = ReplyProof::Certified { slot, path: tree.path(at), signature };
            FromContact::Reply(Reply { about, outcome, proof })
        };
        outcomes.into_iter().enumerate().map(reply).collect()
    }
}

/// Starts a service with a certified contact for each manner, and returns its descriptor.
async fn service(manners: &[Manner]) -> (Arc<Service>, Descriptor, Vec<tokio::task::JoinHandle<()>>) {
    let service = Arc::new(Service {
        signer: Signer::new(1),
        executed: Mutex::default(),
        count: Mutex::default(),
        closed: Mutex::default(),
        contacts: Mutex::default(),
        now: Mutex::default(),
    });
    let mut tasks = Vec::new();
    let mut endpoints = Vec::new();
    for (seed, manner) in (1u8..).zip(manners) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let own = ChannelKey::from_seed(&[seed; 32]);
        service.contacts.lock().unwrap().push(Contact { address: address.clone(), key: own.public() });
        let shown = if *manner == Manner::Impostor { ChannelKey::from_seed(&[99; 32]) } else { own };
        endpoints.push(address);
        tasks.push(tokio::spawn(listen(Arc::clone(&service), listener, shown, *manner)));
    }
    let descriptor = Descriptor {
        name: "test".into(),
        service: Service::id(),
        service_key: service.signer.key(),
        endpoints,
        proofs: vec![ProofKind::Certified],
    };
    (service, descriptor, tasks)
}

async fn listen(service: Arc<Service>, listener: TcpListener, key: ChannelKey, manner: Manner) {
    let latest = if manner == Manner::Announcing { ALPN_CLIENT_ADDRESSES } else { ALPN_CLIENT };
    let config = server_config(&key, &[latest, ALPN_CLIENT]);
    let mut conversations = tokio::task::JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let (service, config) = (Arc::clone(&service), Arc::clone(&config));
        conversations.spawn(async move {
            // A client may leave at any time.
            if let Ok((stream, peer)) = accept(&config, stream).await {
                assert_eq!(peer.key, None);
                let _left = converse(&service, stream, manner).await;
            }
        });
    }
}

async fn converse<S: AsyncRead + AsyncWrite + Unpin>(
    service: &Service,
    mut stream: S,
    manner: Manner,
) -> std::io::Result<()> {
    while let Some(bytes) = read_frame(&mut stream, 1 << 20).await? {
        let frames = match smr_wire::decode(&bytes, bytes.len()).unwrap() {
            ToContact::Identify { .. } | ToContact::Refute { .. } => continue,
            ToContact::Hello { service: wanted, version } => {
                assert_eq!((wanted, version), (Service::id(), WIRE_VERSION));
                let version = if manner == Manner::Newer { WIRE_VERSION + 1 } else { WIRE_VERSION };
                let certificate = (manner != Manner::NotReady).then(|| service.certificate());
                let now = FromContact::Addresses(service.now.lock().unwrap().clone());
                let now = (manner == Manner::Announcing).then_some(now);
                [FromContact::Welcome { version, certificate }].into_iter().chain(now).collect()
            }
            ToContact::Request(request) => {
                let mut frames = match manner {
                    Manner::Silent => vec![],
                    Manner::Rude => return Ok(()),
                    Manner::Busy => vec![FromContact::Hint { about: None, hint: Hint::Busy }],
                    Manner::Garbling => {
                        write_frame(&mut stream, b"\xff garbage").await?;
                        vec![]
                    }
                    _ => service.replies(&request),
                };
                if manner == Manner::Announcing {
                    let certificate = Some(service.certificate());
                    frames.insert(0, FromContact::Welcome { version: WIRE_VERSION, certificate });
                }
                if let (Manner::Lying, Some(FromContact::Reply(reply))) = (manner, frames.first_mut()) {
                    reply.outcome = Outcome::Answer(b"forged".to_vec());
                }
                frames
            }
        };
        for frame in frames {
            write_frame(&mut stream, &smr_wire::encode(&frame)).await?;
        }
        stream.flush().await?;
    }
    Ok(())
}

fn key(seed: u8) -> IdentityKey {
    IdentityKey::from_seed(&[seed; 32])
}

fn quick() -> Config {
    Config { retry_ms: 200, reconnect_ms: 10, connect_ms: 2000, ..Config::default() }
}

#[tokio::test]
async fn many_callers_of_one_client_each_get_their_own_certified_answer() {
    let (service, descriptor, _tasks) = service(&[Manner::Honest; 3]).await;
    let client = Client::connect(descriptor, key(1), quick()).unwrap();
    let mut calls = tokio::task::JoinSet::new();
    for n in 0..300u32 {
        let client = client.clone();
        calls.spawn(async move { (n, client.call(n.to_string().into_bytes()).await.unwrap()) });
    }
    while let Some(call) = calls.join_next().await {
        let (n, certified) = call.unwrap();
        assert!(certified.outcome.starts_with(format!("{n}#").as_bytes()));
    }
    assert_eq!(service.executed.lock().unwrap().len(), 300);
    assert!(*service.count.lock().unwrap() < 100, "commands share requests");
    client.close().await;
    assert_eq!(client.call(vec![]).await, Err(Failure::Closed));
}

#[tokio::test]
async fn more_requests_than_a_link_queues_do_not_end_it() {
    let (_service, descriptor, _tasks) = service(&[Manner::Silent]).await;
    let client = Client::connect(descriptor, key(1), Config { retry_ms: 5000, ..quick() }).unwrap();
    let ask = |number| {
        let unknown =
            Unknown { session: SessionId(5), number: RequestNumber(number), command: vec![], last: None };
        let client = client.clone();
        async move { client.ask_again_within(unknown, Duration::from_secs(1)).await }
    };
    // Each is a request of its own, and all wait for the connection.
    (1..=4000).map(ask).collect::<tokio::task::JoinSet<_>>().join_all().await;
    assert_eq!(client.stats().last_lost, None);
}

#[tokio::test]
async fn a_client_that_closes_gives_its_session_back() {
    let (service, descriptor, _tasks) = service(&[Manner::Honest; 3]).await;
    let client = Client::connect(descriptor, key(1), quick()).unwrap();
    client.call(vec![]).await.unwrap();
    client.close().await;
    let closed = async {
        while *service.closed.lock().unwrap() != [SessionId(5)] {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), closed).await.expect("the service hears of it");
}

#[tokio::test]
async fn an_endpoint_certificate_is_verified_once_for_all_clients_of_a_process() {
    let (service, descriptor, _tasks) = service(&[Manner::Honest]).await;
    let client = Client::connect(descriptor.clone(), key(1), quick()).unwrap();
    client.call(Vec::new()).await.unwrap();
    let known_to_the_next = proofs_of_process(&descriptor.service_key);
    assert!(remembers(&known_to_the_next, &service.certificate().endpoints.statement()));
}

#[tokio::test]
async fn every_kind_of_bad_contact_is_survived_by_asking_another() {
    let bad = [
        Manner::Silent,
        Manner::Lying,
        Manner::NotReady,
        Manner::Newer,
        Manner::Impostor,
        Manner::Rude,
        Manner::Garbling,
    ];
    let mut tests = tokio::task::JoinSet::new();
    for manner in bad {
        tests.spawn(async move {
            let (service, descriptor, _tasks) = service(&[manner, manner, Manner::Honest]).await;
            let client = Client::connect(descriptor, key(2), quick()).unwrap();
            for n in 0..5u8 {
                let certified = client.call(vec![n]).await.unwrap();
                assert_eq!(certified.outcome, [&[n][..], format!("#{n}").as_bytes()].concat(), "{manner:?}");
            }
            assert_eq!(service.executed.lock().unwrap().len(), 5, "{manner:?}");
        });
    }
    while let Some(test) = tests.join_next().await {
        test.unwrap();
    }
}

#[tokio::test]
async fn a_program_learns_that_a_service_is_busy_while_its_call_continues() {
    let (_service, descriptor, _tasks) = service(&[Manner::Busy]).await;
    let client = Client::connect(descriptor, key(2), quick()).unwrap();
    tokio::select! {
        ended = client.call(vec![1]) => panic!("{ended:?}"),
        () = client.busy() => {}
    }
}

/// Calls the only contact, which has `manner`, until it has shown that. A busy machine may need longer.
async fn failure_with(manner: Manner) -> Failure {
    let (_service, descriptor, _tasks) = service(&[manner]).await;
    for deadline_ms in [400, 3000, 20_000] {
        let (retry_ms, connect_ms) = (deadline_ms / 2, 5 * deadline_ms);
        let config = Config { deadline_ms, retry_ms, connect_ms, avoid_ms: 20, ..quick() };
        match Client::connect(descriptor.clone(), key(3), config).unwrap().call(vec![1]).await.unwrap_err() {
            Failure::Unreachable { last: None | Some(Trouble::Silence) } => {}
            failure => return failure,
        }
    }
    panic!("{manner:?} passes for silence");
}

#[tokio::test]
async fn a_failure_to_reach_the_service_shows_why() {
    for (manner, reason) in [
        (Manner::Newer, "speaks version 2 of the protocol, this client version 1"),
        (Manner::NotReady, "not ready"),
        (Manner::Impostor, "not among the service's certified ones"),
        (Manner::Garbling, "malformed frame"),
    ] {
        let failure = failure_with(manner).await;
        assert!(!failure.may_have_executed());
        assert!(failure.to_string().contains(reason), "{manner:?}: {failure}");
    }
    let Failure::Unreachable { last: Some(Trouble::Lie(lie)) } = failure_with(Manner::Lying).await else {
        panic!()
    };
    assert_eq!(lie, Lie::Signature);
}

#[tokio::test]
async fn contacts_of_the_certificate_serve_when_those_of_the_descriptor_are_gone() {
    let (_service, mut descriptor, tasks) = service(&[Manner::Honest; 3]).await;
    descriptor.endpoints.truncate(1);
    let client = Client::connect(descriptor, key(4), quick()).unwrap();
    assert!(client.call(vec![1]).await.is_ok());
    tasks[0].abort();
    assert!(client.call(vec![2]).await.is_ok());
    assert!(client.stats().lost >= 1);
}

#[tokio::test]
async fn a_client_with_an_old_descriptor_learns_where_the_others_are() {
    let (service, mut descriptor, tasks) =
        service(&[Manner::Announcing, Manner::Honest, Manner::Honest]).await;
    *service.now.lock().unwrap() = service.contacts.lock().unwrap().clone();
    for (moved, old) in [(1, "127.0.0.1:1"), (2, "127.0.0.1:2")] {
        descriptor.endpoints[moved] = old.to_owned();
        service.contacts.lock().unwrap()[moved].address = old.to_owned();
    }
    let client = Client::connect(descriptor, key(4), quick()).unwrap();
    assert!(client.call(vec![1]).await.is_ok());
    tasks[0].abort();
    assert!(client.call(vec![2]).await.is_ok());
}

#[tokio::test]
async fn a_connected_client_learns_of_new_members() {
    let (service, mut descriptor, tasks) = service(&[Manner::Announcing, Manner::Honest]).await;
    descriptor.endpoints.truncate(1);
    let joins = service.contacts.lock().unwrap().pop().unwrap();
    let client = Client::connect(descriptor, key(4), quick()).unwrap();
    assert!(client.call(vec![1]).await.is_ok());
    service.contacts.lock().unwrap().push(joins);
    assert!(client.call(vec![2]).await.is_ok());
    tasks[0].abort();
    assert!(client.call(vec![3]).await.is_ok());
}

#[tokio::test]
async fn asking_again_finds_an_unknown_outcome_without_a_second_execution() {
    let (service, mut descriptor, tasks) = service(&[Manner::Honest, Manner::Honest]).await;
    let second = descriptor.endpoints.pop().unwrap();
    service.contacts.lock().unwrap().truncate(1);
    let client = Client::connect(descriptor.clone(), key(5), quick()).unwrap();
    assert!(client.call(vec![1]).await.is_ok());
    tasks[0].abort();
    let unknown = Unknown { session: SessionId(5), number: RequestNumber(1), command: vec![1], last: None };
    let failure = client.ask_again_within(unknown, Duration::from_millis(300)).await.unwrap_err();
    let Failure::Unknown(unknown) = failure else { panic!("{failure}") };
    descriptor.endpoints = vec![second];
    let contact =
        Contact { address: descriptor.endpoints[0].clone(), key: ChannelKey::from_seed(&[2; 32]).public() };
    service.contacts.lock().unwrap().push(contact);
    let client = Client::connect(descriptor, key(5), quick()).unwrap();
    assert_eq!(client.ask_again(*unknown).await.unwrap().outcome, b"\x01#0");
    assert_eq!(service.executed.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn closing_waits_for_commands_in_flight() {
    let (_service, descriptor, _tasks) = service(&[Manner::Honest]).await;
    let client = Client::connect(descriptor, key(6), quick()).unwrap();
    let (answer, ()) = tokio::join!(client.call(vec![1]), client.close());
    assert!(answer.is_ok());
}

#[tokio::test]
async fn a_descriptor_that_cannot_work_is_refused_with_the_reason() {
    let (_service, descriptor, _tasks) = service(&[Manner::Honest]).await;
    let name = "test".to_string();
    let nowhere = Descriptor { endpoints: vec![], ..descriptor.clone() };
    let refused = Client::connect(nowhere, key(7), quick()).unwrap_err();
    assert_eq!(refused, BadClient::NoEndpoints { name: name.clone() });
    let proofless = Descriptor { proofs: vec![], ..descriptor.clone() };
    assert_eq!(
        Client::connect(proofless, key(7), quick()).unwrap_err(),
        BadClient::NoProofs { name: name.clone() }
    );
    let other = Arc::new(ServiceProofs::new(Signer::new(2).key(), 1));
    let refused = Client::connect_sharing(descriptor, key(7), quick(), other).unwrap_err();
    assert_eq!(refused, BadClient::OtherKey { name });
}

#[tokio::test]
async fn under_a_key_that_is_not_the_services_a_call_fails_at_once_and_says_so() {
    let (_service, descriptor, _tasks) = service(&[Manner::Honest; 3]).await;
    let wrong = Descriptor { service_key: Signer::new(2).key(), ..descriptor };
    let config = Config { deadline_ms: 3_600_000, ..quick() };
    let client = Client::connect(wrong, key(8), config).unwrap();
    let deadline = std::time::Duration::from_secs(60);
    let failure = tokio::time::timeout(deadline, client.call(vec![1])).await.unwrap().unwrap_err();
    assert!(!failure.may_have_executed());
    assert!(failure.to_string().contains("not the service that the descriptor names"), "{failure}");
    assert!(failure.to_string().contains("not signed by the service"), "{failure}");
}

#[tokio::test]
async fn a_client_whose_address_is_silent_finds_the_service_at_its_url_and_believes_no_hint() {
    for (manner, is_answered, deadline_ms) in
        [(Manner::Honest, true, 30_000), (Manner::Impostor, false, 1000)]
    {
        let (_service, current, _tasks) = service(&[manner]).await;
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (silent, web, body) = (bind().await, bind().await, serde_json::to_string(&current).unwrap());
        let endpoints =
            vec![silent.local_addr().unwrap().to_string(), format!("http://{}/", web.local_addr().unwrap())];
        let config = Config { connect_ms: 500, deadline_ms, ..quick() };
        let client = Client::connect(Descriptor { endpoints, ..current }, key(1), config).unwrap();
        let answer = async {
            let (mut stream, _) = web.accept().await.unwrap();
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
            stream
        };
        let (called, _open) = tokio::join!(client.call(b"a".to_vec()), answer);
        assert_eq!(called.is_ok(), is_answered, "{called:?}");
    }
}
