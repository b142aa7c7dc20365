//! The supervisor's notes on a service with promises: its outages by day, and its recent work. They outlast
//! the supervisor, and `status` reads them.

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_text::units::{DAY_MS, MINUTE_MS};
use smr_wire::Timestamp;

use super::service::ServiceDir;

const FILE: &str = "observations.json";
const FILE_BYTES_MAX: usize = 1 << 20;

/// Outages count for this many days of UTC, today included.
pub const PERIOD_DAYS: u16 = 30;

/// Older notes come from a supervisor that has exited or hangs.
const CURRENT_MS: u64 = MINUTE_MS;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Observations {
    /// The first look of any supervisor.
    first: Option<Timestamp>,
    last: Option<Timestamp>,
    /// The last look that reached the service.
    seen: Option<Timestamp>,
    /// Whether no supervisor continues the notes, however recent they are.
    #[serde(skip)]
    pub are_left: bool,
    /// The time before the last look in which no look saw the service serve.
    gap_ms: Option<u64>,
    /// In the order of their first notes, because the clock may jump.
    days: Vec<Day>,
    /// At most one entry for each replica.
    work: Vec<Work>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Day {
    /// Days since 1970.
    number: u64,
    pub observed_ms: u64,
    /// The part of `observed_ms` in which the service did not serve.
    pub outage_ms: u64,
    /// With the part of that outage that lay in earlier days.
    pub longest_outage_ms: u64,
    /// The longest time between two looks that saw the service serve. An outage may have lasted so long.
    #[serde(default)]
    longest_gap_ms: u64,
}

/// The recent work of one replica, according to its own reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Work {
    pub commands_per_s: u64,
    /// The mean. `None` without commands.
    pub command_us: Option<u64>,
    /// Of the replica and its application, for a command. `None` unless it would hold under full load.
    #[serde(default)]
    pub processor_us: Option<u64>,
    /// The share of its clients' requests that it answered `Busy`.
    pub turned_away_percent: u64,
}

impl Observations {
    /// A damaged file counts as empty.
    pub fn read(service: &ServiceDir) -> Observations {
        files::read_json(&service.path().join(FILE), FILE_BYTES_MAX).ok().flatten().unwrap_or_default()
    }

    /// # Errors
    /// An IO error.
    pub fn write(&self, service: &ServiceDir) -> Result<(), FileError> {
        let json = serde_json::to_vec(self).expect("plain data");
        files::write_atomically(&service.path().join(FILE), &json, Secrecy::Public)
    }

    pub fn note_look(&mut self, now: Timestamp, work: Vec<Work>) {
        self.first.get_or_insert(now);
        (self.last, self.work) = (Some(now), work);
    }

    pub fn note_seen(&mut self, now: Timestamp) {
        self.seen = Some(now);
    }

    pub fn ms_since_seen(&self, now: Timestamp) -> u64 {
        self.seen.map_or(0, |seen| now.since(seen))
    }

    /// Notes the `ms` before `now`. An outage has lasted for `outage_ms` at their end; 0 if there is none.
    pub fn note_time(&mut self, now: Timestamp, ms: u64, outage_ms: u64) {
        let day = self.day(now);
        day.observed_ms = day.observed_ms.saturating_add(ms);
        day.outage_ms = day.outage_ms.saturating_add(ms.min(outage_ms));
        day.longest_outage_ms = day.longest_outage_ms.max(outage_ms);
    }

    /// Notes that `ms` have passed since the previous look, whatever that has seen.
    pub fn extend_gap(&mut self, now: Timestamp, ms: u64) {
        let gap_ms = self.gap_ms().saturating_add(ms);
        self.gap_ms = Some(gap_ms);
        let day = self.day(now);
        day.longest_gap_ms = day.longest_gap_ms.max(gap_ms);
    }

    /// Notes that a look has seen the service serve.
    pub fn close_gap(&mut self) {
        self.gap_ms = Some(0);
    }

    /// The longest time of the period in which no look saw the service serve.
    pub fn longest_gap_ms(&self, now: Timestamp) -> u64 {
        self.open_gap_ms(now).max(self.last_days(PERIOD_DAYS, now).longest_gap_ms)
    }

