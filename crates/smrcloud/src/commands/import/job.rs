//! One run of an import, from reading the file to the report.

use std::ops::ControlFlow;
use std::path::Path;
use std::process::ExitCode;

use serde_json::json;
use smr_rows::read::{Checked, Destination, Error, Input, Options, PROBLEMS_MAX};
use smr_schema::{Catalog, form};
use smr_state::import::{
    Answer, Count, Existing, Id, Problem, Progress, ROWS_MAX, Refusal, Request, Row, Step, Target,
};
use smr_text::layout::fitted;
use smr_text::words::enumeration;

use super::counters::Numbering;
use super::marks::{Marks, mark};
use super::report::{self, Meter, Summary};
use super::session::{Numbered, Session, accepted, problems, progress, unexpected};
use crate::input;
use crate::output::{Code, Output, Trouble};

/// Most requests without an answer. The commands of other clients queue behind them.
const BATCHES_AHEAD: usize = 4;
const COMMANDS_AHEAD: usize = 64;

/// Most commands that one request checks. The program decodes them one after the other.
const CHECKED_MAX: usize = 256;

/// The treatment of a new file with rows that an earlier import has run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeats {
    Refuse,
    Run,
}

pub(super) struct Job<'a> {
    session: Session<'a>,
    id: Id,
    rows: Checked,
    file: String,
    output: Output,
}

