//! The table of idempotency keys. It keeps a key while its call runs, and for a fixed time afterwards. It
//! rather refuses a new key than drops one whose call is in doubt, since its command could run twice.
//!
//! The service keeps the keys too, and decides about each repeat of a call that has ended, since a restore
//! may have lost that call. This table joins repeats to calls in progress or in doubt, and has the replies
//! for which the service had no room. Such *copies* give way in a full table, oldest first, and when they are
//! acknowledged. Their repeats then fare as at another gateway.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) use smr_client::IdempotencyKey as Key;
use smr_crypto::Digest;

use crate::error::{Code, Error};

/// Bytes that a key counts for beside its outcome, for the entry and the proof.
const ENTRY_BYTES: usize = 1 << 10;

/// Keys with their calls `T`. Times count from any fixed moment.
pub(crate) struct Keys<T> {
    limits: KeyLimits,
    entries: BTreeMap<Key, Entry<T>>,
    expiries: BTreeSet<(Duration, Key)>,
    /// Those of the `expiries` that may give way.
    copies: BTreeSet<(Duration, Key)>,
    bytes: usize,
}

impl<T> Keys<T> {
    pub(crate) fn new(limits: KeyLimits) -> Keys<T> {
        Keys {
            limits,
            entries: BTreeMap::new(),
            expiries: BTreeSet::new(),
            copies: BTreeSet::new(),
            bytes: 0,
        }
    }

    /// The earlier call with this key, or `None` if the key is new and has room.
    pub(crate) fn find(&self, key: Key, command: Digest) -> Result<Option<&T>, Error> {
        match self.entries.get(&key) {
            Some(entry) if entry.command == command => Ok(Some(&entry.call)),
            Some(_) => Err(Code::KeyReused.because("this idempotency key belongs to another command")),
            None if self.has_room() => Ok(None),
            None => Err(Code::Busy.because(format!(
                "idempotency keys fill their {} bytes; call later, or give the gateway more --keys-mib",
                self.limits.bytes_max
            ))),
        }
    }

    /// Notes a call that runs, in place of an earlier one.
    pub(crate) fn begin(&mut self, key: Key, command: Digest, call: T) {
        self.forget(key);
        self.entries.insert(key, Entry { command, call, bytes: ENTRY_BYTES, expiry: None });
        self.bytes += ENTRY_BYTES;
    }

    /// Notes that a call has ended with an outcome of this many bytes.
    pub(crate) fn end(&mut self, key: Key, bytes: usize, now: Duration) {
        let entry = self.entries.get_mut(&key).expect("a key stays while its call runs");
        let expiry = now.saturating_add(self.limits.kept);
        entry.expiry = Some(expiry);
        entry.bytes += bytes;
        self.bytes += bytes;
        self.expiries.insert((expiry, key));
    }

    /// Notes that the service answers the repeats of a call that has ended.
    pub(crate) fn note_copy(&mut self, key: Key) {
        self.copies.extend(self.entries.get(&key).and_then(|entry| Some((entry.expiry?, key))));
    }

    /// The call of this key, if the service answers its repeats.
    pub(crate) fn copy(&self, key: Key) -> Option<&T> {
        let entry = self.entries.get(&key)?;
        self.copies.contains(&(entry.expiry?, key)).then_some(&entry.call)
    }

    pub(crate) fn forget(&mut self, key: Key) {
        let Some(entry) = self.entries.remove(&key) else { return };
        self.bytes -= entry.bytes;
        if let Some(expiry) = entry.expiry {
            self.expiries.remove(&(expiry, key));
            self.copies.remove(&(expiry, key));
        }
    }

    /// Forgets a key, unless a call with it runs.
    pub(crate) fn forget_ended(&mut self, key: Key) {
        if self.entries.get(&key).is_some_and(|entry| entry.expiry.is_some()) {
            self.forget(key);
        }
    }

    /// Also makes room for a new key, if it can.
    pub(crate) fn expire(&mut self, now: Duration) {
        while let Some(&(_, key)) = self.expiries.first().filter(|(expiry, _)| *expiry < now) {
            self.forget(key);
        }
        while let Some(&(_, key)) = self.copies.first().filter(|_| !self.has_room()) {
            self.forget(key);
        }
    }

    fn has_room(&self) -> bool {
        self.bytes + ENTRY_BYTES <= self.limits.bytes_max
    }

    pub(crate) fn contains(&self, key: Key) -> bool {
        self.entries.contains_key(&key)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Limits of the table of idempotency keys.
#[derive(Clone, Copy, Debug)]
pub struct KeyLimits {
    /// Time for which a key is kept after its call has ended. A longer one fills the table sooner.
    pub kept: Duration,
    /// Size from which copies give way, and then new keys are refused. Outcomes are stored beyond it.
    pub bytes_max: usize,
}

struct Entry<T> {
    command: Digest,
    call: T,
    bytes: usize,
    /// `None` while the call runs.
    expiry: Option<Duration>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMAND: Digest = Digest([1; 32]);
    const KEPT: Duration = Duration::from_secs(60);

    /// A table that the outcome of one call has filled.
    fn full() -> (Keys<&'static str>, Key) {
        let mut keys = Keys::new(KeyLimits { kept: KEPT, bytes_max: 2 * ENTRY_BYTES });
        let key = Key::of(b"a");
        keys.begin(key, COMMAND, "first");
        keys.end(key, 1, Duration::ZERO);
        (keys, key)
    }

    #[test]
    fn a_full_table_refuses_new_keys_until_old_ones_have_had_their_time() {
        let (mut keys, key) = full();
        keys.expire(KEPT);
        assert_eq!(keys.find(key, COMMAND), Ok(Some(&"first")));
        assert_eq!(keys.find(key, Digest([2; 32])).unwrap_err().code, Code::KeyReused);
        assert_eq!(keys.find(Key::of(b"b"), COMMAND).unwrap_err().code, Code::Busy);
        keys.expire(2 * KEPT);
        assert_eq!((keys.find(key, COMMAND), keys.bytes()), (Ok(None), 0));
    }

    #[test]
    fn a_key_that_the_service_has_gives_way_unless_its_call_runs_again() {
        let ((mut keys, key), other) = (full(), Key::of(b"b"));
        keys.note_copy(key);
        keys.begin(key, COMMAND, "second");
        keys.begin(other, COMMAND, "other");
        keys.end(other, 1, Duration::ZERO);
        keys.note_copy(other);
        keys.expire(Duration::ZERO);
        assert_eq!([key, other].map(|it| keys.find(it, COMMAND)), [Ok(Some(&"second")), Ok(None)]);
    }

    #[test]
    fn a_key_whose_call_runs_again_outlives_its_first_expiry() {
        let (mut keys, key) = full();
        keys.begin(key, COMMAND, "second");
        keys.expire(9 * KEPT);
        assert_eq!((keys.find(key, COMMAND), keys.bytes()), (Ok(Some(&"second")), ENTRY_BYTES));
    }
}
