//! Shows that the checks can fail. Builds the sources with all known bugs of `bugs/`, and switches on one at
//! a time. The simulator or a test must find it.
//!
//! ```text
//!   bugs/*.toml -> target/hunt: sources with all bugs -> runs, and some programs with tests
//!                                                     each must fail with a bug, and pass without it
//! ```

mod bugs;
mod copy;
mod filters;
mod hints;
mod search;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use serde::Serialize;

use crate::{Form, MISUSE, Wanted, What, root};
use bugs::{Bug, Misfit};
use hints::{HINTS, Hints};
use search::{Found, Ground, Programs, Search, TIME_MAX};

/// Number of searches whose seconds are printed.
const SLOWEST: usize = 5;

/// Reasons why the search cannot run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Trouble {
    #[error("{path}: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error("{path}: {error}")]
    Toml { path: PathBuf, error: toml::de::Error },
    #[error("{0}. The source has changed: change the edit in `bugs/` with it.")]
    Misfit(#[from] Misfit),
    #[error("{0}the sources do not compile with the known bugs in them; they are in target/hunt")]
    Build(String),
    #[error("a program does not start: {0}")]
    Start(io::Error),
    #[error("there is no program {0}, which a bug in `bugs/` names")]
    NoProgram(String),
    #[error("`{0}`, which a bug in `bugs/` names, matches no test")]
    NoTest(String),
    #[error("{said}`{tests}` fails without a bug")]
    Fails { tests: String, said: String },
    #[error("`{0}` was killed after {TIME_MAX:?}; give the test or the run a limit of its own")]
    Hangs(String),
    #[error("a line of {HINTS} does not end with the number of a run; delete it: {0}")]
    Hint(String),
}

/// The result of one search.
#[derive(Debug, Serialize)]
struct Outcome<'a> {
    bug: &'a str,
    what: &'a str,
    source: &'a str,
    looked_for_in: String,
    found: Option<Found>,
    seconds: f64,
}

pub(crate) fn run(wanted: &Wanted) -> ExitCode {
    hunt(wanted).unwrap_or_else(|trouble| {
        eprintln!("{trouble}");
        ExitCode::FAILURE
    })
}

fn hunt(wanted: &Wanted) -> Result<ExitCode, Trouble> {
    let bugs = Bug::all(&root())?;
    let mut searches = Search::all(&bugs);
    searches.retain(|search| search.bug.name.contains(&wanted.only));
    if wanted.what == What::Names {
        searches.iter().for_each(|Search { bug, ground }| println!("{}: {ground}", bug.name));
        return Ok(ExitCode::SUCCESS);
    }
    if searches.is_empty() {
        eprintln!("no known bug has \"{}\" in its name; --list names them", wanted.only);
        return Ok(ExitCode::from(MISUSE));
    }
    let outcomes = search_all(&searches, &bugs)?;
    match wanted.form {
        Form::Words => print_table(&outcomes),
        Form::Json => println!("{}", serde_json::to_string_pretty(&outcomes).expect("plain data")),
    }
    eprintln!("{}", summary(&outcomes));
    let all = outcomes.iter().all(|outcome| outcome.found.is_some());
    Ok(if all { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the outcomes in the order of the searches.
fn search_all<'a>(searches: &[Search<'a>], bugs: &[Bug]) -> Result<Vec<Outcome<'a>>, Trouble> {
    let hints = Hints::read(&root())?;
    let (programs, build) = timed(|| copy::build(bugs, searches));
    let programs = programs?;
    let (checked, check) = timed(|| check_tests(searches, &programs));
    checked?;
    let (outcomes, search) = timed(|| on_all_cores(searches, |search| look(search, &programs, &hints)));
    let outcomes: Vec<Outcome<'a>> = outcomes.into_iter().collect::<Result<_, _>>()?;
    eprintln!(
        "\n{build:5.0} s  build\n{check:5.0} s  tests without a bug\n{search:5.0} s  searches; the slowest:"
    );
    print_slowest(&outcomes);
    update_hints(&hints, &outcomes, bugs)?;
    Ok(outcomes)
}

fn check_tests(searches: &[Search<'_>], programs: &Programs) -> Result<(), Trouble> {
    let grounds = searches.iter().map(|search| search.ground);
    let tests: BTreeSet<Ground<'_>> = grounds.filter(|ground| !matches!(ground, Ground::Runs(_))).collect();
    let tests: Vec<Ground<'_>> = tests.into_iter().collect();
    on_all_cores(&tests, |test| test.check(programs)).into_iter().collect()
}

/// Looks for a bug, and prints the result at once.
fn look<'a>(search: &Search<'a>, programs: &Programs, hints: &Hints) -> Result<Outcome<'a>, Trouble> {
    let Search { bug: Bug { name, what, source, .. }, ground } = search;
    let (found, seconds) = timed(|| search.go(programs, hints.of(search)));
    let outcome =
        Outcome { bug: name, what, source, looked_for_in: ground.to_string(), found: found?, seconds };
    eprintln!("{search}: {}", outcome.in_words());
    Ok(outcome)
}

