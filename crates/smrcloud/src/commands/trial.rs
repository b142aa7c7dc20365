//! `smrcloud try`: runs an application on two replicas without a network.

mod fuzzed;
mod script;
mod session;

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal, Read, stdin};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_plan::planner::LIMITS;
use smr_text::units::{Kind, Quantity};
use smr_text::words::{WIDTH, wrap};
use smr_trial::interleavings::Anomaly;
use smr_trial::{Printed, Program, Trial};

use super::builds::Builds;
use super::subject::description_in;
use crate::arguments::size;
use crate::input;
use crate::output::{Output, Trouble};
pub(super) use fuzzed::histories_in;
use script::{Action, Line};
use session::{Report, Session};

/// Longest script, and longest line on standard input.
const TEXT_BYTES_MAX: usize = 16 << 20;

const COMMAND_BYTES: Quantity = Quantity {
    kind: Kind::Size,
    bare: Some(1),
    range: 1..=LIMITS.request_bytes_max as u64,
    example: "400KiB",
};

#[derive(Args)]
pub(crate) struct Try {
    /// Run this file, or all `.txt` files of this folder, and check the lines that begin with `=`.
    #[arg(long, value_name = "PATH")]
    script: Vec<PathBuf>,
    /// Also run each command side by side with itself and with the last ones, on a copy of the state. Fail at
    /// a lost update or a deadlock.
    #[arg(long)]
    interleave: bool,
    /// The setting `command_bytes_max` of the service, if it is not the default. At most 512KiB.
    #[arg(long, value_name = "SIZE", value_parser = size(COMMAND_BYTES), allow_hyphen_values = true)]
    command_bytes_max: Option<usize>,
    /// Connect the application by TCP instead of a Unix socket.
    #[arg(long)]
    tcp: bool,
    /// The command that starts the application, such as `python3 clinic.py`, or a service description.
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

impl Try {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let mut scripts = Vec::new();
        for path in &self.script {
            scripts.extend(scripts_in(path)?);
        }
        let fuzzed: Vec<_> = scripts.extract_if(.., |script| script[0].action == Action::Fuzz).collect();
        let cases: Vec<Case> = scripts.into_iter().flatten().collect();
        let is_described = description_in(&self.command).is_some();
        if is_described && self.tcp {
            return Err(Trouble::new("--tcp is for a command; a description has the key `transport`"));
        }
        let builds = Builds::of(&self.command, if self.tcp { &["--tcp"] } else { &[] })?;
        let verdict = fuzzed::check(&builds.all, &fuzzed, output)?;
        if cases.is_empty() && !fuzzed.is_empty() {
            return Ok(if conclude(&verdict, output)?.failure {
                ExitCode::FAILURE
            } else {
                ExitCode::SUCCESS
            });
        }
        let program =
            Program { command: builds.all[0].command.clone(), printed: Printed::Shown, fuzzing: None };
        let trial = Trial::start(program.clone()).map_err(Trouble::new)?;
        let mut session = Session::new(
            trial,
            (!is_described).then_some(program),
            self.command_bytes_max.unwrap_or(LIMITS.command_bytes_max as usize),
        );
        if self.interleave {
            session.interleave();
        }
        let found = match cases.is_empty() {
            true => converse(&mut session, output)?,
            false => check(&mut session, cases, verdict, output)?,
        };
        let is_good = !(found.failure || session.interleaves() && found.anomaly);
        Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// The kinds of mistakes that a trial has shown.
struct Found {
    /// The replicas differed, or a script expected something else.
    failure: bool,
    /// A lost update or a deadlock.
    anomaly: bool,
}

/// Answers the lines of standard input.
fn converse(session: &mut Session, output: Output) -> Result<Found, Trouble> {
    let is_typed = stdin().is_terminal();
    if is_typed {
        output.note("Type commands of the application; Ctrl-D ends.");
    }
    let (mut have_agreed, mut anomaly) = (true, false);
    let mut answer = |session: &mut Session, action| {
        let report = session.act(action).map_err(Trouble::new)?;
        have_agreed &= report.differences.is_empty();
        let lines = report.lines();
        if output.json || !lines.is_empty() {
            output.event(&report, |_| lines.join("\n"))?;
        }
        anomaly |= !report.anomalies.is_empty();
        note_findings(&report, "", output);
        Ok::<(), Trouble>(())
    };
    while let Some(line) = next_line()? {
        match line.parse() {
            Ok(Line::Act(action)) => answer(session, action)?,
            Ok(Line::Nothing | Line::Expect(_)) => {}
            Err(why) if is_typed => output.warning(&why),
            Err(why) => return Err(Trouble::new(why)),
        }
    }
    if session.has_pending() {
        answer(session, Action::Flush)?;
    }
    if !have_agreed {
        output.note("Look for a global variable, a clock, random numbers, or the order of a map.");
    }
    Ok(Found { failure: !have_agreed, anomaly })
}

/// Reports to people on standard error, so that the lines which scripts expect stay the same.
fn note_findings(report: &Report, prefix: &str, output: Output) {
    let messages = report.anomalies.iter().map(|anomaly| &anomaly.message);
    let parked = Vec::from_iter(report.parked.iter().map(|timer| {
        let (command, reason) = (smr_text::untrusted::one_line(&timer.command), timer.reason.as_deref());
        format!("parked: `{command}`: {}", reason.unwrap_or_default())
    }));
    for text in messages.chain(&report.undecided).chain(&parked) {
        output.note(&format!("{prefix}{}", wrap(text, WIDTH).join("\n")));
    }
}

fn next_line() -> Result<Option<String>, Trouble> {
    let mut line = String::new();
    match stdin().lock().take(TEXT_BYTES_MAX as u64).read_line(&mut line) {
        Ok(0) => Ok(None),
        Ok(TEXT_BYTES_MAX) => Err(Trouble::new(format!("a line has {TEXT_BYTES_MAX} bytes or more"))),
        Ok(_) => Ok(Some(line)),
        Err(error) => Err(Trouble::new(format!("standard input: {error}"))),
    }
}

/// An action of a script.
struct Case {
    /// File and line.
    at: String,
    action: Action,
    expected: Vec<String>,
}

#[derive(Serialize, Default)]
struct Verdict {
    /// The number of actions that printed what the script expects.
    passed: usize,
    /// The other actions.
    failed: Vec<Failed>,
    /// Lost updates and deadlocks.
    anomalies: Vec<Located<Anomaly>>,
    /// The checks for those that had no result.
    undecided: Vec<Located<Undecided>>,
    /// The mistakes in scripts that the fuzzer wrote.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<smr_app_fuzz::Finding>,
}

/// A finding, with the file and line of its command.
#[derive(Serialize)]
struct Located<T> {
    /// The file and the line of the command.
    at: String,
    #[serde(flatten)]
    finding: T,
}

#[derive(Serialize)]
struct Undecided {
    /// Why the check had no result.
    message: String,
}

#[derive(Serialize)]
struct Failed {
    /// The file and the line of the action.
    at: String,
    /// The lines that the script expects.
    expected: Vec<String>,
    /// The lines that the action printed.
    printed: Vec<String>,
}

fn check(
    session: &mut Session,
    mut cases: Vec<Case>,
    mut verdict: Verdict,
    output: Output,
) -> Result<Found, Trouble> {
    if let Some(Case { at, action, expected }) = cases.last_mut() {
        let is_beside = matches!(action, Action::Beside { .. });
        let (at, expected) = (at.clone(), if is_beside { std::mem::take(expected) } else { Vec::new() });
        cases.push(Case { at, action: Action::Flush, expected });
    }
    for Case { at, action, expected } in cases {
        let report = session.act(action).map_err(|error| Trouble::new(format!("{at}: {error}")))?;
        let printed = report.lines();
        let may_differ = expected.iter().any(|line| line.starts_with("differs"));
        let fits = expected.is_empty() || script::fits(&expected, &printed);
        note_findings(&report, &format!("{at}\n"), output);
        verdict
            .anomalies
            .extend(report.anomalies.into_iter().map(|finding| Located { at: at.clone(), finding }));
        let undecided = report.undecided.into_iter().map(|message| Undecided { message });
        verdict.undecided.extend(undecided.map(|finding| Located { at: at.clone(), finding }));
        if fits && (may_differ || report.differences.is_empty()) {
            verdict.passed += usize::from(!expected.is_empty());
            continue;
        }
        let lines = |lines: &[String]| lines.join("\n            ");
        output.progress(&format!(
            "{at}\n  expected  {}\n  printed   {}",
            lines(&expected),
            lines(&printed)
        ))?;
        verdict.failed.push(Failed { at, expected, printed });
    }
    conclude(&verdict, output)
}

fn conclude(verdict: &Verdict, output: Output) -> Result<Found, Trouble> {
    output.result(verdict, |it| {
        let counts = format!("{} passed, {} failed", it.passed, it.failed.len());
        match it.anomalies.len() {
            0 => counts,
            found => format!("{counts}; lost updates and deadlocks: {found}"),
        }
    })?;
    Ok(Found { failure: !verdict.failed.is_empty(), anomaly: !verdict.anomalies.is_empty() })
}

/// The cases of a file, or of each file of a folder in the order of their names.
fn scripts_in(path: &Path) -> Result<Vec<Vec<Case>>, Trouble> {
    let is_script = |file: &PathBuf| file.extension().is_some_and(|end| end.eq_ignore_ascii_case("txt"));
    let mut files = match path.read_dir() {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).filter(is_script).collect(),
        Err(_) => vec![path.to_owned()],
    };
    files.sort();
    let mut scripts: Vec<Vec<Case>> = Vec::new();
    for file in files {
        scripts.push(Vec::new());
        for (number, line) in (1..).zip(input::text(&file, TEXT_BYTES_MAX).map_err(Trouble::new)?.lines()) {
            let at = format!("{}:{number}", file.display());
            match (
                line.parse().map_err(|why| Trouble::new(format!("{at}: {why}")))?,
                scripts.iter_mut().flatten().next_back(),
            ) {
                (Line::Nothing, _) => {}
                (Line::Act(action), _) => scripts.last_mut().expect("one for each file").push(Case {
                    at,
                    action,
                    expected: Vec::new(),
                }),
                (Line::Expect(text), Some(case)) => case.expected.push(text),
                (Line::Expect(_), None) => return Err(Trouble::new(format!("{at}: `=` follows no command"))),
            }
        }
    }
    scripts.retain(|cases| !cases.is_empty());
    if scripts.is_empty() {
        Err(Trouble::new(format!("{} has no commands", path.display())))
    } else {
        Ok(scripts)
    }
}
