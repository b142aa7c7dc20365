//! The interface of every engine: `step` takes one input and appends effects, in order.
//!
//! An engine contains no clock, socket, thread, file or random source. Time enters as the clock reading
//! beside each event, and as timers that fire. The order of the effects counts: a `Persist` stands before
//! every message that promises its content.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Signature;
use smr_wire::{ReplicaId, Slot, Timestamp, View};

use crate::absences::Absence;
use crate::batch::{Batch, Entry};
use crate::checkpoint::CheckpointCertificate;
use crate::config::{Config, Tuning};
use crate::pool::Added;
use crate::record::{Seal, Unfit};
use crate::refused::Refused;
use crate::trusted_core::{Operation, Refusal};
use crate::verified::Verified;

/// A consensus protocol: it decides a batch for each slot, the same on every correct replica.
pub trait Protocol {
    type Message;
    type Record;

    /// Handles one input and appends the resulting effects.
    fn step(
        &mut self,
        input: EngineInput<Self::Message>,
        effects: &mut EngineEffects<Self::Message, Self::Record>,
    );

    fn status(&self) -> EngineStatus;

    /// Entries that wait for ordering. They carry over into the next configuration.
    fn waiting(&self) -> Vec<Entry>;

    /// Restores the state from before a crash, from a snapshot (or slot 0) and the records above it. Returns
    /// the decided slots above the snapshot, in order.
    fn resume(&mut self, base: Option<Base>, records: Vec<Self::Record>)
    -> Result<Vec<(Slot, Batch)>, Unfit>;

    /// The promises that belong to no slot, such as the current view. They are stored again before older
    /// records are deleted.
    fn standing(&self) -> Vec<Self::Record>;

    /// The record that proves the decision of `batch` in `slot`, unless the proof is pruned.
    fn decision(&self, slot: Slot, batch: Batch) -> Option<Self::Record>;
}

/// A certified snapshot found on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Base {
    pub certificate: CheckpointCertificate,
    /// The end of its configuration, if the snapshot names one.
    pub barrier: Option<Barrier>,
}

/// The end of a configuration. Replicas neither propose nor vote above it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Barrier {
    /// The last slot of the configuration.
    pub slot: Slot,
    /// The last slot for requests of clients. Slots above it are reserved for system commands. They are
    /// filled once n-f replicas have certified the state after all requests, or what the log has made of it.
    pub requests: Slot,
}

impl Barrier {
    /// Whether only system commands may be ordered in `slot`.
    pub fn reserves(&self, slot: Slot) -> bool {
        self.requests < slot && slot <= self.slot
    }
}

/// One event, with the machine's clock at that moment.
#[derive(Clone, Debug)]
pub struct EngineInput<M> {
    pub clock: Timestamp,
    pub event: EngineEvent<M>,
}

#[derive(Clone, Debug)]
pub enum EngineEvent<M> {
    /// The replica starts. This event comes first, and once.
    Start,
    /// An entry to be ordered, from a client or from this replica. Its signature is already checked.
    Offer(Entry),
    Message(Verified<M>),
    /// Result of the oldest outstanding trusted-core request.
    Attested(Result<Signature, Refusal>),
    Timer(EngineTimer),
    /// All slots up to this one are executed.
    Executed(Slot),
    /// The replies of all slots up to this one are signed here and, if this replica is the contact, sent. A
    /// primary opens only a few slots beyond it. Each slot costs a signature and a combination, so under load
    /// a larger batch is better than one more slot.
    Settled(Slot),
    /// A checkpoint became stable, so the log below it may be pruned.
    Stable(CheckpointCertificate),
    /// The snapshot of this checkpoint was installed in place of missed decisions.
    Installed(CheckpointCertificate),
    /// The configuration ends here. Primaries fill open slots up to the end with empty batches, so that it is
    /// reached soon.
    Barrier(Barrier),
    /// Other local settings. The agreed ones are as before.
    Adapt(Config),
    /// Values that the replica has derived. Running timers continue. Otherwise a faulty replica that keeps
    /// changing the measurement could postpone a view change for ever.
    Tune(Tuning),
    /// This replica is about to end. If it is the primary, it votes for the next view, and the others follow
    /// at once. Replicas that propose in turn have no such role to hand over.
    Resign,
    /// This member would be a better primary. The replica [consents](crate::consents) to its next view, for
    /// as long as the event is repeated. All replicas can read that message.
    Prefer(ReplicaId),
    /// The links to a peer are closed or silent. All replicas can read the message that reports this.
    Absent(ReplicaId, Absence),
    /// From now on, the engine may send a proposal before it is on disk. The service is durable.
    ProposeAhead,
    /// Whether execution waits for a decision of the log on a command. Then system commands may open slots of
    /// their own, however many are open.
    Hurry(bool),
    /// An urgent entry waits. The replica may vote in a few further slots, even if its log is full.
    ExtendLog,
    /// The trusted cores of this configuration are gone, and the administrator is about to end it. The
    /// replica seals the configuration: it sends no more votes, and decides no further slot above the one
    /// named here.
    Seal(Seal),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum EngineEffect<M, R> {
    Send {
        to: ReplicaId,
        message: M,
    },
    Broadcast(M),
    /// The decision of a slot, which is final. Slots come in order; only [`EngineEvent::Installed`] makes a
    /// gap.
    Decide {
        slot: Slot,
        batch: Batch,
    },
    /// Whether an offered entry was accepted.
    Offered {
        entry: smr_crypto::Digest,
        added: Added,
    },
    /// Decisions are missing, and the asked peer has pruned them. The replica must fetch a snapshot.
    NeedState {
        /// The slot of a stable checkpoint above the decided prefix.
        base: Slot,
    },
    /// A request to the trusted core. Answers come in the order of the requests.
    Attest(Operation),
    /// Starts the timer, or restarts it.
    Arm {
        timer: EngineTimer,
        after_ms: u64,
    },
    Disarm(EngineTimer),
    /// Store this record. If it is a promise, it must be on disk before any later effect leaves the replica.
    Persist(R),
    Report(EngineObservation),
}

/// Arming a timer again restarts it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EngineTimer {
    /// Ends a period in which entries waited.
    Request,
    /// Ends the time that the primary of the next view has to begin it.
    NewView,
    /// Ends a status period: the replica reports its position to the others.
    Status,
    /// Ends the wait of a proposer for more commands.
    Gathering,
}

