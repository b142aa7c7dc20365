//! Inputs and outputs of a replica. The runtime turns happenings into [`Event`]s, and carries out each
//! [`Effect`].

use std::sync::Arc;

use smr_consensus::absences::Absence;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::protocol::{EngineObservation, EngineTimer};
use smr_consensus::trusted_core::{Attempt, AttestedDealing, Operation, Refusal};
use smr_consensus::{Entry, EntryBody, Group, Written};
use smr_crypto::threshold::{GroupKey, KeyShare, ServiceSignature, SignatureShare};
use smr_crypto::{Digest, PublicKey, Signature, dkg};
use smr_exec::host::snapshot_reads::{ReadOutcome, ReadPoint};
use smr_exec::host::tentative::SlotEnd;
use smr_exec::{AnyHost, CommandOutcome, HostCommand, LateOutcome, SlotWork, Strategy};
use smr_genesis::genesis::{Genesis, Member};
use smr_genesis::membership::readmission_certificate::ReadmissionCertificate;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::membership::restart_certificate::RestartCertificate;
use smr_genesis::membership::secrets::{KeyChange, Secrets};
use smr_genesis::membership::zone::ZoneReadmission;
use smr_genesis::parameters::scheduling::Scheduling;
use smr_genesis::parameters::settings::Settings;
use smr_state::{Chunk, Taken};
use smr_wire::client::{CommandId, Contact};
use smr_wire::cosigned::CosignedReply;
use smr_wire::frames::Accepts;
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::web::Sealed;
use smr_wire::{ClientId, ConfigurationNumber, Hint, ReplicaId, Reply, Slot, Timestamp};

use crate::interface::message::{Incoming, Message};
use crate::interface::reads::{Asker, ReadBatch};
use crate::interface::status::{Flaw, Halt, NotRestarted};
use crate::interface::swap::{StandbyReport, SwapEffect};
use crate::orders::Order;
use crate::replies::Statement;
use crate::replies::waiting::ConnectionId;
use crate::state::confirmation::Observed;
use crate::state::sessions::Key;
use crate::state::snapshot::Snapshot;
use crate::state::system::SystemState;
use crate::state::web::ProviderKey;
use crate::witness::Accepted;

/// An event, and the machine's clock at that moment.
#[derive(Debug)]
pub struct Input {
    pub clock: Timestamp,
    pub event: Event,
}

