//! The thread that prepares the next program of a staged release; see [`smr_replica::swap`].
//!
//! ```text
//!   start it --> passes --Ready--> further passes --the final state--> Switched --> taken over
//! ```
//!
//! A Rust program makes its passes in a [preparer](crate::process::preparer). It then replaces this process,
//! and switches there.

mod passes;
mod preparer;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use smr_crypto::Digest;
use smr_exec::AnyHost;
use smr_exec::host::processes::{OwnProcess, Processes};
use smr_exec::host::swap::Roots;
use smr_replica::staging::Process;
use smr_replica::swap::{Standby, StandbyReport};
use smr_replica::{Event, Scheduling};
use smr_state::Chunk;
use smr_state::hosting::Stored;
use tracing::{info, warn};

use self::passes::Passes;
use self::preparer::{Hangup, Preparer};
use super::hosts::{Hosted, Outlet, host_config};
use crate::alarm::caught;
use crate::dir::{delivered, prepared};
use crate::run::applications::Applications;
use crate::run::next_program::NextProgram;
use crate::run::preparer_messages::Turn;
use crate::runtime::Runtime;

/// Between two passes.
const PAUSE: Duration = Duration::from_millis(20);

/// A program whose process has ended so often in a switch has failed. Once, its machine may have restarted.
const ATTEMPTS_MAX: u32 = 2;

const ENDED: &str = "the release has ended";

/// The current host, unless it restores a state.
#[derive(Clone, Default)]
pub(super) struct Current(Arc<Mutex<Option<Weak<dyn AnyHost>>>>);

/// Dropping it ends the thread after its current batch.
pub(super) struct Preparation {
    task: Task,
    /// It is dropped before the channel closes, so the thread reports no failure then.
    shared: Arc<Shared>,
    state: Sender<Result<Roots, String>>,
}

#[derive(Clone)]
struct Task {
    runtime: Arc<Runtime>,
    turn: u64,
    standby: Standby,
    /// `None` if the machine has no build of the release.
    program: Option<Digest>,
}

#[derive(Default)]
struct Shared {
    rows: AtomicU64,
    switched: OnceLock<(Hosted, Applications)>,
    hangup: OnceLock<Hangup>,
    /// Whether the preparer has ended because the release has no work for it.
    is_needless: AtomicBool,
}

impl Current {
    pub(super) fn set(&self, host: Option<&Arc<dyn AnyHost>>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = host.map(Arc::downgrade);
    }

    /// Whether the `next` host serves reads at once, if this one has a process for them.
    fn is_matched_by(&self, next: &dyn AnyHost) -> bool {
        let reads = self.with(|host| {
            host.process().and_then(OwnProcess::pool).is_some_and(Processes::can_hand_over_reads)
        });
        next.process()
            .and_then(OwnProcess::pool)
            .filter(|_| reads == Some(true))
            .is_none_or(Processes::prepare_reads)
    }

    /// No restore begins meanwhile.
    fn with<T>(&self, look: impl FnOnce(&dyn AnyHost) -> T) -> Option<T> {
        let current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Some(look(&*current.as_ref()?.upgrade()?))
    }
}

impl Preparation {
    pub(super) fn start(
        runtime: Arc<Runtime>,
        (turn, standby): (u64, Standby),
        (applications, current): (Applications, Current),
        outlet: Outlet,
    ) -> Preparation {
        let own = Some(standby.current).filter(|own| standby.plan.builds.contains(own));
        let program = delivered::among(&runtime.addresses.dir, &standby.plan.builds).or(own);
        let (task, shared) = (Task { runtime, turn, standby, program }, Arc::<Shared>::default());
        let ((state, states), own, weak) = (channel(), task.clone(), Arc::downgrade(&shared));
        let run = move || {
            let mut ran = Ok(());
            let caught = caught(|| ran = own.run((&applications, &current), outlet, &states, &weak));
            caught
                .and(ran)
                .err()
                .filter(|_| weak.strong_count() > 0)
                .into_iter()
                .for_each(|why| own.fail(why));
        };
        if let Err(error) = thread::Builder::new().name("standby".into()).spawn(run) {
            task.fail(format!("the system starts no thread for it: {error}"));
        }
        Preparation { task, shared, state }
    }

    /// See [`smr_replica::swap::SwapEffect::Switch`]. Returns the program that has to replace this process.
    pub(super) fn switch(
        &self,
        current: &dyn AnyHost,
        chunks: Option<Vec<Chunk>>,
        is_released: bool,
    ) -> Option<Digest> {
        let Task { runtime, standby, .. } = &self.task;
        if let Some(program) = self.task.replacement() {
            let failure = match delivered::count_attempt(&runtime.addresses.dir, standby.order) {
                Ok(earlier) if earlier < ATTEMPTS_MAX || is_released => None,
                Ok(_) => Some("its process ends again and again; see `smrcloud logs`".to_owned()),
                Err(error) => Some(error.to_string()),
            };
            if let Some(why) = failure {
                self.task.fail(why);
                return None;
            }
            if self.shared.is_needless.load(Ordering::Relaxed) {
                return Some(program);
            }
        }
        // A thread that has ended has reported why.
        match chunks {
            Some(chunks) => drop(self.state.send(Roots::read(&chunks).map_err(|it| it.to_string()))),
            None => current.swap().export(self.state.clone()),
        }
        None
    }

    pub(super) fn rows(&self) -> u64 {
        self.shared.rows.load(Ordering::Relaxed)
    }

