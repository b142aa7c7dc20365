//! The last ended slots, which a replica keeps in memory until an archiver has stored them.
//!
//! The first question of an archiver begins a lease, and each further one renews it. Without a lease, a
//! replica keeps nothing. The oldest slots give way to new ones, so an archiver never holds up a service.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_os::files;
use smr_replica::ended::{EndedSlot, Fingerprint};
use smr_wire::Slot;
use tokio::time::Instant;

/// An empty file that exists during a lease, so that the replay after a restart fills the tail again.
const LEASE_FILE: &str = "archived";

const LEASE: Duration = Duration::from_secs(3600);

/// An archiver that has been silent for longer is not waited for.
const PRESENCE: Duration = Duration::from_secs(2);

/// Limits in [`EndedSlot::memory_bytes`]. Both have room for one slot of any size.
const TAIL_BYTES_MAX: usize = 32 << 20;
const EXCERPT_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Query {
    /// The archive needs no slot up to this one any more.
    pub stored: Slot,
    pub after: Slot,
    /// One replica sends the slots, and the others only their fingerprints.
    pub with_slots: bool,
}

/// The first slots after [`Query::after`] that a replica has. A state transfer or a restart leaves holes.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Excerpt {
    /// The last slot that the replica has ended.
    pub ended: Slot,
    /// Whether the archiver should ask again at once: more slots wait, or the replica is about to exit.
    pub is_urgent: bool,
    pub fingerprints: BTreeMap<Slot, Fingerprint>,
    pub slots: Vec<EndedSlot>,
}

impl Excerpt {
    /// Adds the fingerprints, which the event loop leaves to the connection.
    pub(crate) fn encode(mut self, query: Query) -> Vec<u8> {
        self.fingerprints = self.slots.iter().map(|ended| (ended.slot, ended.fingerprint())).collect();
        self.slots.retain(|_| query.with_slots);
        smr_wire::encode(&self)
    }

    /// Not inlined into the callers' futures, which crates without optimization compile.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Excerpt, String> {
        smr_wire::decode(bytes, bytes.len()).map_err(|error| error.to_string())
    }
}

pub(crate) struct Tail {
    slots: BTreeMap<Slot, EndedSlot>,
    bytes: usize,
    lease_file: PathBuf,
    renewed: Option<Instant>,
    /// The archiver has the slots up to this one, at least in its memory.
    taken: Option<Slot>,
}

impl Tail {
    /// For the replica with the directory `dir`.
    pub(crate) fn new(dir: &Path, now: Instant) -> Tail {
        let lease_file = dir.join(LEASE_FILE);
        let renewed = lease_file.exists().then_some(now);
        Tail { slots: BTreeMap::new(), bytes: 0, lease_file, renewed, taken: None }
    }

    pub(crate) fn is_leased(&self) -> bool {
        self.renewed.is_some()
    }

    /// A slot that is executed again replaces the earlier one.
    pub(crate) fn push(&mut self, ended: EndedSlot) {
        self.bytes += ended.memory_bytes();
        self.bytes -= self.slots.insert(ended.slot, ended).map_or(0, |earlier| earlier.memory_bytes());
        while self.bytes > TAIL_BYTES_MAX && self.slots.len() > 1 {
            self.drop_first();
        }
    }

    pub(crate) fn answer(&mut self, query: Query, ended: Slot, now: Instant) -> Excerpt {
        if self.renewed.replace(now).is_none() {
            // Without the file, a restart of all replicas may leave a gap in the archive.
            let _ = files::nofollow().create(true).truncate(true).open(&self.lease_file);
        }
        self.taken = Some(query.after);
        while self.slots.first_key_value().is_some_and(|(first, _)| *first <= query.stored) {
            self.drop_first();
        }
        let (mut excerpt, mut bytes) = (Excerpt { ended, ..Excerpt::default() }, 0);
        for (_, next) in self.slots.range((Bound::Excluded(query.after), Bound::Unbounded)) {
            bytes += next.memory_bytes();
            if bytes > EXCERPT_BYTES_MAX && !excerpt.slots.is_empty() {
                excerpt.is_urgent = true;
                break;
            }
            excerpt.slots.push(next.clone());
        }
        excerpt
    }

    /// Whether an archiver is about to ask for slots that it lacks.
    pub(crate) fn is_awaited(&self, now: Instant) -> bool {
        self.renewed.is_some_and(|at| now < at + PRESENCE)
            && self.taken.zip(self.slots.last_key_value()).is_some_and(|(taken, (last, _))| taken < *last)
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        if self.renewed.take_if(|at| *at + LEASE <= now).is_some() {
            // A file that stays only begins another lease at the next start.
            let _ = std::fs::remove_file(&self.lease_file);
            (self.slots, self.bytes) = Default::default();
        }
    }

    fn drop_first(&mut self) {
        self.bytes -= self.slots.pop_first().map_or(0, |(_, first)| first.memory_bytes());
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::Batch;

    use super::*;

    fn query(stored: u64, after: u64) -> Query {
        Query { stored: Slot(stored), after: Slot(after), with_slots: true }
    }

    #[test]
    fn slots_stay_until_they_are_stored_or_displaced() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Instant::now());
        let mut tail = Tail::new(dir.path(), now);
        for slot in (1..=40).chain([40]).map(Slot) {
            let ((time, history), results) = (Default::default(), vec![0; 130_000]);
            tail.push(EndedSlot { slot, time, history, batch: Batch::nil(), results });
        }
        let mut ask = |stored, after| {
            let excerpt = tail.answer(query(stored, after), Slot(40), now);
            (
                Vec::from_iter(excerpt.slots.iter().map(|it| it.slot.0)),
                excerpt.is_urgent,
                tail.is_awaited(now),
            )
        };
        assert_eq!(ask(0, 0), (vec![9, 10, 11, 12], true, true));
        assert_eq!(ask(38, 40), (vec![], false, false));
        assert_eq!(ask(0, 0), (vec![39, 40], false, true));
        assert!(!tail.is_awaited(now + PRESENCE));
    }

    #[test]
    fn a_lease_begins_with_a_question_survives_a_restart_and_expires() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Instant::now());
        let start = || Tail::new(dir.path(), now);
        assert!(!start().is_leased());
        start().answer(query(0, 0), Slot(0), now);
        for (after, is_leased) in [(LEASE / 2, true), (LEASE, false)] {
            start().expire(now + after);
            assert_eq!(start().is_leased(), is_leased);
        }
    }
}
