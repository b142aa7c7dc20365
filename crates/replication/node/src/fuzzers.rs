//! Sends changed frames to every part that reads bytes from outside, over pipes. Connections must end,
//! nothing may panic, and only checked input may reach the event loop. The decoders themselves are fuzzed in
//! `smr-sim`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::pbft::Message as Pbft;
use smr_consensus::quorum::{Ballot, Phase};
use smr_consensus::sync::SyncMessage;
use smr_consensus::trusted_core::{Attempt, AttestedDealing, Operation, Refusal};
use smr_consensus::view_change_votes::ViewChangeVote;
use smr_consensus::{Batch, Entry, LocalReplica, Message as Ordering, ProtocolName};
use smr_crypto::dkg::{Dealing, DecryptionKey};
use smr_crypto::{Digest, IdentityKey, PublicKey, threshold::ServiceKey};
use smr_replica::message::PeerMessage;
use smr_replica::{
    Config, Event, FORMAT, FirstConfiguration, Genesis, KnownReplicas, Member, Message, Scheduling, ZoneGrant,
};
use smr_state::Chunk;
use smr_transport::frame::{read_frame, write_frame};
use smr_wire::client::{CommandId, WIRE_VERSION, channel_statement};
use smr_wire::frames::ClientFrame;
use smr_wire::{
    Access, Call, ClientId, Command, ConfigurationNumber, Epoch, FromContact, ReplicaId, Request,
    RequestNumber, ServiceId, SessionId, Slot, Timestamp, ToContact, View,
};
use smr_wire_fuzz::pins::Pins;
use smr_wire_fuzz::{Dice, Encoding, runs, text};
use tokio::io::{AsyncWriteExt, DuplexStream, duplex};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::admin::backup::{Held, Part, Question};
use crate::admin::operator::{self, Answer, Ask, Order};
use crate::admin::statement::{ServiceStatement, SignedServiceStatement, agreed};
use crate::dir::addresses::Addresses;
use crate::dir::identity::Public;
use crate::dir::public_file::PublicFile;
use crate::net::channel::Hears;
use crate::net::limits::Limits;
use crate::process::serve;
use crate::run::client_connection;
use crate::run::peers::{self, Incomings, PeerHello};
use crate::runtime::{Own, Published, Queues, Runtime};
use crate::trusted::exchange::{Ask as CoreAsk, Said};
use crate::trusted::{Backing, Born, CoreContext, Precaution, Precautions, tpm};

/// Connections to each part in a normal run.
const CONNECTIONS: u64 = 480;

/// Client connections that are open at once.
const AT_ONCE: u64 = 24;

/// Frames on each connection.
const FRAMES: usize = 12;

/// How long a connection may take to end. Only a failing test reaches this limit.
const DEADLINE: Duration = Duration::from_secs(30);

/// Capacity of a pipe in bytes.
const PIPE_BYTES: usize = 64 << 10;

fn key(seed: u8) -> IdentityKey {
    IdentityKey::from_seed(&[seed; 32])
}

pub(crate) fn genesis() -> Genesis {
    let member = |seed: u8| Member {
        identity: key(seed).public(),
        channel: key(seed + 100).public(),
        encryption: DecryptionKey::from_seed(&[seed; 32]).public(),
        incarnation: key(seed + 200).public(),
        address: format!("10.0.0.{seed}:7000"),
    };
    // Fixed, so that the recorded encodings do not follow the defaults.
    let consensus = smr_consensus::Config {
        window_slots: 32,
        pipeline_slots: 2,
        backlog_slots_max: 64,
        ..smr_consensus::Config::default()
    };
    Genesis::new(FirstConfiguration {
        name: "test".into(),
        application: "kv".into(),
        protocol: ProtocolName::Pbft,
        faults: 1,
        members: (1..=4).map(member).collect(),
        administrator: key(9).public(),
        durable: false,
        scheduling: Scheduling::sequential(),
        config: Config { consensus, checkpoint_bytes: 64 << 20, ..Config::default() },
    })
}

