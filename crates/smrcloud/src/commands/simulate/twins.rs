//! `smrcloud simulate --twins`: runs scenarios in which one replica exists twice. A number repeats its
//! scenario.

use std::process::ExitCode;

use clap::Args;
use clap::builder::{RangedU64ValueParser, TypedValueParser};
use serde::Serialize;
use smr_sim::trace::Trace;
use smr_sim::twins::{Failure, ROUNDS_MAX, Space, Twins};

use super::many::{Found, Totals, run_all, run_one};
use super::number;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(super) struct Arguments {
    /// Run scenarios of pbft in which two machines have the keys of one replica, with all ways to separate
    /// them from the others. --seeds and --from then count scenarios.
    #[arg(long, conflicts_with_all = ["seed", "misdeed"])]
    pub(super) twins: bool,
    /// Number of views with a partition of their own.
    #[arg(long, default_value = "2", value_parser = rounds(), requires = "twins")]
    rounds: usize,
    /// Run this scenario alone and print what happens.
    #[arg(long, value_parser = number, requires = "twins", group = "one")]
    scenario: Option<u64>,
}

#[derive(Serialize)]
struct Report {
    /// The views with a partition of their own.
    rounds: usize,
    /// The number of scenarios that were run.
    scenarios: u64,
    /// The number of scenarios that differ in more than names.
    canonical: u64,
    /// The share of those that was run, from 0 to 1.
    share: f64,
    /// The number of all scenarios.
    numbers: u64,
    /// Number of the scenario at which the next run should start.
    next: u64,
    /// The speed of this run.
    scenarios_per_hour: f64,
    #[serde(flatten)]
    totals: Totals,
}

impl Arguments {
    /// Runs `scenarios` scenarios from number `from` on, or only the one that was given, up to step `until`.
    pub(super) fn run(
        &self,
        from: u64,
        scenarios: u64,
        until: u64,
        output: Output,
    ) -> Result<ExitCode, Trouble> {
        let space = Space::new(self.rounds);
        let first = self.scenario.unwrap_or(from);
        if first >= space.size() {
            let last = space.size() - 1;
            return Err(Trouble::new(format!("there is no scenario {first} of {} rounds", self.rounds))
                .help(format!("their numbers are 0 to {last}")));
        }
        let totals = match self.scenario {
            Some(number) => {
                output.progress(&space.scenario(number).to_string())?;
                run_one(number, output, || {
                    let (result, trace) = Twins::new(self.rounds).run_until(number, until, Trace::on());
                    (result.map_err(|failure| found(&failure)), trace)
                })?
            }
            None => {
                let numbers = space.from(from).take(usize::try_from(scenarios).unwrap_or(usize::MAX));
                run_all(numbers, scenarios, "scenarios", output, || {
                    let twins = Twins::new(self.rounds);
                    move |number| twins.run(number).map_err(|failure| found(&failure))
                })
            }
        };
        let (scenarios, canonical) = (totals.runs, space.canonical());
        let report = Report {
            rounds: space.rounds(),
            scenarios,
            canonical,
            share: scenarios as f64 / canonical as f64,
            numbers: space.size(),
            next: totals.last.map_or(from, |last| last + 1),
            scenarios_per_hour: scenarios as f64 / totals.wall_seconds.max(1e-9) * 3600.0,
            totals,
        };
        output.result(&report, text)?;
        report.totals.verdict("scenarios")
    }
}

fn found(failure: &Failure) -> Found {
    Found { failure: failure.to_string(), replay: failure.replay() }
}

fn text(report: &Report) -> String {
    let totals = &report.totals;
    format!(
        "{} scenarios of {} rounds, {} failures, in {:.1} s ({:.0} an hour).\n{:.3} % of the {} that differ in more than \
         names,\nof {} in all; continue with --from {}.\n{}",
        report.scenarios,
        report.rounds,
        totals.failures.len(),
        totals.wall_seconds,
        report.scenarios_per_hour,
        report.share * 100.0,
        report.canonical,
        report.numbers,
        report.next,
        totals.text(),
    )
}

fn rounds() -> impl TypedValueParser<Value = usize> {
    let range = RangedU64ValueParser::<u64>::new().range(1..=ROUNDS_MAX as u64);
    range.map(|rounds| usize::try_from(rounds).expect("few"))
}
