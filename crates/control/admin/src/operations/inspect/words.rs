//! An inspection as text. Each item takes one line, whatever its bytes are.

use smr_recovery::inspect::{Inspection, Listing, Shown};
use smr_text::time::span;
use smr_text::untrusted::for_terminal;

/// Most characters of a value or command in a list.
pub(super) const CHARS_MAX: usize = 200;

/// A longer cell does not widen its column.
const COLUMN_CHARS_MAX: usize = 40;

pub(super) fn render(inspection: &Inspection, chars_max: usize) -> String {
    let Inspection { name, slot, time_ms, containers, snapshot_bytes, entries, timers, waiting } = inspection;
    let from_now = |ms: u64| match ms.saturating_sub(*time_ms) {
        0 => "now".to_owned(),
        ms => format!("in {}", span(ms.saturating_add(999))),
    };
    let mut parts = vec![format!("{name} after slot {slot}")];
    parts.extend(containers.iter().map(|containers| {
        let rows =
            containers.iter().map(|one| [text(&one.name), one.entries.to_string(), one.bytes.to_string()]);
        table(["container", "entries", "bytes"], rows)
    }));
    parts.extend(snapshot_bytes.map(|bytes| format!("no containers; its own snapshot has {bytes} bytes")));
    parts.extend(entries.iter().map(|entries| {
        listing("entries", entries, ["key", "value"], |entry| {
            [shown(&entry.key, usize::MAX), shown(&entry.value, chars_max)]
        })
    }));
    parts.extend(timers.iter().map(|timers| {
        listing("timers", timers, ["timer", "due", "command"], |timer| {
            let name = timer.name.as_deref().map_or_else(|| "(no name)".to_owned(), text);
            let due =
                if timer.reason.is_some() { timer.state.name().to_owned() } else { from_now(timer.due_ms) };
            [name, due, shown(&timer.command, chars_max)]
        })
    }));
    parts.extend(waiting.iter().map(|waiting| {
        listing("waiting commands", waiting, ["waits since", "expires", "command"], |one| {
            let expires = one.deadline_ms.map_or_else(|| "never".to_owned(), from_now);
            [format!("slot {}", one.slot), expires, shown(&one.command, chars_max)]
        })
    }));
    parts.join("\n\n")
}

fn listing<T, const N: usize>(
    what: &str,
    Listing { total, items }: &Listing<T>,
    head: [&str; N],
    row: impl Fn(&T) -> [String; N],
) -> String {
    let rows = || table(head, items.iter().map(&row));
    let counted = format!("{} of {total} {what}; --limit shows more", items.len());
    match items.len() as u64 {
        _ if *total == 0 => format!("no {what}"),
        0 => counted,
        count if count == *total => rows(),
        _ => format!("{}\n{counted}", rows()),
    }
}

fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<[String; N]> = [head.map(String::from)].into_iter().chain(rows).collect();
    let widths: [usize; N] = std::array::from_fn(|column| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths.filter(|width| *width <= COLUMN_CHARS_MAX).max().unwrap_or_default()
    });
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn shown(shown: &Shown, chars_max: usize) -> String {
    let cut = |whole: String| match whole.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{} (cut off)", &whole[..end]),
        None => whole,
    };
    match shown {
        Shown::Json(json) => cut(for_terminal(json).into_owned()),
        Shown::Text(plain) => cut(text(plain)),
        Shown::Differs => "(the replicas had different values)".to_owned(),
        Shown::Hex { hex, guess } if guess.is_empty() => cut(format!("0x{hex}")),
        Shown::Hex { hex, guess } => {
            let guess: Vec<String> =
                guess.iter().map(|part| for_terminal(&part.to_string()).into_owned()).collect();
            format!("{} (perhaps {})", cut(format!("0x{hex}")), cut(guess.join(", ")))
        }
    }
}

/// The text itself, or a JSON string if it has control characters or could be taken for something else.
fn text(text: &str) -> String {
    let is_clear = !text.is_empty()
        && text.trim() == text
        && !text.contains('\n')
        && !text.contains("  ")
        && !["\"", "0x", "("].iter().any(|start| text.starts_with(start))
        && for_terminal(text) == text;
    if is_clear {
        text.to_owned()
    } else {
        for_terminal(&serde_json::Value::from(text).to_string()).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_text_stays_in_its_line_and_cannot_pass_for_another_form() {
        let texts = ["Grüße, Ann", "", "a\nb", "\u{1b}[2J\u{202e}", "0xff", "(no name)", "a  b"];
        let expected = [
            "Grüße, Ann",
            r#""""#,
            r#""a\nb""#,
            r#""\u001b[2J\u202e""#,
            r#""0xff""#,
            r#""(no name)""#,
            r#""a  b""#,
        ];
        assert_eq!(texts.map(text), expected);
        assert_eq!(shown(&Shown::Text("äöü".to_owned()), 2), "äö (cut off)");
        let guessed = Shown::Hex { hex: "07".to_owned(), guess: vec![7.into()] };
        assert_eq!(shown(&guessed, CHARS_MAX), "0x07 (perhaps 7)");
    }

    #[test]
    fn a_list_says_how_many_items_it_leaves_out() {
        let listed = |total, items: &[&str]| {
            let items = Listing { total, items: items.to_vec() };
            listing("entries", &items, ["key", "value"], |key| [key.to_string(), "1".to_owned()])
        };
        assert_eq!(listed(0, &[]), "no entries");
        assert_eq!(listed(1, &["long"]), "key   value\nlong  1");
        assert_eq!(listed(9, &["a"]), "key  value\na    1\n1 of 9 entries; --limit shows more");
    }
}
