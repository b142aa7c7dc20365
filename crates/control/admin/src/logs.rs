//! Separates the lines of an application from those of its replicas.
//!
//! Each replica executes a command, so each logs what it prints. But a read may run at one only, so no
//! single log is complete. A line names no slot, so copies are recognised by their text and their time.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use smr_orchestrator::logs::Line;
use smr_wire::ReplicaId;

/// The time between the copies of a line, and that of a replay. A longer one hides more equal lines of reads.
const LAG_SECONDS_MAX: u64 = 10;

/// After so many lines, all are forgotten. Copies that are still on their way appear again.
const REMEMBERED_MAX: usize = 100_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum LogSource {
    /// Its output and its tracebacks, each line once.
    Application,
    /// All other lines.
    Replicas,
}

/// Selects the lines of one source from the merged logs.
pub struct Filter {
    source: LogSource,
    /// By their text without times of day.
    printed: BTreeMap<String, Printed>,
    remembered: usize,
    /// They have ended in order, so their next start replays nothing.
    stopped: BTreeSet<ReplicaId>,
    replays_until: BTreeMap<ReplicaId, u64>,
}

/// The occurrences of one text.
#[derive(Default)]
struct Printed {
    seconds: Vec<u64>,
    /// For each replica, the first occurrence of which it may still log a copy.
    next: BTreeMap<ReplicaId, usize>,
}

/// A line of a replica's log, in either format.
pub struct Entry {
    pub source: LogSource,
    pub is_error: bool,
    /// Without time, level and target.
    pub text: String,
}

impl Filter {
    #[must_use]
    pub fn new(source: LogSource) -> Filter {
        let (printed, stopped, replays_until) = Default::default();
        Filter { source, printed, remembered: 0, stopped, replays_until }
    }

    /// The last `lines_max` of the selected ones. `lines` continue those of the previous call.
    pub fn select(&mut self, lines: Vec<Line>, lines_max: usize) -> Vec<Line> {
        let mut selected = Vec::from_iter(lines.into_iter().filter_map(|line| self.step(line)));
        selected.split_off(selected.len().saturating_sub(lines_max))
    }

    fn step(&mut self, line: Line) -> Option<Line> {
        let Entry { source, text, .. } = Entry::of(&line.text);
        match (self.source, source) {
            (LogSource::Replicas, _) => (source == LogSource::Replicas).then_some(line),
            (LogSource::Application, LogSource::Application) => {
                self.is_first(&line, &text).then_some(Line { text, ..line })
            }
            (LogSource::Application, LogSource::Replicas) => {
                self.note_restart(&line, &text);
                None
            }
        }
    }

    fn is_first(&mut self, line: &Line, text: &str) -> bool {
        if self.remembered >= REMEMBERED_MAX {
            (self.printed, self.remembered) = (BTreeMap::new(), 0);
        }
        let now = seconds(&line.time);
        let replays = self.replays_until.get(&line.replica).is_some_and(|until| now <= *until);
        let Printed { seconds, next } = self.printed.entry(without_times(text)).or_default();
        let recent = seconds.partition_point(|time| !replays && time + LAG_SECONDS_MAX < now);
        let next = next.entry(line.replica).or_default();
        *next = recent.max(*next) + 1;
        let is_first = *next > seconds.len();
        if is_first {
            seconds.push(now);
            self.remembered += 1;
        }
        is_first
    }

    /// After a crash, a replica executes the commands since its last checkpoint again.
    fn note_restart(&mut self, line: &Line, text: &str) {
        if ["stopped in order", "another program continues"].iter().any(|end| text.starts_with(end)) {
            self.stopped.insert(line.replica);
        } else if text.starts_with("starting ") && !self.stopped.remove(&line.replica) {
            self.replays_until.insert(line.replica, seconds(&line.time) + LAG_SECONDS_MAX);
            for printed in self.printed.values_mut() {
                printed.next.remove(&line.replica);
            }
        }
    }
}

impl Entry {
    #[must_use]
    pub fn of(line: &str) -> Entry {
        // A Rust program prints into the log itself.
        let printed = || Entry::new("INFO", "application", line.to_owned());
        Entry::of_json(line).or_else(|| Entry::of_text(line)).unwrap_or_else(printed)
    }

