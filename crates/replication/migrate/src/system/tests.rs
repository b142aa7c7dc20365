//! The samples are those of `encodings.txt` in release 0.4.0. Their recorded hashes show that [`stored`]
//! writes what the releases wrote.

use std::collections::BTreeMap;

use smr_consensus::{Barrier, ProtocolName};
use smr_crypto::dkg::DecryptionKey;
use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_replica::erasure::Erasure;
use smr_replica::idempotency::Keyed;
use smr_replica::sessions::{LogPosition, Opening, Verdict};
use smr_replica::{
    Config, Configurations, FirstConfiguration, Member, Membership, Reconfiguration, Right, Rights,
    Scheduling,
};
use smr_wire::client::CommandId;
use smr_wire::idempotency::IdempotencyKey;
use smr_wire::{
    ClientId, ConfigurationNumber, Outcome, ReplicaId, RequestNumber, SessionId, Slot, Timestamp, encode,
};

use super::*;

/// The encodings of no case, and of no wait.
const NO_CASES: (&[u8], &[u8]) = (&[0; 20], &[0; 4]);

fn key(seed: u8) -> IdentityKey {
    IdentityKey::from_seed(&[seed; 32])
}

fn client() -> ClientId {
    ClientId(key(5).public())
}

fn about(number: u64) -> CommandId {
    CommandId { session: SessionId::opened(Slot(1), 0), number: RequestNumber(number) }
}

fn application() -> Vec<Chunk> {
    vec![Chunk::new(b"application".to_vec())]
}

fn hash(bytes: &[u8]) -> String {
    Digest::plain(&[bytes]).to_string()
}

/// `mark` precedes the fields.
fn genesis(mark: &[u8]) -> Genesis {
    let member = |seed: u8| Member {
        identity: key(seed).public(),
        channel: key(seed + 100).public(),
        encryption: DecryptionKey::from_seed(&[seed; 32]).public(),
        incarnation: key(seed + 200).public(),
        address: format!("10.0.0.{seed}:7000"),
    };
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
        administrator: key(9).public(),
        durable: false,
        scheduling: Scheduling::sequential(),
        config: Config { consensus, checkpoint_bytes: 64 << 20, ..Config::default() },
    };
    Genesis::read([mark, &encode(&first)].concat()).unwrap()
}

/// A session with an answered, a waiting and a further command, all admitted at time 8.
fn sample(genesis: &Genesis) -> SystemState {
    let (mut state, session, config) = (SystemState::new(genesis), about(0).session, &genesis.config);
    state.resharing.opening = None;
    state.begin_slot(Slot(1), &Digest::of("PIN", &[b"batch"]), Timestamp(7));
    let place = state.place();
    state.sessions.open(client(), Opening { nonce: 3, window: 4, fresh: session }, place, config).unwrap();
    for number in (1..=3).map(RequestNumber) {
        state.sessions.admit(client(), session, number, LogPosition { now: Timestamp(8), ..place }, config);
    }
    state.sessions.ended(session, RequestNumber(1), &Outcome::Answer(b"one".to_vec()), config);
    state.parked.park(Slot(1), 0, (client(), about(2)));
    state.end_slot(Slot(1), &Digest::of("PIN", &[b"batch"]), &Digest::of("PIN", &[b"replies"]));
    state
}

fn first_value(format: u16, it: &SystemState, (settling, waits): (&[u8], &[u8])) -> Vec<u8> {
    let mut bytes = encode(&(format, it.slot, it.time, it.history, it.results));
    bytes.extend(encode(&(&it.ceremony, it.attempt, &it.key, &it.endpoints, &it.parked)));
    let (all, keys) = (&it.configurations, &it.resharing);
    if format == 1 {
        let incarnations = |members: &BTreeMap<ReplicaId, Member>| -> Vec<PublicKey> {
            members.values().map(|member| member.incarnation).collect()
        };
        let next = all.barrier().map(|barrier| (barrier.slot, incarnations(&all.last().members)));
        return [bytes, encode(&(all.number(), incarnations(&all.current().members), next))].concat();
    }
    bytes.extend([&encode(all), settling, &encode(&it.programs)].concat());
    bytes.extend(encode(&(
        &keys.order,
        keys.opening,
        keys.reshared,
        keys.since,
        &keys.shares,
        &keys.pending,
    )));
    bytes.extend(encode(&(&it.rights, &it.erasure, &keys.order_before)));
    if format >= 10 {
        bytes.extend([waits, &encode(&it.commands)].concat());
    }
    if format >= 11 {
        bytes.extend(encode(&(&it.timers, &it.confirmation, &it.adoption, &it.staging, &it.web)));
        bytes.extend(encode(&(&it.purging, &it.reply_keys)));
    }
    bytes
}

