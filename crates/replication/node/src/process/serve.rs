//! The lifetime of a replica process.
//!
//! ```text
//!   provision: open or create the identity, start the trusted core, bind the listener, write public.json
//!   wait:      until `up` writes genesis.bin into the directory
//!   check:     the genesis names this replica and an application of this program
//!   run:       until a signal, a command of the administrator, or the end of the parent
//! ```

use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use smr_os::files::{self, FileError, Secrecy};
use smr_replica::genesis::BadGenesis;
use smr_replica::programs::Right;
use smr_replica::settings::CACHE_BYTES;
use smr_replica::{CannotResume, FORMAT, Genesis, Incarnations, Member};
use smr_transport::address::Advertised;
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;
use tokio::io::{AsyncReadExt, Stdin, stdin};
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::admin::monitoring::{Endpoint, MonitoringAddress, ReplicaMonitor};
use crate::alarm::Ended;
use crate::dir::RAN_FILE;
use crate::dir::addresses::Addresses;
use crate::dir::administrator;
use crate::dir::identity::{Identity, IdentityError, Public};
use crate::dir::initial_state;
use crate::dir::local::Local;
use crate::dir::members;
use crate::dir::program;
use crate::net::limits::{Limits, raise_open_files};
use crate::net::port;
use crate::run::applications::Applications;
use crate::run::node::{Disk, Node, Parts, StartError};
use crate::store;
use crate::store::paging::{self, OnLoss, Share};
use crate::store::recovery::{self, DiskError};
use crate::trusted::boots::{self, BOOTS_FILE, BadBoots};
use crate::trusted::{Born, CoreError, CoreOptions};

pub use crate::dir::public_file::{PUBLIC_BYTES_MAX, PUBLIC_FILE, PublicFile};
pub use crate::dir::{GENESIS_BYTES_MAX, GENESIS_FILE};

/// Time limit for the genesis. The process that started the replica may have ended before it wrote one.
const GENESIS_TIMEOUT: Duration = Duration::from_secs(600);

const GENESIS_POLL: Duration = Duration::from_millis(20);

/// Whether the parent has switched [`NodeOptions::die_with_parent`] off.
pub(super) static IS_LET_GO: AtomicBool = AtomicBool::new(false);

/// Options from the command line.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// Directory of the replica; created if it is missing.
    pub dir: PathBuf,
    pub listen: Listen,
    /// Threads that execute commands.
    pub workers: NonZeroUsize,
    /// Ends the replica at the end of standard input, hence with the process that holds the other end. A byte
    /// on standard input switches this off.
    pub die_with_parent: bool,
    /// Protection of the trusted core.
    pub core: CoreOptions,
    /// Where the metrics of the replica are.
    pub monitoring: MonitoringAddress,
    /// For a replica that has its process to itself: how it exits from its directory if it cannot read a
    /// page. Without it, all pages stay in memory.
    pub on_lost_page: Option<fn(&Path) -> OnLoss>,
    /// A fault for tests of the other replicas.
    #[cfg(feature = "misbehave")]
    pub misbehaviour: Option<crate::run::misbehave::Misbehaviour>,
}

