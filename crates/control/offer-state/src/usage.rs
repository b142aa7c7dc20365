//! Turns reservations and the counters of replicas into the usage of each day.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::hour::{Hour, Interval};
use crate::prices::share;
use crate::room::Room;

pub const DAY_MS: u64 = 86_400_000;

pub const DAYS_KEPT: u64 = 400;

/// The usage of a service, by the number of the day since 1970, in UTC.
pub(crate) type Days = BTreeMap<u64, Usage>;

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// Millicores times milliseconds.
    pub reserved_core_us: u64,
    pub used_core_us: u64,
    pub reserved_memory_mib_ms: u64,
    /// The largest that was seen.
    pub state_bytes: u64,
    pub commands: u64,
    /// In millionths of the currency. `None` while the offer has no prices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price_micros: Option<u64>,
}

/// The counters of a service at one moment.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reading {
    /// Identifies the log whose commands are counted. A rescue under a new key begins another one.
    pub log: String,
    pub commands: u64,
    pub state_bytes: u64,
    pub latency_us: Option<u64>,
    /// By replica.
    pub processes: BTreeMap<u16, Process>,
}

/// The counters of a replica that begin at 0 with each process.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Process {
    pub pid: u32,
    pub processor_us: u64,
    /// Commands that it has answered alone, without a slot of the log.
    pub reads: u64,
}

/// What has been counted for a service. It is in the ledger, so a new leader counts nothing twice.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Meter {
    reserved_until_ms: Option<u64>,
    last: Reading,
    read_ms: Option<u64>,
    pub hour: Hour,
}

impl Usage {
    /// The usage of two periods of one service.
    #[must_use]
    pub(crate) fn then(self, later: Usage) -> Usage {
        Usage { state_bytes: self.state_bytes.max(later.state_bytes), ..self.and(later) }
    }

    /// The usage of two services in one period.
    #[must_use]
    pub fn and(self, other: Usage) -> Usage {
        Usage {
            reserved_core_us: self.reserved_core_us.saturating_add(other.reserved_core_us),
            used_core_us: self.used_core_us.saturating_add(other.used_core_us),
            reserved_memory_mib_ms: self.reserved_memory_mib_ms.saturating_add(other.reserved_memory_mib_ms),
            state_bytes: self.state_bytes.saturating_add(other.state_bytes),
            commands: self.commands.saturating_add(other.commands),
            price_micros: self.price_micros.into_iter().chain(other.price_micros).reduce(u64::saturating_add),
        }
    }
}

impl Meter {
    /// Counts the `room` that was reserved since the last call, and its price.
    pub(crate) fn reserve(&mut self, room: Room, monthly_micros: Option<u64>, now_ms: u64, days: &mut Days) {
        let mut from_ms = self.reserved_until_ms.replace(now_ms).unwrap_or(now_ms);
        while from_ms < now_ms {
            let day = from_ms / DAY_MS;
            let ms = now_ms.min((day + 1) * DAY_MS) - from_ms;
            let reserved = Usage {
                reserved_core_us: room.millicores.saturating_mul(ms),
                reserved_memory_mib_ms: (room.memory_bytes >> 20).saturating_mul(ms),
                price_micros: monthly_micros.map(|monthly| share(monthly, from_ms..from_ms + ms)),
                ..Usage::default()
            };
            add(days, day, reserved);
            from_ms += ms;
        }
    }

    pub(crate) fn count(&mut self, reading: Reading, now_ms: u64, days: &mut Days) {
        add(days, now_ms / DAY_MS, self.read(reading, now_ms));
    }

    /// Returns what the counters have gained.
    pub fn read(&mut self, reading: Reading, now_ms: u64) -> Usage {
        let last = &mut self.last;
        if last.log != reading.log {
            (last.log, last.commands) = (reading.log, 0);
        }
        // The replicas that answer may lag.
        let commands = reading.commands.saturating_sub(last.commands);
        last.commands += commands;
        let mut used = Usage { commands, state_bytes: reading.state_bytes, ..Usage::default() };
        for (replica, now) in reading.processes {
            // A machine that has restarted may use a process id again.
            let is_same = |before: &Process| before.pid == now.pid && before.processor_us <= now.processor_us;
            let before = last.processes.insert(replica, now).filter(is_same).unwrap_or_default();
            let (used_core_us, commands) =
                (now.processor_us - before.processor_us, now.reads.saturating_sub(before.reads));
            used = used.and(Usage { used_core_us, commands, ..Usage::default() });
        }
        if let Some(from_ms) = self.read_ms.replace(now_ms).filter(|from_ms| *from_ms <= now_ms) {
            let latency_us = reading.latency_us.filter(|_| used.commands > 0);
            self.hour.add(Interval {
                from_ms,
                to_ms: now_ms,
                commands: used.commands,
                core_us: used.used_core_us,
                latency_us,
            });
        }
        used
    }
}

fn add(days: &mut Days, day: u64, usage: Usage) {
    let sum = days.entry(day).or_default();
    *sum = sum.then(usage);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_over_midnight_counts_for_both_days() {
        let (mut meter, mut days) = (Meter::default(), Days::new());
        let room = Room { replicas: 3, millicores: 1500, memory_bytes: 3 << 20 };
        [DAY_MS - 1000, DAY_MS + 2000]
            .into_iter()
            .for_each(|now_ms| meter.reserve(room, None, now_ms, &mut days));
        let counted = days.values().map(|day| (day.reserved_core_us, day.reserved_memory_mib_ms));
        assert_eq!(Vec::from_iter(counted), [(1_500_000, 3000), (3_000_000, 6000)]);
    }

    #[test]
    fn restarts_lagging_replicas_and_a_new_log_count_nothing_twice() {
        let (mut meter, mut days) = (Meter::default(), Days::new());
        let readings = [("a", 10, 1, 50), ("a", 7, 1, 70), ("a", 12, 2, 90), ("a", 12, 2, 5), ("b", 3, 2, 5)];
        for (log, commands, pid, us) in readings {
            let processes = [(0, Process { pid, processor_us: us, reads: us * 100 })].into();
            meter.count(
                Reading { log: log.into(), commands, state_bytes: commands, latency_us: None, processes },
                0,
                &mut days,
            );
        }
        let Usage { commands, used_core_us, state_bytes, .. } = days[&0];
        assert_eq!((commands, used_core_us, state_bytes), (16_515, 165, 12));
    }
}
