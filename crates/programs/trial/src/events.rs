//! The events that the commands of a slot have appended to streams.
//!
//! They are read from the writes. So a test also sees those of a stream that is not readable, and those that
//! the stream has trimmed since.

use serde::Serialize;
use smr_exec::CommandResult;
use smr_state::{Write, is_event_key};
use smr_wire::stream::Record;

/// An event of a stream.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Event {
    /// The name of the stream.
    pub stream: String,
    /// The events of a stream count from 1.
    pub number: u64,
    /// The agreed time of its slot.
    pub time_ms: u64,
    /// The value as text, so that its numbers stay exact.
    pub json: String,
}

impl Event {
    /// By stream and number. The results are in another order than the commits.
    pub(crate) fn all_in(results: &[CommandResult]) -> Vec<Event> {
        let mut events =
            Vec::from_iter(results.iter().flat_map(|result| &result.writes).filter_map(Event::of));
        events.sort_by(|one, other| (&one.stream, one.number).cmp(&(&other.stream, other.number)));
        events
    }

    fn of(Write { table, key, value }: &Write) -> Option<Event> {
        let number = u64::from_be_bytes(*key.last_chunk().filter(|_| is_event_key(key))?);
        let record: Record = borsh::from_slice(value.as_ref()?).ok()?;
        let json = String::from_utf8(record.value?).ok()?;
        Some(Event { stream: table.to_string(), number, time_ms: record.time.0, json })
    }
}