impl NodeOptions {
    /// Defaults: a worker for each processor core, a lifetime independent of the parent, a trusted core
    /// within the process, and metrics at a free port of this machine.
    #[must_use]
    pub fn new(dir: PathBuf, listen: impl Into<Listen>) -> NodeOptions {
        NodeOptions {
            dir,
            listen: listen.into(),
            workers: std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN),
            die_with_parent: false,
            core: CoreOptions::default(),
            monitoring: MonitoringAddress::default(),
            on_lost_page: None,
            #[cfg(feature = "misbehave")]
            misbehaviour: None,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listen {
    /// Port 0 takes a free one.
    pub at: SocketAddr,
    /// Address at which others reach the replica, if it differs from `at`, for example the name of the
    /// machine or a forwarded port.
    pub advertised: Option<Advertised>,
}

impl From<SocketAddr> for Listen {
    fn from(at: SocketAddr) -> Listen {
        Listen { at, advertised: None }
    }
}

/// Reasons for an intended end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stopped {
    /// A signal or the administrator stopped the replica.
    Told,
    /// The parent process ended, see [`NodeOptions::die_with_parent`].
    Orphaned,
}

/// Runs a replica from its first start to its end.
///
/// # Errors
/// The replica could not start, or it failed.
pub async fn run(options: NodeOptions, applications: &Applications) -> Result<Stopped, NodeError> {
    let mut stop = StopSignals::new(options.die_with_parent)?;
    let monitor = Arc::new(ReplicaMonitor::default());
    let before = PublicFile::read(&options.dir).ok().flatten().and_then(|file| file.metrics);
    let before = before.map(|address| address.port());
    let endpoint = Endpoint::start(options.monitoring, before, monitor.clone()).await;
    let metrics = endpoint.as_ref().map(Endpoint::address);
    let mut provisioned = tokio::select! {
        provisioned = Provisioned::with_core(&options.dir, options.listen, options.core, metrics) => provisioned?,
        stopped = stop.stopped() => return Ok(stopped),
    };
    info!(address = %provisioned.public().address, "waiting for the genesis of the service");
    let genesis = tokio::select! {
        genesis = timeout(GENESIS_TIMEOUT, provisioned.genesis()) => {
            genesis.map_err(|_| NodeError::NoGenesis { dir: options.dir.clone() })??
        }
        stopped = stop.stopped() => return Ok(stopped),
    };
    // A service in memory has no checkpoint that would free its spill files.
    if let Some(on_loss) = options.on_lost_page.filter(|_| genesis.durable) {
        let setting = Local::read(&options.dir)?.settings.get(CACHE_BYTES).copied().unwrap_or_default();
        paging::install(
            &options.dir.join(store::STORE_DIR),
            Share::of_setting(setting),
            on_loss(&options.dir),
        );
    }
    let parts = provisioned.join(genesis, options.workers)?;
    #[cfg(feature = "misbehave")]
    let parts = Parts { misbehaviour: options.misbehaviour, ..parts };
    info!(service = %parts.genesis.name, replica = %parts.me, "starting");
    let may_forget = parts.disk.is_some() && store::may_forget(&parts.genesis);
    let mut node = match Node::start(parts, applications) {
        // The store is as useless as a damaged one. The next start begins with an empty store.
        Err(why @ StartError::Disk(CannotResume::Unfit(_))) if may_forget => {
            store::put_aside(&options.dir)?;
            return Err(why.into());
        }
        started => started?,
    };
    monitor.observe(node.runtime());
    let stopped = tokio::select! {
        ended = node.ended() => ended.map(|()| Stopped::Told),
        stopped = stop.stopped() => node.stop().await.map(|()| stopped),
    };
    // The next start begins a new incarnation. Otherwise it would find out again.
    if let Err(Ended::SetBack(_)) = stopped
        && let Err(error) = store::discard(&options.dir)
    {
        warn!(%error, "cannot put aside the store that was set back");
    }
    let stopped = stopped?;
    info!(?stopped, "stopped in order");
    Ok(stopped)
}

/// A replica with keys and address, but without a service.
#[derive(Debug)]
pub struct Provisioned {
    dir: PathBuf,
    identity: Identity,
    listener: TcpListener,
    core: Born,
    file: PublicFile,
}

impl Provisioned {
    /// As [`Provisioned::with_core`], with the trusted core in this process and without metrics.
    ///
    /// # Errors
    /// The same.
    pub async fn provision(dir: &Path, listen: impl Into<Listen>) -> Result<Provisioned, NodeError> {
        Provisioned::with_core(dir, listen, CoreOptions::default(), None).await
    }

    /// Opens or creates the identity in `dir`, starts the trusted core, binds the listener and writes
    /// [`PUBLIC_FILE`], which shows where the `metrics` are.
    ///
    /// # Errors
    /// The directory, a file in it or the address is unusable, or the trusted core does not start. Or the
    /// replica has run before and cannot return.
    pub async fn with_core(
        dir: &Path,
        listen: impl Into<Listen>,
        core: CoreOptions,
        metrics: Option<SocketAddr>,
    ) -> Result<Provisioned, NodeError> {
        let Listen { at, advertised } = listen.into();
        let identity = Identity::create_or_open(dir)?;
        let returns = has_run(dir)?;
        if returns && !may_return(dir)? {
            return Err(NodeError::HasRun { dir: dir.to_owned() });
        }
        // A replica may move to another port. `up` reads it from public.json and passes it on to the others.
        // A forwarded address leads to the old port only, so such a replica does not move.
        let is_forwarded = advertised.as_ref().is_some_and(Advertised::names_port);
        let moves = (returns && !is_forwarded).then(|| identity.channel());
        let bind = async {
            let listener = port::bind(at, moves, port::TIMEOUT).await?;
            let address = listener.local_addr()?;
            Ok((listener, address))
        };
        let (listener, address) = bind.await.map_err(|error| NodeError::Bind { listen: at, error })?;
        let replica = identity.identity().public();
        let born = tokio::task::spawn_blocking(move || {
            let mut born = Born::start(&core.backing)?;
            core.tpm.iter().try_for_each(|tpm| born.certify(tpm, &replica))?;
            Ok::<Born, CoreError>(born)
        });
        let core = born.await.expect("to start a core does not panic, and nothing aborts it")?;
        let reached_at = advertised.map(|advertised| advertised.at(address.port()).to_string());
        let reached_at = reached_at.unwrap_or_else(|| address.to_string());
        let public = identity.public(core.key(), core.status().boot.clone(), reached_at);
        let file = PublicFile {
            replica: public,
            incarnations: None,
            pid: std::process::id(),
            metrics,
            begins: FORMAT,
        };
        file.write(dir)?;
        Ok(Provisioned { dir: dir.to_owned(), identity, listener, core, file })
    }

