//! Encodings of peer messages, genesis and state must not change; `encodings.txt` holds their digests.

use std::path::Path;

use smr_consensus::ProtocolName;
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::trusted_core::AttestedDealing;
use smr_crypto::dkg::{Command, Confirm, Dealing, DecryptionKey};
use smr_crypto::threshold::{GroupKey, KeyShare, ServiceKey, SignatureShare};
use smr_crypto::{Digest, IdentityKey, Signature, merkle};
use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection, TimerStateKind};
use smr_replica::erasure::{Erasure, NextKey};
use smr_replica::idempotency::Keyed;
use smr_replica::message::{Offer, PeerMessage};
use smr_replica::orders::pause::{PauseAction, PauseOrder};
use smr_replica::orders::time::SetTime;
use smr_replica::programs::{Begins, Programs, Release, Released};
use smr_replica::reply_keys::{Announcement, Holder};
use smr_replica::sessions::{LogPosition, Opening, Session};
use smr_replica::system::{SystemCommand, SystemState};
use smr_replica::web::KeyReport;
use smr_replica::{
    AgreedSettings, CheckpointOrder, Config, FirstConfiguration, Genesis, Member, Membership, Message,
    NewAdministrator, NewPolicy, NewRights, NewScheduling, NewSettings, Order, ReadmissionCertificate,
    Reconfiguration, RestartCertificate, Reversal, Right, Rights, Scheduling, Snapshot, Statement, ZoneGrant,
    ZoneReadmission,
};
use smr_state::{Chunk, Section};
use smr_wire::client::CommandId;
use smr_wire::idempotency::IdempotencyKey;
use smr_wire::web::{Bound, Content, Envelope, Identity, Once, Reason, Sender};
use smr_wire::{
    ClientId, ConfigurationNumber, Epoch, Outcome, ReplicaId, RequestNumber, ServiceId, SessionId, Slot,
    Timestamp,
};
use smr_wire_fuzz::pins::Pins;

use crate::common::provider;

fn hash(bytes: &[u8]) -> String {
    Digest::plain(&[bytes]).to_string()
}

fn genesis() -> Genesis {
    let public = |seed: u8| IdentityKey::from_seed(&[seed; 32]).public();
    let member = |seed: u8| Member {
        identity: public(seed),
        channel: public(seed + 100),
        encryption: DecryptionKey::from_seed(&[seed; 32]).public(),
        incarnation: public(seed + 200),
        address: format!("10.0.0.{seed}:7000"),
    };
    // Not the defaults, so that the recorded encodings do not depend on them.
    let consensus = smr_consensus::Config {
        window_slots: 32,
        pipeline_slots: 2,
        backlog_slots_max: 64,
        ..smr_consensus::Config::default()
    };
    let first = FirstConfiguration {
        name: "pin".into(),
        application: "kv".into(),
        protocol: ProtocolName::Pbft,
        faults: 1,
        members: (1..=4).map(member).collect(),
        administrator: public(9),
        durable: false,
        scheduling: Scheduling::sequential(),
        config: Config { consensus, checkpoint_bytes: 64 << 20, ..Config::default() },
    };
    Genesis::read(smr_wire::encode(&first)).expect("a genesis in form 1")
}

/// A state with an entry of each kind.
fn state(genesis: &Genesis) -> SystemState {
    let mut state = SystemState::new(genesis);
    let (client, session) =
        (ClientId(IdentityKey::from_seed(&[5; 32]).public()), SessionId::opened(Slot(1), 0));
    state.begin_slot(Slot(1), &Digest::of("PIN", &[b"batch"]), Timestamp(7));
    let place = state.place();
    let opening = Opening { nonce: 3, window: 4, fresh: session };
    state.sessions.open(client, opening, place, &genesis.config).expect("there is room");
    for number in 1..=3 {
        let place = LogPosition { now: Timestamp(8), ..place };
        state.sessions.admit(client, session, RequestNumber(number), place, &genesis.config);
    }
    state.sessions.ended(session, RequestNumber(1), &Outcome::Answer(b"one".to_vec()), &genesis.config);
    let about = CommandId { session, number: RequestNumber(2) };
    state.parked.park(Slot(1), 0, (client, about));
    state.end_slot(Slot(1), &Digest::of("PIN", &[b"batch"]), &Digest::of("PIN", &[b"replies"]));
    state
}