#[derive(Debug)]
pub enum Event {
    /// The replica begins. Comes once, first.
    Start,
    Peer(Incoming),
    /// A client's request that [`Entry::check`] accepted.
    Request {
        connection: ConnectionId,
        entry: Entry,
        accepts: Accepts,
    },
    /// The same, if the application can answer all its commands without a slot; see [`Event::of_request`].
    Reads {
        connection: ConnectionId,
        entry: Entry,
        source: ReadSource,
        accepts: Accepts,
    },
    /// A peer asks for signatures on reads; see [`crate::Replica::classify`].
    PeerReads {
        from: ReplicaId,
        batch: ReadBatch,
        /// One for each request. `None` if it may write.
        sources: Vec<Option<ReadSource>>,
    },
    /// Results of [`Effect::ReadSnapshot`], in any order. Each command has exactly one.
    SnapshotRead(Vec<(Key, ReadOutcome)>),
    /// Result of [`Effect::Read`], with its `slot` and `requests`.
    Read {
        slot: Slot,
        requests: Vec<(Asker, Entry)>,
        /// The answers to the first commands. The others go through the log.
        answers: Vec<Vec<u8>>,
    },
    Closed(ConnectionId),
    /// Result of the oldest outstanding [`Effect::Attest`].
    Attested(Result<Signature, Refusal>),
    /// The readmission certificate for the current incarnation of this replica.
    Readmitted(ReadmissionCertificate),
    /// The same, signed by the supervisor of this replica's zone.
    ReadmittedInZone(Box<ZoneReadmission>),
    /// The administrator is about to end `configuration`, because its trusted cores are gone. The replica
    /// seals the configuration: it votes for nothing more in it, and decides nothing above `slot` that it has
    /// not decided yet. The seal is a promise, so it is on disk before the replica reports its position.
    Seal {
        configuration: ConfigurationNumber,
        /// The replica catches up with the others to this slot.
        slot: Slot,
    },
    /// The restart certificate that ends the configuration.
    Restart(RestartCertificate),
    /// The program is about to end. The replica takes no more commands, and waits for a checkpoint that
    /// covers all earlier ones.
    Finish,
    /// The administrator needs a checkpoint that covers all commands that were acknowledged so far.
    TakeCheckpoint,
    /// The administrator plans a replacement, in which this replica is the leaver or the successor.
    Paired(Box<crate::Pairing>),
    /// An order of the administrator. The replica offers it to the log until it is obsolete.
    Order(Order),
    /// The replica is about to end. As the primary, it hands its role over.
    Resign,
    /// The links to a peer are closed or silent. Repeated while that lasts.
    Absent(ReplicaId, Absence),
    /// The administrator gives up the history that this replica witnessed, whose replay differs in `slot`.
    AcceptReplay {
        slot: Slot,
        accepted: Accepted,
    },
    /// The administrator gives this replica other local settings.
    Adapt(Settings),
    /// Result of [`Effect::ChangeKeys`]: the keys that are on disk now.
    Secrets(Secrets),
    /// Result of [`Effect::Deal`].
    Dealt(Result<Box<AttestedDealing>, Refusal>),
    Timer(Timer),
    /// The application has executed a slot. Slots come in order.
    Executed {
        slot: Slot,
        /// One for each command, in order. `None` for a command that waits on a condition.
        outcomes: Vec<Option<CommandOutcome>>,
        /// Outcomes of earlier commands that were woken in this slot.
        late: Vec<LateOutcome>,
        /// Hashes of what the commands did; see [`smr_exec::SlotResult::results`].
        results: Vec<u64>,
        /// The first word of each of these commands, in a replay.
        words: Vec<String>,
        /// Of a tentative slot.
        end: Option<SlotEnd>,
    },
    /// The host does not finish a tentative slot: a command has exceeded its time, or kills its process.
    Stuck {
        slot: Slot,
        observed: Observed,
    },
    /// Result of [`Effect::Measure`]; see [`smr_exec::host::Observation::growth`].
    Growth(Option<i64>),
    /// The bytes that the store has, and could get on its [disk](crate::disks).
    Disk {
        bytes: u64,
    },
    /// The application stands still for a while: rounds of its scheduler wait for further commands.
    Starving,
    /// By this machine's clock, a command's timer has expired.
    TimersDue,
    /// Result of [`Effect::FetchKeys`].
    ProviderKeys {
        issuer: String,
        keys: Vec<ProviderKey>,
    },
    /// Result of [`Effect::Checkpoint`]: the application's state after a slot.
    Checkpointed {
        slot: Slot,
        state: Result<Taken, String>,
    },
    /// Result of [`Effect::Chunk`]: a snapshot.
    Snapshot {
        slot: Slot,
        /// The `turn` of the effect.
        turn: u64,
        state: Result<Snapshot, String>,
    },
    /// The snapshot after this slot is on disk, as [`Effect::Keep`] asked. Also sent if the service stores
    /// nothing.
    Kept(Slot),
    /// The snapshot was not written: its chunks in memory no longer match their digests.
    NotKept {
        slot: Slot,
        why: String,
    },
    /// Result of [`Effect::Erase`].
    Erased {
        /// Files that only further checkpoints replace. `None` after a failure.
        files_left: Option<usize>,
    },
    /// From the standby of [`SwapEffect::Prepare`].
    Standby {
        turn: u64,
        report: StandbyReport,
    },
    /// Result of [`Effect::Restore`].
    Restored {
        slot: Slot,
        /// An error is the reason why the application cannot read the state.
        result: Result<(), String>,
    },
    /// Result of [`Effect::Sign`].
    Signed {
        statement: Statement,
        digest: Digest,
        share: SignatureShare,
    },
    /// This client does not send [`Event::Refuted`], so its replies need a signature that was checked here.
    Relies(ConnectionId),
    /// A client found the signature of a reply wrong.
    Refuted {
        connection: ConnectionId,
        client: ClientId,
        about: CommandId,
    },
    /// Result of [`Effect::Combine`].
    Combined {
        statement: Statement,
        digest: Digest,
        /// `None` if there were too few valid shares.
        signature: Option<ServiceSignature>,
        culprits: Vec<ReplicaId>,
    },
}

