//! The consumers of a stream: named cursors that one worker at a time moves, under a lease. It is pure.
//!
//! A lease only says when another worker may take over. The epoch decides whose acknowledgements count, so
//! no clock can make the cursor skip an event.

use std::ops::RangeInclusive;

use smr_wire::stream::{
    ASIDE_MAX, Answer, CONSUMERS_MAX, ConsumerStatus, ConsumerVerb, Cursor, LEASE_MS_MAX, Lease,
    NAME_BYTES_MAX, REASON_BYTES_MAX, SetAside, StreamError,
};
use smr_wire::{Timestamp, encode};

use super::log::{ASIDE, CONSUMER, Log, decode, key, within};
use super::progress::Consumer;
use crate::row::{Bytes, Row};

impl Log<'_> {
    pub(super) fn consume(
        &mut self,
        name: &str,
        verb: ConsumerVerb,
        now: Timestamp,
        room: usize,
    ) -> Result<Answer, StreamError> {
        let found = self.find_consumer(name)?;
        let consumer = match verb {
            ConsumerVerb::Claim { worker, lease_ms } => {
                return self.claim(name, worker, lease_ms, now).map(Answer::Lease);
            }
            ConsumerVerb::Acknowledge { worker, epoch, cursor, aside } => {
                let held = found.filter(|it| (it.worker, it.epoch) == (Some(worker), epoch));
                self.acknowledge(name, held.ok_or(StreamError::LeaseLost)?, cursor, aside)?
            }
            ConsumerVerb::Aside { after } => {
                self.consumer(name)?;
                let entries = self.numbered(ASIDE, name, after.saturating_add(1)..=u64::MAX);
                return Ok(Answer::Aside(within(room, entries.map(|(_, value)| decode(value)))));
            }
            ConsumerVerb::Clear { through } => {
                let consumer = self.consumer(name)?;
                Consumer {
                    aside: consumer.aside - self.remove_numbered(ASIDE, name, 0..=through),
                    ..consumer
                }
            }
            ConsumerVerb::Forget => {
                self.consumer(name)?;
                self.remove_numbered(ASIDE, name, 0..=u64::MAX);
                self.tree.remove(&key(CONSUMER, name.as_bytes()));
                return Ok(Answer::Done);
            }
        };
        self.store_consumer(name, consumer);
        Ok(Answer::Done)
    }

    pub(super) fn claim(
        &mut self,
        name: &str,
        worker: u64,
        lease_ms: u64,
        now: Timestamp,
    ) -> Result<Lease, StreamError> {
        let found = self.find_consumer(name)?.map_or_else(|| self.new_consumer(now), Ok)?;
        let consumer = claimed(found, worker, lease_ms, now)?;
        let cursor = self.position(consumer.acknowledged)?;
        self.store_consumer(name, consumer);
        Ok(Lease { epoch: consumer.epoch, cursor })
    }

    pub(super) fn find_consumer(&self, name: &str) -> Result<Option<Consumer>, StreamError> {
        check_name(name)?;
        Ok(self.tree.get(&key(CONSUMER, name.as_bytes())).map(decode))
    }

    pub(super) fn consumer(&self, name: &str) -> Result<Consumer, StreamError> {
        self.find_consumer(name)?.ok_or_else(|| invalid(format!("the stream has no consumer `{name}`")))
    }

    pub(super) fn store_consumer(&mut self, name: &str, consumer: Consumer) {
        self.tree.set(&key(CONSUMER, name.as_bytes()), &encode(&consumer));
    }

    /// The number up to which no consumer needs the events. `None` without a consumer. One whose next event
    /// is gone does not count, because its workers cannot continue.
    pub(super) fn acknowledged_by_all(&self) -> Option<u64> {
        let numbers = self.consumers().map(|(_, consumer)| consumer.acknowledged);
        numbers.filter(|number| *number >= self.head.trimmed.number).min()
    }

    pub(crate) fn statuses(&self, stream: &str) -> Vec<ConsumerStatus> {
        let status = |(name, Consumer { acknowledged, until, aside, .. })| ConsumerStatus {
            stream: stream.to_owned(),
            consumer: name,
            acknowledged,
            behind: self.head.last.number.saturating_sub(acknowledged),
            waiting_since_ms: self.event(acknowledged + 1).map(|(_, record)| record.time.0),
            aside,
            leased_until_ms: until.0,
        };
        self.consumers().map(status).collect()
    }

    pub(super) fn consumers(&self) -> impl Iterator<Item = (String, Consumer)> {
        let named = |row: Row| (String::from_utf8_lossy(&row.key()[2..]).into_owned(), decode(row.value));
        self.entries(&key(CONSUMER, &[]), 2).map(named)
    }

    /// It begins with the oldest event. Its epochs count from the time, so that a worker of a deleted
    /// consumer with this name notices the change.
    fn new_consumer(&self, now: Timestamp) -> Result<Consumer, StreamError> {
        if self.consumers().count() >= CONSUMERS_MAX {
            return Err(invalid(format!("a stream has at most {CONSUMERS_MAX} consumers")));
        }
        Ok(Consumer { acknowledged: self.head.trimmed.number, epoch: now.0, ..Consumer::default() })
    }

    /// A repeat has no effect.
    pub(super) fn acknowledge(
        &mut self,
        name: &str,
        consumer: Consumer,
        cursor: Cursor,
        aside: Option<String>,
    ) -> Result<Consumer, StreamError> {
        if cursor.number <= consumer.acknowledged {
            return Ok(consumer);
        }
        // Only the slot shows a lost history: a stored event may have another digest than its reader saw.
        match self.position(cursor.number) {
            Ok(found) if found.slot == cursor.slot => {}
            Ok(_) | Err(StreamError::Diverged) => return Err(StreamError::LeaseLost),
            Err(error) => return Err(error),
        }
        let mut consumer = Consumer { acknowledged: cursor.number, ..consumer };
        if let Some(reason) = aside.map(shortened) {
            if consumer.aside >= ASIDE_MAX {
                return Err(invalid(format!(
                    "the consumer has set {ASIDE_MAX} events aside; clear them first"
                )));
            }
            let oldest = self.head.trimmed.number + 1;
            let (_, record) = self.event(cursor.number).ok_or(StreamError::Trimmed { oldest })?;
            self.tree.set(
                &numbered_key(ASIDE, name, cursor.number),
                &encode(&SetAside { cursor, record, reason }),
            );
            consumer.aside += 1;
        }
        Ok(consumer)
    }

    /// A consumer's entries of one kind, with the numbers of their events.
    pub(super) fn numbered(
        &self,
        kind: u8,
        name: &str,
        numbers: RangeInclusive<u64>,
    ) -> impl Iterator<Item = (u64, Bytes)> {
        self.entries(&numbered_key(kind, name, *numbers.start()), name.len() + 3)
            .filter_map(|row| Some((u64::from_be_bytes(*row.key().last_chunk()?), row.value)))
            .take_while(move |(number, _)| numbers.contains(number))
    }

    /// Returns how many entries it has deleted.
    pub(super) fn remove_numbered(&mut self, kind: u8, name: &str, numbers: RangeInclusive<u64>) -> u32 {
        let keys = self.numbered(kind, name, numbers).map(|(number, _)| numbered_key(kind, name, number));
        Vec::from_iter(keys).iter().map(|key| u32::from(self.tree.remove(key))).sum()
    }
}

