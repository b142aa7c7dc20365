//! Recognises a file with rows that an earlier `--via` has run, such as a corrected or a longer one.
//!
//! The service knows an import only by the digest of its whole file. So each row that a handler accepts
//! leaves a *mark* in the state, together with its effects, and the next file is searched for those rows.

use serde_json::Value;
use smr_crypto::Digest;
use smr_rows::read::{Batches, Checked};
use smr_state::import::{Answer, ROWS_MAX, Request};

use super::session::{Session, unexpected};
use crate::output::Trouble;

/// Of the rows that are in memory at once.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// The marks of one verb.
pub(super) struct Marks<'a, 'b> {
    pub(super) session: &'a mut Session<'b>,
    pub(super) verb: &'a str,
}

impl Marks<'_, '_> {
    /// The line of the first of `rows` that has a mark. `show` gets the number of rows that were searched.
    pub(super) fn first_among(self, rows: &mut Checked, show: impl Fn(u64)) -> Result<Option<u64>, Trouble> {
        let (mut all, mut position) = (rows.from(0).map_err(Trouble::new)?, 0);
        while let (lines, marks) = self.next(&mut all)?
            && !marks.is_empty()
        {
            let Answer::Marked(first) = self.session.ask(&Request::Recall(marks))? else {
                return Err(unexpected());
            };
            if let Some(first) = first {
                return lines.get(first as usize).copied().map(Some).ok_or_else(unexpected);
            }
            position += lines.len() as u64;
            show(position);
        }
        Ok(None)
    }

    /// Removes the marks of all `rows`.
    pub(super) fn remove(self, rows: &mut Checked) -> Result<(), Trouble> {
        let mut all = rows.from(0).map_err(Trouble::new)?;
        while let (_, marks) = self.next(&mut all)?
            && !marks.is_empty()
        {
            self.session.ask(&Request::Unmark(marks))?;
        }
        Ok(())
    }

    /// The lines and marks of as many rows as fit into a request.
    fn next(&self, all: &mut Batches<'_>) -> Result<(Vec<u64>, Vec<Digest>), Trouble> {
        let rows_max = (self.session.bytes_max / size_of::<Digest>()).clamp(1, ROWS_MAX);
        let rows = all.take(rows_max, &[], BATCH_BYTES_MAX).map_err(Trouble::new)?;
        Ok(rows.iter().map(|row| (row.line, mark(self.verb, &row.value))).unzip())
    }
}

/// The order of fields and white space do not count.
pub(super) fn mark(verb: &str, arguments: &[u8]) -> Digest {
    let normal = serde_json::from_slice(arguments).map(|mut value: Value| {
        value.sort_all_objects();
        value.to_string()
    });
    let arguments = normal.as_ref().map_or(arguments, String::as_bytes);
    Digest::of("SMRCLOUD-IMPORTED-ROW-V1", &[verb.as_bytes(), arguments])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_depends_on_the_verb_and_the_values_but_not_on_their_spelling() {
        let first = mark("pay", br#"{"name":"ann","cents":1}"#);
        assert_eq!(first, mark("pay", br#"{ "cents": 1, "name": "\u0061nn" }"#));
        assert_ne!(first, mark("pay", br#"{"name":"ann","cents":2}"#));
        assert_ne!(first, mark("refund", br#"{"name":"ann","cents":1}"#));
    }
}
