//! The way from the tasks of one host to the process, whichever process that is by now.

mod driver;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc as blocking};
use std::time::Duration;

use smr_exec::host::processes::ProcessReport;
use smr_exec::host::snapshot_reads::Abandoned;
use smr_exec::host::tentative::SlotMode;
use smr_proto::v1::from_host::Memory;
use smr_proto::v1::memory::Outcome;
use smr_proto::v1::start::Handler;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Operation, Step};
use smr_state::Place;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};

use crate::declaration::Declared;
use crate::dispatcher::RunId;
use crate::limits::ANSWER_TIMEOUT;
use crate::note::OnNote;
use crate::process::{Launch, Process};
use crate::rules::Secret;
use driver::{Driver, Input, Look};

/// A look that is older counts no command as computing: the driver may have stood still, not the command.
const LOOK_AGE_MAX: Duration = Duration::from_secs(1);

/// All that is needed to start further processes of an application.
#[derive(Clone, Debug)]
pub(crate) struct Recipe {
    pub(crate) launch: Launch,
    pub(crate) declared: Arc<Declared>,
    pub(crate) on_note: OnNote,
    pub(crate) purpose: Purpose,
}

/// The work of a link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// Commands of the log, migrations and snapshots.
    First,
    /// Further commands of the log.
    Commands,
    /// Reads on a snapshot.
    Reads,
}

/// The thread that continues a command of the log after a step of the process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Poller {
    Workers,
    /// It saves two changes of threads for each turn. One thread keeps up with one process.
    Link,
}

/// What decides whether a link gets the next run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    pub(crate) is_up: bool,
    pub(crate) open_runs: usize,
    /// See [`crate::dispatcher::Dispatcher::delay`].
    pub(crate) delay: Duration,
}

type Answered = oneshot::Receiver<Result<Progress, Abandoned>>;

/// The connection of a host to its processes.
pub struct Link {
    /// Each open run has at most one input in it.
    inputs: mpsc::UnboundedSender<Input>,
    looks: watch::Receiver<Look>,
    runs: AtomicU64,
    open_runs: AtomicUsize,
    secret: Option<Secret>,
}

impl Link {
    /// A link that begins with `process`, or starts one.
    pub(crate) fn start(runtime: &Handle, recipe: Recipe, process: Option<Process>) -> Link {
        let (inputs, received) = mpsc::unbounded_channel();
        let secret = recipe.launch.secret;
        let (driver, looks) = Driver::new(recipe, received);
        runtime.spawn(driver.run(process));
        Link { inputs, looks, runs: AtomicU64::new(1), open_runs: AtomicUsize::new(0), secret }
    }

