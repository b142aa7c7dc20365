//! Valid messages of all kinds, from simulated runs.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::sync::SyncMessage;
use smr_consensus::{Message as Ordering, ProtocolName, lanes, pbft};
use smr_crypto::IdentityKey;
use smr_mutate::Encoding;
use smr_replica::programs::{Begins, Release};
use smr_replica::sessions::Session;
use smr_replica::system::{SystemCommand, SystemState};
use smr_replica::{
    AgreedSettings, Configuration, Genesis, Message, NewRights, NewScheduling, NewSettings, Order,
    Reconfiguration, Right, Rights, Scheduling, Version,
};
use smr_sim::trace::{Said, Trace};
use smr_sim::world::faults::Fault;
use smr_sim::world::{World, hasty_config};
use smr_sim::{Campaign, Misdeed};
use smr_wire::{FromContact, ToContact};

/// The seed of the run. With it, the run generates its service key and uses real signatures.
const SEED: u64 = 17;

pub(crate) const STEPS: u64 = 30_000;

/// Maximum number of values of each kind. They all have different lengths.
const KEPT_MAX: usize = 24;

/// The protocols whose messages are recorded, each with its number of message kinds.
pub(crate) const SPOKEN: [(ProtocolName, usize); 3] =
    [(ProtocolName::Pbft, 24), (ProtocolName::Minbft, 25), (ProtocolName::Ebawa, 25)];

/// A system that will send messages of all kinds: the last replica but one lags behind, and a primary is
/// replaced.
pub(crate) fn world(protocol: ProtocolName) -> World {
    let lagging = usize::from(protocol.profile().replicas(1)) - 2;
    let mut setting = Campaign::new(protocol, 1, Some(Misdeed::StaySilent)).setting(SEED);
    setting.misdeeds.clear();
    setting.version = Version::V0_1_0;
    setting.config = hasty_config();
    (setting.application, setting.clients, setting.commands) = ("kv".into(), 3, 1_000);
    let mut world = World::new(setting, SEED, Trace::of_what_is_said());
    for (at_us, fault) in [
        (1_000_000, Fault::Cut([lagging].into())),
        (3_500_000, Fault::Reconnect),
        (4_500_000, Fault::Cut([0].into())),
        (5_500_000, Fault::Reconnect),
    ] {
        world.schedule(at_us, fault);
    }
    world
}

/// Encodings of valid values, by type.
#[derive(Default)]
pub(crate) struct Corpus {
    pub(crate) between: Vec<Encoding>,
    pub(crate) to_contact: Vec<Encoding>,
    pub(crate) from_contact: Vec<Encoding>,
    pub(crate) system: Vec<Encoding>,
    pub(crate) orders: Vec<Encoding>,
    pub(crate) states: Vec<Encoding>,
    /// That of the service with these states.
    pub(crate) genesis: Option<Genesis>,
    pub(crate) sessions: Vec<Encoding>,
}

/// Values by kind, and by the length of their encodings.
type ByKind = BTreeMap<String, BTreeMap<usize, Encoding>>;

impl Corpus {
    /// The corpus, which is recorded at its first use.
    pub(crate) fn recorded() -> &'static Corpus {
        static RECORDED: OnceLock<Corpus> = OnceLock::new();
        RECORDED.get_or_init(Corpus::record)
    }

    fn record() -> Corpus {
        let (mut between, mut to, mut from, mut system) = <(ByKind, ByKind, ByKind, ByKind)>::default();
        let (mut states, mut sessions) = <(ByKind, ByKind)>::default();
        for (protocol, _) in SPOKEN {
            let mut world = world(protocol);
            world.run(u64::MAX, STEPS).expect("a run in which nobody lies");
            for said in world.trace.said() {
                match said {
                    Said::Between { message, .. } => {
                        if let Some(messages) = asked_for_rarely(message) {
                            messages
                                .iter()
                                .for_each(|message| keep(&mut between, kind(message), Encoding::of(message)));
                        }
                        keep(&mut between, kind(message), Encoding::of(message));
                        system_commands(message).for_each(|command| {
                            keep(&mut system, name(&format!("{command:?}")), Encoding::of(&command));
                        });
                    }
                    Said::ToContact(frame) => keep(&mut to, kind_to(frame), Encoding::of(frame)),
                    Said::FromContact(frame) => keep(&mut from, kind_from(frame), Encoding::of(frame)),
                    // A state is read with the genesis of its service.
                    Said::State(_) if protocol != SPOKEN[0].0 => {}
                    Said::State(state) => {
                        let latest = SystemState { version: Version::LATEST, ..*state.clone() };
                        for state in [&**state, &latest] {
                            keep(
                                &mut states,
                                format!("SystemState {}", state.version.0),
                                Encoding::of(state),
                            );
                        }
                    }
                    Said::Session(bytes) => {
                        let session: Session =
                            smr_wire::decode(bytes, bytes.len()).expect("what a replica encoded");
                        keep(&mut sessions, "Session".into(), Encoding::of(&session));
                    }
                }
            }
        }
        let kinds: Vec<&String> = between.keys().collect();
        // The kinds of `pbft`, those of `lanes`, and the messages outside of ordering.
        assert!(kinds.len() == 12 + 13 + 12, "{} kinds of messages were sent: {kinds:?}", kinds.len());
        let all = |kinds: ByKind| kinds.into_values().flat_map(BTreeMap::into_values).collect();
        Corpus {
            between: all(between),
            to_contact: all(to),
            from_contact: all(from),
            system: all(system),
            orders: orders(world(SPOKEN[0].0).genesis()).iter().map(Encoding::of).collect(),
            states: all(states),
            genesis: Some(world(SPOKEN[0].0).genesis().clone()),
            sessions: all(sessions),
        }
    }
}

