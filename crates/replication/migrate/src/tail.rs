//! The log above the last checkpoint of an earlier release, if the executable that wrote it is missing.

use serde::{Deserialize, Serialize};
use smr_consensus::{Batch, Entry, EntryBody};
use smr_replica::{Genesis, Snapshot};
use smr_wire::Slot;

use crate::is_outdated;

const FIRST: u16 = 1;
const WITH_RESULTS: u16 = 10;
/// The format whose log has today's meaning.
const SAME_RULES: u16 = 11;

/// The mark of a genesis that names its format.
const NAMES_FORMAT: [u8; 4] = [0xfe, 0xff, 0xff, 0xff];

/// The first bytes of system entries that are gone: start timers, raise the format, and two for settling.
pub(crate) const TIMERS: u8 = 2;
const UPGRADE: u8 = 6;
const REPORT: u8 = 7;
const OVERDUE: u8 = 17;

/// The rules by which the current executable can execute an old log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Rules {
    /// Its own. The stored digests of results show whether it answers as the old one did.
    Current,
    /// Those of [`crate::first_release`].
    FirstRelease,
}

/// Only the executable that wrote a log can execute it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "slot {slot} has commands that only an earlier release of SMRCloud can execute as they were answered. \
     Start the service once with the release that stored it, or with 0.4.0, and stop it with `smrcloud down`"
)]
pub struct NeedsExecutable {
    pub slot: Slot,
}

/// The format of the log above `checkpoint`, or above the beginning of the service.
#[must_use]
pub fn format(checkpoint: Option<&Snapshot>, genesis: &Genesis) -> u16 {
    let named = genesis.bytes().strip_prefix(&NAMES_FORMAT).and_then(<[u8]>::first_chunk);
    checkpoint.and_then(Snapshot::format).or(named.copied().map(u16::from_le_bytes)).unwrap_or(FIRST)
}

/// Whether replicas stored the digests of their results in a log of this format.
#[must_use]
pub fn has_results(format: u16) -> bool {
    format >= WITH_RESULTS
}

/// The rules for the `slots` above a checkpoint of this `format`.
///
/// # Errors
/// [`NeedsExecutable`].
pub fn rules(format: u16, slots: &[(Slot, Batch)]) -> Result<Rules, NeedsExecutable> {
    let first = |is_it: &dyn Fn(&EntryBody) -> bool| {
        let has_it = |batch: &Batch| batch.entries().iter().any(|entry| is_it(entry.body()));
        slots.iter().find(|(_, batch)| has_it(batch)).map(|(slot, _)| NeedsExecutable { slot: *slot })
    };
    let obstacle = match format {
        _ if !is_outdated(format) => None,
        FIRST if first(&|entry| is_of(entry, &[UPGRADE])).is_none() => return Ok(Rules::FirstRelease),
        SAME_RULES => first(&|entry| is_of(entry, &[REPORT, OVERDUE])),
        _ => {
            first(&|entry| matches!(entry, EntryBody::Client(_)) || is_of(entry, &[TIMERS, REPORT, OVERDUE]))
        }
    };
    obstacle.map_or(Ok(Rules::Current), Err)
}

/// Whether [`Rules::FirstRelease`] may grant locks in another order than that release did. Its timers and its
/// `kv` took other locks than today's, which counts only if several commands take locks in turns.
#[must_use]
pub fn may_reorder(genesis: &Genesis, slots: &[(Slot, Batch)]) -> bool {
    let mut entries = slots.iter().flat_map(|(_, batch)| batch.entries()).map(Entry::body);
    let has_commands = entries.clone().any(|entry| matches!(entry, EntryBody::Client(_)));
    let has_other_locks = genesis.application == "kv" || entries.any(|entry| is_of(entry, &[TIMERS]));
    genesis.scheduling.primaries > 1 && has_commands && has_other_locks
}

pub(crate) fn is_of(entry: &EntryBody, kinds: &[u8]) -> bool {
    matches!(entry, EntryBody::System(entry) if entry.payload.first().is_some_and(|kind| kinds.contains(kind)))
}

#[cfg(test)]
mod tests {
    use smr_consensus::SystemEntry;
    use smr_crypto::Signature;
    use smr_replica::FORMAT;
    use smr_wire::{ReplicaId, Timestamp};

    use super::*;

    fn log(kinds: &[u8]) -> Vec<(Slot, Batch)> {
        let entry = |kind| {
            let entry =
                SystemEntry { author: ReplicaId(0), payload: vec![kind], signature: Signature([0; 64]) };
            Batch::new(Timestamp(0), vec![Entry::new(EntryBody::System(entry))])
        };
        (1..).map(Slot).zip(kinds.iter().copied().map(entry)).collect()
    }

    #[test]
    fn a_log_is_executed_only_by_rules_that_give_its_answers() {
        const FILL: u8 = 1;
        let refused = |slot| Err(NeedsExecutable { slot: Slot(slot) });
        assert_eq!(rules(FIRST, &log(&[FILL, TIMERS])), Ok(Rules::FirstRelease));
        assert_eq!(rules(FIRST, &log(&[UPGRADE, FILL])), Ok(Rules::Current));
        assert_eq!(rules(FIRST, &log(&[UPGRADE, TIMERS])), refused(2));
        assert_eq!(rules(10, &log(&[FILL, FILL, TIMERS])), refused(3));
        assert_eq!(rules(SAME_RULES, &log(&[FILL, TIMERS])), Ok(Rules::Current));
        assert_eq!(rules(SAME_RULES, &log(&[REPORT])), refused(1));
        assert_eq!(rules(FORMAT, &log(&[REPORT])), Ok(Rules::Current));
    }
}
