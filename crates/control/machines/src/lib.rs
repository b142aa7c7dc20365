//! Starts and stops replicas. A new kind of place needs a module here and a variant of `Site`.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod agent;
mod away;
pub mod back_off;
pub mod comparison;
pub mod docker;
pub mod enrolment;
pub mod housekeeping;
pub mod kubernetes;
pub mod machine;
pub mod meter;
mod network;
mod new_agent;
mod places;
pub mod process;
pub mod rehearsal;
mod reservations;
mod site;
pub mod spawn;
pub mod ssh;
mod visit;

use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, PublicKey};
use smr_docker::{EngineError, ImageError};
use smr_node::identity::IdentityError;
use smr_node::local::Local;
use smr_node::monitoring::MonitoringAddress;
use smr_node::trusted::BackingName;
use smr_node::trusted::tpm::Device;
use smr_os::files::FileError;
use smr_pack::confinement::Limits;
use smr_plan::{Place, PlaceName, ServiceName};
use smr_replica::programs::Right;
use smr_transport::tls::ChannelKey;
use tokio::time::{Instant, sleep};

use crate::agent::AgentError;
use crate::machine::{Reply, Request};

pub use away::{Away, Left, Spot};
pub use network::{any, reachable};
pub use new_agent::{AfterReboot, Probe, Remains, own_digest};
pub use places::{AdministratorKeys, Places, Transferred};
pub use reservations::Tenancy;
pub use visit::Visit;

/// Starts replicas, and controls those that this provider, or another process with the same kind of provider,
/// has started.
pub trait Provider: Sync {
    /// Starts a replica. Until [`Provider::let_go`] it ends with this process, because its handle is not on
    /// disk yet.
    ///
    /// # Errors
    /// The program does not start.
    fn start<'a>(&'a self, launch: &'a Launch) -> Work<'a, Handle>;

    /// Checks that a replica can be started at this place, and brings the agent's program there.
    ///
    /// # Errors
    /// The place does not answer.
    fn check<'a>(&'a self, _spot: &'a Spot) -> Work<'a, AfterReboot> {
        Box::pin(async { Ok(AfterReboot::Starts) })
    }

    /// Whether the agent of a replica is another build of this program. The next start replaces it.
    ///
    /// # Errors
    /// The agent does not answer.
    fn is_outdated<'a>(&'a self, _handle: &'a Handle) -> Work<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Starts the agent of a new replica, and not the replica.
    ///
    /// # Errors
    /// The agent does not start.
    fn enrol<'a>(&'a self, _spot: &'a Spot) -> Work<'a, Handle> {
        Box::pin(async { Err(ProviderError::NoAgent) })
    }

    /// The files that an earlier agent of this replica has at the place. `first` is the key of the
    /// administrator that the genesis names.
    ///
    /// # Errors
    /// The place does not answer.
    fn earlier_files<'a>(&'a self, _spot: &'a Spot, _first: PublicKey) -> Work<'a, Option<Left>> {
        Box::pin(async { Ok(None) })
    }

    /// Whether a place has files of a service with this name, under any key.
    ///
    /// # Errors
    /// The place does not answer.
    fn has_service<'a>(&'a self, _place: &'a Place, _service: &'a ServiceName) -> Work<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Has a place open a connection to `address`: through the agent that is there, or a temporary one.
    ///
    /// # Errors
    /// The place does not answer, or its agent refuses because it cannot connect.
    fn connect_from<'a>(&'a self, _spot: &'a Spot, _address: String) -> Work<'a, ()> {
        Box::pin(async { Err(ProviderError::NoAgent) })
    }

    /// Must be called once the handle of a replica is on disk. From then on the replica lives as long as its
    /// [`Lifetime`] says.
    fn let_go(&self, handle: &Handle);

    /// Has the machine of a replica perform a request.
    ///
    /// # Errors
    /// The machine cannot be asked, or cannot perform the request.
    fn ask<'a>(&'a self, handle: &'a Handle, request: Request) -> Work<'a, Reply>;

    /// Has the machine of a replica answer requests, if the replica has ended and the machine waits with it.
    ///
    /// # Errors
    /// The machine is out of reach.
    fn wake<'a>(&'a self, _handle: &'a Handle) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Has the machine of a replica obey these keys of the administrator; the last one is that of the future.
    /// `present` is one that it obeys now.
    ///
    /// # Errors
    /// The machine is out of reach.
    fn obey<'a>(
        &'a self,
        _handle: &'a Handle,
        _present: &'a ChannelKey,
        _administrators: &'a [PublicKey],
    ) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Copies files between this machine and the agent of a replica.
    ///
    /// # Errors
    /// The replica has no agent, its machine is out of reach, or a file cannot be read or written.
    fn transfer<'a>(&'a self, _handle: &'a Handle, _transfer: Transfer<'a>) -> Work<'a, ()> {
        Box::pin(async { Err(ProviderError::NoAgent) })
    }

    /// Removes what this provider made to run a replica that has ended.
    ///
    /// # Errors
    /// Something remains.
    fn clear<'a>(&'a self, _handle: &'a Handle, _remains: Remains) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// A future that a trait object can return.
