//! Drops the events of a stream by their age. It is pure.
//!
//! The host treats the next expiry like a timer, so an idle service gets a slot for it.

use smr_wire::Timestamp;
use smr_wire::stream::{ConsumerVerb, SetAside};

use super::log::{ASIDE, BATCH_EVENTS_MAX, Log, decode};

/// Events expire at multiples of this time, so that a busy stream needs few slots for it.
pub(super) const STEP_MS: u64 = 1000;

#[doc(hidden)]
impl Log<'_> {
    /// The time from which [`Log::expire`] has an effect.
    pub(crate) fn next_expiry(&self) -> Option<Timestamp> {
        let names = self.consumers_that_lose_events();
        let copies = names.iter().filter_map(|name| self.expiring_copies(name).next());
        self.expiring_events().take(1).chain(copies).map(|(_, time)| time).min()
    }

    pub fn expire(&mut self, now: Timestamp) {
        if let Some(last) = last_expired(self.expiring_events(), now) {
            self.trim(last);
            self.store_head();
        }
        for name in self.consumers_that_lose_events() {
            if let Some(through) = last_expired(self.expiring_copies(&name), now) {
                let cleared = self.consume_tracked(&name, ConsumerVerb::Clear { through }, now, 0);
                cleared.expect("the stream has this consumer");
            }
            self.forget_trimmed_delivery(&name);
        }
    }

    /// Each with its number and the time of its expiry.
    fn expiring_events(&self) -> impl Iterator<Item = (u64, Timestamp)> {
        let free = self.last_trimmable();
        self.events_after(self.head.trimmed.number)
            .take_while(move |(cursor, _)| cursor.number <= free)
            .map_while(|(cursor, record)| Some((cursor.number, self.expiry_of(record.time)?)))
    }

    /// The same for the events that a consumer has set aside.
    fn expiring_copies(&self, name: &str) -> impl Iterator<Item = (u64, Timestamp)> {
        self.numbered(ASIDE, name, 0..=u64::MAX)
            .map_while(|(number, copy)| Some((number, self.expiry_of(decode::<SetAside>(copy).record.time)?)))
    }

    fn consumers_that_lose_events(&self) -> Vec<String> {
        let consumers =
            self.consumers().filter(|_| self.options.drops_unacknowledged || !self.options.is_readable);
        consumers.map(|(name, _)| name).collect()
    }

    fn expiry_of(&self, appended: Timestamp) -> Option<Timestamp> {
        let age_ms = u64::try_from(self.options.age_max?.as_millis()).ok()?;
        appended.0.checked_add(age_ms)?.checked_next_multiple_of(STEP_MS).map(Timestamp)
    }
}

fn last_expired(events: impl Iterator<Item = (u64, Timestamp)>, now: Timestamp) -> Option<u64> {
    events.take(BATCH_EVENTS_MAX).take_while(|(_, time)| *time <= now).last().map(|(number, _)| number)
}