    #[must_use]
    pub fn public(&self) -> &Public {
        &self.file.replica
    }

    /// Waits for [`GENESIS_FILE`].
    ///
    /// # Errors
    /// The file cannot be read or is no genesis, or the trusted core ended.
    pub async fn genesis(&mut self) -> Result<Genesis, NodeError> {
        let path = self.dir.join(GENESIS_FILE);
        loop {
            self.core.check()?;
            if let Some(genesis) = read_genesis(&path)? {
                return Ok(genesis);
            }
            sleep(GENESIS_POLL).await;
        }
    }

    /// Joins the service. A replica that returns continues the incarnation of its store.
    ///
    /// Without a store, or with a trusted core, the replica has a new incarnation that the others do not
    /// know. It cannot equivocate, because it does not vote until the administrator readmits it.
    ///
    /// # Errors
    /// The genesis is invalid or does not name exactly this replica. Or the trusted core of a member is not
    /// certified though this one is. Or the files on disk are unusable.
    pub fn join(mut self, genesis: Genesis, workers: NonZeroUsize) -> Result<Parts, NodeError> {
        genesis.validate()?;
        let certified = self.file.replica.boot.is_some();
        let me = self.file.replica.clone().member();
        let order = members::read(&self.dir, &genesis)?;
        let members = members::all(&genesis, order.as_deref());
        let place = members.iter().position(|member| member.identity == me.identity);
        let place = place.ok_or(NodeError::NotAMember)?;
        let returns = has_run(&self.dir)?;
        let named = members[place].clone();
        // A returning replica has the incarnation of its store, and its address and decryption key may have
        // changed since it was named.
        let known = if returns {
            Member { identity: named.identity, channel: named.channel, ..me.clone() }
        } else {
            named
        };
        if known != me {
            return Err(NodeError::OtherMember { replica: ReplicaId::at(place), address: me.address });
        }
        let first = genesis.protocol.profile().model;
        let model = order.as_ref().map_or(first, |order| order.next.protocol.profile().model);
        if model == FaultModel::Hybrid {
            let status = self.core.status();
            info!(backing = %status.backing, precautions = %status.precautions, "trusted core");
        }
        // The administrator has checked the cores of later members.
        let has_boots = self.dir.join(BOOTS_FILE).exists();
        if certified && order.is_none() && first == FaultModel::Hybrid && has_boots {
            for (member, boot) in boots::check(&self.dir, &genesis)?.iter().enumerate() {
                info!(member, tpm = %boot.key, boot = boot.counter, "certified core");
            }
        }
        let (me, fresh, running) = (ReplicaId::at(place), self.core.key(), program::running(&self.dir)?);
        // Only a program that has replaced an earlier release without its help has this right at first.
        if running.right == Right::All {
            store::use_converted(&self.dir)?;
        }
        let disk =
            genesis.durable.then(|| recovery::open(&self.dir, &genesis, me, fresh, returns)).transpose()?;
        let store = disk.as_ref().map_or(fresh, |opened| opened.incarnation);
        let incarnations = Incarnations { core: fresh, store };
        self.file.incarnations = Some(incarnations);
        self.file.replica.incarnation = incarnations.under(model);
        self.file.write(&self.dir)?;
        if !returns {
            files::write_atomically(&self.dir.join(RAN_FILE), b"", Secrecy::Public)?;
        }
        let mut local = Local::read(&self.dir)?;
        if let Err(error) = genesis.config.with(&local.settings) {
            warn!(%error, "the settings in the directory of this replica do not fit; it uses those of the service");
            local.settings.clear();
        }
        let has_checkpoint = disk.as_ref().is_some_and(|opened| opened.found.checkpoint.is_some());
        let initial = if has_checkpoint { Ok(Vec::new()) } else { initial_state::read(&self.dir, &genesis) };
        // A later member has no such file, nor has a replica that was restored from a later backup.
        let fetches_state = returns || order.is_some();
        let initial = match initial {
            Err(FileError::Io { error, .. }) if fetches_state && error.kind() == io::ErrorKind::NotFound => {
                Vec::new()
            }
            initial => initial?,
        };
        let replicas = members.len();
        let limits = Limits::for_config(&genesis.config, u32::try_from(replicas).expect("a group is small"));
        Ok(Parts {
            administrator: administrator::read(&self.dir)?,
            running,
            local,
            disk: disk.map(Disk),
            initial,
            addresses: Addresses::new(&self.dir, members, &self.file.replica.address),
            limits: limits.within(raise_open_files(), replicas),
            order,
            genesis: Arc::new(genesis),
            me,
            identity: self.identity,
            core: self.core,
            incarnations,
            file: self.file,
            listener: self.listener,
            workers,
            #[cfg(feature = "misbehave")]
            misbehaviour: None,
        })
    }
}

fn has_run(dir: &Path) -> Result<bool, FileError> {
    Ok(files::read(&dir.join(RAN_FILE), 0)?.is_some())
}

/// Whether a replica that has run before may start again: its state must be on its disk or at other replicas.
fn may_return(dir: &Path) -> Result<bool, FileError> {
    let genesis = read_genesis(&dir.join(GENESIS_FILE))?;
    Ok(genesis.is_some_and(|genesis| genesis.durable || genesis.faults > 0))
}

pub(crate) fn read_genesis(path: &Path) -> Result<Option<Genesis>, FileError> {
    let Some(bytes) = files::read(path, GENESIS_BYTES_MAX)? else { return Ok(None) };
    Genesis::read(bytes).map(Some).map_err(|error| FileError::malformed(path, &error))
}

/// Conditions that stop the process.
struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    /// The parent holds the other end.
    parent: Option<Stdin>,
}

