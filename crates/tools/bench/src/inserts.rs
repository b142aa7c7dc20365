//! The existing records while several clients insert new ones. Source: `AcknowledgedCounterGenerator` of
//! YCSB. We differ in: an insert without an answer is repeated, while YCSB assumes that its record exists.

use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Inserts {
    /// All records below this one exist.
    present: u64,
    /// Existing records above `present`. Their inserts were answered earlier than that of `present`.
    ahead: BTreeSet<u64>,
    /// The first record whose insert has not begun.
    next: u64,
    /// Records whose inserts got no answer.
    lost: Vec<u64>,
}

impl Inserts {
    /// The state after `loaded` records were loaded.
    pub(super) fn after(loaded: u64) -> Inserts {
        Inserts { present: loaded, ahead: BTreeSet::new(), next: loaded, lost: Vec::new() }
    }

    /// Number of existing records, counted up to the first gap.
    pub(super) fn present(&self) -> u64 {
        self.present
    }

    /// Begins an insert and returns the number of its record.
    pub(super) fn begin(&mut self) -> u64 {
        self.lost.pop().unwrap_or_else(|| {
            self.next += 1;
            self.next - 1
        })
    }

    /// The insert of `record` was answered `ok`.
    pub(super) fn done(&mut self, record: u64) {
        self.ahead.insert(record);
        while self.ahead.remove(&self.present) {
            self.present += 1;
        }
    }

    /// The insert of `record` was not answered `ok`. Another one must fill the gap, since no later record is
    /// read until then.
    pub(super) fn lost(&mut self, record: u64) {
        self.lost.push(record);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_present_once_all_earlier_inserts_have_ended() {
        let mut inserts = Inserts::after(10);
        assert_eq!([inserts.begin(), inserts.begin(), inserts.begin()], [10, 11, 12]);
        let mut after = |record| {
            inserts.done(record);
            inserts.present()
        };
        assert_eq!([after(12), after(11), after(10)], [10, 10, 13]);
    }

    #[test]
    fn a_record_whose_insert_has_no_answer_is_not_present_until_it_is_inserted_again() {
        let mut inserts = Inserts::after(1);
        let (lost, other) = (inserts.begin(), inserts.begin());
        inserts.lost(lost);
        inserts.done(other);
        assert_eq!((inserts.present(), inserts.begin()), (1, lost));
        inserts.done(lost);
        assert_eq!((inserts.present(), inserts.begin()), (3, 3));
    }
}
