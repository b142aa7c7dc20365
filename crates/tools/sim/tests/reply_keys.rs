//! Reply keys prove the answers in each epoch, and the replicas compute shares only on demand.

use smr_consensus::ProtocolName::{self, Minbft, Pbft};
use smr_consensus::{Entry, EntryBody, Protocol};
use smr_crypto::PublicKey;
use smr_replica::message::PeerMessage;
use smr_replica::replies::demand::DEMAND_SLOTS;
use smr_replica::{
    Config, ConnectionId, Effect, Event, Input, Message, Replica, Scheduling, Statement, Timer,
};
use smr_sim::clients::Kind;
use smr_sim::history::{Ask, Op};
use smr_sim::trace::{Said, Trace};
use smr_sim::world::faults::Fault;
use smr_sim::world::members::Seat::{New, Present};
use smr_sim::world::{Setting, World};
use smr_wire::Outcome;
use smr_wire::frames::{Accepts, ClientFrame, ContactFrame};

/// The clients, and the contact of both.
const CURRENT: usize = 0;
const RELEASED: usize = 1;
const CONTACT: usize = 1;

#[test]
fn a_write_takes_no_share_and_only_its_contact_gets_signatures() {
    for protocol in [Pbft, Minbft] {
        let mut world = service(setting(protocol));
        assert_eq!(write(&mut world, CURRENT, 10), Proofs { cosigned: 10, ..Proofs::default() });
        let mut signatures = between(&world).filter(|(_, it)| matches!(it, PeerMessage::Cosigned { .. }));
        assert!(signatures.all(|(to, _)| to == CONTACT));
    }
}

#[test]
fn a_released_client_gets_shares_without_a_query_and_its_demand_ends() {
    let mut world = service(setting(Pbft));
    write(&mut world, CURRENT, 1);
    let proofs = write(&mut world, RELEASED, 1);
    assert!(proofs.cosigned == 0 && proofs.shares > 0 && proofs.queries == 0, "{proofs:?}");
    let slots = usize::try_from(DEMAND_SLOTS).unwrap() + 1;
    assert_eq!(write(&mut world, CURRENT, slots).cosigned, slots);
    assert_eq!(write(&mut world, CURRENT, 3).shares, 0);
}

#[test]
fn the_certificate_comes_without_an_absent_replica_and_takes_in_its_key_later() {
    for protocol in [Pbft, Minbft] {
        let mut world = World::new(setting(protocol), 1, Trace::off());
        let size = world.size();
        world.schedule(0, Fault::Cut([2].into()));
        run_until(&mut world, |world| [0, CONTACT].map(|it| certified(world, it).len()) == [size - 1; 2]);
        world.connect(CURRENT, &[CONTACT]);
        assert_eq!(write(&mut world, CURRENT, 2).cosigned, 2);
        world.schedule(world.now_us(), Fault::Reconnect);
        run_until(&mut world, is_certified);
        world.schedule(world.now_us(), Fault::Kill(0));
        write(&mut world, CURRENT, 1);
        assert_eq!(write(&mut world, CURRENT, 2).cosigned, 2);
    }
}

#[test]
fn a_replacement_and_another_protocol_each_change_all_keys() {
    let mut world = service(setting(Pbft));
    for seats in [&[Present, Present, Present, New][..], &[Present; 3]] {
        let before = certified(&world, CONTACT);
        world.want(if seats.len() == 4 { Pbft } else { Minbft }, 1, seats);
        run_until(&mut world, |world| {
            let keys = certified(world, CONTACT);
            world.is_as_wanted() && keys.len() == seats.len() && keys.iter().all(|key| !before.contains(key))
        });
        assert_eq!(write(&mut world, CURRENT, 2).cosigned, 2);
    }
}

#[test]
fn reply_keys_return_after_a_restart_and_a_restore() {
    // A simulated backup waits for an ordinary checkpoint.
    let config = Setting::calm(Pbft).config;
    let setting = Setting { durable: true, config, ..setting(Pbft) };
    let mut world = World::new(setting, 1, Trace::off());
    world.connect(CURRENT, &[CONTACT]);
    let events: [fn(&mut World); 3] = [
        |_| {},
        |world| world.schedule(world.now_us(), Fault::Crash(CONTACT, 1_000)),
        |world| {
            let backup = world.back_up().unwrap();
            world.restore(&backup);
        },
    ];
    for event in events {
        event(&mut world);
        write(&mut world, CURRENT, 1);
        run_until(&mut world, is_certified);
        assert_eq!(write(&mut world, CURRENT, 2).cosigned, 2);
    }
}

#[test]
fn a_repeat_at_another_contact_asks_for_signatures_then_for_shares_and_then_takes_the_log() {
    let mut world = service(setting(Pbft));
    let entry = answered_request(&mut world);
    let mut contact = world.replica(2).clone();
    let ways = [0, 1, 1, 1].map(|periods| repeat(&world, &mut contact, periods, &entry, Accepts::ReplyKeys));
    assert_eq!(ways, [Way::Signatures, Way::Signatures, Way::Shares, Way::Log]);
}