pub(crate) fn runtime() -> (Arc<Runtime>, Queues) {
    let genesis = Arc::new(genesis());
    let limits = Limits { handshake: Duration::from_millis(50), ..Limits::for_config(&genesis.config, 4) };
    let me = (ReplicaId(0), Addresses::new(Path::new("none"), &genesis.members, "10.0.0.1:7000"));
    let known = KnownReplicas::first(&genesis, None);
    let (first, boot) = (genesis.members[0].clone(), None);
    let Member { identity, channel, encryption, incarnation, address } = first;
    let public = Public { identity, channel, encryption, incarnation, boot, address };
    let (runtime, queues) = Runtime::new(
        genesis,
        known,
        me,
        Arc::new(key(1)),
        Own {
            incarnations: public.incarnation.into(),
            core: Born::start(&Backing::InProcess).expect("there is chance").status().clone(),
            file: Mutex::new(PublicFile {
                replica: public,
                incarnations: None,
                pid: 1,
                metrics: None,
                begins: FORMAT,
            }),
        },
        limits,
    );
    runtime
        .published
        .send_replace(Published { key: Some((Epoch(1), ServiceKey([7; 48]))), ..Published::default() });
    (runtime, queues)
}

/// What TLS derives for a channel.
const CHANNEL: Digest = Digest([7; 32]);

fn requests(service: ServiceId) -> Vec<ClientFrame> {
    let commands = |count: u64| {
        let command = |number| Command { number: RequestNumber(number), bytes: b"put k v".to_vec() };
        Call::Commands {
            session: SessionId(65_536),
            access: Access::Ordered,
            commands: (1..=count).map(command).collect(),
        }
    };
    let calls = [Call::Open { nonce: 5, window: 8 }, commands(1), commands(3), commands(40)];
    let requests = calls.map(|call| Request::sign(&key(50), service, call));
    let mut frames = Vec::from(requests.clone().map(ToContact::Request));
    frames.push(ToContact::Hello { service, version: WIRE_VERSION });
    let client = ClientId(key(50).public());
    let signature = key(50).sign(&channel_statement(service, client, &CHANNEL));
    frames.push(ToContact::Identify { client, signature });
    frames.push(ToContact::Refute { client, about: CommandId::opening(5) });
    frames.into_iter().map(ClientFrame::Basic).chain(requests.map(ClientFrame::Cosignable)).collect()
}

/// Sends a message of `corpus`, usually with changed bytes, and sometimes with a wrong length.
async fn send_changed<T>(
    stream: &mut DuplexStream,
    corpus: &[Encoding],
    dice: &mut Dice,
) -> std::io::Result<()>
where
    T: borsh::BorshDeserialize,
{
    let encoding = dice.pick(corpus).expect("some");
    let reads = |bytes: &[u8]| smr_wire::decode::<T>(bytes, bytes.len()).is_ok();
    let bytes = match dice.below(3) {
        0 => encoding.bytes().to_vec(),
        _ => encoding.wild(corpus, dice, reads),
    };
    if dice.chance(950) {
        write_frame(stream, &bytes).await?;
    } else {
        // The length is too small or too large.
        let length = u32::try_from(dice.draw() & 0xffff_ffff).expect("32 bits");
        stream.write_all(&(length >> dice.below(32)).to_le_bytes()).await?;
        stream.write_all(&bytes).await?;
    }
    stream.flush().await
}

/// Sends a valid hello and then changed frames. Returns the number of frames and of answers.
async fn connect_as_client(runtime: Arc<Runtime>, corpus: Arc<Vec<Encoding>>, mut dice: Dice) -> (u64, u64) {
    let (mut ours, theirs) = duplex(PIPE_BYTES);
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let hears = if dice.chance(500) { Hears::AddressesAsKnown(CHANNEL) } else { Hears::Addresses };
    let serving = tokio::spawn(client_connection::serve(runtime.clone(), theirs, address, hears));
    let hello = ToContact::Hello { service: runtime.service, version: WIRE_VERSION };
    let _ = write_frame(&mut ours, &smr_wire::encode(&hello)).await;
    let (mut frames, mut answers) = (0, 0);
    for _ in 0..FRAMES {
        // The contact may have closed the connection.
        if send_changed::<ClientFrame>(&mut ours, &corpus, &mut dice).await.is_err() {
            break;
        }
        frames += 1;
    }
    let _ = ours.shutdown().await;
    while let Ok(Ok(Some(bytes))) = timeout(DEADLINE, read_frame(&mut ours, 1 << 20)).await {
        answers += 1;
        assert!(smr_wire::decode::<FromContact>(&bytes, bytes.len()).is_ok(), "{bytes:02x?}");
    }
    timeout(DEADLINE, serving).await.expect("a connection ends").expect("no panic");
    (frames, answers)
}

