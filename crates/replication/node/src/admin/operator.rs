//! The operator protocol, by which the administrator asks and controls a replica. The connection proves the
//! administrator's key, which the genesis names, or that of a zone's supervisor (`zone`). Each question and
//! each answer is a frame of JSON. An upgrade asks replicas of another format for their status and lets them
//! finish, so the names and the defaults of those messages must stay.

mod backups;
mod client;
pub(crate) mod zone;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smr_crypto::{Digest, PublicKey};
use smr_replica::programs::Programs;
use smr_replica::vitals::Vitals;
use smr_replica::witness::{Accepted, Difference};
use smr_replica::{
    AgreedSettings, Event, FORMAT, OldShares, Phase, ReadmissionCertificate, RestartCertificate, Rights,
    Scheduling, Settings, ZoneGrant,
};
use smr_transport::frame::{read_frame, write_frame};
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, ServiceId, Slot, Timestamp, View};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::warn;

use crate::admin::backup::{self, Announced, Serving};
use crate::admin::program_fault::ProgramFault;
use crate::admin::statement::{ServiceStatement, SignedServiceStatement};
use crate::admin::tuned::Tuned;
use crate::clock::clock;
use crate::dir::local::{Checkpoints, Clients, Local};
use crate::dir::public_file::first_format;
use crate::metrics::PeerReport;
use crate::metrics::command_times::CommandTimes;
use crate::metrics::memory::Memory;
use crate::metrics::slot_times::RecentSlots;
use crate::runtime::{Control, Runtime, Standing};
use crate::trusted::CoreStatus;
use crate::trusted::stall::Stall;

pub use client::{Client, OperatorError};

/// A question or command to a replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    Status,
    /// Asks for the service key, in a statement that the replica signs.
    Service,
    /// Delivers a readmission certificate for the current incarnation of the replica.
    #[serde(rename = "vouch")]
    Readmit(ReadmissionCertificate),
    Order(Order),
    /// Accepts requests only from these clients. `None` accepts all clients.
    Access(Clients),
    /// Accepts no client and starts no timer, until the next [`Ask::Access`].
    Close,
    /// Reads something for a backup.
    Backup(backup::Question),
    /// Uses these local settings, and those of the genesis for the others.
    Settings(Settings),
    /// Takes checkpoints in this way, whatever the genesis says.
    Checkpoints(Checkpoints),
    /// The addresses of all members, ordered by id, as they are now.
    Addresses(Vec<String>),
    Stop,
    /// Shows the grant of a zone's supervisor, which comes first on its connections.
    Zone(Box<ZoneGrant>),
    /// Gives up the history that the replica witnessed, if its replay differs in `slot`.
    AcceptReplay {
        slot: Slot,
        accepted: Accepted,
    },
    /// A replica in memory writes its state and its log to a store, and then takes no further step.
    Dump,
    /// Links the two replicas of a planned replacement.
    Pair(Box<smr_replica::Pairing>),
    /// Reads ended slots for an archive.
    Tail(crate::store::tail::Query),
    /// As [`backup::Question::Chunks`], for a reader that wants only some sections.
    Chunks {
        section: u32,
        chunk: u8,
        sections_max: usize,
    },
    /// The number of chunks of each section of the kept snapshot.
    Lengths,
}

/// An order that the pure replica follows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(remote = "Self", rename_all = "snake_case")]
pub enum Order {
    /// Seals the configuration: the replica votes for nothing more in it, and decides no slot above `slot`.
    #[serde(rename = "cease")]
    Seal {
        #[serde(rename = "generation")]
        configuration: ConfigurationNumber,
        slot: Slot,
    },
    /// Ends a sealed configuration whose trusted cores are gone; see [`smr_replica::restart`].
    Restart(RestartCertificate),
    /// Accepts no more commands and writes a checkpoint that covers the accepted ones. The service is about
    /// to continue with another program.
    Finish,
    /// Takes a checkpoint soon that covers all commands that were acknowledged so far. The service continues
    /// meanwhile.
    TakeCheckpoint,
    /// The replica offers it to the log until it has taken effect. In JSON, it has the name of its own kind.
    #[serde(skip)]
    Signed(smr_replica::Order),
}