impl<'a> Job<'a> {
    /// Reads the whole file, and fails if a row is malformed.
    pub(super) fn read(
        mut session: Session<'a>,
        target: Target,
        (path, options): (&Path, &Options),
        output: Output,
    ) -> Result<Job<'a>, Trouble> {
        let file = if input::is_dash(path) { "the input".to_owned() } else { path.display().to_string() };
        let trouble = |error| match error {
            Error::Content { why, help } => Trouble::new(format!("{file}: {why}")).help(help),
            other => Trouble::new(format!("{file}: {other}")),
        };
        let to = destination(&mut session, &target)?;
        let input = Input::new(input::open(path).map_err(Trouble::new)?).map_err(trouble)?;
        let digest = input.digest().map_err(trouble)?;
        let meter = Meter::new("reading", None, output);
        let rows = input.check(&to, options, &|rows| meter.show(rows)).map_err(trouble)?;
        drop(meter);
        if input.digest().map_err(trouble)? != digest {
            return Err(Trouble::new(format!("{file} has changed while it was read"))
                .help("nothing was imported; repeat the command when the file is complete"));
        }
        rows.notes.iter().for_each(|note| output.warning(&format!("{file}: {note}")));
        if rows.bad > 0 {
            return Err(report::bad_rows(&file, rows.bad, &rows.problems, output));
        }
        // A table must not mix two readings of a file. Commands must not run twice, however it is read.
        let input = if target.table().is_some() { rows.digest } else { digest };
        Ok(Job { session, id: Id { target, input }, rows, file, output })
    }

    pub(super) fn fill_table(
        mut self,
        existing: Existing,
        numbering: Numbering<'_>,
    ) -> Result<ExitCode, Trouble> {
        let begun = self.begin(existing)?;
        if begun.is_complete {
            return self.close(&begun);
        }
        let advanced = match numbering.plan(&self.counters()?, self.rows.highest) {
            Err(refusal) if begun.position == 0 => return self.forget().and(Err(refusal)),
            planned => planned?,
        };
        let reached = self.send(begun)?;
        if reached.problems > 0 {
            return Err(self.reject(&reached)?);
        }
        if let Some(counter) = advanced {
            let note = format!("`{}` continues after {}", counter.name, counter.number);
            self.conclude(Step::Advance { counter, existing })?;
            self.output.note(&note);
        }
        let committed = self.conclude(Step::Commit { existing })?;
        self.close(&committed)
    }

    fn counters(&mut self) -> Result<Vec<Count>, Trouble> {
        let answer = self.session.ask(&Request::Counters(self.id.target.name().to_owned()))?;
        if let Answer::Counters(all) = answer { Ok(all) } else { Err(unexpected()) }
    }

    /// Takes a step that compares the rows with those of the table. After a conflict, no import is open.
    fn conclude(&mut self, step: Step) -> Result<Progress, Trouble> {
        match self.session.try_ask(&Request::Step(self.id.clone(), step))? {
            Answer::Refused(Refusal::Conflicts { count, first }) => {
                self.forget()?;
                let problems = self.rows.locate(&first).map_err(Trouble::new)?;
                Err(report::bad_rows(&self.file, count, &problems, self.output))
            }
            answer => progress(accepted(answer)?),
        }
    }

    pub(super) fn run_commands(mut self, repeats: Repeats) -> Result<ExitCode, Trouble> {
        let begun = self.begin(Existing::Refuse)?;
        if begun.rows != self.rows.rows {
            let (file, before, now) = (&self.file, begun.rows, self.rows.rows);
            return Err(Trouble::new(format!(
                "{file} was imported with other flags: its number of rows was {before}, and is now {now}"
            ))
            .help("put the rows that have not run into a file of their own"));
        }
        if let Some(bad_rows) = self.check_commands(begun.position)? {
            if begun.position > 0 {
                return Err(bad_rows.help(format!("only the first {} rows have run", begun.position)));
            }
            return self.forget().and(Err(bad_rows));
        }
        if begun.position == 0
            && repeats == Repeats::Refuse
            && let Some(repeated) = self.check_repeats()?
        {
            return self.forget().and(Err(repeated));
        }
        let (reached, output) = (self.send(begun)?, self.output);
        if !reached.is_closed {
            self.each_problem(|it| Ok(output.event(&report::document(&it), |_| report::line(&it))?))?;
        }
        self.close(&reached)
    }

    /// An unfinished import keeps its marks, since its next file is likely a corrected one.
    pub(super) fn cancel(mut self) -> Result<Answer, Trouble> {
        let forgotten = self.forget()?;
        if let (Target::Verb(verb), Answer::Imports(all)) = (&self.id.target, &forgotten)
            && all.iter().any(|import| import.is_closed)
        {
            Marks { session: &mut self.session, verb }.remove(&mut self.rows)?;
        }
        Ok(forgotten)
    }

    fn forget(&mut self) -> Result<Answer, Trouble> {
        self.step(Step::Forget)
    }

    /// The error that names a row which an earlier import has run, if any.
    fn check_repeats(&mut self) -> Result<Option<Trouble>, Trouble> {
        let (meter, verb) =
            (Meter::new("comparing", Some(self.rows.rows), self.output), self.id.target.name());
        let marks = Marks { session: &mut self.session, verb };
        Ok(marks.first_among(&mut self.rows, |position| meter.show(position))?.map(|line| {
            let file = &self.file;
            Trouble::new(format!("{file}: an earlier import has run the row in line {line} through `{verb}`")).help(
                "nothing was imported. Put only the rows that have not run into a file; --run-twice runs all rows",
            )
        }))
    }

    /// The error that names the rows from `position` on which the program cannot decode, if any.
    fn check_commands(&mut self, mut position: u64) -> Result<Option<Trouble>, Trouble> {
        let meter = Meter::new("checking", Some(self.rows.rows), self.output);
        let (verb, mut all) =
            (form::named(self.id.target.name(), ""), self.rows.from(position).map_err(Trouble::new)?);
        let (mut first, mut bad) = (Vec::new(), 0);
        loop {
            let some = all.take(CHECKED_MAX, &verb, self.session.bytes_max).map_err(Trouble::new)?;
            if some.is_empty() {
                return Ok((bad > 0).then(|| report::bad_rows(&self.file, bad, &first, self.output)));
            }
            position += some.len() as u64;
            let found = problems(self.session.ask(&Request::Check(some))?)?;
            bad += found.len() as u64;
            first.extend(found.into_iter().take(PROBLEMS_MAX - first.len()));
            meter.show(position);
        }
    }

    fn begin(&mut self, existing: Existing) -> Result<Progress, Trouble> {
        let begun = progress(self.step(Step::Begin { rows: self.rows.rows, existing })?)?;
        if begun.position > 0 && !begun.is_closed {
            self.output.note(&format!("continuing after row {} of {}", begun.position, begun.rows));
        }
        Ok(begun)
    }

    /// Sends the rows that the service lacks.
    fn send(&mut self, mut reached: Progress) -> Result<Progress, Trouble> {
        let Progress { rows, mut position, .. } = reached;
        let (is_table, form, bytes_max) =
            (self.id.target.table().is_some(), self.rows.form, self.session.bytes_max);
        let (window, rows_max, verb) = match is_table {
            true => (BATCHES_AHEAD, ROWS_MAX, Vec::new()),
            false => (COMMANDS_AHEAD, 1, form::named(self.id.target.name(), "")),
        };
        let mut left = self.rows.from(position).map_err(Trouble::new)?;
        let next = || {
            let mut rows = left.take(rows_max, &verb, bytes_max).map_err(Trouble::new)?;
            let end = position + rows.len() as u64;
            let (step, row) = match rows.pop_if(|_| !is_table) {
                Some(Row { line, value, .. }) => {
                    let mark = Some(mark(self.id.target.name(), &value[verb.len()..]));
                    (Step::Run { position, line, mark }, Some(value))
                }
                None if rows.is_empty() => return Ok(None),
                None => (Step::Add { position, rows, form }, None),
            };
            position = end;
            Ok(Some(Numbered { end, request: Request::Step(self.id.clone(), step), row }))
        };
        let meter = Meter::new("importing", Some(rows), self.output);
        self.session.stream(window, next, |now| {
            meter.show(now.position);
            reached = now;
            let is_hopeless = is_table && reached.problems >= PROBLEMS_MAX as u64;
            if is_hopeless { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(reached)
    }

    /// Removes the hidden table, and returns the error that names the bad rows.
    fn reject(&mut self, reached: &Progress) -> Result<Trouble, Trouble> {
        let mut all = Vec::new();
        self.each_problem(|problem| {
            all.extend(((all.len() as u64) < reached.problems).then_some(problem));
            Ok(())
        })?;
        self.step(Step::Forget)?;
        self.rows.name_earlier_lines(&mut all).map_err(Trouble::new)?;
        if reached.position < reached.rows {
            self.output.warning(&format!("the check has stopped after {} rows", reached.position));
        }
        Ok(report::bad_rows(&self.file, reached.problems, &all, self.output))
    }

    fn each_problem(&mut self, mut take: impl FnMut(Problem) -> Result<(), Trouble>) -> Result<(), Trouble> {
        let mut after_line = 0;
        loop {
            let page = problems(self.step(Step::Problems { after_line })?)?;
            let Some(last) = page.last() else { return Ok(()) };
            after_line = last.line;
            page.into_iter().try_for_each(&mut take)?;
        }
    }

    /// The service keeps the result until it was printed, so a kill loses no report.
    fn close(mut self, reached: &Progress) -> Result<ExitCode, Trouble> {
        let summary = Summary::of(reached);
        self.output.event(&summary, Summary::result).map_err(|lost| lost.but(summary.result()))?;
        self.step(Step::Close)?;
        if reached.problems == 0 {
            return Ok(ExitCode::SUCCESS);
        }
        self.output.note(&fitted("Put the corrected rows into a file of their own, and import that."));
        Ok(ExitCode::from(Code::Failed as u8))
    }

    fn step(&mut self, step: Step) -> Result<Answer, Trouble> {
        self.session.ask(&Request::Step(self.id.clone(), step))
    }
}

fn destination(session: &mut Session<'_>, target: &Target) -> Result<Destination, Trouble> {
    let (name, row_bytes_max) = (target.name().to_owned(), session.bytes_max);
    if target.table().is_some() {
        let Answer::Shape(shape) = session.ask(&Request::Describe(name.clone()))? else {
            return Err(unexpected());
        };
        let schema = serde_json::from_str(&shape.schema).unwrap_or_default();
        return Ok(Destination { table: Some(name), is_json: shape.is_json, schema, row_bytes_max });
    }
    let Catalog { commands, schemas, .. } =
        serde_json::from_slice(&session.call(form::CATALOG)?).map_err(|_| unexpected())?;
    let Some(command) = commands.get(&name) else {
        let verbs = enumeration(&Vec::from_iter(commands.keys()));
        return Err(
            Trouble::new(format!("the program has no command `{name}`")).help(format!("it has {verbs}"))
        );
    };
    let schema = json!({ "allOf": [command.arguments], "components": { "schemas": schemas } });
    Ok(Destination { table: None, is_json: true, schema, row_bytes_max })
}
