//! An application in another process, and its hosts.

use std::sync::{Arc, Mutex, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use smr_app::host::release::Report;
use smr_app::host::swap::Swappable;
use smr_app::host::tentative::{ProcessReport, Root, SlotEnd, SlotMode};
use smr_app::host::{BadHostConfig, HostState, Meter, MigrationProgress};
use smr_app::state::{Chunk, State};
use smr_app::{
    AnyHost, CommandResult, Computing, EventSink, Host, HostConfig, HostError, Place, SlotRules, SlotWork,
    Strategy, WhichCommand,
};
use smr_uds::Scheduler;
use smr_wire::{Slot, Timestamp};
use tokio::runtime::{Builder, Handle, Runtime};

use crate::declaration::{Declared, Keeper};
use crate::link::{Link, Recipe};
use crate::migration;
use crate::note::{self, Note, OnNote};
use crate::process::{GRACE, Launch, Process, StartError};
use crate::rehearsal::{Reader, time_of};
use crate::relay::Relay;

/// An application that has started once and declared itself. Each of its hosts has a process of its own.
pub struct Remote {
    recipe: Recipe,
    runtime: &'static Handle,
    /// For the first host.
    first: Mutex<Option<Process>>,
    failure: Arc<OnceLock<String>>,
}

impl Remote {
    /// Starts the application, and blocks until it has declared itself. Its output goes to the log.
    ///
    /// # Errors
    /// The reason, with the last output of the process.
    pub fn start(launch: Launch) -> Result<Remote, StartError> {
        Remote::with_notes(launch, note::log)
    }

    /// As [`Remote::start`], but `on_note` gets the output.
    ///
    /// # Errors
    /// As [`Remote::start`].
    pub fn with_notes(launch: Launch, on_note: OnNote) -> Result<Remote, StartError> {
        let (runtime, (answer, answered), first) = (runtime()?, mpsc::channel(), launch.clone());
        runtime.spawn(async move { drop(answer.send(Process::start(&first, on_note).await)) });
        let (process, declared) = answered.recv().expect("the runtime never ends")?;
        let recipe = Recipe { launch, declared: Arc::new(declared), on_note };
        Ok(Remote { recipe, runtime, first: Mutex::new(Some(process)), failure: Arc::default() })
    }

    /// The name that the application has declared.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.recipe.declared.name
    }

    /// Whether the application has declared itself atomic.
    #[must_use]
    pub fn is_atomic(&self) -> bool {
        self.recipe.declared.is_atomic
    }

    /// Whether the application keeps its state by `snapshot` and `restore`.
    #[must_use]
    pub fn has_own_snapshot(&self) -> bool {
        self.recipe.declared.keeper != Keeper::Host
    }

    /// Why the first command failed that did.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    /// Ends the trial of a release: the host reports no outcome of a timed command.
    ///
    /// # Errors
    /// A command has failed.
    pub fn check_rehearsal(&self) -> Result<(), String> {
        let refusal =
            |why: &String| format!("it fails at a waiting or timed command: {}", migration::summary(why));
        self.failure.get().map(refusal).map_or(Ok(()), Err)
    }

    /// A host before slot 1, as [`Host::new`]. It does not wait for its process.
    ///
    /// # Errors
    /// If a setting is out of range.
    pub fn host(&self, config: HostConfig, sink: EventSink) -> Result<Box<dyn AnyHost>, BadHostConfig> {
        Ok(Box::new(RemoteHost::new(self, config, sink)?))
    }

    /// As [`Remote::host`], with the link by which a trial controls the process.
    ///
    /// # Errors
    /// If a setting is out of range.
    pub fn linked_host(
        &self,
        config: HostConfig,
        sink: EventSink,
    ) -> Result<(Box<dyn AnyHost>, Arc<Link>), BadHostConfig> {
        let host = RemoteHost::new(self, config, sink)?;
        let link = Arc::clone(&host.link);
        Ok((Box::new(host), link))
    }
}

/// The one thread of all streams. A host blocks for snapshots, so it cannot share the replica's runtime.
fn runtime() -> Result<&'static Handle, StartError> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    let build = || Builder::new_multi_thread().worker_threads(1).thread_name("remote").enable_all().build();
    let runtime = RUNTIME.get_or_init(build).as_ref();
    runtime.map(Runtime::handle).map_err(|error| StartError::new(format!("no thread for it: {error}")))
}