#[tokio::test]
async fn changed_frames_of_clients_end_the_connection_and_only_checked_requests_reach_the_core() {
    let (runtime, mut queues) = runtime();
    let corpus: Arc<Vec<Encoding>> = Arc::new(requests(runtime.service).iter().map(Encoding::of).collect());
    let mut dice = Dice::new(runs::seed());
    let mut counted = runs::Counted::new("rounds of connections of clients");
    let (mut frames, mut events, mut answers) = (0u64, 0u64, 0u64);
    // A rejected connection stays open until its last answer is read, so many run at once.
    while counted.executions() * AT_ONCE < runs::executions(CONNECTIONS) {
        counted.one();
        let mut connections = JoinSet::new();
        for _ in 0..AT_ONCE {
            connections.spawn(connect_as_client(runtime.clone(), corpus.clone(), Dice::new(dice.draw())));
        }
        while let Some(ended) = connections.join_next().await {
            let (sent, heard) = ended.expect("no panic");
            (frames, answers) = (frames + sent, answers + heard);
        }
        events += drain(&mut queues, |event| match event {
            Event::Request { entry, .. } => entry.check(&runtime.voters(), &runtime.verifier).is_ok(),
            other => matches!(other, Event::Closed(_) | Event::Relies(_)),
        });
    }
    println!("clients: {frames} frames, {answers} answers, {events} events for the core");
    assert_eq!(runtime.clients.count(), 0, "nobody is connected any more");
    assert!(events > 0 && answers > frames / 10);
}

/// Small messages of a peer, each with its configuration. Covers the types that are easy to make.
fn messages(runtime: &Runtime) -> Vec<(ConfigurationNumber, Message)> {
    let local = LocalReplica::new(runtime.voters(), ReplicaId(1), Arc::new(key(2)), runtime.verifier.clone());
    let entry = Entry::new(EntryBody::System(SystemEntry::sign(&local, vec![1, 2, 3])));
    let batch = Batch::new(Timestamp(5), vec![entry.clone()]);
    let ballot = Ballot { phase: Phase::Commit, view: View(0), slot: Slot(1), digest: batch.digest() };
    let signature = local.sign(&ballot.statement(&local.group));
    let checkpoint = Checkpoint { slot: Slot(4), digest: batch.digest() };
    let voted = local.sign(&checkpoint.statement(&local.group));
    let ordering = [
        Pbft::SyncMessage(SyncMessage::Forward(vec![entry.clone(), entry])),
        Pbft::Vote { ballot, signature },
        Pbft::SyncMessage(SyncMessage::ViewChangeVotes(vec![ViewChangeVote::sign(&local, View(1))])),
        Pbft::SyncMessage(SyncMessage::Status { view: View(3), installed: true, decided: Slot(9) }),
        Pbft::SyncMessage(SyncMessage::Fetch { after: Slot(4) }),
        Pbft::SyncMessage(SyncMessage::Pruned(CheckpointCertificate {
            checkpoint,
            votes: vec![(local.me, voted)],
        })),
        Pbft::SyncMessage(SyncMessage::FetchBody { slot: Slot(3), digest: batch.digest() }),
        Pbft::SyncMessage(SyncMessage::Body { slot: Slot(3), batch }),
    ];
    let ordering = ordering.map(|message| Message::Consensus(Ordering::Pbft(message)));
    let state = PeerMessage::StateQuery { above: Slot(3), begun: Some(Slot(2)) };
    let chunk = PeerMessage::ChunksQuery { slot: Slot(3), places: vec![2] };
    let said = ordering.into_iter().chain([state, chunk].map(Message::Peer));
    said.map(|message| (ConfigurationNumber(0), message)).collect()
}