/// The snapshot of `state`, which has one session. `last_use` replaces the encoding of its use.
fn stored(format: u16, state: &SystemState, cases: (&[u8], &[u8]), last_use: Option<&[u8]>) -> Snapshot {
    let value = |bytes: &[u8]| Section::of_all(&Chunk::before_others(bytes));
    let mut session = encode(state.sessions.iter().next().unwrap());
    if let Some(last_use) = last_use {
        session.splice(50..75, last_use.iter().copied());
    }
    let mut sections =
        [&first_value(format, state, cases), &encode(&1_u64), &session].map(|it| value(it)).concat();
    if format >= 10 {
        sections.extend(state.idempotency.sections());
    }
    if format >= 11 {
        // Today's snapshot ends with the same list of logins.
        sections.extend(Snapshot::new(state, Vec::new()).sections().last().cloned());
    }
    Snapshot::of_sections([sections, Section::of_all(&application())].concat())
}

fn assert_reads_as(stored: &Snapshot, state: SystemState, genesis: &Genesis) {
    let size = StateSize::new(&state, state_bytes(&application()));
    assert_eq!(read(stored, genesis), Ok((SystemState { size, ..state }, application())));
}

#[test]
fn format_1_keeps_its_session_with_its_replies_and_its_waiting_command() {
    let genesis = genesis(&[]);
    let (before, config) = (sample(&genesis), &genesis.config);
    let stored = stored(1, &before, NO_CASES, Some(&encode(&(1_u8, Timestamp(8)))));
    assert_eq!(hash(&stored.digest().0), "e1b5ab10113808cc3cbebd1125eabf521a9049179cab1f4b0156492d1e7e6f8f");
    let (mut state, _) = read(&stored, &genesis).unwrap();
    assert_reads_as(&stored, SystemState { sessions: state.sessions.clone(), ..before }, &genesis);

    let (session, place) = (about(0).session, state.place());
    let until = state.sessions.iter().map(|it| (it.id(), it.active_until()));
    assert!(until.eq([(session, Timestamp(8 + config.session_idle_ms))]));
    assert_eq!(state.sessions.outcome(session, RequestNumber(1)), Outcome::Answer(b"one".to_vec()));
    let mut admit = |number| state.sessions.admit(client(), session, RequestNumber(number), place, config);
    assert_eq!([admit(3), admit(4)], [Verdict::Repeat, Verdict::Run]);
}

#[test]
fn sessions_of_release_0_1_0_keep_their_time_in_later_formats_and_have_no_deadlines() {
    let genesis = genesis(&[]);
    for (last_use, until) in [(encode(&0_u8), 0), (encode(&(2_u8, Timestamp(70), Timestamp(90))), 70)] {
        let (state, _) = read(&stored(11, &sample(&genesis), NO_CASES, Some(&last_use)), &genesis).unwrap();
        assert!(state.sessions.iter().map(|it| it.active_until()).eq([Timestamp(until)]));
        assert_eq!(state.sessions.deadline(about(0).session, 0), Timestamp(0));
    }
}

#[test]
fn format_9_keeps_its_order_its_rights_and_its_announced_keys() {
    let genesis = genesis(&[]);
    let (mut state, administrator) = (sample(&genesis), key(9));
    let next = Membership { protocol: ProtocolName::Pbft, faults: 1, members: genesis.members.clone() };
    let order =
        Reconfiguration::sign(&administrator, genesis.service(), ConfigurationNumber(2), next.voters(), next);
    state.resharing.order = Some(Box::new(order));
    let clients = [(key(8).public(), Right::Read), (administrator.public(), Right::All)].into();
    state.rights = Rights { order: 2, clients: Some(clients) };
    let announced = [(ReplicaId(1), DecryptionKey::from_seed(&[7; 32]).public())].into();
    state.erasure = Erasure { announced, reused: [ReplicaId(2)].into() };
    let stored = stored(9, &state, NO_CASES, None);
    assert_eq!(hash(&stored.digest().0), "1d76005d8e03c5eca22f43791bdf4e457e72551a396e446dfa0456e0d43f649b");
    assert_reads_as(&stored, state, &genesis);
}

