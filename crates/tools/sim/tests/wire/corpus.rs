//! Valid messages of all kinds, from simulated runs.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use borsh::BorshSerialize;
use smr_consensus::ProtocolName::{self, Ebawa, Minbft, Paxos, Pbft};
use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::sync::SyncMessage;
use smr_consensus::{Message as Ordering, lanes, pbft};
use smr_replica::sessions::Session;
use smr_replica::system::SystemCommand;
use smr_replica::{Message, Order, Settings};
use smr_sim::clients::Kind;
use smr_sim::trace::{Said, Trace};
use smr_sim::world::faults::Fault;
use smr_sim::world::{World, hasty_config};
use smr_sim::{Campaign, Misdeed};
use smr_wire::frames::{ClientFrame, ContactFrame};
use smr_wire_fuzz::Encoding;

use crate::kinds::Kinds;
use crate::rare;

/// The seed of the run. With it, the run generates its service key and uses real signatures.
const SEED: u64 = 17;

pub(crate) const STEPS: u64 = 30_000;

/// Maximum number of values of each kind. They all have different lengths.
const KEPT_MAX: usize = 24;

/// A run whose messages are recorded.
#[derive(Clone, Copy)]
pub(crate) struct Run {
    pub(crate) protocol: ProtocolName,
    /// The kinds of messages that only other runs have, besides those of another engine.
    pub(crate) lacks: &'static [&'static str],
}

const HYBRID_LACKS: &[&str] = &["lanes Propose", "ReadQuery", "ReadIndex"];

pub(crate) const PBFT: Run = Run { protocol: Pbft, lacks: &["ReadQuery", "ReadIndex"] };
pub(crate) const MINBFT: Run = Run { protocol: Minbft, lacks: HYBRID_LACKS };
pub(crate) const EBAWA: Run = Run { protocol: Ebawa, ..MINBFT };
pub(crate) const PAXOS: Run = Run {
    protocol: Paxos,
    lacks: &[
        "Agrees",
        "Cosigned",
        "SignaturesWanted",
        "SharesWanted",
        "Reads",
        "ReadLeaves",
        "ReadsDeclined",
    ],
};

/// A system that will send messages of all kinds: the last replica but one lags behind, and a primary is
/// replaced.
pub(crate) fn world(Run { protocol, .. }: Run) -> World {
    let lagging = usize::from(protocol.profile().replicas(1)) - 2;
    let mut setting = Campaign::new(protocol, 1, Some(Misdeed::StaySilent)).setting(SEED);
    setting.misdeeds.clear();
    setting.client_kinds = vec![Kind::Current, Kind::Released];
    // Only a primary with a disk proposes ahead.
    setting.durable = protocol == Paxos;
    setting.config = hasty_config();
    (setting.application, setting.clients, setting.commands) = ("kv".into(), 3, 1_000);
    let mut world = World::new(setting, SEED, Trace::of_what_is_said());
    world.survivors().into_iter().for_each(|machine| world.adapt(machine, Settings::new()));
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
pub(crate) struct Corpus {
    pub(crate) between: Vec<Encoding>,
    pub(crate) to_contact: Vec<Encoding>,
    pub(crate) from_contact: Vec<Encoding>,
    pub(crate) system: Vec<Encoding>,
    pub(crate) orders: Vec<Encoding>,
    pub(crate) states: Vec<Encoding>,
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
        let [mut between, mut to, mut from, mut system, mut orders, mut states, mut sessions] =
            <[ByKind; 7]>::default();
        for run in [PBFT, MINBFT, EBAWA, PAXOS] {
            let mut world = world(run);
            world.run(u64::MAX, STEPS).expect("a run without lies");
            for said in world.trace.said() {
                match said {
                    Said::Between { message, .. } => {
                        keep_all(&mut between, rare::messages(message, world.genesis()));
                        keep_all(&mut system, system_commands(message));
                    }
                    Said::ToContact(frame) => keep_all(&mut to, rare::to_contact(frame)),
                    Said::FromContact(frame) => keep_all(&mut from, rare::from_contact(frame)),
                    Said::State(state) => keep(&mut states, run.protocol.to_string(), state),
                    Said::Session(bytes) => {
                        let session: Session =
                            smr_wire::decode(bytes, bytes.len()).expect("what a replica encoded");
                        keep(&mut sessions, run.protocol.to_string(), &session);
                    }
                }
            }
        }
        let genesis = world(PBFT).genesis().clone();
        keep_all(&mut system, rare::system_commands(&genesis));
        keep_all(&mut orders, rare::orders(&genesis));
        Corpus {
            between: complete::<Message>(between),
            to_contact: complete::<ClientFrame>(to),
            from_contact: complete::<ContactFrame>(from),
            system: complete::<SystemCommand>(system),
            orders: complete::<Order>(orders),
            states: all(states),
            sessions: all(sessions),
        }
    }
}

/// All values, among which each kind of `T` must be.
fn complete<T: Kinds>(kinds: ByKind) -> Vec<Encoding> {
    let missing: Vec<String> = T::kinds().into_iter().filter(|kind| !kinds.contains_key(kind)).collect();
    assert!(missing.is_empty(), "the corpus lacks {missing:?}: let a run send them, or add them to rare.rs");
    assert_eq!(kinds.len(), T::kinds().len(), "some of {:?} are not listed", kinds.keys());
    all(kinds)
}

fn all(kinds: ByKind) -> Vec<Encoding> {
    kinds.into_values().flat_map(BTreeMap::into_values).collect()
}

fn keep_all<T: Kinds + BorshSerialize>(kinds: &mut ByKind, values: impl IntoIterator<Item = T>) {
    values.into_iter().for_each(|value| keep(kinds, value.kind(), &value));
}

fn keep(kinds: &mut ByKind, kind: String, value: &impl BorshSerialize) {
    let known = kinds.entry(kind).or_default();
    if known.len() < KEPT_MAX {
        known.entry(smr_wire::encode(value).len()).or_insert_with(|| Encoding::of(value));
    }
}

fn system_commands(message: &Message) -> impl Iterator<Item = SystemCommand> {
    let entries = match message {
        Message::Consensus(
            Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Forward(entries)))
            | Ordering::Lanes(lanes::Message::SyncMessage(SyncMessage::Forward(entries))),
        ) => entries.as_slice(),
        Message::Consensus(Ordering::Pbft(pbft::Message::Proposal { batch, .. })) => batch.entries(),
        Message::Consensus(_) | Message::Peer(_) => &[],
    };
    entries.iter().filter_map(|entry| match entry.body() {
        EntryBody::System(SystemEntry { payload, .. }) => smr_wire::decode(payload, payload.len()).ok(),
        EntryBody::Client(_) => None,
    })
}