#[tokio::test]
async fn changed_frames_of_peers_end_the_link_and_only_checked_messages_reach_the_core() {
    let (runtime, mut queues) = runtime();
    let incomings = Arc::new(Incomings::new());
    let corpus: Vec<Encoding> = messages(&runtime).iter().map(Encoding::of).collect();
    let mut dice = Dice::new(runs::seed());
    let (mut frames, mut events) = (0u64, 0u64);
    let mut counted = runs::Counted::new("links");
    for _ in 0..runs::executions(CONNECTIONS / 4) {
        counted.one();
        let (mut ours, theirs) = duplex(PIPE_BYTES);
        let (runtime_of, incomings) = (runtime.clone(), incomings.clone());
        let sender = (ReplicaId(1), runtime.known().contacts[1].key);
        let receiving =
            tokio::spawn(async move { peers::receive(&runtime_of, &incomings, sender, theirs).await });
        let hello = PeerHello { service: runtime.service, version: WIRE_VERSION, from: ReplicaId(1) };
        if dice.chance(100) {
            let _ = send_changed::<PeerHello>(&mut ours, &[Encoding::of(&hello)], &mut dice).await;
        } else {
            let _ = write_frame(&mut ours, &smr_wire::encode(&hello)).await;
        }
        for _ in 0..FRAMES {
            if send_changed::<(ConfigurationNumber, Message)>(&mut ours, &corpus, &mut dice).await.is_err() {
                break;
            }
            frames += 1;
        }
        let _ = ours.shutdown().await;
        let ended = timeout(DEADLINE, receiving).await;
        ended.expect("a link ends").expect("no panic");
        events += drain(&mut queues, |event| matches!(event, Event::Peer(_)));
    }
    println!("peers: {frames} frames, {events} events for the core");
    assert!(events > frames / 10);
}

/// Takes all events for the event loop, and returns their number.
fn drain(queues: &mut Queues, fits: impl Fn(&Event) -> bool) -> u64 {
    let mut taken = Vec::new();
    let mut count = 0;
    loop {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        let is_empty = std::pin::pin!(queues.inbox.turn(&mut taken)).poll(&mut context).is_pending();
        if is_empty {
            return count;
        }
        for waiting in taken.drain(..) {
            assert!(fits(&waiting.event), "{:?}", waiting.event);
            count += 1;
        }
    }
}

#[tokio::test]
async fn changed_questions_of_the_administrator_get_an_answer_or_end_the_connection() {
    let (runtime, queues) = runtime();
    // The event loop has ended, so no order gets an answer from it.
    drop(queues.control);
    let addresses = Ask::Addresses(vec!["a:1".to_owned(); 4]);
    let questions =
        [Ask::Service, addresses, Ask::Stop].map(|ask| serde_json::to_string(&ask).expect("plain"));
    let mut dice = Dice::new(runs::seed());
    let mut answers = 0;
    let mut counted = runs::Counted::new("connections of administrators");
    for _ in 0..runs::executions(CONNECTIONS / 4) {
        counted.one();
        let (mut ours, theirs) = duplex(PIPE_BYTES);
        let serving = tokio::spawn(operator::serve(runtime.clone(), runtime.known().administrator, theirs));
        for _ in 0..FRAMES {
            let question =
                text::change(dice.pick(&questions).expect("some"), "{\"status\":[1]}", &mut dice.clone());
            dice.draw();
            if write_frame(&mut ours, question.as_bytes()).await.is_err() {
                break;
            }
        }
        let _ = ours.shutdown().await;
        while let Ok(Ok(Some(bytes))) = timeout(DEADLINE, read_frame(&mut ours, 1 << 20)).await {
            serde_json::from_slice::<Answer>(&bytes).expect("an answer");
            answers += 1;
        }
        timeout(DEADLINE, serving).await.expect("it ends").expect("no panic");
    }
    println!("operator: {answers} answers");
    assert!(answers > runs::executions(CONNECTIONS / 4));
}

