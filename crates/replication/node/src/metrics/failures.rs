//! Writes why a command has failed, or why a timer was refused, to the log, once.
//!
//! ```text
//!   WARN application: a command failed verb=deposit slot=12
//!   WARN application: | Traceback (most recent call last):
//!   WARN application: |   File "app.py", line 4, in deposit
//! ```

use smr_exec::host::Failed;
use smr_wire::Slot;
use tracing::warn;

/// Lines from each end of a traceback that reach the log. Python has the cause at the end, Java at the top.
const END_LINES_MAX: usize = 50;

#[derive(Debug, Default)]
pub(super) struct FailureLog {
    /// The last slot that this replica is known to execute for the second time.
    replayed: Slot,
}

impl FailureLog {
    pub(super) fn note_replay(&mut self, slot: Slot) {
        self.replayed = self.replayed.max(slot);
    }

    pub(super) fn write(&self, what: &str, Failed { word, slot, traceback, .. }: Failed<'_>) {
        if slot > self.replayed {
            warn!(target: "application", verb = %word, slot = slot.0, "{what}");
            // The bar keeps the application's text from imitating an entry.
            abridged(traceback).iter().for_each(|line| warn!(target: "application", "| {line}"));
        }
    }
}

fn abridged(traceback: &str) -> Vec<String> {
    let mut lines: Vec<String> =
        traceback.trim_end().lines().map(|line| line.replace('\t', "    ")).collect();
    if let left_out @ 1.. = lines.len().saturating_sub(2 * END_LINES_MAX) {
        lines.drain(END_LINES_MAX..END_LINES_MAX + left_out);
        lines.insert(END_LINES_MAX, format!("({left_out} more lines)"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_traceback_keeps_both_ends() {
        let lines = abridged(&(1..=300).map(|number| format!("\t{number}\n")).collect::<String>());
        assert_eq!([&lines[0], &lines[50], &lines[100]], ["    1", "(200 more lines)", "    300"]);
    }
}