impl Event {
    /// The event for a request that [`Entry::check`] accepted. `host` is that of the application.
    pub fn of_request(connection: ConnectionId, entry: Entry, accepts: Accepts, host: &dyn AnyHost) -> Event {
        match ReadSource::of(&entry, host) {
            Some(source) => Event::Reads { connection, entry, source, accepts },
            None => Event::Request { connection, entry, accepts },
        }
    }
}

/// The state that answers a read without a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadSource {
    /// The current one, while no command runs.
    AtRest,
    /// That after the last confirmed slot, while other commands continue.
    Snapshot,
}

impl ReadSource {
    /// The source that can answer all commands of a request.
    pub(crate) fn of(entry: &Entry, host: &dyn AnyHost) -> Option<ReadSource> {
        let all = |fits: &dyn Fn(&[u8]) -> bool| match entry.body() {
            EntryBody::Client(request) => {
                let mut commands = request.call.contents().peekable();
                commands.peek().is_some() && commands.all(fits)
            }
            EntryBody::System(_) => false,
        };
        let reads = host.read();
        let only_reads = |command: &[u8]| reads.fits_snapshot(command);
        let fits_snapshot = |command: &[u8]| match Sealed::of(command) {
            Some(sealed) => sealed.envelope.plain_read().is_some_and(only_reads),
            None => only_reads(command),
        };
        if all(&|command| Sealed::of(command).is_none() && reads.fits_at_rest(command)) {
            Some(ReadSource::AtRest)
        } else {
            all(&fits_snapshot).then_some(ReadSource::Snapshot)
        }
    }
}

