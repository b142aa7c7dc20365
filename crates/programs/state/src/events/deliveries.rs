//! Attempts at events, skips and redeliveries. It is pure.
//!
//! A worker announces the first attempt of each lease, and each repeat. The others cost no command.
//!
//! | another worker takes over | the consumer's next event |
//! | --- | --- |
//! | after the lease was given up | is not blamed |
//! | in an announced attempt | has failed once more, or twice if it was suspected |
//! | otherwise | is suspected, if the worker may have seen it |
//!
//! So a death counts only against an event that has been the announced work of a dying worker.
//!
//! An operator interrupts the worker with a new epoch, which workers of all releases notice when they renew.

use std::ops::RangeInclusive;

use smr_wire::delivery::{Answer, Backlog, DeliveryStatus, Failures, PAUSE_MS_MAX, Report, Verb};
use smr_wire::stream::{ConsumerVerb, Cursor, Lease, SetAside, StreamError};
use smr_wire::{Timestamp, encode, stream};

use super::consumers::{invalid, numbered_key, shortened};
use super::log::{ASIDE, DELIVERY, HOLDER, Log, decode, key, within};
use super::progress::{Consumer, Delivery, Holder};

const DIED: &str = "the worker died or lost its lease while it handled the event";
const SKIPPED: &str = "an operator skipped it";

/// Redeliveries are read in short pages, because a gateway keeps only one batch of them.
const PAGE_BYTES_MAX: usize = 16 << 10;