pub type Work<'a, T> = Pin<Box<dyn Future<Output = Result<T, ProviderError>> + Send + 'a>>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transfer<'a> {
    /// Writes the program with this digest to the file `to`, if it has that digest.
    FetchProgram { program: Digest, to: &'a Path },
    /// Copies the stores of the replica into the directory `to`, where they may take `bytes_max`.
    FetchStores { to: &'a Path, bytes_max: u64 },
    /// Copies the files in `from` and in its store to a replica that has no genesis yet.
    Put { from: &'a Path },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Launch {
    /// Must understand `replica --dir D --listen A --workers W --core C`, and `--tpm T`.
    pub program: PathBuf,
    /// The directory of the replica, which also contains its log. Created if it does not exist.
    pub dir: PathBuf,
    /// With port 0, the replica chooses a free port.
    pub listen: SocketAddr,
    /// Where others reach the replica, if that differs.
    pub advertised: Option<String>,
    /// Where the replica offers its metrics, if not as this process does.
    pub metrics: Option<MonitoringAddress>,
    /// Threads of the runtime, and also those that sign.
    pub workers: NonZeroUsize,
    /// Threads that execute commands. Programs of earlier releases take `workers` instead.
    pub command_threads: NonZeroUsize,
    pub limits: Limits,
    pub lifetime: Lifetime,
    /// Where the trusted core runs.
    pub core: BackingName,
    /// The TPM that certifies the boot in which the core's key is made.
    pub tpm: Option<Device>,
    /// Clients and settings of a replica that has run before. Its directory may be a copy of a time when
    /// others were let in.
    pub local: Local,
    pub right: Right,
    /// `None`: a process of this machine.
    pub spot: Option<Spot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lifetime {
    /// Until the replica is stopped.
    Detached,
    /// Until the process that started it ends.
    WithParent,
}

/// Identifies a replica that a provider has started.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "provider", rename_all = "lowercase", deny_unknown_fields)]
pub enum Handle {
    /// A process of [`Processes`](process::Processes).
    Process {
        pid: u32,
        /// Start time in clock ticks since boot, because the system reuses process ids.
        began: u64,
        /// The id of the boot from which the ticks count.
        boot: String,
        /// The directory of the replica. Not stored, because the directory may be moved.
        #[serde(skip)]
        dir: Option<PathBuf>,
    },
    /// A replica at another place, under an agent.
    Agent(Box<Away>),
}

impl Handle {
    /// The process id, on the machine of the replica.
    pub fn pid(&self) -> u32 {
        match self {
            Handle::Process { pid, .. } => *pid,
            Handle::Agent(away) => away.process.pid(),
        }
    }

    pub fn is_agent(&self) -> bool {
        matches!(self, Handle::Agent(_))
    }

    /// Whether the replica has had neither a process nor an agent.
    pub fn is_unstarted(&self) -> bool {
        matches!(self, Handle::Process { pid: 0, .. })
    }

    pub fn agent(&self) -> Option<&Away> {
        if let Handle::Agent(away) = self { Some(away) } else { None }
    }

    /// Forgets the process, which changes with each start.
    pub fn forget_process(&mut self) {
        match self {
            Handle::Process { .. } => *self = process::no_process(),
            Handle::Agent(away) => away.process = process::no_process(),
        }
    }

    /// The handle after an agent has started the replica as another process. `None` if it has not.
    pub fn of_process(&self, seen: Option<&Handle>) -> Option<Handle> {
        match (self, seen) {
            // Process ids alone repeat in containers.
            (Handle::Agent(away), Some(process)) if away.process != *process => {
                Some(Handle::Agent(Box::new(Away { process: process.clone(), ..(**away).clone() })))
            }
            // The supervisor of a zone records only the process.
            (Handle::Process { .. }, Some(process)) if self != process => Some(process.clone()),
            _ => None,
        }
    }

    /// Marks a handle in a copied directory: its process belongs to the original.
    pub fn disown(&mut self) {
        if let Handle::Process { boot, .. } = self {
            boot.clear();
        }
    }

    pub fn is_disowned(&self) -> bool {
        matches!(self, Handle::Process { boot, .. } if boot.is_empty())
    }
}

/// How a replica ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// The replica had already ended.
    Gone,
    Asked,
    Forced,
    /// Its machine is out of reach. Whatever runs and is stored there stays.
    OutOfReach,
}

const POLL: Duration = Duration::from_millis(10);

/// How long a killed process may take to disappear.
const FORCED: Duration = Duration::from_secs(5);

/// Asks all replicas to end, waits for at most `time_limit`, and kills the others.
///
/// # Errors
/// A replica cannot be stopped. The others are stopped nevertheless.
pub async fn stop_all(
    provider: &dyn Provider,
    handles: &[Handle],
    time_limit: Duration,
) -> Result<Vec<Ending>, ProviderError> {
    let (mut endings, mut failed, mut undying) = (vec![Ending::Gone; handles.len()], None, 0);
    for (time_limit, how, request) in
        [(time_limit, Ending::Asked, Request::AskToEnd), (FORCED, Ending::Forced, Request::Kill)]
    {
        for (handle, ending) in handles.iter().zip(&mut endings) {
            let runs = provider.runs(handle).await;
            let sent = provider.request(handle, request.clone()).await;
            // An agent has to know it also of a replica that has ended.
            if runs {
                *ending = how;
                failed = sent.err().or(failed);
            }
        }
        let until = Instant::now() + time_limit;
        loop {
            let Some(handle) = first_running(provider, handles).await else {
                return failed.map_or(Ok(endings), Err);
            };
            if Instant::now() >= until {
                undying = handle.pid();
                break;
            }
            sleep(POLL).await;
        }
    }
    Err(failed.unwrap_or(ProviderError::Undying { pid: undying }))
}

async fn first_running<'a>(provider: &dyn Provider, handles: &'a [Handle]) -> Option<&'a Handle> {
    for handle in handles {
        if provider.runs(handle).await {
            return Some(handle);
        }
    }
    None
}