/// Effects must be carried out in order.
#[derive(Clone, Debug)]
pub enum Effect {
    Send {
        to: ReplicaId,
        message: Message,
    },
    Broadcast(Message),
    /// Ask the trusted core. It answers with [`Event::Attested`], in the order of the requests.
    Attest(Operation),
    /// Talk to these replicas. Later messages belong to the configuration of the voters. Incoming messages
    /// are checked against these groups at once, even if earlier effects still wait for the disk.
    Regroup(Arc<KnownReplicas>),
    /// Ask the trusted core for a dealing of the service key. It takes 1.5 ms for three replicas, and 4 to 8
    /// ms for eleven. The core answers it in order with the other requests.
    Deal(Box<Attempt>),
    /// Change the stored keys, also in a service in memory. If that fails, the replica asks again.
    ChangeKeys(KeyChange),
    /// Fetch the keys of an OpenID provider; see [`crate::web::Policy`]. If that fails, the replica asks
    /// again.
    FetchKeys {
        issuer: String,
        private_hosts: Option<Vec<String>>,
    },
    Execute(SlotWork),
    /// Take the application's state after this slot. All slots up to it must have ended, and no later one may
    /// have begun.
    Checkpoint {
        slot: Slot,
        strategy: Strategy,
    },
    /// Create a snapshot from a state, and hash its new chunks ([`Snapshot::new`]). It takes long after many
    /// changes, so a worker does it while ordering and execution continue.
    Chunk {
        slot: Slot,
        /// Returned in [`Event::Snapshot`].
        turn: u64,
        /// The state beside that of the application.
        system: Box<SystemState>,
        application: Taken,
    },
    Swap(SwapEffect),
    /// Replace the application's state by the one after this slot. Without chunks, it is the first state of a
    /// new host.
    Restore {
        slot: Slot,
        chunks: Vec<Chunk>,
        host: WhichHost,
    },
    /// Answer `commands` from the host's state after `slot` ([`smr_exec::host::Reads::at_rest`]).
    Read {
        slot: Slot,
        /// The requests that the commands come from.
        requests: Vec<(Asker, Entry)>,
        commands: Vec<HostCommand>,
    },
    /// Run commands on a snapshot, beside all other work ([`smr_exec::host::snapshot_reads`]).
    ReadSnapshot {
        point: ReadPoint,
        commands: Vec<(Key, HostCommand)>,
    },
    /// Ask the host how much the state has grown since its last snapshot.
    Measure,
    /// Keep the slot for an archiver. Only after [`crate::Replica::set_archived`].
    Archive(Box<super::ended::EndedSlot>),
    /// Sign a statement with this replica's share of the service key. It takes about 0.3 ms, so a worker does
    /// it.
    Sign {
        statement: Statement,
        digest: Digest,
        share: Arc<KeyShare>,
    },
    /// Combine signature shares. It takes about 0.6 ms, and 2 ms more if the result is checked, so a worker
    /// does it.
    Combine {
        statement: Statement,
        digest: Digest,
        /// Whether to verify the result, and to find bad shares if it is wrong.
        is_checked: bool,
        /// Shares of at least f+1 different replicas.
        shares: Vec<(u16, SignatureShare)>,
        key: Arc<GroupKey>,
    },
    Reply {
        connection: ConnectionId,
        reply: Reply,
    },
    /// Send a reply, after its certificate if the client lacks that; see
    /// [`smr_wire::frames::SentCertificate`].
    Cosigned {
        connection: ConnectionId,
        reply: CosignedReply,
        certificate: Arc<ReplyKeyCertificate>,
    },
    Hint {
        connection: ConnectionId,
        /// The command that it belongs to.
        about: Option<CommandId>,
        hint: Hint,
    },
    /// A command of this client waits on a condition. Until it is woken, it is no load on the service.
    Parked {
        connection: ConnectionId,
        about: CommandId,
    },
    /// Start a timer, or restart it.
    Arm {
        timer: Timer,
        after_ms: u64,
    },
    Disarm(Timer),
    /// Write a record to disk if the service is durable. If it is a promise, [`crate::Gate`] holds back the
    /// effects after it until it is on disk. After the results of a slot, they wait only until the operating
    /// system has the record.
    Persist(Written),
    /// Write a certified snapshot to disk. A large one takes long, so it is written in the background.
    Keep {
        certificate: CheckpointCertificate,
        image: Arc<Snapshot>,
    },
    /// Drop all records of slots up to this one.
    Prune {
        slot: Slot,
        /// Records that replace the dropped ones. They must be on disk before any record is dropped.
        standing: Vec<Written>,
    },
    /// Begin or continue to erase all files with data from before the checkpoint after this slot. That one or
    /// a later one is on disk. A repeat costs little, also after a restart.
    Erase(Slot),
    /// For operators and tests.
    Report(Observation),
}

/// The replicas that a replica talks to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KnownReplicas {
    /// The voters of its configuration.
    pub voters: Arc<Group>,
    /// Voters of later configurations. The replica accepts their certificates, to fetch a state from them.
    pub later: Vec<Group>,
    /// Where the replicas are, by number.
    pub contacts: Vec<Contact>,
    /// Whether the replica only tries these contacts, and may return to its previous ones.
    pub is_guess: bool,
    /// The other replica with the number of this one, in a planned replacement. It gets no broadcasts.
    pub partner: Option<Contact>,
    /// The order with which they became members, unless the genesis names them. A replica that has lost its
    /// state finds them again with it ([`crate::Found`]).
    pub order: Option<Box<Reconfiguration>>,
    /// Key of the administrator that the replica obeys.
    pub administrator: PublicKey,
}

