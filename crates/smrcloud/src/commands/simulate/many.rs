//! Runs of the simulator, for seeds and for scenarios alike, and their common report.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde::Serialize;
use smr_sim::Summary;
use smr_sim::trace::Trace;

use crate::output::{Code, Output, Trouble, Unwritten};

type Outcome = Result<Summary, Found>;

/// Performs the run with this number, and prints its trace.
pub(super) fn run_one(
    number: u64,
    output: Output,
    run: impl FnOnce() -> (Outcome, Trace),
) -> Result<Totals, Unwritten> {
    let (began, mut tally) = (Instant::now(), Tally::default());
    let (outcome, trace) = run();
    trace.lines().iter().try_for_each(|line| output.progress(line))?;
    tally.add(number, outcome);
    Ok(Totals::new(tally, began.elapsed()))
}

/// Performs `count` runs with these numbers on all processor cores. Each thread creates its own runner with
/// `maker`. `of_what` names the runs beside the progress bar.
pub(super) fn run_all<Run: FnMut(u64) -> Outcome>(
    numbers: impl Iterator<Item = u64> + Send,
    count: u64,
    of_what: &str,
    output: Output,
    maker: impl Fn() -> Run + Sync,
) -> Totals {
    let style = format!("{{bar:40}} {{pos}}/{{len}} {of_what}, {{per_sec}}, {{eta}} left");
    let (began, bar) = (Instant::now(), output.bar(Some(count), &style));
    let (numbers, tally) = (Mutex::new(numbers), Mutex::new(Tally::default()));
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                let mut run = maker();
                loop {
                    let next = numbers.lock().unwrap_or_else(PoisonError::into_inner).next();
                    let Some(number) = next else { return };
                    let outcome = run(number);
                    tally.lock().unwrap_or_else(PoisonError::into_inner).add(number, outcome);
                    bar.inc(1);
                }
            });
        }
    });
    bar.finish_and_clear();
    Totals::new(tally.into_inner().unwrap_or_else(PoisonError::into_inner), began.elapsed())
}

/// The outcomes of all threads together.
#[derive(Default)]
struct Tally {
    summary: Summary,
    failures: BTreeMap<u64, Found>,
    runs: u64,
    last: Option<u64>,
}

impl Tally {
    fn add(&mut self, number: u64, outcome: Outcome) {
        (self.runs, self.last) = (self.runs + 1, self.last.max(Some(number)));
        match outcome {
            Ok(summary) => self.summary += summary,
            Err(found) => _ = self.failures.insert(number, found),
        }
    }
}

/// A failed run, and the command that repeats it.
#[derive(Serialize)]
pub(super) struct Found {
    /// What has failed.
    pub(super) failure: String,
    /// The command that repeats the run.
    pub(super) replay: String,
}

/// The results of all runs together.
#[derive(Serialize)]
pub(super) struct Totals {
    #[serde(skip)]
    pub(super) runs: u64,
    /// The highest number of a run.
    #[serde(skip)]
    pub(super) last: Option<u64>,
    /// The runs that have failed.
    pub(super) failures: Vec<Found>,
    /// The simulated time of all runs.
    pub(super) simulated_seconds: f64,
    /// The real time that they took.
    pub(super) wall_seconds: f64,
    /// The steps of the simulator.
    steps: u64,
    /// The slots of all runs.
    slots: u64,
    /// The commands of all runs.
    commands: u64,
    /// The highest view of a run.
    highest_view: u64,
    /// The messages that the network has lost.
    messages_lost: u64,
    /// The messages that replicas have refused.
    messages_refused: u64,
    /// Simulated time in which half of the commands were answered. Accurate to an eighth, like the next one.
    answered_ms_p50: Option<f64>,
    /// The same for 99 % of the commands.
    answered_ms_p99: Option<f64>,
}

impl Totals {
    fn new(Tally { summary, failures, runs, last }: Tally, wall: Duration) -> Totals {
        let ms = |per_mille| summary.answered.quantile(per_mille).map(|us| us as f64 / 1e3);
        Totals {
            runs,
            last,
            failures: failures.into_values().collect(),
            simulated_seconds: Duration::from_micros(summary.simulated_us).as_secs_f64(),
            wall_seconds: wall.as_secs_f64(),
            steps: summary.happened,
            slots: summary.slots,
            commands: summary.commands,
            highest_view: summary.views,
            messages_lost: summary.lost,
            messages_refused: summary.refused,
            answered_ms_p50: ms(500),
            answered_ms_p99: ms(990),
        }
    }

    /// The exit code, or the error if a run has failed. `of_what` names the runs.
    pub(super) fn verdict(&self, of_what: &str) -> Result<ExitCode, Trouble> {
        match self.failures.len() {
            0 => Ok(ExitCode::SUCCESS),
            failed => {
                Err(Trouble::new(format!("{failed} of {} {of_what} failed", self.runs)).code(Code::Wrong))
            }
        }
    }

    /// The report below its first lines.
    pub(super) fn text(&self) -> String {
        let mut lines = vec![format!(
            "{} steps, {} slots, {} commands; highest view {};\n{} messages lost, {} refused.",
            self.steps,
            self.slots,
            self.commands,
            self.highest_view,
            self.messages_lost,
            self.messages_refused,
        )];
        if let (Some(half), Some(most)) = (self.answered_ms_p50, self.answered_ms_p99) {
            lines.push(format!("Answered after {half:.0} ms (p50), {most:.0} ms (p99) of simulated time."));
        }
        for found in &self.failures {
            lines.push(found.failure.clone());
            lines.push(format!("  replay with: {}", found.replay));
        }
        lines.join("\n")
    }
}
