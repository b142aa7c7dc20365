//! An application in another process, and its hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use smr_exec::host::processes::{OwnProcess, ProcessReport, Processes};
use smr_exec::host::release::Report;
use smr_exec::host::swap::{Roots, Swappable};
use smr_exec::host::tentative::{Root, SlotEnd, SlotMode};
use smr_exec::host::timers::TimerSummary;
use smr_exec::host::{BadHostConfig, HostState, Meter, MigrationProgress, Observation, Reads};
use smr_exec::{AnyHost, Computing, EventSink, Host, HostConfig, HostError, SlotWork, Strategy};
use smr_scheduler::Scheduler;
use smr_state::hosting::WrittenBatch;
use smr_state::{Batch, Chunk, Converted, Converter, Place, State};
use smr_wire::{Slot, Timestamp};

use crate::declaration::{Declared, Keeper};
use crate::link::{Link, Purpose, Recipe};
use crate::migration;
use crate::note::{self, Note, OnNote};
use crate::pool::Pool;
use crate::process::{GRACE, Launch, Process, StartError};
use crate::rehearsal::{AbsentFields, Reader, time_of};
use crate::relay::Relay;
use crate::threads::Threads;

/// An application that has started once and declared itself. Each of its hosts has a process of its own.
pub struct Remote {
    recipe: Recipe,
    threads: &'static Threads,
    /// For the first host.
    first: Mutex<Option<Process>>,
    failure: Arc<OnceLock<String>>,
    absent_fields: Arc<AbsentFields>,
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
        let (threads, (answer, answered), first) = (Threads::shared()?, mpsc::channel(), launch.clone());
        threads.commands.spawn(async move { drop(answer.send(Process::start(&first, on_note).await)) });
        let (process, declared) = answered.recv().expect("the runtime never ends")?;
        let recipe = Recipe { launch, declared: Arc::new(declared), on_note, purpose: Purpose::First };
        let first = Mutex::new(Some(process));
        Ok(Remote { recipe, threads, first, failure: Arc::default(), absent_fields: Arc::default() })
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

    /// After a rehearsal: the collections and fields that its types have, and that a stored row lacks.
    #[must_use]
    pub fn absent_fields(&self) -> BTreeSet<(String, String)> {
        self.absent_fields.lock().unwrap_or_else(PoisonError::into_inner).clone()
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
        let link = Arc::clone(&host.pool.first);
        Ok((Box::new(host), link))
    }
}

/// Dropping it ends its process.
struct RemoteHost {
    host: Host<Relay>,
    pool: Arc<Pool>,
    declared: Arc<Declared>,
    absent_fields: Arc<AbsentFields>,
    threads: &'static Threads,
}

impl RemoteHost {
    fn new(of: &Remote, config: HostConfig, sink: EventSink) -> Result<RemoteHost, BadHostConfig> {
        let process = of.first.lock().unwrap_or_else(PoisonError::into_inner).take();
        let pool = Arc::new(Pool::start(of.threads, of.recipe.clone(), process));
        let (on_note, first) = (of.recipe.on_note, Arc::clone(&of.failure));
        let failed = Box::new(move |why: String| {
            on_note(Note::Failure(&why));
            first.get_or_init(|| why);
        });
        let relay = Relay::new(Arc::clone(&of.recipe.declared), Arc::clone(&pool), failed);
        let declared = Arc::clone(&of.recipe.declared);
        let (host, absent_fields) = (Host::new(relay, config, sink)?, Arc::clone(&of.absent_fields));
        Ok(RemoteHost { host, pool, declared, absent_fields, threads: of.threads })
    }
}

impl Drop for RemoteHost {
    fn drop(&mut self) {
        self.pool.close(GRACE);
    }
}

impl AnyHost for RemoteHost {
    fn execute(&self, work: SlotWork) -> Result<(), HostError> {
        if work.rules.supervision.mode != SlotMode::Idle {
            self.pool.set_mode(work.rules.supervision.mode);
        }
        self.host.execute(work)
    }