impl Order {
    fn event(self) -> Event {
        match self {
            Order::Seal { configuration, slot } => Event::Seal { configuration, slot },
            Order::Restart(certificate) => Event::Restart(certificate),
            Order::Finish => Event::Finish,
            Order::TakeCheckpoint => Event::TakeCheckpoint,
            Order::Signed(order) => Event::Order(order),
        }
    }
}

impl Serialize for Order {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Order::Signed(order) => Serialize::serialize(order, serializer),
            direct => Order::serialize(direct, serializer),
        }
    }
}

// `#[serde(untagged)]` cannot read maps whose keys are numbers.
impl<'de> Deserialize<'de> for Order {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Order, D::Error> {
        let json = serde_json::Value::deserialize(deserializer)?;
        Order::deserialize(&json)
            .or_else(|_| serde_json::from_value(json).map(Order::Signed))
            .map_err(serde::de::Error::custom)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Status(Box<NodeStatus>),
    /// `None` before key generation has ended.
    Service(Option<SignedServiceStatement>),
    /// The replica proposes the certificate for as long as it is useful. [`NodeStatus`] shows the result.
    #[serde(rename = "vouched")]
    Readmitted,
    /// The replica accepted an [`Ask::Order`], whose result [`NodeStatus`] shows, or an [`Ask::Access`],
    /// [`Ask::Settings`], [`Ask::Checkpoints`] or [`Ask::Addresses`], which holds at once.
    Ordered,
    /// The answer to an [`Ask::Backup`] is in the next frame.
    Data,
    /// The replica ends now.
    Stopping,
    /// The replica accepts an [`Ask::Zone`].
    Granted,
    /// The reason why the replica does not answer: a wrong key, too many connections, or an unknown question.
    Refused(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodePhase {
    GeneratingKey,
    /// Orders, executes and answers.
    Ready,
    ChangingView,
    /// Fetches what it missed.
    CatchingUp,
    /// Lost its votes, with its trusted core, its disk or its memory. It follows the others until the
    /// administrator readmits its new incarnation.
    Rejoining,
    /// The state differs from the certified one. The replica sends nothing to clients until it has fetched
    /// the correct state.
    Healing,
    /// Sends nothing more to clients.
    Halted,
}

impl From<Phase> for NodePhase {
    fn from(phase: Phase) -> NodePhase {
        match phase {
            Phase::GeneratingKey => NodePhase::GeneratingKey,
            Phase::Ready => NodePhase::Ready,
            Phase::ChangingView => NodePhase::ChangingView,
            Phase::CatchingUp => NodePhase::CatchingUp,
            Phase::Rejoining => NodePhase::Rejoining,
            Phase::Healing => NodePhase::Healing,
            Phase::Halted => NodePhase::Halted,
        }
    }
}

impl std::fmt::Display for NodePhase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            NodePhase::GeneratingKey => "generating key",
            NodePhase::Ready => "ready",
            NodePhase::ChangingView => "changing view",
            NodePhase::CatchingUp => "catching up",
            NodePhase::Rejoining => "rejoining",
            NodePhase::Healing => "healing",
            NodePhase::Halted => "halted",
        })
    }
}

