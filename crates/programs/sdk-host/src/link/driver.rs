//! The loop around a [`Dispatcher`]: it starts processes, and carries messages and time.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::mpsc as blocking;
use std::time::Duration;

use smr_exec::host::processes::ProcessReport;
use smr_exec::host::snapshot_reads::Abandoned;
use smr_exec::host::tentative::SlotMode;
use smr_proto::v1::from_host::Memory;
use smr_proto::v1::memory::Outcome;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{FromApplication, Step};
use smr_state::Place;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tracing::warn;

use super::{Poller, Progress, Purpose, Recipe};
use crate::dispatcher::{Answer, Dispatcher, RunId, Unfit};
use crate::limits::{CRASHES_MAX, STOPPED_MAX};
use crate::note::Note;
use crate::process::{Process, STOPPED, is_stopped};

/// Time counts in these periods, so a machine that slept takes no process for silent.
const PERIOD: Duration = Duration::from_millis(100);

/// Longest pause between two processes that answer nothing.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// One command can end this many processes in a row. Further ones point to the application as a whole.
const FRUITLESS_USUAL: u32 = CRASHES_MAX + 1;

#[expect(
    clippy::large_enum_variant,
    reason = "nearly all inputs are turns, and a box would cost each an allocation"
)]
pub(super) enum Input {
    Turn { run: RunId, place: Place, turn: Turn, answer: oneshot::Sender<Result<Progress, Abandoned>> },
    Abort(RunId),
    Mode(SlotMode),
    ReadLimit(Duration),
    Poller(Poller),
    Ask(Memory, blocking::Sender<Outcome>),
    KillAfter(u32),
    Close(Duration, blocking::Sender<bool>),
}

/// What other threads may know of the dispatcher.
pub(super) struct Look {
    pub(super) at: Instant,
    pub(super) computing: BTreeMap<Place, u64>,
    pub(super) process: ProcessReport,
    pub(super) given_up: Option<(Place, bool)>,
    pub(super) trouble: Option<String>,
    pub(super) delay: Duration,
}

pub(super) struct Driver {
    recipe: Recipe,
    dispatcher: Dispatcher,
    inputs: mpsc::UnboundedReceiver<Input>,
    looks: watch::Sender<Look>,
    steps_for: BTreeMap<RunId, oneshot::Sender<Result<Progress, Abandoned>>>,
    memory_for: Option<blocking::Sender<Outcome>>,
    kill_after: Option<u32>,
    poller: Poller,
    /// For how long its process has had work and sent nothing, since the last look for signals.
    silence: Duration,
    /// Whether the link closes if its next process does not start.
    is_optional: bool,
    /// Processes that have ended since the host last got an answer, and why the last one did.
    fruitless: (u32, String),
}

/// Why the driver stops serving a process.
enum Stop {
    Unfit(String),
    StreamEnded,
    Killed,
    Closed(Duration, blocking::Sender<bool>),
    Dropped,
}

impl From<Unfit> for Stop {
    fn from(unfit: Unfit) -> Stop {
        Stop::Unfit(unfit.to_string())
    }
}

impl Driver {
    pub(super) fn new(
        recipe: Recipe,
        inputs: mpsc::UnboundedReceiver<Input>,
    ) -> (Driver, watch::Receiver<Look>) {
        let first = Look {
            at: Instant::now(),
            computing: BTreeMap::new(),
            process: ProcessReport::default(),
            given_up: None,
            trouble: None,
            delay: Duration::ZERO,
        };
        let (looks, looked) = watch::channel(first);
        let driver = Driver {
            dispatcher: Dispatcher::new(recipe.declared.keeper),
            is_optional: recipe.purpose != Purpose::First,
            recipe,
            inputs,
            looks,
            steps_for: BTreeMap::new(),
            memory_for: None,
            kill_after: None,
            poller: Poller::Workers,
            silence: Duration::ZERO,
            fruitless: (0, String::new()),
        };
        (driver, looked)
    }

    pub(super) async fn run(mut self, mut process: Option<Process>) {
        loop {
            let Err(stop) = self.serve(&mut process).await;
            self.dispatcher.on_end();
            self.hand_out();
            self.show(None);
            let why = match (stop, process.take()) {
                (Stop::Unfit(why), None) if self.is_optional => {
                    return warn!(target: "application", %why, "a further process does not start, so the first one does its work");
                }
                (Stop::Unfit(why), _) => why,
                (Stop::StreamEnded, Some(process)) => {
                    process.leave(PERIOD).await.unwrap_or_else(|| "its stream has ended".to_owned())
                }
                (Stop::Killed | Stop::StreamEnded, _) => continue,
                (Stop::Closed(time_limit, answer), Some(process)) => {
                    let _ = answer.send(process.leave(time_limit).await.is_some());
                    return;
                }
                (Stop::Closed(..) | Stop::Dropped, _) => return,
            };
            (self.recipe.on_note)(Note::Restart(&why));
            self.fruitless = (self.fruitless.0.saturating_add(1), why);
        }
    }