    fn checkpoint(&self, slot: Slot, strategy: Strategy) -> Result<(), HostError> {
        self.host.checkpoint(slot, strategy)
    }

    fn restore(&self, slot: Slot, chunks: Vec<Chunk>) {
        self.host.restore(slot, chunks);
    }

    fn read(&self) -> &dyn Reads {
        &self.host
    }

    fn swap(&self) -> &dyn Swappable {
        self
    }

    fn observe(&self) -> &dyn Observation {
        self
    }

    fn process(&self) -> Option<&dyn OwnProcess> {
        Some(self)
    }

    fn scheduler(&self) -> &Scheduler {
        self.host.scheduler()
    }
}

impl RemoteHost {
    fn reader<'a>(&'a self, time: Timestamp, on_read: &'a dyn Fn(u64)) -> Reader<'a> {
        let RemoteHost { declared, absent_fields, .. } = self;
        let (link, runtime) = (&self.pool.first, self.threads.commands.handle());
        Reader { declared, link, runtime, time, on_read, absent_fields }
    }
}

impl Swappable for RemoteHost {
    fn read_all(&self, chunks: &[Chunk], on_read: &dyn Fn(u64)) -> Result<Report, String> {
        if !self.declared.reads_samples {
            return self.host.read_all(chunks, on_read);
        }
        let (pending, _) = HostState::read(chunks).map_err(|error| error.to_string())?;
        self.reader(time_of(&pending), on_read).read_all(&pending, self.containers())
    }

    fn read_rows(
        &self,
        rows: &mut dyn Iterator<Item = WrittenBatch<'_>>,
        time: Timestamp,
        on_batch: &dyn Fn() -> Result<(), String>,
    ) -> Result<(), String> {
        if !self.declared.reads_samples {
            return Ok(());
        }
        for (container, batch) in rows {
            self.reader(time, &drop).read_batch(container, batch)?;
            on_batch()?;
        }
        Ok(())
    }

    fn export(&self, to: mpsc::Sender<Result<Roots, String>>) {
        self.host.export(to);
    }

    fn convert(&self, converter: Converter, batch: Batch, to: mpsc::Sender<Converted>) {
        self.host.convert(converter, batch, to);
    }

    fn import(&self, roots: Roots) -> Result<SlotEnd, String> {
        self.host.import(roots)
    }

    fn continue_after(&self, slot: Slot) {
        self.host.continue_after(slot);
    }
}

impl Observation for RemoteHost {
    fn time(&self) -> Timestamp {
        self.host.time()
    }

    fn due(&self) -> Option<Timestamp> {
        self.host.due()
    }

    fn timers(&self) -> TimerSummary {
        self.host.timers()
    }

    fn computing(&self) -> Vec<Computing> {
        let computing: BTreeMap<_, _> =
            self.pool.of_commands().iter().flat_map(|link| link.computing()).collect();
        self.host.computing_elsewhere(|place| computing.get(place).copied())
    }

    fn root_of(&self, place: &Place) -> Option<Root> {
        self.host.root_of(place)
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

    fn is_atomic(&self) -> bool {
        self.host.is_atomic()
    }

    fn containers(&self) -> Option<&State> {
        self.host.containers()
    }

    fn migration_progress(&self) -> MigrationProgress {
        self.host.migration_progress()
    }
}

impl OwnProcess for RemoteHost {
    fn report(&self) -> ProcessReport {
        let mut report = self.pool.first.process();
        for ProcessReport { id, fatal, .. } in
            self.pool.of_commands().iter().skip(1).map(|link| link.process())
        {
            report.others.extend(id);
            report.fatal.extend(fatal);
        }
        report
    }

    fn kill(&self) {
        self.pool.close(Duration::ZERO);
    }

    fn pool(&self) -> Option<&dyn Processes> {
        self.is_atomic().then_some(&*self.pool)
    }
}