/// The state of a replica and the counters of its process.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    pub service: ServiceId,
    pub name: String,
    pub replica: ReplicaId,
    /// Number of replicas (n).
    pub replicas: usize,
    /// Replicas that may fail at the same time (f).
    pub faults: u16,
    pub pid: u32,
    pub address: String,
    /// Time since the start of the process.
    pub uptime_ms: u64,
    /// Processor time of the process and its trusted core, in microseconds.
    #[serde(default)]
    pub cpu_us: u64,
    /// The same with the processes of its application. It falls when one of them exits.
    #[serde(default)]
    pub family_cpu_us: u64,
    /// Clock of the machine. The replica does not vote for proposals whose time differs too much from it.
    #[serde(default)]
    pub clock: Option<Timestamp>,
    pub phase: NodePhase,
    /// The [`FORMAT`] of the replica's state.
    #[serde(default = "first_format")]
    pub version: u16,
    /// SHA-256 of the program that the replica runs.
    #[serde(default)]
    pub program: Option<Digest>,
    /// The programs that execute the log.
    #[serde(default)]
    pub programs: Programs,
    /// Whether the log names another program than `program`, so that the replica executes nothing until the
    /// administrator releases its program.
    #[serde(default)]
    pub unreleased: bool,
    /// Epoch of the shares of the service key.
    pub epoch: Epoch,
    /// Number of the configuration.
    #[serde(default)]
    #[serde(rename = "generation")]
    pub configuration: ConfigurationNumber,
    /// Whether the votes of the replica count. They do not while the others know a different incarnation of
    /// it.
    pub votes: bool,
    /// Current incarnation of the replica. The configuration may name another one.
    #[serde(rename = "life")]
    pub incarnation: PublicKey,
    /// Whether the replica lost its disk and no configuration has readmitted it since. It then does not know
    /// the last slot of the service.
    #[serde(default)]
    pub forgot: bool,
    /// Last slot that the replica votes for in this configuration, if it is sealed and the seal is on disk.
    #[serde(default)]
    #[serde(rename = "ceased")]
    pub sealed: Option<Slot>,
    /// The reason why the replica refused the last order to end this configuration.
    #[serde(default)]
    pub not_restarted: Option<String>,
    /// Identity keys of the members, by number.
    #[serde(default)]
    pub members: Vec<PublicKey>,
    /// Name of the present protocol.
    #[serde(default)]
    pub protocol: String,
    /// The reason why the last order for other members cannot be followed now.
    #[serde(default)]
    pub not_reconfigured: Option<String>,
    /// Key of the administrator that the replica obeys.
    #[serde(default)]
    pub administrator: Option<PublicKey>,
    /// Whether the members have yet to get their shares of the service key after a change.
    #[serde(default)]
    pub reshares: bool,
    /// Slot of the last checkpoint on disk, if the replica had to finish and the checkpoint covers all
    /// accepted commands.
    #[serde(default)]
    pub finished: Option<Slot>,
    /// Current view, or the next one during a view change.
    pub view: View,
    /// Primary of `view`.
    pub primary: ReplicaId,
    /// Last slot of the decided prefix.
    pub decided: Slot,
    pub executed: Slot,
    /// Slot of the last stable checkpoint.
    pub stable: Slot,
    /// Digest of all batches and replies up to `executed`. Correct replicas have the same one.
    pub digest: Digest,
    /// Commands that wait to be ordered.
    pub waiting: usize,
    pub sessions: usize,
    /// Bytes of the application's state at the last checkpoint.
    #[serde(default)]
    pub state_bytes: Option<u64>,
    /// The limit of the state that follows from the replicas' disks, once the state is near it.
    #[serde(default)]
    pub state_room: Option<u64>,
    /// Commands of clients that the log has admitted.
    #[serde(default)]
    pub admitted_commands: u64,
    /// Commands that this process has answered alone, without a slot.
    #[serde(default)]
    pub reads_at_rest: u64,
    #[serde(default)]
    pub memory: Option<Memory>,
    /// Number of connections.
    pub clients: usize,
    /// Whether the replica has a share of the service key.
    pub share: bool,
    #[serde(default)]
    pub old_shares: OldShares,
    /// Members that sent this replica a bad signature share, or whose bad dealing the log has proven.
    #[serde(default)]
    pub accused: BTreeSet<ReplicaId>,
    /// Whether the replica has an endpoint certificate, by which clients recognize a replica of the service.
    pub certified: bool,
    /// Progress of key generation, in words.
    pub ceremony: String,
    /// The reason why the replica replaces its state, while it does so.
    #[serde(default)]
    pub healing: Option<String>,
    /// How often the replica replaced its state.
    #[serde(default)]
    pub heals: u64,
    /// The command whose replay differs, while the replica is silent because of it.
    #[serde(default)]
    pub replay_differs: Option<Difference>,
    /// Progress of a state transfer: fetched chunks and all chunks.
    #[serde(default)]
    pub fetched: Option<(u32, u32)>,
    /// The reason why the replica sends nothing more to clients.
    pub halted: Option<String>,
    /// Protection of the trusted core. `None` if the protocol uses no trusted cores.
    #[serde(default)]
    pub core: Option<CoreStatus>,
    /// The reason why the trusted core does not answer. Meanwhile the replica does not vote.
    #[serde(default)]
    pub core_stall: Option<Stall>,
    /// Local settings that differ from the genesis.
    #[serde(default)]
    pub settings: Settings,
    /// Settings that the replica has derived from its measurements.
    #[serde(default)]
    pub tuned: Vec<Tuned>,
    /// The agreed settings after the next change of configuration, if one is pending.
    #[serde(default)]
    pub agreed: AgreedSettings,
    /// The scheduler of the application.
    #[serde(default)]
    pub scheduling: Option<Scheduling>,
    /// Whether the application is atomic.
    #[serde(default)]
    pub atomic: bool,
    #[serde(default)]
    pub recent_slots: RecentSlots,
    /// Of all streams.
    #[serde(default)]
    pub consumers: Vec<smr_wire::stream::ConsumerStatus>,
    #[serde(default)]
    pub checkpoints: Option<Checkpoints>,
    /// What clients may do after the last admitted slot.
    #[serde(default)]
    pub rights: Rights,
    /// The last mistakes of the program, each of which cost a command its reply.
    #[serde(default)]
    pub program_faults: Vec<ProgramFault>,
    /// Number of commands that compute without end in threads that the replica has given up.
    #[serde(default)]
    pub endless: u32,
    #[serde(default)]
    pub commands: CommandTimes,
    pub counters: BTreeMap<String, u64>,
    /// Observations about the other replicas.
    pub peers: Vec<PeerReport>,
    /// The supervisor of a zone gets the default.
    #[serde(default)]
    pub vitals: Vitals,
}