    /// Serves one process, which it starts first if there is none.
    async fn serve(&mut self, process: &mut Option<Process>) -> Result<!, Stop> {
        let process = match process {
            Some(process) => process,
            None => process.insert(self.start().await?),
        };
        // Commands of the log depend on it from now on.
        self.is_optional = self.recipe.purpose == Purpose::Reads;
        let mut periods = interval(PERIOD);
        periods.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.kill_if_due()?;
            match self.poller {
                Poller::Workers => self.hand_out(),
                Poller::Link => smr_scheduler::executor::poll_woken(|| self.hand_out()),
            }
            if self.recipe.purpose == Purpose::Reads && self.dispatcher.has_ready_turns() {
                // Tokio runs this task right after the read that woke it. The other reads have to get
                // their turns into the same message.
                tokio::task::yield_now().await;
            }
            if let Ok(input) = self.inputs.try_recv() {
                self.on_inputs(Some(input))?;
                continue;
            }
            while let Some(message) = self.dispatcher.next() {
                process.send(message);
            }
            tokio::select! {
                input = self.inputs.recv() => self.on_inputs(input)?,
                message = process.receive() => self.on_message(message.ok_or(Stop::StreamEnded)?)?,
                _ = periods.tick() => {
                    self.dispatcher.on_time(PERIOD)?;
                    self.check_signals(process)?;
                    self.show((!self.dispatcher.is_repeating()).then(|| process.id()));
                }
            }
        }
    }

    async fn start(&mut self) -> Result<Process, Stop> {
        let Recipe { launch, declared, on_note, .. } = self.recipe.clone();
        let pause = PERIOD.saturating_mul(self.fruitless.0.saturating_sub(FRUITLESS_USUAL).saturating_pow(2));
        let mut started = pin!(async {
            sleep(pause.min(PAUSE_MAX)).await;
            Process::start(&launch, on_note).await
        });
        let mut periods = interval(PERIOD);
        loop {
            tokio::select! {
                started = &mut started => return match started {
                    Ok((process, now)) if now == *declared => Ok(process),
                    Ok(_) => Err(Stop::Unfit("it has other commands or containers than before".to_owned())),
                    Err(error) => Err(Stop::Unfit(error.why)),
                },
                input = self.inputs.recv() => self.on_inputs(input)?,
                _ = periods.tick() => self.show(None),
            }
        }
    }

    /// Takes `first` and all inputs behind it, so that they share a message.
    fn on_inputs(&mut self, first: Option<Input>) -> Result<(), Stop> {
        let mut next = Some(first.ok_or(Stop::Dropped)?);
        while let Some(input) = next {
            match input {
                Input::Turn { run, place, turn, answer } => {
                    self.steps_for.insert(run, answer);
                    self.dispatcher.turn(run, place, turn);
                }
                Input::Abort(run) => self.dispatcher.abort(run),
                Input::Mode(mode) => self.dispatcher.set_mode(mode),
                Input::ReadLimit(limit) => self.dispatcher.limit_reads(limit),
                Input::Poller(poller) => self.poller = poller,
                Input::Ask(question, answer) => {
                    self.memory_for = Some(answer);
                    self.dispatcher.ask(question);
                }
                Input::KillAfter(steps) => self.kill_after = Some(steps),
                Input::Close(time_limit, answer) => return Err(Stop::Closed(time_limit, answer)),
            }
            next = self.inputs.try_recv().ok();
        }
        Ok(())
    }

    fn on_message(&mut self, message: FromApplication) -> Result<(), Stop> {
        self.silence = Duration::ZERO;
        message.previews.into_iter().for_each(|preview| self.on_preview(preview));
        for step in message.steps {
            self.kill_if_due()?;
            self.kill_after = self.kill_after.map(|steps| steps - 1);
            self.dispatcher.on_step(step)?;
        }
        if let Some(memory) = message.memory {
            self.dispatcher.on_memory(memory.outcome.ok_or(Unfit::Unasked)?)?;
        }
        Ok(())
    }

    fn on_preview(&mut self, Step { run, operations, .. }: Step) {
        let run = RunId(run);
        if let Some(to) = self.steps_for.get_mut(&run).filter(|_| self.dispatcher.takes_preview(run)) {
            let (next, rest) = oneshot::channel();
            let _ = std::mem::replace(to, next).send(Ok(Progress::Preview(operations, rest)));
        }
    }

    /// A stopped process is replaced like a killed one, so its commands do not get the blame. A look reads
    /// all of `/proc`, so it comes only once in a while.
    fn check_signals(&mut self, process: &Process) -> Result<(), Stop> {
        self.silence = if self.dispatcher.awaits_answer() { self.silence + PERIOD } else { Duration::ZERO };
        if self.silence < STOPPED_MAX {
            return Ok(());
        }
        self.silence = Duration::ZERO;
        if is_stopped(process.id()) { Err(Stop::Unfit(STOPPED.to_owned())) } else { Ok(()) }
    }

    fn kill_if_due(&mut self) -> Result<(), Stop> {
        self.kill_after.take_if(|steps| *steps == 0).map_or(Ok(()), |_| Err(Stop::Killed))
    }

    /// Passes answers to the host, which may be gone.
    fn hand_out(&mut self) {
        for answer in self.dispatcher.answers() {
            self.fruitless.0 = 0;
            match answer {
                Answer::Step(step) => {
                    _ = self.steps_for.remove(&RunId(step.run)).map(|to| to.send(Ok(Progress::Step(step))));
                }
                Answer::Memory(outcome) => _ = self.memory_for.take().map(|to| to.send(outcome)),
                Answer::GivenUp(run, why) => _ = self.steps_for.remove(&run).map(|to| to.send(Err(why))),
            }
        }
    }

    fn show(&self, id: Option<u32>) {
        let (count, why) = &self.fruitless;
        self.looks.send_replace(Look {
            at: Instant::now(),
            computing: self.dispatcher.computing(),
            process: ProcessReport { id, others: Vec::new(), fatal: self.dispatcher.fatal() },
            given_up: self
                .dispatcher
                .given_up()
                .map(|place| (place.clone(), self.dispatcher.given_up_crashes())),
            delay: self.dispatcher.delay(),
            trouble: (*count > 2 * FRUITLESS_USUAL).then(|| why.clone()),
        });
    }
}
