//! The cursors that callers see.
//!
//! While events wait for their redelivery, the cursor of a lease names its consumer. A subscription from
//! there gives those events, and then the ones after the consumer's own cursor. So a worker needs no code for
//! redeliveries.

use smr_wire::stream::Cursor;

/// No client escapes it in a URL.
const SEPARATOR: char = '_';

/// The position after `cursor`, in the stream or among the redeliveries of a consumer.
pub(super) fn write(cursor: Cursor, consumer: Option<&str>) -> String {
    consumer.map_or_else(
        || cursor.to_string(),
        |consumer| format!("{cursor}{SEPARATOR}{}", hex::encode(consumer)),
    )
}

/// The text of the cursor, and the consumer.
pub(super) fn split(text: &str) -> (&str, Option<String>) {
    let named = || {
        let (cursor, consumer) = text.trim().split_once(SEPARATOR)?;
        Some((cursor, Some(String::from_utf8(hex::decode(consumer).ok()?).ok()?)))
    };
    named().unwrap_or((text, None))
}