#[test]
fn formats_10_and_11_keep_their_keys_and_lose_their_cases() {
    let genesis = genesis(&[0xfe, 0xff, 0xff, 0xff, 10, 0, 0]);
    let first = first_value(10, &SystemState::new(&genesis), NO_CASES);
    assert_eq!(hash(&first), "1240c99b71d8e55915e43fc4d34ad93e1d46bb8d1d8616a7263e33183b8b396d");

    let run = (Slot(5), Slot(4), 2_u32, vec![1_u32], Digest::of("PIN", &[b"block"]));
    let part = |bytes: Vec<u8>| (Digest::of("SMRCLOUD-PART-V1", &[&bytes]), Some(bytes));
    let command = Some((client(), CommandId { session: SessionId(1), ..about(2) }));
    let (entry, outcome) = (("t", vec![7_u8]), part(encode(&Outcome::Answer(b"one".to_vec()))));
    let ended = encode(&(&run, "book", 0_u8, command, outcome, vec![(&entry, part(vec![0]))], true));
    let endless = encode(&(&run, "book", 1_u8, true));
    let as_entry = |report: &[u8]| hash(&[&[7], report].concat());
    assert_eq!(as_entry(&ended), "005a1f9343905d497965aaf342ce6c26ce1b83b490a9bdbba4bca50561475d56");
    assert_eq!(as_entry(&endless), "93a6181fada5411c9f33aca839ba55ee96a4c9d86b23c468b9d49d52ba464f64");
    let (one, two, fault) = (ReplicaId(1), ReplicaId(2), (Slot(5), "book", 2_u8, vec![&entry]));
    let closed = (vec![&run], vec![(one, Slot(9))], vec![(one, vec![Slot(9)])], vec![fault]);
    let settling =
        [encode(&(1_u32, &run, one, 2_u32, one)), ended, encode(&two), endless, encode(&closed)].concat();
    let waits = encode(&vec![(&run, Timestamp(7), vec![one])]);

    let mut state = SystemState { commands: 3, ..sample(&genesis) };
    for number in [1_u64, 2] {
        let keyed = Keyed::new(client(), about(number), IdempotencyKey::of(&number.to_le_bytes()), b"pay");
        state.idempotency.begin(keyed, 0, &genesis.config);
    }
    state.idempotency.end(about(1), &Outcome::Answer(b"ok".to_vec()), Timestamp(7), &genesis.config);
    state.idempotency.seal(Slot(1), Timestamp(9));
    assert_reads_as(&stored(10, &state, (&settling, &waits), None), state.clone(), &genesis);
    (state.timers.order, state.adoption.order, state.staging.order) = (4, 5, 6);
    assert_reads_as(&stored(11, &state, (&settling, &waits), None), state, &genesis);
}

#[test]
fn an_upgrade_keeps_a_pending_readmission_and_confirms_on_both_sides_of_its_barrier() {
    let genesis = genesis(&[]);
    let mut before = sample(&genesis);
    let (current, mut next) = (before.configurations.current().clone(), before.configurations.last().clone());
    (next.number, next.members.get_mut(&ReplicaId(1)).unwrap().incarnation) =
        (next.number.next(), key(50).public());
    let barrier = Barrier { slot: Slot(97), requests: Slot(97) };
    before.configurations = Configurations::of(current, Some((barrier, next)));
    for confirms in [false, true] {
        let (mut state, chunks) = read(&stored(1, &before, NO_CASES, None), &genesis).unwrap();
        upgrade(&mut state, &genesis, confirms);
        let all = &state.configurations;
        assert_eq!(
            [all.current(), all.last()].map(|it| it.config(&genesis).confirm),
            [u32::from(confirms); 2]
        );
        assert!(all.barrier() == Some(barrier) && all.will_name(&key(50).public()));
        assert_eq!(state.resharing.opening, Some((ConfigurationNumber(0), None)));
        assert_eq!(Snapshot::new(&state, Section::of_all(&chunks)).read(), Ok((state, chunks)));
    }
}

#[test]
fn a_format_without_a_release_is_refused_and_so_is_a_state_with_other_fields() {
    let genesis = genesis(&[]);
    let refusal = |bytes: &[u8]| {
        read(&Snapshot::of_sections(Section::of_all(&Chunk::before_others(bytes))), &genesis).unwrap_err()
    };
    assert!((2..=8_u16).all(|format| refusal(&encode(&format)).contains("run it with release 0.2.0 first")));
    assert!(refusal(&encode(&0_u16)).contains("format 0"));
    let whole = first_value(9, &sample(&genesis), NO_CASES);
    assert!(refusal(&[&whole[..], &[0]].concat()).contains("more fields"));
    (0..=whole.len()).for_each(|length| drop(refusal(&whole[..length])));
}