    /// The time since a look last saw the service serve.
    pub fn open_gap_ms(&self, now: Timestamp) -> u64 {
        self.gap_ms().saturating_add(self.ms_since_look(now))
    }

    /// A clock that is behind the last look may hide as much time.
    pub fn ms_since_look(&self, now: Timestamp) -> u64 {
        self.last.map_or(0, |last| last.0.abs_diff(now.0))
    }

    /// The sum of the last `count` days, today included.
    pub fn last_days(&self, count: u16, now: Timestamp) -> Day {
        let is_within =
            |day: &&Day| (now.0 / DAY_MS).checked_sub(day.number).is_some_and(|age| age < count.into());
        self.days.iter().filter(is_within).fold(Day::default(), |sum, day| Day {
            number: day.number,
            observed_ms: sum.observed_ms.saturating_add(day.observed_ms),
            outage_ms: sum.outage_ms.saturating_add(day.outage_ms),
            longest_outage_ms: sum.longest_outage_ms.max(day.longest_outage_ms),
            longest_gap_ms: sum.longest_gap_ms.max(day.longest_gap_ms),
        })
    }

    /// The time of the period, since the first look, about which there are no notes.
    pub fn unobserved_ms(&self, now: Timestamp) -> u64 {
        let begins = Timestamp((now.0 / DAY_MS + 1).saturating_sub(PERIOD_DAYS.into()) * DAY_MS);
        let ms = self.current(now).unwrap_or(now).since(self.first.unwrap_or(now).max(begins));
        ms.saturating_sub(self.last_days(PERIOD_DAYS, now).observed_ms)
    }

    /// Empty if no supervisor has looked lately.
    pub fn work(&self, now: Timestamp) -> &[Work] {
        if self.current(now).is_some() { &self.work } else { &[] }
    }

    /// In notes without gaps, all unobserved time may have been one.
    fn gap_ms(&self) -> u64 {
        self.gap_ms.or_else(|| Some(self.unobserved_ms(self.last?))).unwrap_or_default()
    }

    fn day(&mut self, now: Timestamp) -> &mut Day {
        let number = now.0 / DAY_MS;
        let index = self.days.iter().position(|day| day.number == number).unwrap_or_else(|| {
            self.days.drain(..(self.days.len() + 1).saturating_sub(PERIOD_DAYS.into()));
            self.days.push(Day { number, ..Day::default() });
            self.days.len() - 1
        });
        &mut self.days[index]
    }

    /// The last look, if it is recent.
    fn current(&self, now: Timestamp) -> Option<Timestamp> {
        self.last.filter(|last| !self.are_left && last.0.abs_diff(now.0) <= CURRENT_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unobserved_time_in_the_notes_of_release_0_3_0_counts_as_one_gap() {
        let stored = r#"{"first":1,"last":70,"work":[],
            "days":[{"number":0,"observed_ms":9,"outage_ms":4,"longest_outage_ms":3}]}"#;
        let notes: Observations = serde_json::from_str(stored).unwrap();
        assert_eq!(notes.last_days(1, Timestamp(70)).longest_outage_ms, 3);
        assert_eq!(notes.longest_gap_ms(Timestamp(70)), 60);
    }

    #[test]
    fn days_leave_the_period_and_a_jump_of_the_clock_erases_none() {
        let (mut notes, day) = (Observations::default(), |number: u64| Timestamp(number * DAY_MS));
        notes.note_time(day(100), 1000, 1000);
        notes.note_time(day(5000), 1000, 0);
        notes.note_time(day(100), 1000, 2000);
        let sum = |notes: &Observations, today| {
            let Day { observed_ms, outage_ms, longest_outage_ms, .. } =
                notes.last_days(PERIOD_DAYS, day(today));
            [observed_ms, outage_ms, longest_outage_ms]
        };
        assert_eq!([sum(&notes, 129), sum(&notes, 130)], [[2000; 3], [0; 3]]);
        (101..200).for_each(|number| notes.note_time(day(number), 10, 0));
        assert_eq!((notes.days.len(), sum(&notes, 199)), (30, [300, 0, 0]));
    }
}