impl NodeStatus {
    /// The limit of the state that is in force, if there is one.
    #[must_use]
    pub fn state_bytes_max(&self) -> Option<u64> {
        let stated = self.settings.get(smr_replica::settings::STATE_BYTES_MAX).filter(|bytes| **bytes > 0);
        stated.copied().into_iter().chain(self.state_room).min()
    }

    fn new(runtime: &Runtime, standing: Standing) -> NodeStatus {
        let Standing {
            status, core_silent, forgot, endless, is_atomic, recent_slots, consumers, vitals, ..
        } = standing;
        let voters = status.voters;
        NodeStatus {
            service: runtime.service,
            name: runtime.genesis.name.clone(),
            replica: runtime.me,
            replicas: voters.size(),
            faults: voters.faults,
            pid: std::process::id(),
            address: runtime.addresses.own.clone(),
            uptime_ms: u64::try_from(runtime.started.elapsed().as_millis()).unwrap_or(u64::MAX),
            cpu_us: cpu_us() + runtime.own.core.cpu_us(),
            family_cpu_us: crate::metrics::proc::family_cpu_us(),
            clock: Some(clock()),
            phase: status.phase.into(),
            version: FORMAT,
            program: Some(status.program),
            programs: status.programs,
            unreleased: status.unreleased,
            epoch: status.epoch,
            configuration: voters.configuration,
            votes: status.votes,
            incarnation: runtime.incarnation(),
            forgot,
            sealed: status.sealed,
            not_restarted: status.not_restarted.map(|why| why.to_string()),
            members: voters.keys.clone(),
            protocol: status.protocol.to_string(),
            not_reconfigured: status.not_reconfigured.map(|why| why.to_string()),
            administrator: Some(runtime.known().administrator),
            reshares: status.reshares,
            finished: status.finished,
            view: status.view,
            primary: status.primary,
            decided: status.decided,
            executed: status.executed,
            stable: status.stable,
            digest: status.digest,
            waiting: status.waiting,
            sessions: status.sessions,
            state_bytes: Some(status.state_bytes),
            state_room: status.state_room,
            admitted_commands: status.admitted_commands,
            reads_at_rest: runtime.metrics.counters.reads_at_rest.get(),
            memory: Memory::of_process(),
            clients: runtime.clients.count(),
            share: status.share,
            old_shares: status.old_shares,
            accused: status.accused,
            certified: runtime.published.borrow().certificate.is_some(),
            ceremony: status.ceremony,
            healing: status.healing.map(|flaw| flaw.to_string()),
            heals: status.heals,
            replay_differs: status.replay_differs,
            fetched: status.fetched,
            halted: status.halted.map(|halt| halt.to_string()),
            core: runtime.core().cloned(),
            core_stall: runtime.core().and_then(|core| Stall::of(core, core_silent)),
            settings: runtime
                .genesis
                .config
                .differing(&runtime.local.settings())
                .into_iter()
                .chain(status.agreed)
                .collect(),
            tuned: status.tuned.iter().map(Tuned::of).collect(),
            agreed: status.next_agreed,
            scheduling: Some(status.scheduling),
            atomic: is_atomic,
            recent_slots,
            consumers,
            checkpoints: runtime.local.checkpoints().or(Some(runtime.genesis.config.checkpoints.into())),
            rights: status.rights,
            program_faults: status.program_faults.iter().map(ProgramFault::of).collect(),
            endless,
            commands: CommandTimes {
                answer_median_us: runtime.clients.admission.answer_median_us(),
                ..runtime.metrics.commands.report()
            },
            counters: runtime.metrics.report(),
            peers: runtime.metrics.peers(),
            vitals,
        }
    }
}

