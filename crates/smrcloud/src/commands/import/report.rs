//! What an import prints.

use std::cell::Cell;
use std::fmt::Write;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use serde::Serialize;
use serde_json::{Value, json};
use smr_state::import::{Problem, Progress};
use smr_text::layout::fitted;
use smr_text::time::utc;
use smr_text::untrusted::one_line;
use smr_wire::Timestamp;

use crate::output::{Output, Trouble};

/// Most bad rows that people see.
const SHOWN_MAX: usize = 20;

/// Time between two lines of progress in a log.
const LINE_EVERY: Duration = Duration::from_secs(5);

const FORGETS: &str = "--cancel with this file forgets that";

#[derive(Serialize)]
pub(super) struct Summary {
    /// The table of `--table`.
    #[serde(skip_serializing_if = "Option::is_none")]
    table: Option<String>,
    /// The verb of `--via`.
    #[serde(skip_serializing_if = "Option::is_none")]
    via: Option<String>,
    /// The number of rows in the file.
    rows: u64,
    /// The number of rows that the service has taken.
    position: u64,
    /// The number of rows that it has refused.
    refused: u64,
    /// The time of the last progress.
    changed: Timestamp,
    /// Whether an earlier run has completed and reported the import.
    repeated: bool,
}

impl Summary {
    pub(super) fn of(progress: &Progress) -> Summary {
        let Progress { rows, position, problems: refused, changed, is_closed: repeated, .. } = *progress;
        let table = progress.id.target.table().map(str::to_owned);
        let via = table.is_none().then(|| progress.id.target.name().to_owned());
        Summary { table, via, rows, position, refused, changed, repeated }
    }

    pub(super) fn result(&self) -> String {
        let mut text = format!("imported {} {}", count(self.rows - self.refused, "row"), self.target());
        if self.refused > 0 {
            _ = write!(text, ", and refused {}", self.refused);
        }
        fitted(&match self.repeated {
            true => format!("nothing has changed: a run at {} has {text}. {FORGETS}", utc(self.changed)),
            false => text,
        })
    }

    pub(super) fn state(&self) -> String {
        let Summary { rows, position, .. } = self;
        format!("the import {}, at row {position} of {rows} since {}", self.target(), utc(self.changed))
    }

    fn target(&self) -> String {
        match (&self.table, &self.via) {
            (Some(table), _) => format!("into `{}`", one_line(table)),
            (_, verb) => format!("through `{}`", one_line(verb.as_deref().unwrap_or_default())),
        }
    }
}

/// The error for an input with `bad` rows, which begin with `problems`.
pub(super) fn bad_rows(file: &str, bad: u64, problems: &[Problem], output: Output) -> Trouble {
    let mut text = format!("{file} has {}", count(bad, "bad row"));
    if !output.json {
        problems.iter().take(SHOWN_MAX).for_each(|problem| _ = write!(text, "\n{}", line(problem)));
    }
    let more = if problems.len() > SHOWN_MAX && !output.json { "; --json names more rows" } else { "" };
    let listed = Vec::from_iter(problems.iter().map(document));
    let details = json!({ "problems": listed, "further": bad.saturating_sub(problems.len() as u64) });
    Trouble::new(text).help(format!("nothing was imported{more}")).reason("bad_rows").details(details)
}

pub(super) fn line(Problem { line, reason, .. }: &Problem) -> String {
    format!("line {line}: {}", one_line(reason))
}

pub(super) fn document(Problem { line, reason, .. }: &Problem) -> Value {
    json!({ "line": line, "message": reason })
}

fn count(number: u64, thing: &str) -> String {
    smr_text::words::counted(usize::try_from(number).unwrap_or(usize::MAX), thing)
}

/// A bar at a terminal, and otherwise a line from time to time.
pub(super) struct Meter {
    bar: ProgressBar,
    doing: &'static str,
    output: Output,
    said: Cell<Instant>,
}

impl Meter {
    pub(super) fn new(doing: &'static str, rows: Option<u64>, output: Output) -> Meter {
        let rest = if rows.is_some() { " of {len} {bar:24} {eta} left" } else { "" };
        let bar = output.bar(rows, &format!("{doing} row {{pos}}{rest}"));
        Meter { bar, doing, output, said: Cell::new(Instant::now()) }
    }

    pub(super) fn show(&self, position: u64) {
        self.bar.set_position(position);
        if self.bar.is_hidden() && self.said.get().elapsed() >= LINE_EVERY {
            let of = self.bar.length().map(|rows| format!(" of {rows}")).unwrap_or_default();
            self.output.note(&format!("{} row {position}{of}", self.doing));
            self.said.set(Instant::now());
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
