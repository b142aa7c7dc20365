//! Measures services on this machine, and writes the results into `docs/reference/benchmarks.md`.
//!
//! ```text
//!   release build -> for each section: up -> load -> rounds -> down -> medians -> table and plot -> page
//! ```
//!
//! A peer is another system that does the same work. It is loaded in each round after ours, so that both meet
//! the same machine.

mod comparison;
mod figures;
mod machine;
mod numbers;
mod page;
mod peer;
mod plot;
mod section;
mod service;
mod table;

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};

use serde_json::Value;

use crate::process::{Trouble, cargo, output};
use crate::{Form, MISUSE, Wanted, What, target};
use section::SECTIONS;
use service::Case;
use table::Table;

/// The options that only `bench` has.
#[derive(Debug)]
pub(crate) struct Options {
    /// Names of known systems, or programs that load other ones.
    peers: Vec<String>,
    /// The `smrcloud` to measure in place of a release build.
    program: Option<PathBuf>,
    /// The length of a round.
    seconds: u32,
    rounds: u32,
    /// The size of the largest state.
    records: u32,
}

impl Default for Options {
    fn default() -> Options {
        Options { peers: Vec::new(), program: None, seconds: 2, rounds: 3, records: 1_000_000 }
    }
}

impl Options {
    /// Takes an option of the command line. `None` if it is unknown or its value is wrong.
    pub(crate) fn set(&mut self, option: &str, value: &str) -> Option<()> {
        let number = value.parse().ok().map(NonZeroU32::get);
        match option {
            "--peer" => self.peers.push(value.to_owned()),
            "--program" => self.program = Some(std::path::absolute(value).ok()?),
            "--seconds" => self.seconds = number.filter(|seconds| *seconds <= 3600)?,
            "--rounds" => self.rounds = number?,
            "--records" => self.records = number?,
            _ => return None,
        }
        Some(())
    }

    fn program(&self) -> PathBuf {
        self.program.clone().unwrap_or_else(|| target().join("release/smrcloud"))
    }

    fn each_round<T>(&self, mut round: impl FnMut() -> Result<T, Trouble>) -> Result<Vec<T>, Trouble> {
        (0..self.rounds).map(|_| round()).collect()
    }

    /// How the figures of a table were taken.
    fn method(&self) -> String {
        match self.rounds {
            1 => format!("One round of {} s", self.seconds),
            rounds => format!("Medians of {rounds} rounds of {} s", self.seconds),
        }
    }
}

/// A measurement whose failure does not prevent the next one.
enum Job {
    Section(&'static section::Section),
    /// Some rows of the section on protocols. They are only printed.
    Services(Vec<Case>),
    Comparison(Vec<Case>),
}

impl Job {
    fn selected(wanted: &Wanted) -> Vec<Job> {
        let (only, peers) = (&wanted.only, &wanted.bench.peers);
        let cases: Vec<Case> = Case::all().filter(|case| case.name().contains(only)).collect();
        let cases = (!cases.is_empty()).then_some(cases);
        if only.is_empty() && peers.iter().any(|peer| peer::known(peer).is_some()) {
            return vec![Job::Comparison(vec![Case::PAXOS_DISK])];
        }
        if !peers.is_empty() {
            return cases.map(Job::Comparison).into_iter().collect();
        }
        let sections = SECTIONS.iter().filter(|section| section.name.contains(only)).map(Job::Section);
        sections.chain(cases.filter(|_| !only.is_empty()).map(Job::Services)).collect()
    }

    fn run(&self, options: &Options) -> Result<Vec<Table>, Trouble> {
        match self {
            Job::Section(section) => Ok(vec![(section.measure)(options)?.for_section(section.name)]),
            Job::Services(cases) => Ok(vec![section::load::of_services(cases, options)?]),
            Job::Comparison(cases) => comparison::measure(cases, options),
        }
    }
}

pub(crate) fn run(wanted: &Wanted) -> ExitCode {
    if wanted.what == What::Names {
        let names = SECTIONS.iter().map(|section| section.name.to_owned()).chain(Case::all().map(Case::name));
        names.filter(|name| name.contains(&wanted.only)).for_each(|name| println!("{name}"));
        return ExitCode::SUCCESS;
    }
    let jobs = Job::selected(wanted);
    if jobs.is_empty() {
        let kinds = if wanted.bench.peers.is_empty() { "section or service" } else { "service" };
        eprintln!("no {kinds} has \"{}\" in its name; --list names them", wanted.only);
        return ExitCode::from(MISUSE);
    }
    if let Err(trouble) = build(&wanted.bench) {
        return failure(&trouble);
    }
    let (mut rows, mut code) = (Vec::new(), ExitCode::SUCCESS);
    for job in jobs {
        match job.run(&wanted.bench).and_then(|tables| publish(&tables, wanted.form)) {
            Ok(more) => rows.extend(more),
            Err(trouble) => code = failure(&trouble),
        }
    }
    if wanted.form == Form::Json {
        println!("{:#}", Value::Array(rows));
    }
    code
}

fn build(options: &Options) -> Result<(), Trouble> {
    if options.program.is_none() {
        output(cargo().args(["build", "--release", "--locked", "-p", "smrcloud"]).stderr(Stdio::inherit()))?;
    }
    output(std::process::Command::new(options.program()).arg("--version")).map(drop)
}

/// Prints the tables and writes them into the page. Returns their rows for `--json`.
fn publish(tables: &[Table], form: Form) -> Result<Vec<Value>, Trouble> {
    let machine = machine::name()?;
    for table in tables {
        if form == Form::Words {
            println!("{}", table.markdown(&machine));
        }
        page::update(table, &machine)?;
    }
    Ok(tables.iter().flat_map(Table::json).collect())
}

fn failure(trouble: &Trouble) -> ExitCode {
    eprintln!("error: {trouble}");
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jobs(only: &str, peer: Option<&str>) -> Vec<Job> {
        let bench = Options { peers: peer.map(String::from).into_iter().collect(), ..Options::default() };
        Job::selected(&Wanted { only: only.to_owned(), bench, ..Wanted::default() })
    }

    #[test]
    fn a_word_selects_sections_or_services() {
        assert_eq!(jobs("", None).len(), SECTIONS.len());
        assert!(matches!(jobs("growth", None)[..], [Job::Section(section)] if section.name == "growth"));
        assert!(matches!(&jobs("pbft", None)[..], [Job::Services(cases)] if cases.len() == 2));
        assert!(jobs("raft", None).is_empty());
    }

    #[test]
    fn a_known_peer_meets_paxos_on_disk_and_a_program_meets_all_services() {
        assert!(matches!(&jobs("", Some("etcd"))[..], [Job::Comparison(of)] if *of == [Case::PAXOS_DISK]));
        assert!(matches!(&jobs("", Some("./other"))[..], [Job::Comparison(of)] if of.len() == 10));
    }
}