/// Processor time of this process, in microseconds.
fn cpu_us() -> u64 {
    let used = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let seconds = u64::try_from(used.tv_sec).unwrap_or_default();
    seconds * 1_000_000 + u64::try_from(used.tv_nsec / 1000).unwrap_or_default()
}

/// Serves the administrator, who has proven `key`.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    runtime: Arc<Runtime>,
    key: PublicKey,
    stream: S,
) {
    let Ok(_permit) = runtime.operators.try_acquire() else {
        runtime.metrics.counters.connections_refused.one();
        return turn_away(stream, "too many administrators are connected; try again later").await;
    };
    converse(&runtime, stream, &Asker::Administrator(key)).await;
}

/// The other side of a connection.
enum Asker {
    Administrator(PublicKey),
    Zone(ZoneGrant),
}

/// Answers questions until the other side has no more, or until the replica ends.
async fn converse<S: AsyncRead + AsyncWrite + Unpin>(runtime: &Runtime, stream: S, asker: &Asker) {
    let (reader, mut writer) = tokio::io::split(stream);
    let mut reader = BufReader::new(reader);
    let mut backup = Serving::default();
    loop {
        let frame = read_frame(&mut reader, runtime.limits.operator_frame_bytes_max);
        let Ok(Ok(Some(bytes))) = timeout(runtime.limits.client_idle, frame).await else { return };
        let answer = match (serde_json::from_slice(&bytes), asker) {
            // The key was replaced since the connection began.
            (_, Asker::Administrator(key)) if *key != runtime.known().administrator => return,
            (Ok(ask), Asker::Administrator(_)) => answer(runtime, &mut backup, ask).await,
            (Ok(ask), Asker::Zone(grant)) => zone::answer(runtime, grant, ask).await,
            (Err(error), _) => Some(Answer::Refused(error.to_string())),
        };
        let Some(answer) = answer else { return };
        if send(&mut writer, &answer, backup.take_data()).await.is_err() {
            return;
        }
        // The end of the replica closes this connection, so the answer is sent first.
        if answer == Answer::Stopping {
            let _ = runtime.control.send(Control::Stop).await;
        }
    }
}