    pub(super) fn into_switched(self) -> (Hosted, Applications, Scheduling) {
        let (hosted, applications) =
            self.shared.switched.get().cloned().expect("the standby has reported that");
        (hosted, applications, self.task.standby.scheduling)
    }
}

impl Task {
    fn replacement(&self) -> Option<Digest> {
        self.program
            .filter(|it| self.standby.plan.process == Process::IsReplaced && *it != self.standby.current)
    }

    fn run(
        &self,
        (applications, current): (&Applications, &Current),
        outlet: Outlet,
        states: &Receiver<Result<Roots, String>>,
        shared: &Weak<Shared>,
    ) -> Result<(), String> {
        let program = self.program.ok_or("its file has not reached this machine")?;
        if self.replacement().is_some() {
            return self.prepare_apart(program, current, states, shared);
        }
        let (genesis, standby) = (&self.runtime.genesis, &self.standby);
        let (name, config) = (genesis.application.as_str(), host_config(genesis, &standby.scheduling));
        let mut next =
            NextProgram::start((applications, name), program, standby, &config, outlet.sink.clone())?;
        let shared = || shared.upgrade().ok_or_else(|| ENDED.to_owned());
        let on_batch =
            |_: &dyn AnyHost, rows| shared().map(|it| _ = it.rows.fetch_add(rows, Ordering::Relaxed));
        let roots = self.make_passes(program, states, || {
            let is_ready = next.has_started() && current.is_matched_by(&*next.host);
            let is_whole = is_ready.then(|| current.with(|host| next.transition.glance(host))).flatten();
            is_whole.map(|is_whole| next.transition.catch_up(&on_batch).map(|()| is_whole)).transpose()
        })?;
        let began = Instant::now();
        prepared::take(&self.runtime.addresses.dir, program)
            .into_iter()
            .for_each(|it| next.transition.offer(it));
        let state = next.transition.take_over(roots, &on_batch)?;
        info!(%program, took = ?began.elapsed(), "the next program has the state");
        shared()?.switched.get_or_init(|| (Hosted::of(next.host.clone(), outlet), next.applications.clone()));
        self.report(StandbyReport::Switched { program, state });
        // Freeing the passes, or a cancelled host, takes time. So it happens here, once the switch is over.
        let _ = states.recv();
        Ok(())
    }

    /// The work of [`Task::run`] for a program that has to replace this process.
    fn prepare_apart(
        &self,
        program: Digest,
        current: &Current,
        states: &Receiver<Result<Roots, String>>,
        shared: &Weak<Shared>,
    ) -> Result<(), String> {
        let (mut preparer, hangup) =
            Preparer::start(program).map_err(|error| format!("it does not start: {error}"))?;
        shared.upgrade().ok_or(ENDED)?.hangup.get_or_init(|| hangup);
        let own = Standby { current: program, ..self.standby.clone() };
        let (needs, mut seen) = (preparer.greet(&self.runtime.addresses.dir, own)?, Stored::default());
        let part_of = |rows: &Stored| needs.part_of(rows).filter(|_| self.standby.plan.migrating.is_online);
        let on_rows = |rows| _ = shared.upgrade().map(|it| it.rows.fetch_add(rows, Ordering::Relaxed));
        let mut preparer = Some(preparer);
        let roots = self.make_passes(program, states, || {
            let glance =
                |host: &dyn AnyHost| host.observe().containers().is_none_or(|it| it.glance(&mut seen));
            let Some(is_whole) = current.with(glance) else { return Ok(None) };
            let (Some(part), Some(running)) = (part_of(&seen), &mut preparer) else {
                (preparer, seen) = (None, Stored::default());
                shared.upgrade().ok_or(ENDED)?.is_needless.store(true, Ordering::Relaxed);
                return Ok(Some(true));
            };
            running.pass(&part, Turn::Early, &on_rows).map(|()| Some(is_whole))
        })?;
        let began = Instant::now();
        if let Some((part, mut preparer)) = roots.into_tables().as_ref().and_then(part_of).zip(preparer) {
            preparer.pass(&part, Turn::Last, &on_rows)?;
        }
        info!(%program, took = ?began.elapsed(), "the next program has prepared the state");
        self.report(StandbyReport::AwaitsProcess(program));
        Ok(())
    }

    /// Repeats `pass` until the last state arrives. A pass returns whether it has seen all rows, or `None` if
    /// it cannot begin yet.
    fn make_passes(
        &self,
        program: Digest,
        states: &Receiver<Result<Roots, String>>,
        mut pass: impl FnMut() -> Result<Option<bool>, String>,
    ) -> Result<Roots, String> {
        let mut passes = Some(Passes::default());
        loop {
            match states.recv_timeout(PAUSE) {
                Ok(roots) => return roots,
                Err(RecvTimeoutError::Disconnected) => return Err(ENDED.to_owned()),
                Err(RecvTimeoutError::Timeout) => {}
            }
            let began = Instant::now();
            let Some(is_whole) = pass()? else { continue };
            if passes.take_if(|passes| passes.has_caught_up(began.elapsed(), is_whole)).is_some() {
                info!(%program, last_pass = ?began.elapsed(), "the next program is ready");
                self.report(StandbyReport::Ready);
            }
        }
    }

    fn fail(&self, why: String) {
        warn!(?why, "the next program fails");
        self.report(StandbyReport::Failed(why));
    }

    fn report(&self, report: StandbyReport) {
        self.runtime.sources.results.put(Event::Standby { turn: self.turn, report });
    }
}