/// Dropping it ends its process.
struct RemoteHost {
    host: Host<Relay>,
    link: Arc<Link>,
    /// What the link was last sent. A message for each slot would wake its thread.
    mode: Mutex<SlotMode>,
    declared: Arc<Declared>,
    runtime: &'static Handle,
}

impl RemoteHost {
    fn new(of: &Remote, config: HostConfig, sink: EventSink) -> Result<RemoteHost, BadHostConfig> {
        let process = of.first.lock().unwrap_or_else(PoisonError::into_inner).take();
        let link = Arc::new(Link::start(of.runtime, of.recipe.clone(), process));
        let (on_note, first) = (of.recipe.on_note, Arc::clone(&of.failure));
        let failed = Box::new(move |why: String| {
            on_note(Note::Failure(&why));
            first.get_or_init(|| why);
        });
        let relay = Relay::new(Arc::clone(&of.recipe.declared), Arc::clone(&link), failed);
        let declared = Arc::clone(&of.recipe.declared);
        Ok(RemoteHost {
            host: Host::new(relay, config, sink)?,
            link,
            mode: Mutex::default(),
            declared,
            runtime: of.runtime,
        })
    }
}

impl Drop for RemoteHost {
    fn drop(&mut self) {
        self.link.close(GRACE);
    }
}

impl AnyHost for RemoteHost {
    fn execute(&self, work: SlotWork) -> Result<(), HostError> {
        self.host.execute(work)
    }

    fn execute_under(&self, work: SlotWork, rules: SlotRules) -> Result<(), HostError> {
        let mode = rules.supervision.mode;
        if mode != SlotMode::Idle
            && std::mem::replace(&mut *self.mode.lock().unwrap_or_else(PoisonError::into_inner), mode) != mode
        {
            self.link.set_mode(mode);
        }
        self.host.execute_under(work, rules)
    }

    fn checkpoint(&self, slot: Slot, strategy: Strategy) -> Result<(), HostError> {
        self.host.checkpoint(slot, strategy)
    }

    fn restore(&self, slot: Slot, chunks: Vec<Chunk>) {
        self.host.restore(slot, chunks);
    }

    fn flip_bit(&self, draw: u64) -> bool {
        self.host.flip_bit(draw)
    }

    fn due(&self) -> Option<Timestamp> {
        self.host.due()
    }

    fn timers(&self) -> smr_app::host::timers::TimerSummary {
        self.host.timers()
    }

    fn computing(&self) -> Vec<Computing> {
        let computing = self.link.computing();
        self.host.computing_elsewhere(|place| computing.get(place).copied())
    }

    fn result(&self, slot: Slot, which: &WhichCommand) -> Option<CommandResult> {
        self.host.result(slot, which)
    }

    fn take_end(&self, slot: Slot) -> Option<SlotEnd> {
        self.host.take_end(slot)
    }

    fn swappable(&self) -> Option<&dyn Swappable> {
        self.host.swappable()
    }

    fn root_of(&self, place: &Place) -> Option<Root> {
        self.host.root_of(place)
    }

    fn process(&self) -> Option<ProcessReport> {
        Some(self.link.process())
    }

    fn kill_process(&self) {
        self.link.close(Duration::ZERO);
    }

    fn is_atomic(&self) -> bool {
        self.host.is_atomic()
    }

    fn growth(&self) -> Option<i64> {
        self.host.growth()
    }

    fn measure(&self, meter: Arc<dyn Meter>) {
        self.host.measure(meter);
    }

    fn contention(&self) -> Vec<(Arc<str>, usize)> {
        self.host.contention()
    }

    fn containers(&self) -> Option<&State> {
        self.host.containers()
    }

    fn migration_progress(&self) -> MigrationProgress {
        self.host.migration_progress()
    }

    fn examine(&self, chunks: &[Chunk]) -> Result<(), String> {
        self.read_all(chunks, &|_| {})?.check()
    }

    fn read_all(&self, chunks: &[Chunk], on_read: &dyn Fn(u64)) -> Result<Report, String> {
        if !self.declared.reads_samples {
            return self.host.read_all(chunks, on_read);
        }
        let (pending, _) = HostState::read(chunks).map_err(|error| error.to_string())?;
        let reader = Reader {
            declared: &self.declared,
            link: &self.link,
            runtime: self.runtime,
            time: time_of(&pending),
            on_read,
        };
        reader.read_all(&pending, self.containers())
    }

    fn scheduler(&self) -> &Scheduler {
        self.host.scheduler()
    }
}