/// Sends an answer, and the data that belong to it.
async fn send<W: AsyncWrite + Unpin>(
    writer: &mut W,
    answer: &Answer,
    data: Option<Vec<u8>>,
) -> io::Result<()> {
    write_frame(writer, &serde_json::to_vec(answer).expect("an answer has text keys only")).await?;
    if let Some(data) = data {
        write_frame(writer, &data).await?;
    }
    writer.flush().await
}

/// Time for a refused peer to read the reason.
const LAST_WORDS: Duration = Duration::from_millis(500);

/// Sends the reason for a refusal and closes the connection.
pub(crate) async fn turn_away<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S, why: &str) {
    let goodbye = async {
        send(&mut stream, &Answer::Refused(why.to_owned()), None).await?;
        stream.shutdown().await?;
        // If a question were still unread at the end, the system would drop the answer.
        tokio::io::copy(&mut (&mut stream).take(LAST_BYTES_MAX), &mut tokio::io::sink()).await
    };
    let _ = timeout(LAST_WORDS, goodbye).await;
}

/// Most bytes that are read from a refused peer.
const LAST_BYTES_MAX: u64 = 64 << 10;

/// `None` if the replica is ending.
async fn answer(runtime: &Runtime, backup: &mut Serving, ask: Ask) -> Option<Answer> {
    let announced = |data: Announced| data.map_or_else(Answer::Refused, |()| Answer::Data);
    Some(match ask {
        Ask::Status => Answer::Status(Box::new(status(runtime).await?)),
        Ask::Service => Answer::Service(service(runtime)),
        Ask::Readmit(readmission) => {
            runtime.control.send(Control::Step(Event::Readmitted(readmission))).await.ok()?;
            Answer::Readmitted
        }
        Ask::Order(order) => step(runtime, order.event()).await?,
        Ask::Access(clients) => {
            adapt(runtime, |local| (local.clients, local.is_closed) = (clients, false));
            Answer::Ordered
        }
        Ask::Close => {
            adapt(runtime, |local| (local.clients, local.is_closed) = (Some([].into()), true));
            Answer::Ordered
        }
        Ask::Settings(settings) => match runtime.genesis.config.with(&settings) {
            Ok(_) => {
                adapt(runtime, |local| local.settings.clone_from(&settings));
                step(runtime, Event::Adapt(settings)).await?
            }
            Err(bad) => Answer::Refused(bad.to_string()),
        },
        Ask::Checkpoints(checkpoints) => {
            adapt(runtime, |local| local.checkpoints = Some(checkpoints));
            Answer::Ordered
        }
        Ask::Addresses(addresses) => match runtime.addresses.change(&addresses) {
            Ok(()) => Answer::Ordered,
            Err(bad) => Answer::Refused(bad.to_string()),
        },
        Ask::Backup(question) => announced(backup.answer(runtime, question).await?),
        Ask::Stop => Answer::Stopping,
        Ask::Zone(_) => Answer::Refused("the administrator needs no grant".to_owned()),
        Ask::AcceptReplay { slot, accepted } => step(runtime, Event::AcceptReplay { slot, accepted }).await?,
        Ask::Dump => dump(runtime).await?,
        Ask::Pair(pairing) => step(runtime, Event::Paired(pairing)).await?,
        Ask::Tail(query) => announced(backup.tail(runtime, query).await?),
        Ask::Chunks { section, chunk, sections_max } => {
            announced(backup.chunks(section, chunk, sections_max))
        }
        Ask::Lengths => announced(backup.lengths()),
    })
}

/// `None` if the replica is ending.
async fn dump(runtime: &Runtime) -> Option<Answer> {
    if runtime.genesis.durable {
        return Some(Answer::Refused("it has a store".to_owned()));
    }
    let (reply, written) = oneshot::channel();
    runtime.control.send(Control::Dump(reply)).await.ok()?;
    Some(written.await.ok()?.map_or_else(|why| Answer::Refused(why.to_string()), |()| Answer::Ordered))
}