    fn new(level: &str, target: &str, text: String) -> Entry {
        let source = if target == "application" { LogSource::Application } else { LogSource::Replicas };
        Entry { source, is_error: level == "ERROR", text }
    }

    fn of_json(line: &str) -> Option<Entry> {
        let entry: Value = serde_json::from_str(line).ok()?;
        let fields = entry["fields"].as_object()?;
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let others =
            fields.iter().filter(|(name, _)| *name != "message").map(|(name, value)| match &**name {
                "line" => text(value),
                name => format!("{name}={}", text(value)),
            });
        let words = Vec::from_iter(fields.get("message").map(text).into_iter().chain(others));
        Some(Entry::new(entry["level"].as_str()?, entry["target"].as_str()?, words.join(" ")))
    }

    /// `TIME LEVEL TARGET: TEXT`.
    fn of_text(line: &str) -> Option<Entry> {
        let (time, rest) = line.split_once(' ')?;
        let (level, rest) = rest.trim_start().split_once(' ')?;
        let (target, text) = rest.split_once(": ")?;
        let text = text.strip_prefix("line=").map_or_else(|| text.to_owned(), unquoted);
        let is_entry = time.ends_with('Z') && ["INFO", "WARN", "ERROR"].contains(&level);
        is_entry.then(|| Entry::new(level, target, text))
    }
}

/// The escapes of Rust are those of JSON, but for control characters. These stay escaped.
fn unquoted(field: &str) -> String {
    serde_json::from_str(field).unwrap_or_else(|_| field.to_owned())
}

/// A library for logging adds the time of its own machine, such as `09:30:00,125`.
fn without_times(text: &str) -> String {
    let numbers = text.split_inclusive(|c: char| !c.is_ascii_digit() && !":.,".contains(c));
    numbers.filter(|number| !matches!(number.as_bytes(), [_, _, b':', _, _, b':', ..])).collect()
}

/// Orders times in RFC 3339, and measures their distance within a month.
fn seconds(time: &str) -> u64 {
    let fields = time.split(['-', 'T', ':', '.']).map(|field| field.parse::<u16>().unwrap_or(0));
    fields.zip([0, 12, 31, 24, 60, 60]).fold(0, |sum, (field, radix)| sum * radix + u64::from(field))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line has its second, its replica and its text. `!` marks one of the replica itself.
    fn shown(source: LogSource, lines: &[(u8, u16, &str)]) -> Vec<String> {
        let mut filter = Filter::new(source);
        let selected = lines.iter().flat_map(|&(second, replica, text)| {
            let time = format!("2026-01-01T00:00:{second:02}.000000Z");
            let text = match text.strip_prefix('!') {
                Some(text) => format!("{time}  INFO smr_node: {text}"),
                None => format!("{time}  INFO application: line={text:?}"),
            };
            filter.select(vec![Line { replica: ReplicaId(replica), time, text }], 1)
        });
        selected.map(|line| line.text).collect()
    }

    #[test]
    fn a_line_appears_as_often_as_the_application_printed_it() {
        let lines =
            [(0, 0, "a"), (0, 0, "a"), (0, 1, "!up"), (1, 1, "a"), (1, 1, "a"), (1, 1, "b"), (2, 0, "b")];
        assert_eq!(shown(LogSource::Application, &lines), ["a", "a", "b"]);
        assert_eq!(shown(LogSource::Replicas, &lines), ["2026-01-01T00:00:00.000000Z  INFO smr_node: up"]);
    }

    #[test]
    fn a_read_at_one_replica_appears_but_another_clock_makes_no_other_line() {
        let reads = [(0, 0, "get 1"), (0, 1, "get 2"), (30, 1, "get 1")];
        assert_eq!(shown(LogSource::Application, &reads).len(), 3);
        let stamped = [(0, 0, "01-01 09:30:00,999 sold"), (1, 1, "01-01 09:30:01,002 sold")];
        assert_eq!(shown(LogSource::Application, &stamped).len(), 1);
    }

    #[test]
    fn only_the_replay_after_a_crash_is_left_out() {
        for (end, count) in [("!progress", 1), ("!stopped in order", 2)] {
            let lines =
                [(0, 0, "a"), (0, 1, "a"), (20, 1, end), (30, 1, "!starting replica=1"), (31, 1, "a")];
            assert_eq!(shown(LogSource::Application, &lines).len(), count, "{end}");
        }
    }
}