impl StopSignals {
    fn new(die_with_parent: bool) -> Result<StopSignals, NodeError> {
        let listen = |kind| signal(kind).map_err(NodeError::Signals);
        let (terminate, interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
        Ok(StopSignals { terminate, interrupt, parent: die_with_parent.then(stdin) })
    }

    async fn stopped(&mut self) -> Stopped {
        tokio::select! {
            _ = self.terminate.recv() => Stopped::Told,
            _ = self.interrupt.recv() => Stopped::Told,
            () = parent_gone(&mut self.parent) => Stopped::Orphaned,
        }
    }
}

/// Waits for the end of the parent. A byte on standard input switches this off.
async fn parent_gone(parent: &mut Option<Stdin>) {
    if let Some(input) = parent {
        if !matches!(input.read(&mut [0]).await, Ok(1..)) {
            return;
        }
        *parent = None;
        IS_LET_GO.store(true, Ordering::Relaxed);
    }
    std::future::pending::<()>().await;
}

#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot listen at {listen}: {error}")]
    Bind {
        listen: SocketAddr,
        #[source]
        error: io::Error,
    },
    /// The only replica of a service in memory lost its state when it ended.
    #[error(
        "the replica in {dir} had its state only in memory, and no other replica has it. Run `smrcloud down` and then \
         `smrcloud up`"
    )]
    HasRun { dir: PathBuf },
    #[error("`smrcloud up` did not write {GENESIS_FILE} to {dir} within {GENESIS_TIMEOUT:?}: run it again")]
    NoGenesis { dir: PathBuf },
    #[error("the genesis is invalid: {0}")]
    Genesis(#[from] BadGenesis),
    #[error("the genesis does not name the identity key of this replica, so it is of another service")]
    NotAMember,
    #[error(
        "the genesis names this replica as {replica}, but with another address than {address} or other keys"
    )]
    OtherMember { replica: ReplicaId, address: String },
    #[error(transparent)]
    Start(#[from] StartError),
    /// Why the process of the application did not start.
    #[error("{0}")]
    Application(String),
    /// Certificates of the members' trusted cores.
    #[error(transparent)]
    Boots(#[from] BadBoots),
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The trusted core failed before the replica joined a service.
    #[error(transparent)]
    Core(#[from] CoreError),
    /// The replica failed while it was running.
    #[error(transparent)]
    Ended(#[from] Ended),
    #[error("cannot listen for signals: {0}")]
    Signals(#[source] io::Error),
    #[error("cannot start the threads of the replica: {0}")]
    Runtime(#[source] io::Error),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzzers::runtime;

    #[tokio::test]
    async fn a_program_that_names_no_format_has_the_first_one() {
        let file = runtime().0.own.file.lock().unwrap().clone();
        let earlier = serde_json::json!({ "replica": file.replica, "pid": 1 });
        assert_eq!(serde_json::from_value::<PublicFile>(earlier).unwrap().begins, 1);
    }
}
