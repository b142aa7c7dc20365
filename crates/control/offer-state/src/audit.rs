//! The audit log of a customer.

use std::cmp::Reverse;
use std::collections::VecDeque;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::values::shortened;

/// Of each kind.
const ENTRIES_MAX: usize = 5000;

const TEXT_BYTES_MAX: usize = 300;

const RECENT_MS: u64 = 600_000;

/// It has two queues, so that a stolen token cannot push its changes out with cheap requests.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Audit {
    changes: VecDeque<AuditEntry>,
    /// Refusals, reads and uploads.
    others: VecDeque<AuditEntry>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    pub id: u64,
    pub time_ms: u64,
    /// The customer, name and id of the token, or `server`.
    pub caller: String,
    pub action: String,
    /// Why the ledger has refused it.
    pub refused: Option<String>,
}

impl Audit {
    pub(crate) fn add_change(&mut self, entry: AuditEntry) {
        push(&mut self.changes, entry);
    }

    pub(crate) fn last_change(&self) -> Option<u64> {
        self.changes.back().map(|entry| entry.id)
    }

    /// The time of the first change after `time_ms`.
    pub(crate) fn first_change_after(&self, time_ms: u64) -> Option<u64> {
        Some(self.changes.get(self.changes.partition_point(|entry| entry.time_ms <= time_ms))?.time_ms)
    }

    /// A repeat within a few minutes adds nothing.
    pub(crate) fn add_other(&mut self, mut entry: AuditEntry) {
        entry.refused = entry.refused.map(|why| shortened(why, TEXT_BYTES_MAX));
        let mut recent = self.others.iter().rev().take_while(|it| it.time_ms + RECENT_MS > entry.time_ms);
        if !recent
            .any(|it| (&it.caller, &it.action, &it.refused) == (&entry.caller, &entry.action, &entry.refused))
        {
            push(&mut self.others, entry);
        }
    }

    /// The last `count` entries below the id `before`, the latest first.
    pub(crate) fn last(&self, count: usize, before: Option<u64>) -> Vec<AuditEntry> {
        let is_before = |entry: &&AuditEntry| before.is_none_or(|before| entry.id < before);
        let queues = [&self.changes, &self.others].into_iter();
        let mut last =
            Vec::from_iter(queues.flat_map(|queue| queue.iter().rev().filter(is_before).take(count)));
        last.sort_by_key(|entry| Reverse(entry.id));
        last.into_iter().take(count).cloned().collect()
    }
}

fn push(queue: &mut VecDeque<AuditEntry>, entry: AuditEntry) {
    queue.push_back(entry);
    queue.drain(..queue.len().saturating_sub(ENTRIES_MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_of_reads_displaces_a_change() {
        let entry = |id| AuditEntry {
            id,
            time_ms: id * RECENT_MS,
            caller: "a".into(),
            action: "b".into(),
            refused: None,
        };
        let (mut audit, last) = (Audit::default(), 2 * ENTRIES_MAX as u64);
        audit.add_change(entry(0));
        (1..=last).chain([last]).for_each(|id| audit.add_other(entry(id)));
        assert_eq!(audit.last(2, None), [entry(last), entry(last - 1)]);
        assert_eq!(audit.last(9, Some(last / 2 + 2)), [entry(last / 2 + 1), entry(0)]);
    }
}