    pub(crate) fn open(&self, place: Place) -> RemoteRun<'_> {
        self.open_runs.fetch_add(1, Ordering::Relaxed);
        RemoteRun { link: self, id: RunId(self.runs.fetch_add(1, Ordering::Relaxed)), place, waits: false }
    }

    /// Blocks until the process has taken a snapshot or restored one.
    pub(crate) fn ask(&self, question: Memory) -> Outcome {
        let (answer, answered) = blocking::channel();
        self.send(Input::Ask(question, answer));
        // A process may have to start first.
        let time_limit = 2 * ANSWER_TIMEOUT;
        answered.recv_timeout(time_limit).unwrap_or_else(|_| {
            // A late answer would be taken for that to the next question.
            self.close(Duration::ZERO);
            Outcome::Failure(format!(
                "no process has answered within {time_limit:?}; start the replica again"
            ))
        })
    }

    /// See [`crate::dispatcher::Dispatcher::computing`].
    pub(crate) fn computing(&self) -> BTreeMap<Place, u64> {
        let look = self.looks.borrow();
        if look.at.elapsed() < LOOK_AGE_MAX { look.computing.clone() } else { BTreeMap::new() }
    }

    pub(crate) fn process(&self) -> ProcessReport {
        self.looks.borrow().process.clone()
    }

    pub(crate) fn load(&self) -> Load {
        let look = self.looks.borrow();
        Load {
            is_up: look.process.id.is_some(),
            open_runs: self.open_runs.load(Ordering::Relaxed),
            delay: look.delay,
        }
    }

    /// `None` while it has or awaits a process.
    pub(crate) fn closed_for(&self) -> Option<Duration> {
        self.inputs.is_closed().then(|| self.looks.borrow().at.elapsed())
    }

    pub(crate) fn set_poller(&self, poller: Poller) {
        self.send(Input::Poller(poller));
    }

    pub(crate) fn limit_reads(&self, limit: Duration) {
        self.send(Input::ReadLimit(limit));
    }

    pub(crate) fn set_mode(&self, mode: SlotMode) {
        self.send(Input::Mode(mode));
    }

    /// The first command that will never end, and whether it ends each process. Otherwise it hangs.
    pub fn given_up(&self) -> Option<(Place, bool)> {
        self.looks.borrow().given_up.clone()
    }

    /// Why the last processes ended, if several in a row answered nothing.
    pub fn trouble(&self) -> Option<String> {
        self.looks.borrow().trouble.clone()
    }

    /// Kills the process after this many further steps, as `smrcloud try` does.
    pub fn kill_after(&self, steps: u32) {
        self.send(Input::KillAfter(steps));
    }

    /// Ends the process for good. The result indicates whether it ended by itself within `time_limit`.
    pub fn close(&self, time_limit: Duration) -> blocking::Receiver<bool> {
        let (answer, answered) = blocking::channel();
        self.send(Input::Close(time_limit, answer));
        answered
    }

    fn send(&self, input: Input) {
        // It fails once the link is closed.
        let _ = self.inputs.send(input);
    }
}

/// The part of a run that is in the process. Dropping it before its end aborts it.
pub(crate) struct RemoteRun<'a> {
    link: &'a Link,
    id: RunId,
    place: Place,
    /// Whether it waits for a result.
    waits: bool,
}

impl RemoteRun<'_> {
    pub(crate) fn send(&mut self, mut turn: Turn) -> Answered {
        if let (Turn::Start(start), Some(secret)) = (&mut turn, self.link.secret) {
            start.seed = secret.mixed_into(&start.seed);
            if let Some(Handler::Batch(batch)) = &mut start.handler
                && !batch.row_seed.is_empty()
            {
                batch.row_seed = secret.mixed_into(&batch.row_seed);
            }
        }
        let (answer, answered) = oneshot::channel();
        self.waits = false;
        self.link.send(Input::Turn { run: self.id, place: self.place.clone(), turn, answer });
        answered
    }

    pub(crate) async fn progress(&mut self, answer: Answered) -> Progress {
        // A closed link is local, so it must not give the command a result.
        let Ok(progress) = self.unless_given_up(answer).await else { return std::future::pending().await };
        progress
    }

    /// A whole turn of a run that is no command of the log. It keeps no other one waiting, so previews are of
    /// no use. Fails if the link is closed, or has given up the run.
    pub(crate) async fn step(&mut self, turn: Turn) -> Result<Step, Abandoned> {
        let mut answer = self.send(turn);
        loop {
            match self.unless_given_up(answer).await? {
                Progress::Step(step) => return Ok(step),
                Progress::Preview(_, rest) => answer = rest,
            }
        }
    }

    async fn unless_given_up(&mut self, answer: Answered) -> Result<Progress, Abandoned> {
        let progress = answer.await.map_err(|_| Abandoned::Interrupted)??;
        self.waits = matches!(progress, Progress::Step(Step { end: None, .. }));
        Ok(progress)
    }
}

/// What a run has done with its turn.
pub(crate) enum Progress {
    /// The first operations of its step. The rest follows.
    Preview(Vec<Operation>, Answered),
    Step(Step),
}

impl Drop for RemoteRun<'_> {
    fn drop(&mut self) {
        self.link.open_runs.fetch_sub(1, Ordering::Relaxed);
        if self.waits {
            self.link.send(Input::Abort(self.id));
        }
    }
}