/// `None` if the replica is ending.
async fn step(runtime: &Runtime, event: Event) -> Option<Answer> {
    runtime.control.send(Control::Step(event)).await.ok()?;
    Some(Answer::Ordered)
}

/// Changes what the replica need not share with the others, and keeps it in the directory.
fn adapt(runtime: &Runtime, change: impl FnOnce(&mut Local)) {
    let local = runtime.local.change(change);
    if let Err(error) = local.write(&runtime.addresses.dir) {
        warn!(%error, "cannot store the current clients and settings; the next `smrcloud up` writes them again");
    }
}

/// `None` if the replica is ending.
pub(crate) async fn status(runtime: &Runtime) -> Option<NodeStatus> {
    let (reply, answer) = oneshot::channel();
    runtime.control.send(Control::Status(reply)).await.ok()?;
    let standing = answer.await.ok()?;
    let is_dumped = standing.is_dumped;
    let mut status = NodeStatus::new(runtime, standing);
    if is_dumped {
        let why = "it has written its state to disk for a rescue";
        (status.phase, status.halted) = (NodePhase::Halted, Some(why.to_owned()));
    }
    Some(status)
}

fn service(runtime: &Runtime) -> Option<SignedServiceStatement> {
    let (epoch, service_key) = runtime.published.borrow().key?;
    let statement = ServiceStatement { service: runtime.service, epoch, service_key };
    Some(statement.sign(&runtime.identity))
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_crypto::IdentityKey;
    use smr_replica::programs::{Begins, Release};
    use smr_replica::{
        CheckpointOrder, Membership, NewAdministrator, NewRights, NewScheduling, NewSettings, Reconfiguration,
    };

    use super::*;

    #[test]
    fn a_signed_order_has_the_name_of_its_kind_and_each_order_reads_back() {
        let (key, service) = (&IdentityKey::from_seed(&[9; 32]), ServiceId(Digest::default()));
        let number = ConfigurationNumber(2);
        let members = crate::fuzzers::genesis().members.clone();
        let group = Membership { protocol: ProtocolName::Pbft, faults: 1, members };
        let signed: [(&str, smr_replica::Order); 7] = [
            ("checkpoint", CheckpointOrder::sign(key, service, Slot(8)).into()),
            ("release", Release::sign(key, service, 1, Begins::AtOnce, Vec::new()).into()),
            ("settings", NewSettings::sign(key, service, AgreedSettings::default()).into()),
            ("schedule", NewScheduling::sign(key, service, number, Scheduling::auto()).into()),
            ("rights", NewRights::sign(key, service, Rights::default()).into()),
            ("reconfigure", Reconfiguration::sign(key, service, number, group.voters(), group).into()),
            ("administrator", NewAdministrator::sign(key, key, service, number).into()),
        ];
        let seal = Order::Seal { configuration: number, slot: Slot(7) };
        let direct = [("cease", seal), ("finish", Order::Finish), ("take_checkpoint", Order::TakeCheckpoint)];
        for (name, order) in
            signed.map(|(name, order)| (name, Order::Signed(order))).into_iter().chain(direct)
        {
            let ask = Ask::Order(order);
            let json = serde_json::to_string(&ask).unwrap();
            let rest = json.strip_prefix(r#"{"order":"#).unwrap().trim_start_matches('{');
            assert!(rest.starts_with(&format!("\"{name}\"")), "{json}");
            assert_eq!(serde_json::from_str::<Ask>(&json).unwrap(), ask);
        }
    }

    #[test]
    fn an_unknown_order_is_refused_as_unknown() {
        let error = serde_json::from_str::<Ask>(r#"{"order":{"dance":1}}"#).unwrap_err();
        assert!(OperatorError::Refused(error.to_string()).is_unknown(), "{error}");
    }
}