fn claimed(consumer: Consumer, worker: u64, lease_ms: u64, now: Timestamp) -> Result<Consumer, StreamError> {
    let is_own = consumer.worker == Some(worker);
    if lease_ms > LEASE_MS_MAX {
        return Err(invalid(format!("a lease lasts at most {LEASE_MS_MAX} ms")));
    }
    if !is_own && now < consumer.until {
        return Err(StreamError::Held { for_ms: consumer.until.since(now) });
    }
    Ok(Consumer {
        epoch: consumer.epoch + u64::from(!is_own),
        worker: Some(worker),
        until: now.plus_ms(lease_ms),
        ..consumer
    })
}

pub(super) fn shortened(mut reason: String) -> String {
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    reason
}

pub(super) fn numbered_key(kind: u8, name: &str, number: u64) -> Vec<u8> {
    key(kind, &[name.as_bytes(), &[0], &number.to_be_bytes()].concat())
}

fn check_name(name: &str) -> Result<(), StreamError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.len() <= NAME_BYTES_MAX && name.starts_with(char::is_alphanumeric) && name.bytes().all(is_plain) {
        return Ok(());
    }
    Err(invalid(format!(
        "the name of a consumer has up to {NAME_BYTES_MAX} letters, digits, `-`, `_` and `.`, and begins with a letter or digit"
    )))
}

pub(super) fn invalid(why: String) -> StreamError {
    StreamError::Invalid(why)
}
