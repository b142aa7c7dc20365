//! The writes of commands, so that replicas can compare them, and name what differs.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Timestamp;
use smr_wire::stream::Appended;

/// A write of a command to an entry of a table.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Write {
    /// The name of the table or cell.
    pub table: Arc<str>,
    /// The encoded key.
    pub key: Vec<u8>,
    /// The encoded value; `None` if the command removed the entry.
    pub value: Option<Vec<u8>>,
}

/// The writes of one command, in order.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Writes(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    writes: Mutex<Vec<Write>>,
    appended: Mutex<ByStream>,
    /// A hash of its changes of timers.
    timers: AtomicU64,
    /// Whether the command tried to read an entry on which replicas differ.
    met_differing: AtomicBool,
    /// Whether its reply stands for an exception.
    has_raised: AtomicBool,
    /// Whether its arguments were refused before its handler ran.
    is_undecodable: AtomicBool,
    /// Why the command has failed. It is local, so replicas do not compare it.
    failure: OnceLock<String>,
}

/// The events of a command in readable streams.
type ByStream = Vec<(Arc<str>, Vec<Appended>)>;

thread_local! {
    /// The writes of the command that this thread executes.
    static RUNNING: RefCell<Option<Writes>> = const { RefCell::new(None) };
}

#[doc(hidden)]
impl Writes {
    /// Adds the writes of this thread to these, until the result is dropped.
    #[inline]
    pub fn record(&self) -> Recording {
        RUNNING.set(Some(self.clone()));
        Recording
    }

    #[inline]
    pub fn all(&self) -> MutexGuard<'_, Vec<Write>> {
        self.0.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline]
    pub fn appended(&self) -> MutexGuard<'_, ByStream> {
        self.0.appended.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the time and the command of a timer that the command has set. `None` if it has cancelled one.
    #[inline]
    pub fn note_timer(&self, name: &str, timer: Option<(Timestamp, &[u8])>) {
        let hash = hashed(self.timers_hash(), name.as_bytes());
        let hash = timer.map_or(hash, |(due, command)| hashed(hashed(hash, &due.0.to_le_bytes()), command));
        self.0.timers.store(hash, Ordering::Relaxed);
    }

    #[inline]
    pub fn timers_hash(&self) -> u64 {
        self.0.timers.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn failure(&self) -> Option<&str> {
        self.0.failure.get().map(String::as_str)
    }

    #[inline]
    pub fn has_raised(&self) -> bool {
        self.0.has_raised.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn is_undecodable(&self) -> bool {
        self.0.is_undecodable.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn met_differing(&self) -> bool {
        self.0.met_differing.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
#[doc(hidden)]
pub struct Recording;

impl Drop for Recording {
    #[inline]
    fn drop(&mut self) {
        RUNNING.set(None);
    }
}

/// Notes a write of the running command. Called while the command holds the lock of the entry, so that later
/// holders find it.
pub(crate) fn note(table: &Arc<str>, key: &[u8], value: Option<Vec<u8>>) {
    RUNNING.with_borrow(|writes| {
        if let Some(writes) = writes {
            writes.all().push(Write { table: Arc::clone(table), key: key.to_vec(), value });
        }
    });
}

/// [`Writes::note_timer`] for the running command.
#[inline]
#[doc(hidden)]
pub fn note_timer(name: &str, timer: Option<(Timestamp, &[u8])>) {
    RUNNING.with_borrow(|writes| writes.iter().for_each(|writes| writes.note_timer(name, timer)));
}

/// Notes that the running command cannot read an entry, since replicas differ on it.
pub(crate) fn note_unreadable() {
    RUNNING.with_borrow(|writes| {
        if let Some(Writes(inner)) = writes {
            inner.met_differing.store(true, Ordering::Relaxed);
        }
    });
}

/// Notes that the reply of the running command stands for an exception.
#[inline]
#[doc(hidden)]
pub fn note_raised() {
    RUNNING.with_borrow(|writes| {
        if let Some(Writes(inner)) = writes {
            inner.has_raised.store(true, Ordering::Relaxed);
        }
    });
}

/// Notes that the running command is refused for its arguments, although they pass
/// `Application::check_command`. A timer is parked then.
pub fn note_undecodable() {
    RUNNING.with_borrow(|writes| {
        if let Some(Writes(inner)) = writes {
            inner.is_undecodable.store(true, Ordering::Relaxed);
        }
    });
}

/// Notes why the command that this thread executes fails, for the host's `Meter::failed`.
/// Returns `false` if no command runs, or it has failed already. A panic hook may call it.
#[must_use]
pub fn note_failure(traceback: &str) -> bool {
    let running = RUNNING.try_with(|running| running.try_borrow().ok()?.clone()).ok().flatten();
    running.is_some_and(|Writes(inner)| inner.failure.set(traceback.to_owned()).is_ok())
}

/// Adds bytes to a hash. It is fast and equal on all machines, and finds accidents, not forgeries.
#[inline]
#[doc(hidden)]
pub fn hashed(hash: u64, bytes: &[u8]) -> u64 {
    let add = |hash: u64, word: u64| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    let (words, rest) = bytes.as_chunks::<8>();
    let hash = words.iter().fold(hash, |hash, word| add(hash, u64::from_le_bytes(*word)));
    let last = rest.iter().fold(0, |last, byte| last << 8 | u64::from(*byte));
    add(add(hash, last), bytes.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_depends_on_each_byte_and_on_the_length() {
        let bytes: Vec<u8> = (1..=20).collect();
        let whole = hashed(0, &bytes);
        for place in 0..bytes.len() {
            let mut other = bytes.clone();
            other[place] ^= 1;
            assert_ne!(hashed(0, &other), whole);
            assert_ne!(hashed(0, &bytes[..place]), whole);
        }
        assert_ne!(hashed(0, &[0]), hashed(0, &[0, 0]));
    }

    #[test]
    fn writes_are_noted_for_the_command_that_runs_on_the_thread() {
        let (table, writes) = (Arc::from("t"), Writes::default());
        note(&table, b"k", None);
        let recording = writes.record();
        note(&table, b"k", Some(vec![1]));
        note(&table, b"k", Some(vec![2]));
        drop(recording);
        note(&table, b"k", Some(vec![3]));
        let values = Vec::from_iter(writes.all().iter().map(|write| write.value.clone()));
        assert_eq!(values, [Some(vec![1]), Some(vec![2])]);
    }
}