#[test]
fn encodings_are_unchanged() {
    let mut pins = Pins::new();
    let genesis = genesis();
    pins.add("genesis", &*genesis, hash);
    pins.add("genesis.service", &genesis.service(), hash);
    let first = || FirstConfiguration::clone(&genesis);
    pins.add_bytes("genesis.new", Genesis::new(first()).bytes(), hash);
    pins.add_bytes("genesis.with-state", Genesis::with_state(first(), Digest([7; 32])).bytes(), hash);

    let checkpoint = Checkpoint { slot: Slot(8), digest: Digest::of("PIN", &[b"state"]) };
    let signature = Signature([2; 64]);
    let certificate = CheckpointCertificate { checkpoint, votes: vec![(ReplicaId(1), signature)] };
    let statement = Statement::Block(Slot(4));
    let endpoints = Statement::Endpoints(Epoch(1), Timestamp(100));
    let path = merkle::Tree::new((0..3u8).map(|leaf| merkle::leaf(&[leaf])).collect()).path(1);
    let leaf = merkle::leaf(&[1]);
    let chunks = [(1, vec![1, 2]), (3, vec![4])].map(|(place, bytes)| (place, Chunk::new(bytes))).to_vec();
    let messages = [
        ("share-query", PeerMessage::ShareQuery { statement: endpoints }),
        ("checkpoint-vote", PeerMessage::CheckpointVote { checkpoint, signature }),
        ("stable", PeerMessage::Stable(certificate.clone())),
        ("moved", PeerMessage::Moved(certificate.clone())),
        ("state-query", PeerMessage::StateQuery { above: Slot(3), begun: Some(Slot(2)) }),
        ("state-offer", PeerMessage::StateOffer(Offer { certificate, count: 3, root: leaf })),
        ("leaves-query", PeerMessage::LeavesQuery { slot: Slot(8), block: 1 }),
        ("leaves", PeerMessage::Leaves { slot: Slot(8), leaves: vec![leaf; 2], path }),
        ("lists-query", PeerMessage::ListsQuery { slot: Slot(8), sections: vec![0, 2] }),
        ("lists", PeerMessage::Lists { slot: Slot(8), lists: vec![(0, vec![leaf; 2]), (2, vec![leaf])] }),
        ("chunks-query", PeerMessage::ChunksQuery { slot: Slot(8), places: vec![1, 3] }),
        ("chunks", PeerMessage::Chunks { slot: Slot(8), chunks }),
    ];
    for (name, message) in messages {
        pins.add(&format!("peer.{name}"), &Message::Peer(message), hash);
    }

    let confirm = Box::new(Command::Confirm(Confirm::default()));
    let dealing = Dealing::make(&genesis.ceremony(0), 0, &[7; 32]);
    let dealt = AttestedDealing { attempt: 1, dealing, attestation: signature };
    let (administrator, core) = (IdentityKey::from_seed(&[9; 32]), IdentityKey::from_seed(&[8; 32]).public());
    let readmission = ReadmissionCertificate::sign(
        &administrator,
        genesis.service(),
        ReplicaId(1),
        ConfigurationNumber(2),
        core,
    );
    let restart_certificate = RestartCertificate::sign(
        &administrator,
        genesis.service(),
        ConfigurationNumber(2),
        Slot(7),
        vec![core, administrator.public()],
    );
    pins.add("manifest", &restart_certificate, hash);
    let commands = [
        ("ceremony", SystemCommand::Ceremony { attempt: 1, command: confirm }),
        ("fill", SystemCommand::Fill { end: Slot(3) }),
        ("resized", SystemCommand::Resized { last: Slot(3) }),
        ("room", SystemCommand::Room { end: Slot(3), bytes: Some(9) }),
        ("renew", SystemCommand::Renew { issued: Timestamp(7) }),
        ("rejoin", SystemCommand::Rejoin(readmission)),
        ("attested", SystemCommand::Attested(Box::new(dealt))),
    ];
    for (name, command) in commands {
        pins.add(&format!("system.{name}"), &command, hash);
    }

    pins.add("state.first", &SystemState::new(&genesis), hash);
    let first = state(&genesis);
    pins.add("state.history", &first.history, hash);
    pins.add("state.results", &first.results, hash);
    pins.add("state", &first, hash);
    let snapshot = Snapshot::new(&first, Section::of_all(&[Chunk::new(b"application".to_vec())]));
    pins.add("state.digest", &snapshot.digest(), hash);

    let builds = vec![Digest([1; 32]), Digest([2; 32])];
    let mut programs = Programs::default();
    programs.released.push(Released { from: Slot(9), number: 1, builds: builds.clone() });
    pins.add("programs", &programs, hash);
    for (name, begins) in [("at-once", Begins::AtOnce), ("after", Begins::After(Slot(8)))] {
        let release = Release::sign(&administrator, genesis.service(), 1, begins, builds.clone());
        pins.add(&format!("release.{name}"), &release, hash);
    }
    let timed = state(&genesis).sessions.iter().cloned().collect::<Vec<Session>>();
    pins.add("session", &timed, hash);
    let digest = Digest::of("PIN", &[b"block"]);
    let messages = [
        ("share-on", PeerMessage::ShareOn { statement, digest, share: SignatureShare([1; 96]) }),
        ("agrees", PeerMessage::Agrees { statement, digest }),
        ("read-query", PeerMessage::ReadQuery { round: digest }),
        (
            "read-index",
            PeerMessage::ReadIndex { round: digest, configuration: ConfigurationNumber(2), slot: Slot(3) },
        ),
        ("results", PeerMessage::Results { first: Slot(3), hashes: vec![1, 2] }),
        ("history-query", PeerMessage::HistoryQuery { first: Slot(3), digests: vec![(Slot(3), 4)] }),
        ("history", PeerMessage::History { first: Slot(3), confirmed: Slot(4) }),
        ("probe", PeerMessage::Probe { nonce: 5 }),
        ("echo", PeerMessage::Echo { nonce: 5 }),
        (
            "load",
            PeerMessage::Load(smr_replica::primary_choice::LoadReport {
                share: 700,
                round_trips_ms: vec![92; 4],
            }),
        ),
    ];
    for (name, message) in messages {
        pins.add(&format!("peer.{name}"), &Message::Peer(message), hash);
    }
    let agreed = AgreedSettings { order: 3, settings: [("checkpoint_slots".to_owned(), 70)].into() };
    let order = NewSettings::sign(&administrator, genesis.service(), agreed);
    pins.add("system.settings", &Order::from(order), hash);
    let replicas = [core, administrator.public()].into();
    let grant = ZoneGrant::sign(&administrator, genesis.service(), core, replicas, Timestamp(9));
    let in_zone = SystemCommand::RejoinInZone(Box::new(ZoneReadmission { readmission, grant }));
    pins.add("system.rejoin-in-zone", &in_zone, hash);

    let members = genesis.members.clone();
    let next = Membership { protocol: ProtocolName::Pbft, faults: 1, members };
    let number = ConfigurationNumber(2);
    let order = Reconfiguration::sign(&administrator, genesis.service(), number, next.voters(), next);
    let order = Box::new(order);
    pins.add("peer.reconfigured", &Message::Peer(PeerMessage::Reconfigured(order.clone())), hash);
    let mut latest = state(&genesis);
    latest.resharing.order = Some(order.clone());
    pins.add("system.reconfigure", &Order::Reconfigure(order), hash);
    let seed = |seed: u8| IdentityKey::from_seed(&[seed; 32]);
    let handed = NewAdministrator::sign(&seed(9), &seed(8), genesis.service(), ConfigurationNumber(3));
    pins.add("system.administrator", &Order::from(handed), hash);
    let order = CheckpointOrder::sign(&administrator, genesis.service(), Slot(8));
    pins.add("system.checkpoint", &Order::from(order), hash);
    let sequential = Scheduling::sequential();
    let order = NewScheduling::sign(&administrator, genesis.service(), ConfigurationNumber(2), sequential);
    pins.add("system.schedule", &Order::from(order), hash);

    let clients = [(core, Right::Read), (administrator.public(), Right::All)].into();
    let rights = Rights { order: 2, clients: Some(clients) };
    let latest = SystemState { rights: rights.clone(), ..latest };
    let order = NewRights::sign(&administrator, genesis.service(), rights);
    pins.add("system.rights", &Order::from(order), hash);
    let key = DecryptionKey::from_seed(&[7; 32]).public();
    pins.add(
        "system.next-key",
        &SystemCommand::NextKey(NextKey { epoch: Epoch(2), key, at: Timestamp(7) }),
        hash,
    );
    let erasure = Erasure { announced: [(ReplicaId(1), key)].into(), reused: [ReplicaId(2)].into() };
    let latest = SystemState { erasure, ..latest };
    let snapshot = Snapshot::new(&latest, Section::of_all(&[Chunk::new(b"application".to_vec())]));
    pins.add("state.digest-with-orders", &snapshot.digest(), hash);

    let (client, mut keyed) = (ClientId(core), state(&genesis).idempotency);
    let about = |number| CommandId { session: SessionId(1), number: RequestNumber(number) };
    for number in [1, 2] {
        let key = IdempotencyKey::of(&u64::to_le_bytes(number));
        keyed.begin(Keyed::new(client, about(number), key, b"pay"), 0, &genesis.config);
    }
    keyed.end(about(1), &Outcome::Answer(b"ok".to_vec()), Timestamp(7), &genesis.config);
    keyed.seal(Slot(8), Timestamp(9));
    pins.add("state.keys", &Section::flat(&keyed.sections()), hash);
    let order = Reversal::sign(&administrator, genesis.service(), Slot(8), "cents".to_owned());
    pins.add("system.reversal", &Order::from(order), hash);
    pins.add("system.timer-credit", &SystemCommand::TimerCredit { end: Slot(3), total: 8 }, hash);
    let (name, states) = (Some("ab".into()), vec![TimerStateKind::Waiting]);
    let selection = TimerSelection { name, prefix: "a".into(), verbs: vec!["ring".into()], states };
    let change = TimerChange { action: TimerAction::Cancel, selection };
    let order = smr_replica::TimerOrder::sign(&administrator, genesis.service(), 2, change);
    pins.add("system.timer-order", &Order::from(order), hash);
    let order = PauseOrder::sign(&administrator, genesis.service(), 3, PauseAction::Resume, "ring".into());
    pins.add("system.pause-order", &Order::from(order), hash);
    let order = SetTime::sign(&administrator, genesis.service(), 4, Timestamp(7));
    pins.add("system.set-time", &Order::from(order), hash);
    let order = smr_replica::PurgeOrder::sign(&administrator, genesis.service(), 5);
    pins.add("system.purge-order", &Order::from(order), hash);
    pins.add(
        "system.purge",
        &SystemCommand::Purge { end: Slot(3), need: smr_replica::purging::Need::Files },
        hash,
    );
    add_reply_keys(&mut pins);
    add_reads(&mut pins, genesis.service(), &administrator);
    add_web(&mut pins, genesis.service(), &administrator);
    pins.compare(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encodings.txt"));
}

/// A replica derives its reply key again at each start, and the log has the public half.
fn add_reply_keys(pins: &mut Pins) {
    let share = KeyShare::from_secret_bytes(&[1; 34]).expect("a number below the order");
    let shares =
        GroupKey { threshold: 1, service_key: ServiceKey([2; 48]), share_keys: vec![share.public()] };
    let holder = Holder { member: ReplicaId(1), epoch: Epoch(2), shares: &shares };
    let announcement = Announcement::new(&smr_replica::reply_keys::derive(&share, holder.epoch), holder);
    pins.add("system.reply-key", &SystemCommand::ReplyKey(announcement), hash);
    let (slot, digest, signature) = (Slot(4), Digest([3; 32]), Signature([2; 64]));
    let messages = [
        ("cosigned", PeerMessage::Cosigned { slot, digest, signature, share: Some(SignatureShare([1; 96])) }),
        ("signatures-wanted", PeerMessage::SignaturesWanted { first: slot }),
        ("shares-wanted", PeerMessage::SharesWanted { until: slot }),
        ("reply-keys-query", PeerMessage::ShareQuery { statement: Statement::ReplyKeys(Epoch(2), 3) }),
    ];
    for (name, message) in messages {
        pins.add(&format!("peer.{name}"), &Message::Peer(message), hash);
    }
}

/// Applications store the ids of users, and generated clients outlive a release.
fn add_web(pins: &mut Pins, service: ServiceId, key: &IdentityKey) {
    let (keys, issuer) = (provider::keys(&[1]), provider::ISSUER.to_owned());
    let user = Identity::Subject { issuer: issuer.clone(), subject: "ann".into() };
    let ids = [user, Identity::ApiKey("job".into()), Identity::Anonymous(key.public())].map(|it| it.id());
    pins.add("web.ids", &ids, hash);
    let once = Some(Once { key: IdempotencyKey::of(b"a"), kept_until: Some(Timestamp(9)), replaces: None });
    let (sender, content) = (Sender::Login(key.public()), Content::Call { once, command: b"pay".to_vec() });
    let envelope =
        Envelope { service, sender, nonce: [1; 16], not_after: Timestamp(7), wants_proof: true, content };
    pins.add("web.leaf", &Bound::leaf(&envelope.digest(), &Reason::Clock.because("late").into()), hash);
    pins.add("web.command", &envelope.seal(key).command(), hash);
    let order = NewPolicy::sign(key, service, 1, Some(provider::policy(keys.clone())));
    pins.add("system.policy", &Order::from(order), hash);
    let report = KeyReport { issuer, fetched: Timestamp(7), keys: keys.into_iter().collect() };
    pins.add("system.provider-keys", &SystemCommand::ProviderKeys(report), hash);
}

fn add_reads(pins: &mut Pins, service: ServiceId, key: &IdentityKey) {
    use smr_consensus::{Entry, EntryBody};
    use smr_replica::reads::{ReadBatch, ReadLeaves, Ticket};

    let request = smr_wire::Request::sign(key, service, smr_wire::Call::Open { nonce: 1, window: 1 });
    let requests = vec![(4, Entry::new(EntryBody::Client(request)))];
    let batch =
        ReadBatch { configuration: ConfigurationNumber(2), floor: Slot(3), is_verified: true, requests };
    let ticket = Ticket { request: 4, command: RequestNumber(5) };
    let leaves =
        ReadLeaves { slot: Slot(3), leaves: vec![(ticket, Digest([6; 32]))], signature: Signature([7; 64]) };
    pins.add("peer.reads", &Message::Peer(PeerMessage::Reads(batch)), hash);
    pins.add("peer.read-leaves", &Message::Peer(PeerMessage::ReadLeaves(leaves)), hash);
    pins.add("peer.reads-declined", &Message::Peer(PeerMessage::ReadsDeclined(vec![ticket])), hash);
}
