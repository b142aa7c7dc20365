//! A running replica: its tasks, threads and queues. The event loop owns the pure replica.
//!
//! ```text
//!   peers ---checked---\                      /--- links to peers
//!   clients --checked---> inbox -> step -> effects --- connections of clients
//!   timers, host, jobs -/                     \--- host, jobs, timers
//! ```

mod cache_limit;
mod event_loop;
mod execution;
pub mod finished;
pub(crate) mod hosts;
mod jobs;
mod provider_keys;
mod readers;
mod retired;
mod standby;
mod system_commands;
mod timers;
pub(crate) mod watchdog;

use std::io;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};

use smr_crypto::PublicKey;
use smr_replica::programs::Running;
use smr_replica::{
    CannotResume, Event, Found, Gate, Genesis, Incarnations, KnownReplicas, Reconfiguration, Replica,
};
use smr_state::Chunk;
use smr_wire::ReplicaId;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::admin::operator::{self, NodeStatus};
use crate::alarm::{Alarm, Ended};
use crate::dir::addresses::Addresses;
use crate::dir::identity::Identity;
use crate::dir::local::Local;
use crate::dir::public_file::PublicFile;
use crate::metrics::proc;
use crate::metrics::stalls::Stalls;
use crate::metrics::waits::{ExecutionWait, TimerDelay};
use crate::net::channel::Acceptor;
use crate::net::limits::Limits;
use crate::run::applications::Applications;
#[cfg(feature = "misbehave")]
use crate::run::misbehave::{Liar, Misbehaviour};
use crate::run::peer_questions::Questions;
use crate::run::peers::Peers;
use crate::runtime::{Control, Own, Runtime};
use crate::store;
use crate::store::keeper::Keeper;
use crate::store::recovery::Opened;
use crate::trusted::stall::Silence;
use crate::trusted::{Answer, Born, CoreContext, CoreError};
use event_loop::{Ends, EventLoop};
use execution::Execution;
use jobs::Jobs;
use provider_keys::KeyFetches;
use timers::Timers;

/// The files by which the next process blames a command or a read for the exit of this one.
pub(crate) const BLAME_FILES: [&str; 2] = [watchdog::EXECUTING_FILE, readers::READING_FILE];

/// A running replica. Dropping it ends the replica abruptly; [`Node::stop`] stops it in order.
pub struct Node {
    runtime: Arc<Runtime>,
    /// `None` after its result was returned.
    core: Option<JoinHandle<Result<(), Ended>>>,
    listener: JoinHandle<()>,
}

pub struct Parts {
    /// Validated.
    pub genesis: Arc<Genesis>,
    /// The id of this replica.
    pub me: ReplicaId,
    /// The order for the current members, unless the genesis names them.
    pub order: Option<Box<Reconfiguration>>,
    /// The current key of the administrator, unless the genesis names it.
    pub administrator: Option<PublicKey>,
    /// The addresses of this replica and the others.
    pub addresses: Addresses,
    pub identity: Identity,
    pub core: Born,
    pub incarnations: Incarnations,
    /// What the replica has published.
    pub file: PublicFile,
    /// The program of this process.
    pub running: Running,
    pub listener: TcpListener,
    /// Number of threads that execute commands, and also of those that sign.
    pub workers: NonZeroUsize,
    pub limits: Limits,
    /// The accepted clients and the local settings.
    pub local: Local,
    /// The opened store; `None` for a service in memory.
    pub disk: Option<Disk>,
    /// The state to which the genesis commits, unless there is a checkpoint on disk.
    pub initial: Vec<Chunk>,
    /// The fault to inject.
    #[cfg(feature = "misbehave")]
    pub misbehaviour: Option<Misbehaviour>,
}

#[derive(Debug)]
pub struct Disk(pub(crate) Opened);