/// Facts for operators and tests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum EngineObservation {
    /// This replica voted for the next view.
    Suspected {
        /// The view that it wants to leave.
        view: View,
        why: &'static str,
    },
    /// This replica left its view for one that has not begun yet.
    LeftFor(View),
    Installed {
        view: View,
        primary: ReplicaId,
    },
    /// One primary signed two proposals for one slot and view.
    Equivocation {
        by: ReplicaId,
        view: View,
        slot: Slot,
    },
    /// A proposal's time is too far from this replica's clock.
    Skewed {
        by: ReplicaId,
        skew_ms: u64,
    },
    /// The trusted core refused a request, although this replica sends only allowed ones. So it is another
    /// core than before, or other software uses it too.
    CoreRefused(Refusal),
    /// A message with valid signatures that the protocol does not allow here.
    Dropped {
        from: ReplicaId,
        why: Refused,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EngineStatus {
    /// The current view, or the one that the replica is on its way to.
    pub view: View,
    /// Whether that view has begun.
    pub installed: bool,
    /// Whether the replica waits for the beginning of another view.
    pub awaits_view: bool,
    /// The next proposer in that view.
    pub primary: ReplicaId,
    /// The last slot of the decided prefix.
    pub decided: Slot,
    /// The highest slot up to which f+1 peers report all as decided, or the replica's own if that is higher.
    pub highest: Slot,
    /// The log contains the decisions above this slot.
    pub log_base: Slot,
    /// The last stable checkpoint known here. It may lie above the decided prefix.
    pub stable: Slot,
    pub waiting: usize,
    /// How far the replica decides in this configuration, if it has sealed it.
    pub sealed: Option<Seal>,
}

/// Effects, in the order in which they must be done.
#[derive(Clone, Debug)]
pub struct EngineEffects<M, R>(Vec<EngineEffect<M, R>>);

impl<M, R> Default for EngineEffects<M, R> {
    fn default() -> EngineEffects<M, R> {
        EngineEffects(Vec::new())
    }
}

impl<M, R> EngineEffects<M, R> {
    pub fn push(&mut self, effect: EngineEffect<M, R>) {
        self.0.push(effect);
    }

    pub fn send(&mut self, to: ReplicaId, message: impl Into<M>) {
        self.push(EngineEffect::Send { to, message: message.into() });
    }

    pub fn broadcast(&mut self, message: impl Into<M>) {
        self.push(EngineEffect::Broadcast(message.into()));
    }

    pub fn persist(&mut self, record: R) {
        self.push(EngineEffect::Persist(record));
    }

    pub fn arm(&mut self, timer: EngineTimer, after_ms: u64) {
        self.push(EngineEffect::Arm { timer, after_ms });
    }

    pub fn disarm(&mut self, timer: EngineTimer) {
        self.push(EngineEffect::Disarm(timer));
    }

    pub fn report(&mut self, observation: EngineObservation) {
        self.push(EngineEffect::Report(observation));
    }

    /// Removes and returns all effects, in order.
    pub fn drain(&mut self) -> impl Iterator<Item = EngineEffect<M, R>> + '_ {
        self.0.drain(..)
    }
}

impl<M, R> EngineEffect<M, R> {
    /// The same effect with its message or record converted.
    pub fn map<N, S>(self, message: impl Fn(M) -> N, record: impl Fn(R) -> S) -> EngineEffect<N, S> {
        match self {
            EngineEffect::Send { to, message: sent } => EngineEffect::Send { to, message: message(sent) },
            EngineEffect::Broadcast(sent) => EngineEffect::Broadcast(message(sent)),
            EngineEffect::Decide { slot, batch } => EngineEffect::Decide { slot, batch },
            EngineEffect::Offered { entry, added } => EngineEffect::Offered { entry, added },
            EngineEffect::NeedState { base } => EngineEffect::NeedState { base },
            EngineEffect::Attest(operation) => EngineEffect::Attest(operation),
            EngineEffect::Arm { timer, after_ms } => EngineEffect::Arm { timer, after_ms },
            EngineEffect::Disarm(timer) => EngineEffect::Disarm(timer),
            EngineEffect::Persist(written) => EngineEffect::Persist(record(written)),
            EngineEffect::Report(observation) => EngineEffect::Report(observation),
        }
    }
}
