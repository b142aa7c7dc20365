//! Says in what two executions of one slot differ.

use smr_exec::CommandOutcome;
use smr_state::Write;

use crate::messages::Executed;

/// Bytes of a value that are shown.
const SHOWN_BYTES_MAX: usize = 60;

pub(super) fn between(one: &Executed, other: &Executed) -> Vec<String> {
    let replies = first_difference(replies(one), replies(other));
    let replies = replies.map(|both| {
        both.map(|reply| match reply.flatten() {
            Some(CommandOutcome::Answer(bytes)) => shown(bytes),
            Some(CommandOutcome::Fault(_)) => "with a fault".to_owned(),
            None => "nothing yet".to_owned(),
        })
    });
    let writes = first_difference(writes(one), writes(other));
    let writes =
        writes.map(|both| both.map(|write| write.map_or_else(|| "wrote nothing".to_owned(), written)));
    let replies = replies.map(|[one, other]| format!("one process answered {one}, the other {other}"));
    let writes = writes.map(|[one, other]| format!("one process {one}, the other {other}"));
    replies.into_iter().chain(writes).collect()
}

fn replies(executed: &Executed) -> impl Iterator<Item = Option<&CommandOutcome>> {
    executed.outcomes.iter().map(Option::as_ref).chain(executed.late.iter().map(|late| Some(&late.outcome)))
}

fn writes(executed: &Executed) -> impl Iterator<Item = &Write> {
    executed.results.iter().flat_map(|result| &result.writes)
}

fn first_difference<I: Iterator<Item: PartialEq>>(mut one: I, mut other: I) -> Option<[Option<I::Item>; 2]> {
    let pairs = std::iter::repeat_with(|| [one.next(), other.next()]);
    pairs.take_while(|pair| pair.iter().any(Option::is_some)).find(|[one, other]| one != other)
}

fn written(Write { table, key, value }: &Write) -> String {
    let entry = if key.is_empty() { format!("`{table}`") } else { format!("{} of `{table}`", shown(key)) };
    let Some(value) = value else { return format!("removed {entry}") };
    // A table stores the length before the bytes, and a counter stores its number. Rust has further types.
    let bytes = value
        .split_first_chunk()
        .filter(|(length, rest)| u32::from_le_bytes(**length) as usize == rest.len());
    match (bytes, <[u8; 8]>::try_from(&value[..])) {
        (Some((_, bytes)), _) => format!("set {entry} to {}", shown(bytes)),
        (None, Ok(number)) => format!("set {entry} to {}", u64::from_le_bytes(number)),
        (None, Err(_)) => format!("set {entry} to {}", shown(value.escape_ascii().to_string().as_bytes())),
    }
}

fn shown(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    format!("`{}{}`", String::from_utf8_lossy(start), if rest.is_empty() { "" } else { "..." })
}