/// The orders that contain lists or text. The recorded runs have none.
fn orders(genesis: &Genesis) -> [Order; 5] {
    let (key, service, first) =
        (&IdentityKey::from_seed(&[9; 32]), genesis.service(), Configuration::first(genesis));
    let agreed = AgreedSettings { order: 1, settings: [("checkpoint_slots".into(), 70)].into() };
    let rights = Rights { order: 1, clients: Some([(key.public(), Right::Read)].into()) };
    [
        Release::sign(key, service, 1, Begins::AtOnce, vec![service.0]).into(),
        NewSettings::sign(key, service, agreed).into(),
        NewRights::sign(key, service, rights).into(),
        NewScheduling::sign(key, service, first.number, Scheduling::auto()).into(),
        Reconfiguration::sign(key, service, first.number, first.membership().voters(), first.membership())
            .into(),
    ]
}

/// A request for a proposed batch and its answer, which are rare in runs.
pub(crate) fn asked_for_rarely(message: &Message) -> Option<[Message; 2]> {
    let said = match message {
        Message::Consensus(Ordering::Pbft(pbft::Message::Proposal { slot, batch, .. })) => [
            Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::FetchBody {
                slot: *slot,
                digest: batch.digest(),
            })),
            Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Body {
                slot: *slot,
                batch: batch.clone(),
            })),
        ],
        Message::Consensus(Ordering::Lanes(lanes::Message::Endorse { batches, .. })) => {
            let (slot, batch) = batches.first()?;
            [
                Ordering::Lanes(lanes::Message::SyncMessage(SyncMessage::FetchBody {
                    slot: *slot,
                    digest: batch.digest(),
                })),
                Ordering::Lanes(lanes::Message::SyncMessage(SyncMessage::Body {
                    slot: *slot,
                    batch: batch.clone(),
                })),
            ]
        }
        _ => return None,
    };
    Some(said.map(Message::Consensus))
}

fn keep(kinds: &mut ByKind, kind: String, encoding: Encoding) {
    let known = kinds.entry(kind).or_default();
    if known.len() < KEPT_MAX {
        known.entry(encoding.bytes().len()).or_insert(encoding);
    }
}

/// The name of a variant, from its `Debug` output. For sync messages, the name of the inner variant.
fn name(debug: &str) -> String {
    let debug = debug.strip_prefix("SyncMessage(").unwrap_or(debug);
    debug.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default().to_string()
}

/// The kind of a message.
pub(crate) fn kind(message: &Message) -> String {
    match message {
        Message::Consensus(Ordering::Pbft(message)) => name(&format!("{message:?}")),
        Message::Consensus(Ordering::Lanes(message)) => format!("lanes {}", name(&format!("{message:?}"))),
        Message::Consensus(Ordering::Solo(never)) => match *never {},
        Message::Peer(message) => name(&format!("{message:?}")),
    }
}

fn kind_to(frame: &ToContact) -> String {
    name(&format!("{frame:?}"))
}

fn kind_from(frame: &FromContact) -> String {
    match frame {
        FromContact::Reply(reply) => name(&format!("{:?}", reply.outcome)),
        other => name(&format!("{other:?}")),
    }
}

fn system_commands(message: &Message) -> impl Iterator<Item = SystemCommand> {
    let entries = match message {
        Message::Consensus(Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Forward(entries)))) => {
            entries.as_slice()
        }
        Message::Consensus(Ordering::Pbft(pbft::Message::Proposal { batch, .. })) => batch.entries(),
        Message::Consensus(_) | Message::Peer(_) => &[],
    };
    entries.iter().filter_map(|entry| match entry.body() {
        EntryBody::System(SystemEntry { payload, .. }) => smr_wire::decode(payload, payload.len()).ok(),
        EntryBody::Client(_) => None,
    })
}
