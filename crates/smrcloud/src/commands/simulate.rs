//! `smrcloud simulate`: runs whole replicas in the simulator. A seed repeats its run.

mod many;
mod twins;

use std::path::Path;
use std::process::ExitCode;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use serde::Serialize;
use smr_consensus::ProtocolName;
use smr_consensus::registry::PROTOCOLS;
use smr_sim::adversary::MISDEEDS;
use smr_sim::trace::Trace;
use smr_sim::{Campaign, Failure, Misdeed, Regions};
use smr_text::untrusted::one_line;

use self::many::{Found, Totals, run_all, run_one};
use crate::input;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Simulate {
    /// The protocol.
    #[arg(default_value = "pbft", value_parser = protocols())]
    protocol: ProtocolName,
    /// How many replicas may fail or lie (f).
    #[arg(long, default_value_t = 1)]
    faults: u16,
    /// Number of seeds to run, each to its end.
    #[arg(long, default_value_t = 200, conflicts_with = "seed")]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1, value_parser = number, conflicts_with = "seed")]
    from: u64,
    /// Run this seed alone and print what happens.
    #[arg(long, value_parser = number, group = "one")]
    seed: Option<u64>,
    /// Stop it after so many steps.
    #[arg(long, requires = "one")]
    until: Option<u64>,
    /// The misbehaviour of faulty replicas; drawn from the seed if not given.
    #[arg(long, value_parser = misdeeds())]
    misdeed: Option<Misdeed>,
    /// Latencies between hosts: `five-regions`, or a file with a line for each region, with its name and the
    /// round-trip times in ms to all regions. Replicas then use the time-outs of production.
    #[arg(long, value_name = "TABLE", conflicts_with = "twins")]
    latency: Option<String>,
    /// Where replicas store their votes and state. With `disk`, any number of them may crash and restart.
    #[arg(long, value_enum, default_value_t = Durability::Memory, conflicts_with = "twins")]
    durability: Durability,
    /// Run 32 clients of an atomic application, which transfer between five accounts.
    #[arg(long, conflicts_with = "twins")]
    atomic: bool,
    #[command(flatten)]
    twins: twins::Arguments,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Durability {
    /// Only in memory.
    Memory,
    Disk,
}

impl Simulate {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let profile = self.protocol.profile();
        if self.faults > profile.faults_max {
            let most = profile.faults_max;
            return Err(Trouble::new(format!("{} serves at most {most} faults", self.protocol)).help(
                if most == 0 { "say --faults 0".to_owned() } else { format!("say --faults {most} or less") },
            ));
        }
        if let Some(misdeed) =
            self.misdeed.filter(|misdeed| !Misdeed::within(profile.model).contains(misdeed))
        {
            return Err(Trouble::new(format!(
                "{} does not survive replicas that {}",
                self.protocol,
                misdeed.name()
            ))
            .help("its machines may only stop; leave --misdeed out, or name another protocol"));
        }
        let until = self.until.unwrap_or(u64::MAX);
        if self.twins.twins {
            if self.protocol != ProtocolName::Pbft || self.faults != 1 {
                return Err(Trouble::new("--twins is there for pbft with one fault only")
                    .help("say `smrcloud simulate pbft --twins`, or leave --twins out"));
            }
            return self.twins.run(self.from, self.seeds, until, output);
        }
        let regions =
            self.latency.as_deref().map(|table| regions(table).map(|read| (table, read))).transpose()?;
        let campaign = || {
            let in_memory = Campaign::new(self.protocol, self.faults, self.misdeed);
            let in_memory = if self.atomic { in_memory.atomic() } else { in_memory };
            let of_one_building = match self.durability {
                Durability::Memory => in_memory,
                Durability::Disk => in_memory.on_disk(),
            };
            match &regions {
                Some((table, regions)) => of_one_building.across(table, regions.clone()),
                None => of_one_building,
            }
        };
        let totals = match self.seed {
            Some(seed) => run_one(seed, output, || {
                let campaign = campaign();
                let (result, trace) = campaign.run_until(seed, until, Trace::on());
                (result.map_err(|failure| found(&campaign, &failure)), trace)
            })?,
            None => {
                let seeds = (0..self.seeds).map(|index| self.from.wrapping_add(index));
                run_all(seeds, self.seeds, "seeds", output, || {
                    let campaign = campaign();
                    move |seed| campaign.run(seed).map_err(|failure| found(&campaign, &failure))
                })
            }
        };
        let report = Report { seeds: totals.runs, totals };
        output.result(&report, text)?;
        report.totals.verdict("seeds")
    }
}

#[derive(Serialize)]
struct Report {
    /// The number of seeds that were run.
    seeds: u64,
    #[serde(flatten)]
    totals: Totals,
}

fn found(campaign: &Campaign, failure: &Failure) -> Found {
    Found { failure: failure.to_string(), replay: campaign.replay(failure) }
}

fn text(report: &Report) -> String {
    let Report { seeds, totals } = report;
    format!(
        "{seeds} seeds, {} failures.\n{:.0} s of simulated time in {:.1} s ({:.0} times as fast).\n{}",
        totals.failures.len(),
        totals.simulated_seconds,
        totals.wall_seconds,
        totals.simulated_seconds / totals.wall_seconds.max(1e-9),
        totals.text(),
    )
}

/// A decimal number, or a hexadecimal one after 0x.
fn number(text: &str) -> Result<u64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    parsed.map_err(|_| "a number such as 17 or 0x1f is wanted".to_string())
}

const TABLE_BYTES_MAX: usize = 64 << 10;

/// The table of latencies with this name, or from this file.
fn regions(table: &str) -> Result<Regions, Trouble> {
    if table == "five-regions" {
        return Ok(Regions::five());
    }
    let text = input::text(Path::new(table), TABLE_BYTES_MAX).map_err(|error| {
        Trouble::new(format!("cannot read the table of latencies {error}"))
            .help("name a file, or say --latency five-regions")
    })?;
    Regions::parse(&text).map_err(|error| Trouble::new(format!("{table}: {}", one_line(&error.to_string()))))
}

/// Accepts the names of all protocols, which the help lists.
fn protocols() -> impl TypedValueParser<Value = ProtocolName> {
    let names = PROTOCOLS.iter().map(|protocol| protocol.profile().name);
    PossibleValuesParser::new(names)
        .map(|name| name.parse().expect("the parser lets only their names through"))
}

/// Accepts the names of all faults, which the help lists.
fn misdeeds() -> impl TypedValueParser<Value = Misdeed> {
    let names = MISDEEDS.iter().map(|misdeed| misdeed.name());
    PossibleValuesParser::new(names).map(|name| {
        let known = MISDEEDS.iter().copied().find(|misdeed| misdeed.name() == name);
        known.expect("the parser lets only their names through")
    })
}
