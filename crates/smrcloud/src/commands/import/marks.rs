//! Recognises a file with rows that an earlier `--via` has run, such as a corrected or a longer one.
//!
//! The service knows an import only by the digest of its whole file. So an import leaves a *mark* for some of
//! the rows that its handler has accepted, and the next file is searched for those rows. A mark is a closed
//! import whose input is that row: it is replicated and restored with the effects of the row. A mark for each
//! row would take more room than most rows do.

use std::collections::BTreeSet;

use serde_json::Value;
use smr_crypto::Digest;
use smr_rows::read::Checked;
use smr_state::import::{Answer, Id, Problem, Refusal, Request, Row, Step, Target};

use super::session::{Session, progress, refused, unexpected};
use crate::output::Trouble;

/// Most marks of one sample. Each stays in the state, with about 250 bytes.
const SAMPLE_MAX: u64 = 32;

/// Most marks that are written at once. Each counts as an open import meanwhile.
const WRITTEN_MAX: usize = 8;

/// Most rows that are looked up at once.
const SEARCHED_MAX: usize = 128;

/// The marks of one verb.
pub(super) struct Marks<'a, 'b> {
    pub(super) session: &'a Session<'b>,
    pub(super) verb: &'a str,
}

impl Marks<'_, '_> {
    /// The line of the first of `rows` that has a mark. `show` gets the number of rows that were searched.
    pub(super) fn first_among(&self, rows: &mut Checked, show: impl Fn(u64)) -> Result<Option<u64>, Trouble> {
        if self.exist(&[self.of_verb()])? == [false] {
            return Ok(None);
        }
        let (mut all, mut position) = (rows.from(0).map_err(Trouble::new)?, 0);
        loop {
            let some = all.take(SEARCHED_MAX, &[], usize::MAX).map_err(Trouble::new)?;
            let exist = self.exist(&Vec::from_iter(some.iter().map(|row| self.of_row(row))))?;
            let first = some.iter().zip(exist).find_map(|(row, exists)| exists.then_some(row.line));
            if first.is_some() || some.is_empty() {
                return Ok(first);
            }
            position += some.len() as u64;
            show(position);
        }
    }

    /// Marks a sample of the rows before `end`, except those in the `refused_lines`.
    pub(super) fn write(
        &self,
        rows: &mut Checked,
        end: u64,
        refused_lines: &BTreeSet<u64>,
    ) -> Result<(), Trouble> {
        let mut all = rows.from(0).map_err(Trouble::new)?;
        let (mut sample, mut marks) = (Sample::default(), vec![self.of_verb()]);
        for _ in 0..end {
            let next = all.take(1, &[], usize::MAX).map_err(Trouble::new)?;
            next.into_iter().filter(|row| !refused_lines.contains(&row.line)).for_each(|row| sample.add(row));
        }
        marks.extend(sample.rows.iter().map(|row| self.of_row(row)));
        marks.chunks(WRITTEN_MAX).try_for_each(|some| self.write_all(some))
    }

    /// Removes the marks of all `rows`.
    pub(super) fn remove(&self, rows: &mut Checked) -> Result<(), Trouble> {
        let mut all = rows.from(0).map_err(Trouble::new)?;
        while let some = all.take(SEARCHED_MAX, &[], usize::MAX).map_err(Trouble::new)?
            && !some.is_empty()
        {
            self.step(&Vec::from_iter(some.iter().map(|row| self.of_row(row))), &Step::Forget)?;
        }
        Ok(())
    }

    /// A repeat completes the marks that a killed run has left open.
    fn write_all(&self, marks: &[Id]) -> Result<(), Trouble> {
        let mut open = Vec::new();
        for begun in self.step(marks, &Step::Begin { rows: 1, replaces: false })? {
            let begun = progress(accepted(begun)?)?;
            open.extend((!begun.is_closed).then_some(begun.id));
        }
        self.step(&open, &Step::Skip { position: 0, problem: Problem::new(0, "") })?;
        self.step(&open, &Step::Close)?.into_iter().try_for_each(|closed| accepted(closed).map(drop))
    }

    /// `Close` only reports an import that is closed already.
    fn exist(&self, marks: &[Id]) -> Result<Vec<bool>, Trouble> {
        let exists = |answer| match answer {
            Answer::Refused(Refusal::NotOpen) => Ok(false),
            // A killed run has begun this mark.
            Answer::Progress(_) | Answer::Refused(Refusal::Malformed) => Ok(true),
            Answer::Refused(why) => Err(refused(&why)),
            _ => Err(unexpected()),
        };
        self.step(marks, &Step::Close)?.into_iter().map(exists).collect()
    }

    fn step(&self, marks: &[Id], step: &Step) -> Result<Vec<Answer>, Trouble> {
        self.session.ask_all(marks.iter().map(|mark| Request::Step(mark.clone(), step.clone())))
    }

    /// Spares the first import of a verb the search.
    fn of_verb(&self) -> Id {
        mark(self.verb, &[])
    }

    fn of_row(&self, row: &Row) -> Id {
        mark(self.verb, &row.value)
    }
}

/// Rows at equal distances, from a sequence of unknown length.
#[derive(Default)]
struct Sample {
    rows: Vec<Row>,
    seen: u64,
    /// The distance is 2 to this power.
    halvings: u32,
}

impl Sample {
    fn add(&mut self, row: Row) {
        if self.seen == SAMPLE_MAX << self.halvings {
            self.rows = self.rows.drain(..).step_by(2).collect();
            self.halvings += 1;
        }
        self.rows.extend(self.seen.is_multiple_of(1 << self.halvings).then_some(row));
        self.seen += 1;
    }
}

/// The order of fields and white space do not count. A target has one open import, so each mark has its own.
fn mark(verb: &str, arguments: &[u8]) -> Id {
    let normal = serde_json::from_slice(arguments).map(|mut value: Value| {
        value.sort_all_objects();
        value.to_string()
    });
    let arguments = normal.as_ref().map_or(arguments, String::as_bytes);
    let input = Digest::of("SMRCLOUD-IMPORTED-ROW-V1", &[verb.as_bytes(), arguments]);
    Id { target: Target::Verb(format!("mark {}", hex::encode(&input.0[..8]))), input }
}

fn accepted(answer: Answer) -> Result<Answer, Trouble> {
    if let Answer::Refused(why) = &answer { Err(refused(why)) } else { Ok(answer) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_depends_on_the_verb_and_the_values_but_not_on_their_spelling() {
        let first = mark("pay", br#"{"name":"ann","cents":1}"#);
        assert_eq!(first, mark("pay", br#"{ "cents": 1, "name": "\u0061nn" }"#));
        assert_ne!(first.input, mark("pay", br#"{"name":"ann","cents":2}"#).input);
        assert_ne!(first.input, mark("refund", br#"{"name":"ann","cents":1}"#).input);
    }

    #[test]
    fn a_sample_has_all_rows_of_a_short_file_and_spans_a_long_one() {
        for (rows, distance) in [(3, 1), (32, 1), (33, 2), (64, 2), (1000, 32)] {
            let mut sample = Sample::default();
            (0..rows).for_each(|line| sample.add(Row { line, key: Vec::new(), value: Vec::new() }));
            assert!(sample.rows.iter().map(|row| row.line).eq((0..rows).step_by(distance)), "{rows}");
        }
    }
}