#[tokio::test]
async fn a_changed_grant_gives_no_rights() {
    let (runtime, _queues) = runtime();
    let zone = key(5).public();
    let grant = ZoneGrant::sign(
        &key(9),
        runtime.service,
        zone,
        [runtime.identity.public()].into(),
        Timestamp(u64::MAX),
    );
    let shown =
        |grant: &ZoneGrant| serde_json::to_string(&Ask::Zone(Box::new(grant.clone()))).expect("plain");
    let other =
        shown(&ZoneGrant { replicas: [0, 1, 2, 3].map(|seed| key(seed).public()).into(), ..grant.clone() });
    let (mut dice, mut granted) = (Dice::new(runs::seed()), 0);
    let mut counted = runs::Counted::new("grants");
    for _ in 0..runs::executions(CONNECTIONS) {
        counted.one();
        let (mut ours, mut theirs) = duplex(PIPE_BYTES);
        let changed = text::change(&shown(&grant), &other, &mut dice);
        write_frame(&mut ours, changed.as_bytes()).await.expect("a pipe");
        drop(ours);
        let answer = timeout(DEADLINE, operator::zone::granted(&runtime, &mut theirs, Some(zone)));
        if let Ok(accepted) = answer.await.expect("it ends") {
            assert_eq!(accepted, grant);
            granted += 1;
        }
    }
    println!("grants: {granted} accepted");
}

#[test]
fn no_changed_statement_passes_for_one_of_the_replicas() {
    let said =
        ServiceStatement { service: genesis().service(), epoch: Epoch(1), service_key: ServiceKey([7; 48]) };
    let keys: Vec<IdentityKey> = (1..=4).map(key).collect();
    let public: Vec<PublicKey> = keys.iter().map(IdentityKey::public).collect();
    let texts: Vec<String> =
        keys.iter().map(|key| serde_json::to_string(&said.sign(key)).expect("plain")).collect();
    let mut dice = Dice::new(runs::seed());
    let mut read = 0u64;
    let mut counted = runs::Counted::new("statements");
    for _ in 0..runs::executions(400) {
        counted.one();
        // One of the four statements is unchanged, and f+1 = 2 have to agree.
        let mut statements: Vec<SignedServiceStatement> = Vec::new();
        for place in 0..texts.len() {
            let text = match place {
                0 => texts[0].clone(),
                _ => text::change(&texts[place], &texts[dice.below(4)], &mut dice),
            };
            statements.push(serde_json::from_str(&text).unwrap_or(said.sign(&key(77))));
        }
        let listed: Vec<_> = public.iter().zip(&statements).collect();
        let found = agreed(said.service, 2, listed);
        assert!(found.is_none_or(|found| found == said), "{statements:?}");
        read += u64::from(found.is_some());
    }
    println!("statements: {read} times two were as their authors wrote them");
}

#[test]
fn no_genesis_makes_a_replica_panic() {
    let encoding = Encoding::of(&*genesis());
    let mut dice = Dice::new(runs::seed());
    let reads =
        |bytes: &[u8]| smr_wire::decode::<FirstConfiguration>(bytes, serve::GENESIS_BYTES_MAX).is_ok();
    let (mut read, mut valid) = (0u64, 0u64);
    let executions = runs::executions(4_000);
    let mut counted = runs::Counted::new("genesis files");
    for _ in 0..executions {
        counted.one();
        let bytes = encoding.wild(&[], &mut dice, reads);
        let Ok(genesis) = Genesis::read(bytes) else { continue };
        assert!(smr_wire::encode(&*genesis) == genesis.bytes(), "accepted in two encodings");
        read += 1;
        if let Err(why) = genesis.validate() {
            assert!(!why.to_string().is_empty());
            continue;
        }
        valid += 1;
        assert!(
            genesis.service() != ServiceId(Digest::default())
                && genesis.group().size() == genesis.members.len()
        );
    }
    println!("genesis: {executions} executions, {read} read, {valid} valid");
    assert!(valid > executions / 50 && read > valid);
}