impl Log<'_> {
    pub(super) fn deliver(
        &mut self,
        name: &str,
        verb: Verb,
        now: Timestamp,
        room: usize,
    ) -> Result<Answer, StreamError> {
        match verb {
            Verb::Claim { worker, lease_ms } => {
                let lease = self.hold(name, worker, lease_ms, now)?;
                let (number, next) = self.next_delivery(name, lease.cursor.number);
                let pause_ms = next.retry_at.map_or(0, |time| time.since(now));
                let backlog = Backlog { has_redeliveries: number <= lease.cursor.number, pause_ms };
                return Ok(Answer::Lease(lease, backlog));
            }
            Verb::Attempt { worker, epoch, number, report } => {
                let consumer = self.held(name, (worker, epoch), number)?;
                return self.attempt(name, consumer, number, report, now).map(Answer::Failures);
            }
            Verb::Redeliveries { after } => return self.redeliveries(name, after, room),
            Verb::Skip { number } => self.skip(name, number)?,
            Verb::Redeliver { from, through } => self.redeliver(name, from..=through)?,
            Verb::Retry => self.retry(name)?,
            Verb::Status => {}
        }
        Ok(Answer::Status(self.delivery_status(name, self.consumer(name)?)))
    }

    /// As [`Log::consume`], and keeps the deliveries in step with the consumer.
    pub(super) fn consume_tracked(
        &mut self,
        name: &str,
        verb: ConsumerVerb,
        now: Timestamp,
        room: usize,
    ) -> Result<stream::Answer, StreamError> {
        match verb {
            ConsumerVerb::Claim { worker, lease_ms } => {
                return self.hold(name, worker, lease_ms, now).map(stream::Answer::Lease);
            }
            ConsumerVerb::Acknowledge { worker, epoch, cursor, aside } => {
                self.finish(name, self.held(name, (worker, epoch), cursor.number)?, cursor, aside)?;
                return Ok(stream::Answer::Done);
            }
            ConsumerVerb::Clear { through } => {
                let last = through.min(self.consumer(name)?.acknowledged);
                if self.remove_numbered(DELIVERY, name, 0..=last) > 0 {
                    self.interrupt(name)?;
                }
            }
            ConsumerVerb::Forget => {
                self.consumer(name)?;
                self.remove_numbered(DELIVERY, name, 0..=u64::MAX);
                self.tree.remove(&key(HOLDER, name.as_bytes()));
            }
            _ => {}
        }
        self.consume(name, verb, now, room)
    }

    pub(super) fn delivery_status(&self, name: &str, consumer: Consumer) -> DeliveryStatus {
        let (number, next) = self.next_delivery(name, consumer.acknowledged);
        DeliveryStatus {
            consumer: name.to_owned(),
            number,
            failures: next.failures.count,
            reason: next.failures.reason,
            retry_at_ms: next.retry_at.map(|time| time.0),
            redeliveries: self.numbered(DELIVERY, name, 0..=consumer.acknowledged).count() as u64,
        }
    }

    /// A lease or pause from before the wrong time may end early, which the epochs make harmless.
    pub(crate) fn set_leases_back(&mut self, by_ms: u64) {
        let earlier = |time: Timestamp| Timestamp(time.0.saturating_sub(by_ms));
        let named = self.consumers();
        for (name, consumer) in Vec::from_iter(named) {
            self.store_consumer(&name, Consumer { until: earlier(consumer.until), ..consumer });
            let mut holder = self.holder(&name, consumer);
            holder.renews_by = earlier(holder.renews_by);
            self.tree.set(&key(HOLDER, name.as_bytes()), &encode(&holder));
            let all =
                self.numbered(DELIVERY, &name, 0..=u64::MAX).map(|(number, value)| (number, decode(value)));
            for (number, mut delivery) in all.collect::<Vec<(u64, Delivery)>>() {
                delivery.retry_at = delivery.retry_at.map(earlier);
                self.store_delivery(&name, number, &delivery);
            }
        }
    }

    /// The reason of a failed attempt may quote its event.
    pub(super) fn forget_trimmed_delivery(&mut self, name: &str) {
        if let Ok(consumer) = self.consumer(name) {
            self.remove_numbered(DELIVERY, name, consumer.acknowledged + 1..=self.head.trimmed.number);
        }
    }

    fn hold(&mut self, name: &str, worker: u64, lease_ms: u64, now: Timestamp) -> Result<Lease, StreamError> {
        let before = self.find_consumer(name)?;
        let lease = self.claim(name, worker, lease_ms, now)?;
        let first_epoch = match before {
            Some(before) if before.worker == Some(worker) => self.holder(name, before).first_epoch,
            Some(before) => {
                self.blame(name, before);
                lease.epoch
            }
            None => lease.epoch,
        };
        let mut renews_by = now.plus_ms(lease_ms / 2);
        if lease_ms == 0 {
            self.withdraw_announcement(name, lease.cursor.number);
            renews_by = Timestamp(0);
        }
        self.tree.set(&key(HOLDER, name.as_bytes()), &encode(&Holder { first_epoch, renews_by }));
        Ok(lease)
    }

    /// Applies the table at the top of this file to the worker that has lost `consumer`.
    fn blame(&mut self, name: &str, consumer: Consumer) {
        let (number, next) = self.next_delivery(name, consumer.acknowledged);
        let appended = self.event(number).map_or(Timestamp(0), |(_, record)| record.time);
        let was_seen = number <= self.head.last.number && appended < self.holder(name, consumer).renews_by;
        if next.is_announced {
            let count = next.failures.count.saturating_add(1 + u32::from(next.is_suspected));
            let failures = Failures { count, reason: DIED.to_owned() };
            self.store_delivery(name, number, &Delivery { failures, ..Delivery::default() });
        } else if was_seen && next.failures.count == 0 {
            self.store_delivery(name, number, &Delivery { is_suspected: true, ..next });
        }
    }

    fn withdraw_announcement(&mut self, name: &str, acknowledged: u64) {
        let (number, next) = self.next_delivery(name, acknowledged);
        if next.is_announced {
            self.store_delivery(name, number, &Delivery { is_announced: false, ..next });
        }
    }

    /// An interrupted worker may finish events after the cursor, which would otherwise come twice.
    fn held(&self, name: &str, (worker, epoch): (u64, u64), number: u64) -> Result<Consumer, StreamError> {
        let is_interrupted = |it: Consumer| (self.holder(name, it).first_epoch..it.epoch).contains(&epoch);
        let counts = |it: &Consumer| epoch == it.epoch || (number > it.acknowledged && is_interrupted(*it));
        let own = self.find_consumer(name)?.filter(|it| it.worker == Some(worker));
        own.filter(counts).ok_or(StreamError::LeaseLost)
    }

    fn attempt(
        &mut self,
        name: &str,
        consumer: Consumer,
        number: u64,
        report: Report,
        now: Timestamp,
    ) -> Result<Failures, StreamError> {
        let (next, mut delivery) = self.next_delivery(name, consumer.acknowledged);
        // A further claim brings the worker to the next event.
        if number != next || number > self.head.last.number {
            return Err(StreamError::LeaseLost);
        }
        match report {
            Report::Begins => (delivery.is_announced, delivery.retry_at) = (true, None),
            Report::Failed { reason, pause_ms } => {
                // A repeat of this report finds no announcement.
                let count = delivery.failures.count.saturating_add(delivery.is_announced.into()).max(1);
                let failures = Failures { count, reason: shortened(reason) };
                let retry_at = (pause_ms > 0).then(|| now.plus_ms(pause_ms.min(PAUSE_MS_MAX)));
                delivery = Delivery { failures, retry_at, ..Delivery::default() };
            }
        }
        self.store_delivery(name, number, &delivery);
        Ok(delivery.failures)
    }

    /// The event at `cursor` is handled, or set `aside`.
    fn finish(
        &mut self,
        name: &str,
        mut consumer: Consumer,
        cursor: Cursor,
        aside: Option<String>,
    ) -> Result<(), StreamError> {
        if cursor.number > consumer.acknowledged {
            let next = numbered_key(DELIVERY, name, consumer.acknowledged + 1);
            consumer = self.acknowledge(name, consumer, cursor, aside)?;
            self.tree.remove(&next);
        } else if let Some(copy) = self.copy(name, cursor.number).filter(|it| it.cursor.slot == cursor.slot)
            && self.tree.remove(&numbered_key(DELIVERY, name, cursor.number))
        {
            let key = numbered_key(ASIDE, name, cursor.number);
            if let Some(reason) = aside {
                self.tree.set(&key, &encode(&SetAside { reason: shortened(reason), ..copy }));
            } else {
                consumer.aside -= u32::from(self.tree.remove(&key));
            }
        }
        self.store_consumer(name, consumer);
        Ok(())
    }

    fn redeliveries(&self, name: &str, after: u64, room: usize) -> Result<Answer, StreamError> {
        let acknowledged = self.consumer(name)?.acknowledged;
        let waiting = self.numbered(DELIVERY, name, after.saturating_add(1)..=acknowledged);
        let events =
            waiting.filter_map(|(number, _)| self.copy(name, number)).map(|it| (it.cursor, it.record));
        Ok(Answer::Redeliveries(within(room.min(PAGE_BYTES_MAX), events), self.position(acknowledged)?))
    }

    fn skip(&mut self, name: &str, number: u64) -> Result<(), StreamError> {
        let consumer = self.consumer(name)?;
        let delivery: Option<Delivery> = self.tree.get(&numbered_key(DELIVERY, name, number)).map(decode);
        let reason = match delivery.as_ref().filter(|it| it.failures.count > 0) {
            Some(failed) => format!("{SKIPPED}: {}", failed.failures.reason),
            None => SKIPPED.to_owned(),
        };
        let (cursor, aside) = match self.copy(name, number) {
            Some(_) if delivery.is_none() => return Ok(()),
            Some(copy) => (copy.cursor, Some(reason)),
            None if consumer.acknowledged == self.head.last.number => {
                return Err(invalid(format!("no event waits for the consumer `{name}`")));
            }
            None if number != consumer.acknowledged + 1 => {
                let next = consumer.acknowledged + 1;
                return Err(invalid(format!("the consumer `{name}` is at event {next}, not at {number}")));
            }
            None => {
                self.event(number).map_or((self.head.trimmed, None), |(cursor, _)| (cursor, Some(reason)))
            }
        };
        self.finish(name, consumer, cursor, aside)?;
        self.interrupt(name)
    }

    fn redeliver(&mut self, name: &str, numbers: RangeInclusive<u64>) -> Result<(), StreamError> {
        let consumer = self.consumer(name)?;
        let numbers = Vec::from_iter(self.numbered(ASIDE, name, numbers).map(|(number, _)| number));
        if numbers.is_empty() {
            return Err(invalid(format!("the consumer `{name}` has set no such event aside")));
        }
        // Only the next event may have an announcement, and another one becomes the next.
        self.withdraw_announcement(name, consumer.acknowledged);
        numbers.into_iter().for_each(|number| self.store_delivery(name, number, &Delivery::default()));
        self.interrupt(name)
    }

    fn retry(&mut self, name: &str) -> Result<(), StreamError> {
        let (number, next) = self.next_delivery(name, self.consumer(name)?.acknowledged);
        if next.retry_at.is_some() {
            self.store_delivery(name, number, &Delivery { retry_at: None, ..next });
        }
        self.interrupt(name)
    }

    fn interrupt(&mut self, name: &str) -> Result<(), StreamError> {
        let mut consumer = self.consumer(name)?;
        consumer.epoch += 1;
        self.store_consumer(name, consumer);
        Ok(())
    }

    /// Redeliveries come first.
    fn next_delivery(&self, name: &str, acknowledged: u64) -> (u64, Delivery) {
        let first = self.numbered(DELIVERY, name, 0..=u64::MAX).next();
        first.map_or((acknowledged + 1, Delivery::default()), |(number, value)| (number, decode(value)))
    }

    fn store_delivery(&mut self, name: &str, number: u64, delivery: &Delivery) {
        self.tree.set(&numbered_key(DELIVERY, name, number), &encode(delivery));
    }

    fn copy(&self, name: &str, number: u64) -> Option<SetAside> {
        self.tree.get(&numbered_key(ASIDE, name, number)).map(decode)
    }

    /// A stored lease may have no entry.
    fn holder(&self, name: &str, consumer: Consumer) -> Holder {
        let unknown = Holder { first_epoch: consumer.epoch, renews_by: Timestamp(0) };
        self.tree.get(&key(HOLDER, name.as_bytes())).map_or(unknown, decode)
    }
}
