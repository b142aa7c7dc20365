//! Looks for a run that fails with the known bug in `KNOWN_BUG`, and passes without it.
//!
//! ```text
//! runs pbft [--misdeed NAME] [--disk] [--atomic | --bank | --pairings]   as `smrcloud simulate`
//! runs pbft [--misdeed NAME] --released                                  some clients need the service key
//! runs pbft [--disk] --confirm | --mistakes                              under the setting `confirm`
//! runs twins                                                             one replica is two machines
//! runs store                                                             the store on simulated disks
//! ```
//!
//! `cargo xtask hunt` builds and calls this program. The last two arguments are one of these:
//!
//! - `--first RUN` tries this run before the others. The output is the number of the run that shows the bug,
//!   and the message of the check.
//! - `--seed SEED` runs only this seed. The exit code is the result.

#[allow(dead_code, reason = "tests use the rest of it")]
#[path = "../crates/tools/sim/tests/store/campaign/mod.rs"]
mod store;

use std::process::{Command, ExitCode};

use smr_consensus::ProtocolName;
use smr_sim::clients::Kind;
use smr_sim::mistakes::Mistakes;
use smr_sim::threshold::Scheme;
use smr_sim::trace::Trace;
use smr_sim::twins::Twins;
use smr_sim::world::Setting;
use smr_sim::{Campaign, Misdeed};

/// Runs in which a bug must be found.
const RUNS_MAX: u64 = 500;

/// Most events of a run. A run without a bug has at most a tenth of them.
const STEPS_MAX: u64 = 4_000_000;

/// The same for twins, whose runs are shorter.
const TWINS_STEPS_MAX: u64 = 300_000;

/// The kind of run.
enum Ground {
    /// Whole services, for the seeds that the function accepts.
    Services(Campaign, fn(&Setting) -> bool),
    Mistakes(Mistakes),
    Twins(Twins),
    Store,
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [words @ .., option, number] = &words[..] else { panic!("too few arguments: {words:?}") };
    let (ground, number) = (read(words), number.parse().expect("a number as the last argument"));
    match option.as_str() {
        "--first" => search(&ground, words, number),
        "--seed" if ground.violation(number).is_none() => ExitCode::SUCCESS,
        "--seed" => ExitCode::FAILURE,
        other => panic!("there is no option {other}"),
    }
}

fn search(ground: &Ground, words: &[String], first: u64) -> ExitCode {
    let runs = || (1..=RUNS_MAX).zip(ground.seeds());
    let hinted = runs().find(|(run, _)| *run == first);
    for (run, seed) in hinted.into_iter().chain(runs().filter(|(run, _)| *run != first)) {
        if let Some(said) = ground.violation(seed)
            && holds_without(words, seed)
        {
            println!("{run} {said}");
            return ExitCode::SUCCESS;
        }
    }
    ExitCode::FAILURE
}

/// The runs that the arguments select.
fn read(words: &[String]) -> Ground {
    let (what, options) = words.split_first().expect("what to run");
    match what.as_str() {
        "twins" => return Ground::Twins(Twins::new(2)),
        "store" => return Ground::Store,
        _ => {}
    }
    let protocol: ProtocolName = what.parse().unwrap_or_else(|error| panic!("{what}: {error}"));
    let (mut misdeed, mut is_on_disk, mut is_atomic) = (None, false, false);
    let mut is_wanted: fn(&Setting) -> bool = |_| true;
    let (mut confirms, mut has_mistakes) = (false, false);
    let mut options = options.iter();
    while let Some(option) = options.next() {
        let mut value = || options.next().expect("an option with a value");
        match option.as_str() {
            "--misdeed" => {
                let (name, known) = (value(), Misdeed::within(protocol.profile().model));
                misdeed = Some(*known.iter().find(|known| known.name() == name).expect("a misdeed"));
            }
            "--disk" => is_on_disk = true,
            "--atomic" => is_atomic = true,
            "--confirm" => confirms = true,
            "--mistakes" => has_mistakes = true,
            "--bank" => is_wanted = |setting| setting.application == "bank",
            "--released" => is_wanted = |setting| setting.client_kinds.contains(&Kind::Released),
            "--pairings" => is_wanted = |setting| setting.scheme == Scheme::Real,
            other => panic!("there is no option {other}"),
        }
    }
    let campaign = Campaign::new(protocol, 1, misdeed);
    let campaign = if is_on_disk { campaign.on_disk() } else { campaign };
    if has_mistakes {
        return Ground::Mistakes(Mistakes::new(campaign));
    }
    let campaign = if confirms { campaign.confirming() } else { campaign };
    Ground::Services(if is_atomic { campaign.atomic() } else { campaign }, is_wanted)
}

impl Ground {
    fn seeds(&self) -> Box<dyn Iterator<Item = u64> + '_> {
        match self {
            Ground::Services(campaign, is_wanted) => {
                Box::new((1..).filter(|seed| is_wanted(&campaign.setting(*seed))))
            }
            Ground::Twins(twins) => Box::new(twins.space().from(0)),
            Ground::Mistakes(_) | Ground::Store => Box::new(1..),
        }
    }

    /// The violation in a run, if there is one.
    fn violation(&self, seed: u64) -> Option<String> {
        match self {
            Ground::Services(campaign, _) => {
                let (result, _) = campaign.run_until(seed, STEPS_MAX, Trace::off());
                result.err().map(|failure| failure.violation.to_string())
            }
            Ground::Twins(twins) => {
                let (result, _) = twins.run_until(seed, TWINS_STEPS_MAX, Trace::off());
                result.err().map(|failure| failure.violation.to_string())
            }
            Ground::Mistakes(mistakes) => {
                mistakes.run(seed, Trace::off()).0.err().map(|failure| failure.violation.to_string())
            }
            Ground::Store => store::run(seed).err().map(|failure| failure.what),
        }
    }
}

/// Whether the run passes in a process without the bug.
fn holds_without(words: &[String], seed: u64) -> bool {
    let mut program = Command::new(std::env::current_exe().expect("it runs"));
    program.args(words).args(["--seed", &seed.to_string()]).env_remove("KNOWN_BUG");
    program.status().expect("it runs once more").success()
}