#[test]
fn answers_have_the_names_that_the_first_release_knows() {
    let names = [Answer::Readmitted, Answer::Ordered, Answer::Stopping, Answer::Service(None)]
        .map(|answer| serde_json::to_string(&answer).expect("plain"));
    assert_eq!(names, [r#""vouched""#, r#""ordered""#, r#""stopping""#, r#"{"service":null}"#]);
}

#[test]
fn encodings_are_unchanged() {
    let hash = |bytes: &[u8]| Digest::plain(&[bytes]).to_string();
    let mut pins = Pins::new();
    // In its first form, so that the id of the service does not follow the format.
    let genesis = Genesis::read(smr_wire::encode::<FirstConfiguration>(&genesis())).expect("it is stored");
    let service = genesis.service();
    pins.add("peer-hello", &PeerHello { service, version: WIRE_VERSION, from: ReplicaId(2) }, hash);
    let said = ServiceStatement { service, epoch: Epoch(1), service_key: ServiceKey([7; 48]) };
    pins.add("service-statement", &said, hash);
    pins.add("service-statement.signed", &said.sign(&key(1)), hash);
    for ask in [Ask::Status, Ask::Service, Ask::Stop] {
        let json = serde_json::to_vec(&ask).expect("plain");
        pins.add_bytes(&format!("ask.{ask:?}"), &json, hash);
    }
    let seal = Ask::Order(Order::Seal { configuration: ConfigurationNumber(2), slot: Slot(7) });
    pins.add_bytes("ask.order.cease", &serde_json::to_vec(&seal).expect("plain"), hash);
    let access = Ask::Access(Some([key(1).public()].into()));
    pins.add_bytes("ask.access", &serde_json::to_vec(&access).expect("plain"), hash);
    let settings = Ask::Settings([("patience_ms".to_owned(), 800)].into());
    pins.add_bytes("ask.settings", &serde_json::to_vec(&settings).expect("plain"), hash);
    let addresses = Ask::Addresses(vec!["replica-1.example.org:7000".to_owned()]);
    pins.add_bytes("ask.addresses", &serde_json::to_vec(&addresses).expect("plain"), hash);
    let questions = [
        ("snapshot", Question::Snapshot { slot: Slot(7) }),
        ("leaves", Question::Leaves { block: 1 }),
        ("chunks", Question::Chunks { section: 2, chunk: 3 }),
        ("genesis", Question::Genesis),
    ];
    for (name, question) in questions {
        let json = serde_json::to_vec(&Ask::Backup(question)).expect("plain");
        pins.add_bytes(&format!("ask.backup.{name}"), &json, hash);
    }
    pins.add("backup-held", &Held { marked: Some(Slot(7)), offer: None }, hash);
    let chunks = vec![Chunk::new(b"chunk".to_vec())];
    pins.add("backup-part", &Part { section: 2, first: 3, of: 4, chunks }, hash);
    let grant = ZoneGrant::sign(&key(9), service, key(5).public(), [key(2).public()].into(), Timestamp(7));
    pins.add_bytes("ask.zone", &serde_json::to_vec(&Ask::Zone(Box::new(grant))).expect("plain"), hash);
    let place = CoreContext {
        service,
        configuration: ConfigurationNumber(0),
        window_slots: 32,
        replica: ReplicaId(2),
    };
    let operation = Operation::Leave { to: View(7) };
    let attempt = Attempt { number: 1, setup: genesis.ceremony(1), share: None };
    let dealing = Dealing::make(&attempt.setup, 2, &[5; 32]);
    let dealt = AttestedDealing { attempt: 1, dealing, attestation: key(1).sign(&Digest::default()) };
    let asks = [
        ("begin", CoreAsk::Begin),
        ("join", CoreAsk::Join(place)),
        ("attest", CoreAsk::Attest(operation)),
        ("deal", CoreAsk::Deal(Box::new(attempt))),
    ];
    for (name, packet) in asks {
        pins.add(&format!("core.ask.{name}"), &packet, hash);
    }
    let precautions = Precautions { taken: vec![Precaution::Seccomp], missing: BTreeMap::new() };
    let born = Said::Born { key: key(1).public(), precautions };
    let refused = Said::Attested(Err(Refusal::Register));
    let dealt = Said::Dealt(Ok(Box::new(dealt)));
    for (name, packet) in [("born", born), ("joined", Said::Joined), ("refused", refused), ("dealt", dealt)] {
        pins.add(&format!("core.said.{name}"), &packet, hash);
    }
    pins.add("core.boot-statement", &tpm::statement(&key(1).public(), &key(2).public()), hash);
    let answers =
        [Answer::Service(Some(said.sign(&key(1)))), Answer::Stopping, Answer::Refused("why".into())];
    for (place, answer) in answers.iter().enumerate() {
        pins.add_bytes(&format!("answer-{place}"), &serde_json::to_vec(answer).expect("plain"), hash);
    }
    pins.compare(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encodings.txt"));
}
