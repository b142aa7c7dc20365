//! Counts the instructions of a write with callgrind, and compares them with the recorded counts.
//!
//! ```text
//!   sim/tests/cost.rs -> callgrind: a dump for each case -> counts <-> instructions.toml
//! ```
//!
//! The simulator has one thread and no clock, so other work on the machine does not change a count. Valgrind
//! shows the same processor on all x86-64 machines with AVX2, so libraries choose the same routines there.

mod profile;

use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Stdio};

use serde::Deserialize;
use serde_json::Value;

use crate::process::{Trouble, cargo, output, read, write};
use crate::{root, target};

const RECORDED: &str = "crates/tools/xtask/instructions.toml";

/// The tolerated change in either direction. An unrecorded gain would hide a later loss.
const DRIFT: f64 = 0.05;

/// Another compiler inlines differently.
const DRIFT_BETWEEN_COMPILERS: f64 = 0.25;

#[derive(Debug, Deserialize)]
struct Counts {
    compiler: String,
    /// Instructions for one write, by case and hot path.
    cases: BTreeMap<String, u64>,
}

pub(crate) fn run() -> ExitCode {
    match check() {
        Ok(drifted) if drifted.is_empty() => ExitCode::SUCCESS,
        Ok(drifted) => {
            eprintln!(
                "error: these counts differ from {RECORDED}: {}\n\
                 `callgrind_annotate --inclusive=yes target/instructions/paxos-64` shows one case.\n\
                 If the change is intended, type `RECORD=1 cargo xtask instructions`.",
                drifted.join(", ")
            );
            ExitCode::FAILURE
        }
        Err(trouble) => {
            eprintln!("error: {trouble}");
            ExitCode::from(2)
        }
    }
}

/// Returns the cases that have drifted.
fn check() -> Result<Vec<String>, Trouble> {
    if !read("/proc/cpuinfo")?.contains(" avx2") {
        let expected = "an x86-64 processor with AVX2, for which the counts are recorded".to_owned();
        return Err(Trouble::Lacks { place: "this machine".to_owned(), expected });
    }
    output(Command::new("valgrind").arg("--version"))?;
    let now = Counts::measure(&build()?)?;
    let path = root().join(RECORDED);
    if std::env::var_os("RECORD").is_some() {
        write(&path, &now.toml())?;
    }
    let recorded: Counts = toml::from_str(&read(&path)?).map_err(|error| Trouble::Lacks {
        place: RECORDED.to_owned(),
        expected: format!("counts: {error}"),
    })?;
    let tolerated = now.tolerance(&recorded) * 100.0;
    println!("instructions for one write; {tolerated:.0} % are tolerated; recorded by {}", recorded.compiler);
    for (case, count) in &now.cases {
        let change = now.change(&recorded, case).map(|change| format!("{:+.1} %", change * 100.0));
        println!("{case:<32}{count:>10}{:>10}", change.as_deref().unwrap_or("new"));
    }
    Ok(now.drifted(&recorded))
}

impl Counts {
    fn measure(program: &str) -> Result<Counts, Trouble> {
        let folder = target().join("instructions");
        let dumps = folder.join("dump");
        write(&dumps, "")?;
        let mut valgrind = Command::new("valgrind");
        valgrind.args([
            "-q",
            "--tool=callgrind",
            "--toggle-collect=sim_suite::cost::counted",
            "--dump-after=sim_suite::cost::counted",
        ]);
        valgrind.arg(format!("--callgrind-out-file={}", dumps.display()));
        let printed = output(valgrind.args([
            program,
            "--ignored",
            "--nocapture",
            "--exact",
            "cost::callgrind_entry_point",
        ]))?;
        let runs = printed.lines().filter_map(|line| {
            let (case, writes) = line.strip_prefix("counted ")?.split_once(' ')?;
            Some((case, writes.parse::<u64>().ok()?))
        });
        let mut cases = BTreeMap::new();
        for (number, (case, writes)) in (1..).zip(runs) {
            let (dump, named) = (folder.join(format!("dump.{number}")), folder.join(case));
            std::fs::rename(&dump, &named).map_err(|error| Trouble::File(dump, error))?;
            let paths = profile::hot_paths(&read(&named)?);
            cases.extend(paths.iter().map(|(path, count)| (format!("{case}-{path}"), count / writes)));
        }
        let compiler = output(Command::new("rustc").arg("--version"))?.trim().to_owned();
        Ok(Counts { compiler, cases })
    }

    /// The cases that differ too much, or that only one side has.
    fn drifted(&self, recorded: &Counts) -> Vec<String> {
        let gone = recorded.cases.keys().filter(|case| !self.cases.contains_key(*case));
        let is_far = |change: f64| change.abs() > self.tolerance(recorded);
        let all = self.cases.keys().chain(gone);
        all.filter(|case| self.change(recorded, case).is_none_or(is_far)).cloned().collect()
    }

    fn change(&self, recorded: &Counts, case: &str) -> Option<f64> {
        Some(*self.cases.get(case)? as f64 / *recorded.cases.get(case)? as f64 - 1.0)
    }

    fn tolerance(&self, recorded: &Counts) -> f64 {
        if self.compiler == recorded.compiler { DRIFT } else { DRIFT_BETWEEN_COMPILERS }
    }

    fn toml(&self) -> String {
        let head = "# Instructions for one write. `RECORD=1 cargo xtask instructions` writes this file.";
        let mut text = format!("{head}\ncompiler = \"{}\"\n\n[cases]\n", self.compiler);
        text.extend(self.cases.iter().map(|(case, count)| format!("{case} = {count}\n")));
        text
    }
}

/// Builds the test, and returns its path. An incremental build inlines differently.
fn build() -> Result<String, Trouble> {
    let mut cargo = cargo();
    cargo.args([
        "test",
        "--workspace",
        "--test",
        "sim_suite",
        "--no-run",
        "--profile=counted",
        "--message-format=json-render-diagnostics",
    ]);
    let printed = output(cargo.env("CARGO_INCREMENTAL", "0").stderr(Stdio::inherit()))?;
    let mut messages = printed.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let test = messages.find(|message| message["target"]["name"] == "sim_suite");
    let lacks =
        || Trouble::Lacks { place: "the build".to_owned(), expected: "the program `sim_suite`".to_owned() };
    test.and_then(|test| test["executable"].as_str().map(String::from)).ok_or_else(lacks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(compiler: &str, cases: &[(&str, u64)]) -> Counts {
        let cases = cases.iter().map(|(case, count)| ((*case).to_owned(), *count)).collect();
        Counts { compiler: compiler.to_owned(), cases }
    }

    #[test]
    fn losses_gains_and_unmatched_cases_are_reported() {
        let recorded = counts("1", &[("near", 100), ("loss", 100), ("gain", 100), ("gone", 100)]);
        let recorded = toml::from_str(&recorded.toml()).unwrap();
        let now = [("near", 104), ("loss", 106), ("gain", 70), ("new", 100)];
        assert_eq!(counts("1", &now).drifted(&recorded), ["gain", "loss", "new", "gone"]);
        assert_eq!(counts("2", &now).drifted(&recorded), ["gain", "new", "gone"]);
    }
}