/// With `RECORD`, stores the runs that showed the bugs. Otherwise reports if they are not the stored ones.
fn update_hints(hints: &Hints, outcomes: &[Outcome<'_>], bugs: &[Bug]) -> Result<(), Trouble> {
    let run = |search: &Search<'_>| {
        let name = (search.bug.name.as_str(), search.ground.to_string());
        let outcome =
            outcomes.iter().find(|outcome| outcome.bug == name.0 && outcome.looked_for_in == name.1);
        outcome.and_then(|outcome| outcome.found.as_ref()?.run).unwrap_or_else(|| hints.of(search))
    };
    let current: Hints = Search::all(bugs).into_iter().map(|search| (search, run(&search))).collect();
    if std::env::var_os("RECORD").is_some() {
        return current.write(&root());
    }
    if current != *hints {
        eprintln!("{HINTS} is stale, which costs time; type `RECORD=1 cargo xtask hunt`");
    }
    Ok(())
}

/// The result of `work`, and its seconds.
fn timed<R>(work: impl FnOnce() -> R) -> (R, f64) {
    let start = Instant::now();
    (work(), start.elapsed().as_secs_f64())
}

fn print_slowest(outcomes: &[Outcome<'_>]) {
    let mut slowest: Vec<&Outcome<'_>> = outcomes.iter().collect();
    slowest.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
    for Outcome { bug, looked_for_in, seconds, .. } in slowest.into_iter().take(SLOWEST) {
        eprintln!("{seconds:5.1} s    {bug}, {looked_for_in}");
    }
}

impl Outcome<'_> {
    fn in_words(&self) -> String {
        self.found.as_ref().map_or_else(|| "NOT FOUND".to_owned(), Found::to_string)
    }
}

fn print_table(outcomes: &[Outcome<'_>]) {
    println!("| bug | looked for in | found |\n| --- | --- | --- |");
    for outcome in outcomes {
        println!("| {} | {} | {} |", outcome.bug, outcome.looked_for_in, outcome.in_words());
    }
}

/// The number of bugs found, and the median number of runs.
fn summary(outcomes: &[Outcome<'_>]) -> String {
    let found: Vec<&Found> = outcomes.iter().filter_map(|outcome| outcome.found.as_ref()).collect();
    let mut runs: Vec<u64> = found.iter().filter_map(|found| found.run).collect();
    runs.sort_unstable();
    let median = runs.get(runs.len() / 2).map(|run| format!(", median {run} runs")).unwrap_or_default();
    format!("{} of {} found{median}", found.len(), outcomes.len())
}

/// Processes all items on all processor cores. Returns the results in the order of the items.
fn on_all_cores<T: Sync, R: Send>(work: &[T], act: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let (next, done) = (Mutex::new(work.iter().enumerate()), Mutex::new(Vec::new()));
    let take = || next.lock().unwrap_or_else(PoisonError::into_inner).next();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while let Some((place, piece)) = take() {
                    let result = act(piece);
                    done.lock().unwrap_or_else(PoisonError::into_inner).push((place, result));
                }
            });
        }
    });
    let mut done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
    done.sort_by_key(|(place, _)| *place);
    done.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `.ci/full` calls this test in place of the command, because it is built with the others.
    #[test]
    #[ignore = "takes minutes; .ci/full runs it"]
    fn extended_every_known_bug_is_found() {
        assert_found(|ground| !matches!(ground, Ground::Drill(_)));
    }

    #[test]
    #[ignore = "runs real services for minutes; .ci/full runs it"]
    fn extended_the_life_drill_finds_its_known_bugs() {
        assert_found(|ground| matches!(ground, Ground::Drill(_)));
    }

    fn assert_found(is_chosen: impl Fn(Ground<'_>) -> bool) {
        let bugs = Bug::all(&root()).unwrap();
        let mut searches = Search::all(&bugs);
        searches.retain(|search| is_chosen(search.ground));
        assert!(!searches.is_empty());
        let outcomes = search_all(&searches, &bugs).unwrap_or_else(|trouble| panic!("{trouble}"));
        println!("{}", summary(&outcomes));
        let missed: Vec<_> = outcomes.iter().filter(|outcome| outcome.found.is_none()).collect();
        assert!(missed.is_empty(), "{missed:#?}");
    }
}