impl KnownReplicas {
    /// The replica that `me` reaches under the number `peer`.
    pub fn peer(&self, me: ReplicaId, peer: ReplicaId) -> Option<&Contact> {
        if peer == me { self.partner.as_ref() } else { self.contacts.get(peer.index()) }
    }

    /// The number under which `me` knows the replica with this channel key.
    pub fn peer_with(&self, me: ReplicaId, channel: &PublicKey) -> Option<ReplicaId> {
        let mut numbers = (0..self.contacts.len()).map(ReplicaId::at);
        numbers.find(|peer| self.peer(me, *peer).is_some_and(|contact| contact.key == *channel))
    }

    /// The replicas at the start of a service, or those of `order`.
    pub fn first(genesis: &Genesis, order: Option<&Reconfiguration>) -> KnownReplicas {
        let members = order.map_or(&genesis.members, |order| &order.next.members);
        KnownReplicas {
            voters: Arc::new(genesis.group()),
            later: order.map_or_else(Vec::new, |order| order.groups(genesis.service()).into()),
            contacts: members.iter().map(Member::contact).collect(),
            is_guess: false,
            partner: None,
            order: order.cloned().map(Box::new),
            administrator: genesis.administrator,
        }
    }
}

/// The host that restores a state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WhichHost {
    Same,
    /// A command in the current host may never end. Its events do not count from now on.
    New,
    /// The current host has another scheduler, and no command in progress. Later hosts have this one, too.
    Scheduled(Scheduling),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Timer {
    /// A timer of the ordering.
    Consensus(EngineTimer),
    /// Repeat unfinished exchanges.
    Repeat,
    /// The time for late participants of key generation is over.
    Ceremony,
    /// A period of the state transfer is over.
    Transfer,
    /// Continue to check local chunks that a state transfer may reuse.
    AtHand,
    /// Signature shares on replies are late.
    Shares,
    /// A tick of the reads that wait for signatures.
    Reads,
    /// The next batch of reads has waited long enough for further clients.
    ReadBatch,
}

/// Events for operators and tests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Observation {
    Consensus(EngineObservation),
    /// Progress of key generation, for people.
    Ceremony(String),
    KeyGenerated {
        /// Replicas whose dealings count.
        qualified: Vec<u16>,
        excluded: Vec<(u16, dkg::Reason)>,
        /// Whether this replica has a share of the key.
        share: bool,
    },
    /// Dealings prove that the trusted cores of these replicas are compromised: they attested invalid shares.
    CoresBroken(Vec<ReplicaId>),
    /// A replica sent an invalid signature on replies. If that was a share, its later ones are ignored.
    BadShare(ReplicaId),
    Stable(Slot),
    /// A quorum certified another state for this slot than this replica has.
    Diverged {
        slot: Slot,
        certified: Digest,
        own: Digest,
    },
    /// The state of this replica is wrong. It sends nothing to clients until it has fetched the certified
    /// one.
    Flawed(Flaw),
    /// The replica has installed the certified state after this slot, and continues from there.
    Healed(Slot),
    Halted(Halt),
    Configuration(ConfigurationNumber),
    /// The log names another program. It executes from this slot on.
    Released(Slot),
    NotRestarted(NotRestarted),
    /// The slots above this one are executed again, without those that were aborted.
    ExecutesAgain(Slot),
    /// This slot has aborted those that were not confirmed.
    Aborted(Slot),
    /// The log has confirmed a result of this slot that the replica does not reach. It falls silent.
    Outvoted(Slot),
    /// The replay of this slot is not what the replica executed before. It falls silent.
    ReplayDiffers(Slot),
    /// The replica continues with the results of its replay from this slot on.
    ReplayAccepted(Slot),
    TransferBegan(Slot),
    TransferDone(Slot),
    /// A state was fetched, but the application cannot use it.
    TransferFailed(String),
}
