//! The parameters of a simulated system.

use std::collections::{BTreeMap, BTreeSet};

use smr_consensus::{Config as OrderingConfig, ProtocolName};
use smr_replica::initial_state::InitialState;
use smr_replica::{Config, Scheduling};
use smr_state::Chunk;
use smr_wire::{ReplicaId, Timestamp};

use crate::adversary::Misdeed;
use crate::network::Weather;
use crate::regions::Regions;
use crate::threshold::Scheme;

/// The parameters of a run. The seed determines everything else.
#[derive(Clone, Debug)]
pub struct Setting {
    pub protocol: ProtocolName,
    /// The application: `kv` or `bank`.
    pub application: String,
    /// Number of faulty replicas that the group tolerates (f).
    pub faults: u16,
    /// Whether threshold signatures are real or simulated.
    pub scheme: Scheme,
    /// The behaviour of links until the faults end.
    pub weather: Weather,
    /// The regions of the hosts. Without them, all hosts are in one place.
    pub regions: Option<Regions>,
    /// The replica that runs on two machines from the beginning. Both have its keys and its state, and
    /// neither knows of the other. The second machine has the highest index.
    pub twin: Option<ReplicaId>,
    /// The faulty machines and their misdeeds.
    pub misdeeds: BTreeMap<u16, Misdeed>,
    /// The scheduler settings of the application.
    pub scheduling: Scheduling,
    /// Limits and timeouts of the replicas.
    pub config: Config,
    pub clients: usize,
    /// The kinds of the first clients. Further clients repeat this list.
    pub client_kinds: Vec<Kind>,
    /// Number of commands of each client.
    pub commands: usize,
    /// Whether calls have idempotency keys. Each second client then has the identity of the one before, and
    /// only repeats the calls of that one, in a session of its own.
    pub keyed: bool,
    /// Maximum pause of a client between two commands, in microseconds.
    pub pause_us_max: u64,
    /// Whether a client knows only its nearest replica, instead of all.
    pub near: bool,
    /// Round trips between `regions` before a client can greet a contact. TCP and TLS take two.
    pub handshake_round_trips: u64,
    /// Timeouts of the clients.
    pub client_config: smr_client::Config,
    /// Bytes that clients add to written values, to make replies large.
    pub value_bytes: usize,
    /// Maximum execution time of a slot, in microseconds.
    pub execution_us_max: u64,
    /// Whether messages are encoded and decoded.
    pub encode: bool,
    /// Whether machines have disks and restart from them.
    pub durable: bool,
    /// If set, the supervisor of a zone readmits replicas in place of the administrator. Its grant is for
    /// these ones.
    pub zone: Option<BTreeSet<ReplicaId>>,
    /// The state with which the service begins, if it continues another one.
    pub initial: Option<InitialState>,
}

impl Setting {
    /// Three clients of `kv`, a network without faults, and a group that tolerates one fault but has none.
    pub fn calm(protocol: ProtocolName) -> Setting {
        Setting {
            protocol,
            application: "kv".into(),
            faults: 1,
            scheme: Scheme::Cheap(1),
            weather: Weather::calm(),
            regions: None,
            twin: None,
            misdeeds: BTreeMap::new(),
            scheduling: Scheduling { preset: "rounds".into(), primaries: 4, steps: 1 },
            config: hasty_config(),
            clients: 3,
            client_kinds: vec![Kind::Current],
            commands: 300,
            keyed: false,
            pause_us_max: 2_000,
            near: false,
            handshake_round_trips: 0,
            client_config: hasty_client(),
            value_bytes: 0,
            execution_us_max: 500,
            encode: false,
            durable: false,
            zone: None,
            initial: None,
        }
    }

    pub(crate) fn initial_chunks(&self) -> Vec<Chunk> {
        self.initial.iter().flat_map(InitialState::chunks).cloned().collect()
    }
}

/// The proofs that a client accepts where machines may lie.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// It speaks `smr-client/5`, so it accepts reply keys, and its reads need no slot.
    Current,
    /// It needs the signature of the service key.
    Released,
}

/// The agreed time at the start of every run.
pub(crate) const START: Timestamp = Timestamp(1_700_000_000_000);

/// Settings that make rare situations frequent: small windows, many checkpoints, short timeouts.
pub fn hasty_config() -> Config {
    Config {
        consensus: OrderingConfig {
            window_slots: 4,
            pipeline_slots: 2,
            batch_entries_max: 4,
            log_slots_max: 16,
            backlog_slots_max: 6,
            pool_entries_max: 256,
            patience_ms: 150,
            new_view_ms: 300,
            status_ms: 60,
            slow_turn_ms: 40,
            skew_max_ms: 5_000,
            ..OrderingConfig::default()
        },
        checkpoint_slots: 6,
        // No run reaches it. It is part of the id of the service, on which recorded runs depend.
        checkpoint_bytes: 64 << 20,
        answer_bytes: 1 << 10,
        transfer_ms: 200,
        repeat_ms: 100,
        ceremony_ms: 300,
        sessions_max: 16,
        client_sessions_max: 3,
        blocks_kept: 24,
        session_reply_bytes_max: 1 << 10,
        ..Config::default()
    }
}

/// Like [`hasty_config`], with little space for replies. Most replies are dropped before a client asks for
/// them again.
pub fn cramped_config() -> Config {
    Config {
        reply_bytes_max: 8 << 10,
        session_reply_bytes_max: 64 << 10,
        slot_reply_bytes_max: 32 << 10,
        blocks_bytes_max: 32 << 10,
        ..hasty_config()
    }
}

/// Client timeouts that match those of replicas with [`hasty_config`].
pub fn hasty_client() -> smr_client::Config {
    smr_client::Config {
        window: 8,
        retry_ms: 200,
        retry_max_ms: 1_000,
        deadline_ms: 20_000,
        reconnect_ms: 50,
        avoid_ms: 500,
        avoid_max_ms: 2_000,
        silence_ms: 1_500,
        connect_ms: 400,
        ..smr_client::Config::default()
    }
}

/// Simulated time after the last fault within which all commands must be answered. It covers several of the
/// longest view changes.
pub(crate) const ANSWER_US: u64 = 120_000_000;