#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    #[error("cannot start {program}: {error}")]
    Start { program: PathBuf, error: io::Error },
    #[error("cannot signal process {pid}: {error}")]
    Signal { pid: u32, error: io::Error },
    /// The process still exists after it was killed.
    #[error("process {pid} does not exit")]
    Undying { pid: u32 },
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Key(#[from] IdentityError),
    #[error("the machine of the replica answered another question")]
    OtherReply,
    #[error("the place `{place}`: {error}")]
    Agent { place: PlaceName, error: AgentError },
    #[error("the place `{place}`: {why}")]
    Site { place: PlaceName, why: String },
    /// No node of a cluster takes a pod.
    #[error("the place `{place}`: {why}")]
    Unplaced { place: PlaceName, why: String },
    #[error("the place `{place}`: {error}")]
    Cluster { place: PlaceName, error: kubernetes::KubectlError },
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Image(#[from] ImageError),
    #[error("the replica is no process of this machine")]
    NotHere,
    #[error("{0}")]
    Connect(io::Error),
    #[error("cannot measure the machine: {0}")]
    Measure(String),
    #[error("the replica has no agent")]
    NoAgent,
    #[error("the place `{place}` is this machine, which needs no agent")]
    NotAway { place: PlaceName },
    #[error(
        "the place `{place}` has too few free ports: a replica needs {} in a row. Name others with `ports` in the description",
        Place::PORTS_PER_REPLICA
    )]
    NoPorts { place: PlaceName },
    #[error(
        "another program uses port {port} or one of the next two at `{place}`, where a replica has to come back: end it"
    )]
    PortsTaken { place: PlaceName, port: u16 },
    #[error(
        "the replica at `{place}` has lost its data, and with them its keys. Put them back, or replace the replica with `smrcloud replace`"
    )]
    DataLost { place: PlaceName },
    #[error("the administrator's key cannot be used: {error}")]
    NoKey { error: String },
}