#[test]
fn old_blocks_are_not_signed_before_their_keys_are_erased_so_a_repeat_takes_the_log() {
    let mut world = service(setting(Pbft));
    let entry = answered_request(&mut world);
    let way = |world: &World, accepts| repeat(world, &mut world.replica(CONTACT).clone(), 0, &entry, accepts);
    write(&mut world, CURRENT, 70);
    assert_eq!(way(&world, Accepts::ServiceKey), Way::Shares);
    world.want(Pbft, 1, &[Present, Present, Present, New]);
    run_until(&mut world, World::is_as_wanted);
    write(&mut world, CURRENT, 1);
    assert_eq!(way(&world, Accepts::ServiceKey), Way::Log);
    assert_eq!(way(&world, Accepts::ReplyKeys), Way::Stored);
}

fn setting(protocol: ProtocolName) -> Setting {
    Setting {
        config: Config::default(),
        client_config: smr_client::Config::default(),
        scheduling: Scheduling::sequential(),
        client_kinds: vec![Kind::Current, Kind::Released],
        clients: 2,
        commands: 0,
        ..Setting::calm(protocol)
    }
}

fn service(setting: Setting) -> World {
    let mut world = World::new(setting, 1, Trace::off());
    run_until(&mut world, is_certified);
    [CURRENT, RELEASED].into_iter().for_each(|client| world.connect(client, &[CONTACT]));
    world
}

fn run_until(world: &mut World, is_done: impl Fn(&World) -> bool) {
    let deadline_us = world.now_us() + 30_000_000;
    while !is_done(world) {
        assert!(world.now_us() < deadline_us, "{:#?}", world.status(CONTACT));
        world.run(world.now_us() + 1_000, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
    }
}

fn certified(world: &World, machine: usize) -> Vec<PublicKey> {
    let certificate = world.replica(machine).reply_key_certificate();
    certificate.into_iter().flat_map(|it| it.keys.keys.iter().flatten().copied()).collect()
}

fn is_certified(world: &World) -> bool {
    (0..world.size()).all(|machine| certified(world, machine).len() == world.size())
}

/// Numbers of messages.
#[derive(PartialEq, Eq, Debug, Default)]
struct Proofs {
    cosigned: usize,
    shares: usize,
    queries: usize,
}

/// Writes one value after the other, and leaves the messages in the trace.
fn write(world: &mut World, client: usize, count: usize) -> Proofs {
    world.trace = Trace::of_what_is_said();
    for _ in 0..count {
        world.ask(client, Ask::Kv("k".into(), Op::Put(format!("v{}", world.clients().history().len()))));
        run_until(world, |world| world.clients().are_done());
    }
    assert_eq!(world.clients().unknown(), 0);
    let is_cosigned = |said: &&Said| matches!(said, Said::FromContact(ContactFrame::Cosigned(it)) if matches!(it.outcome, Outcome::Answer(_)));
    let mut proofs =
        Proofs { cosigned: world.trace.said().iter().filter(is_cosigned).count(), ..Proofs::default() };
    for (_, message) in between(world) {
        match message {
            PeerMessage::Cosigned { share: Some(_), .. }
            | PeerMessage::ShareOn { statement: Statement::Block(_), .. } => proofs.shares += 1,
            PeerMessage::ShareQuery { statement: Statement::Block(_) } => proofs.queries += 1,
            _ => {}
        }
    }
    proofs
}

/// The messages between replicas, each with its receiver.
fn between(world: &World) -> impl Iterator<Item = (usize, &PeerMessage)> {
    world.trace.said().iter().filter_map(|said| match said {
        Said::Between { to, message: Message::Peer(message), .. } => Some((*to, message)),
        _ => None,
    })
}

/// A request that all replicas have executed.
fn answered_request(world: &mut World) -> Entry {
    write(world, CURRENT, 1);
    let slot = world.replica(CONTACT).executed();
    run_until(world, |world| (0..world.size()).all(|machine| world.replica(machine).executed() >= slot));
    let last = world.trace.said().iter().rev().find_map(|said| match said {
        Said::ToContact(ClientFrame::Cosignable(request)) => Some(request.clone()),
        _ => None,
    });
    Entry::new(EntryBody::Client(last.expect("the client has sent a request")))
}

/// How a contact gets a proof, the cheapest way first.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Way {
    Stored,
    Signatures,
    Shares,
    Log,
}

/// The most expensive way that `contact` takes while so many `periods` end, and a request is repeated.
fn repeat(world: &World, contact: &mut Replica, periods: usize, entry: &Entry, accepts: Accepts) -> Way {
    let event = Event::Request { connection: ConnectionId(99), entry: entry.clone(), accepts };
    let mut effects = Vec::new();
    for event in (0..periods).map(|_| Event::Timer(Timer::Repeat)).chain([event]) {
        contact.step(Input { clock: world.clock(), event }, &mut effects);
    }
    let ways = effects.iter().filter_map(|effect| match effect {
        Effect::Cosigned { .. } | Effect::Reply { .. } => Some(Way::Stored),
        Effect::Broadcast(Message::Peer(PeerMessage::SignaturesWanted { .. })) => Some(Way::Signatures),
        Effect::Broadcast(Message::Peer(PeerMessage::ShareQuery { .. })) => Some(Way::Shares),
        _ => None,
    });
    ways.chain(contact.engine().waiting().contains(entry).then_some(Way::Log))
        .max()
        .expect("the contact tries a way")
}