impl Node {
    /// Starts a replica in the current Tokio runtime.
    ///
    /// # Errors
    /// The application is unknown or rejects its settings. Threads or the trusted core cannot be started. Or
    /// the contents of the store are inconsistent.
    pub fn start(parts: Parts, applications: &Applications) -> Result<Node, StartError> {
        let Parts { genesis, me, identity, listener, workers, limits, .. } = parts;
        let own = Own {
            incarnations: parts.incarnations,
            core: parts.core.status().clone(),
            file: Mutex::new(parts.file),
        };
        let members = KnownReplicas::first(&genesis, parts.order.as_deref());
        let administrator = parts.administrator.unwrap_or(genesis.administrator);
        let members = KnownReplicas { administrator, ..members };
        let (runtime, queues) = Runtime::new(
            genesis.clone(),
            members,
            (me, parts.addresses),
            identity.identity().clone(),
            own,
            limits,
        );
        runtime.local.change(|local| *local = parts.local);
        let results = runtime.sources.results.clone();
        let threads = applications.threads.as_ref().map_or(workers, |threads| threads.at_start);
        let is_builtin = applications.is_builtin(&genesis.application);
        let execution = Execution::start(runtime.clone(), applications, threads)?;
        let (alarm, raised) = Alarm::new();
        let jobs = Jobs::start(workers, &alarm).map_err(StartError::Threads)?;
        let place = CoreContext::of(&genesis.group(), genesis.config.consensus.window_slots, me);
        let answers = results.clone();
        let deliver = Arc::new(move |answer| {
            answers.put(match answer {
                Answer::Attested(answer) => Event::Attested(answer),
                Answer::Dealt(answer) => Event::Dealt(answer),
            });
        });
        let (trusted, lost) = parts.core.join(place, deliver)?;
        let (writes, durable) = watch::channel(0);
        let (found, unnamed, disk, dir) = match parts.disk {
            None => (Found::default(), None, None, None),
            Some(Disk(Opened { store, found, unnamed, .. })) => {
                if store::may_forget(&genesis) {
                    tokio::spawn(store::watch_over(store.disk().lock(), alarm.clone()));
                }
                let dir = store.disk().parent().to_owned();
                let disk = Keeper::start(store, writes, results, alarm, runtime.pace.clone())
                    .map_err(StartError::Threads)?;
                (found, unnamed, Some(disk), Some(dir))
            }
        };
        let administrator = parts.administrator;
        let found = Found { initial: parts.initial, order: parts.order, administrator, ..found };
        let verifier = runtime.verifier.clone();
        let replica =
            Replica::resume(genesis, me, identity.secrets(), runtime.own.incarnations, verifier, found)?;
        let mut replica = replica.running(parts.running);
        if is_builtin {
            replica.set_builtin();
        }
        let event_loop = EventLoop {
            readers: readers::Readers::new(runtime.clone()),
            #[cfg(feature = "misbehave")]
            liar: parts.misbehaviour.map(|how| Liar::new(how, &runtime)),
            secrets: identity.secrets(),
            trusted,
            silence: Silence::default(),
            timer_delay: TimerDelay::default(),
            execution_wait: ExecutionWait::default(),
            stalls: Stalls::default(),
            cache_limit: cache_limit::CacheLimit::default(),
            replica,
            peers: Peers::dial(&runtime, identity.channel()),
            execution,
            jobs,
            key_fetches: KeyFetches::default(),
            disk,
            unnamed,
            gate: Gate::default(),
            timers: Timers::default(),
            tail: store::tail::Tail::new(&runtime.addresses.dir, Instant::now()),
            questions: Questions::new(runtime.known().contacts.len(), &runtime.limits, Instant::now())
                .favouring(runtime.me, &runtime.limits, Instant::now()),
            asker: None,
            effects: Vec::new(),
            failed: None,
            leaves_by: None,
            is_dumped: false,
            runtime: runtime.clone(),
        };
        let accepting =
            crate::run::listener::listen(runtime.clone(), listener, Acceptor::new(identity.channel()));
        Ok(Node {
            core: Some(tokio::spawn(event_loop.run(queues, Ends { lost, raised, durable, dir }))),
            listener: tokio::spawn(accepting),
            runtime,
        })
    }

    pub(crate) fn runtime(&self) -> &Arc<Runtime> {
        &self.runtime
    }

    /// The status of the replica; `None` if it has ended.
    pub async fn status(&self) -> Option<NodeStatus> {
        operator::status(&self.runtime).await
    }

    /// Waits until the replica ends. Later calls return `Ok`.
    ///
    /// # Errors
    /// [`Ended`].
    pub async fn ended(&mut self) -> Result<(), Ended> {
        let Some(core) = &mut self.core else { return Ok(()) };
        let ended = tokio::select! {
            ended = core => ended.unwrap_or_else(|error| Err(Ended::Panicked(error.to_string()))),
            // The listener runs until the node is dropped, so only a panic ends it.
            Err(error) = &mut self.listener => Err(Ended::Panicked(error.to_string())),
        };
        self.core = None;
        ended
    }

    /// Stops the replica: closes its connections and ends its threads.
    ///
    /// # Errors
    /// [`Ended`].
    pub async fn stop(mut self) -> Result<(), Ended> {
        // If the queue is closed, the replica has already ended; the next line returns the reason.
        let _ = self.runtime.control.send(Control::Stop).await;
        self.ended().await
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.listener.abort();
        self.core.iter().for_each(JoinHandle::abort);
    }
}

/// Why a replica did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The genesis names an application that this program does not contain.
    #[error(
        "the service runs the application `{wanted}`, but this program has only: {known}. Start the replica with the program \
         that the service description names"
    )]
    UnknownApplication { wanted: String, known: String },
    /// The host rejects the settings of the application.
    #[error(transparent)]
    Host(#[from] smr_exec::host::BadHostConfig),
    #[error(
        "the operating system starts no more threads: {0}. Raise the limit of processes, see `ulimit -u`"
    )]
    Threads(#[source] io::Error),
    #[error(transparent)]
    Core(#[from] CoreError),
    /// The contents of the store are inconsistent.
    #[error(transparent)]
    Disk(#[from] CannotResume),
}
