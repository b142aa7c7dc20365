//! Text for people: wrapped lines, harmless quotes, and suggestions for misspelt names.

use std::collections::BTreeMap;

/// Columns of the terminal for which text is wrapped.
pub const WIDTH: usize = 80;

/// Most characters of a foreign value in a message.
const QUOTED_MAX: usize = 40;

/// [`nearest`] compares only so many characters, which bounds its work.
const NAME_MAX: usize = 64;

/// Longest name for which only one typing error is accepted. With two errors, it is another name.
const SHORT_NAME: usize = 4;

/// Breaks `text` at spaces into lines of at most `width` characters. A longer word gets a line of its own. An
/// empty text gives one empty line.
#[must_use]
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    let mut used = 0;
    for word in text.split_whitespace() {
        let length = word.chars().count();
        if used > 0 && used + 1 + length > width {
            lines.push(String::new());
            used = 0;
        }
        let line = lines.last_mut().expect("begins with one line");
        if used > 0 {
            line.push(' ');
            used += 1;
        }
        line.push_str(word);
        used += length;
    }
    lines
}

/// Settings as in a description, in one line.
#[must_use]
pub fn values(settings: &BTreeMap<String, u64>) -> String {
    settings.iter().map(|(name, value)| format!("{name} = {value}")).collect::<Vec<_>>().join(", ")
}

/// `value` in double quotes, escaped for a terminal and shortened if it is long.
#[must_use]
pub fn quoted(value: &str) -> String {
    match value.char_indices().nth(QUOTED_MAX) {
        None => format!("{value:?}"),
        Some((end, _)) => format!("{:?}...", &value[..end]),
    }
}

/// `1 place`, `2 places`.
#[must_use]
pub fn counted(count: usize, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}

/// A list for a sentence: `a, b or c`.
#[must_use]
pub fn alternatives<S: AsRef<str>>(words: &[S]) -> String {
    match words {
        [] => String::new(),
        [only] => only.as_ref().to_owned(),
        [most @ .., last] => {
            let most: Vec<&str> = most.iter().map(AsRef::as_ref).collect();
            format!("{} or {}", most.join(", "), last.as_ref())
        }
    }
}

/// A list for a sentence: `a, b and c`.
#[must_use]
pub fn enumeration<S: AsRef<str>>(words: &[S]) -> String {
    match words {
        [most @ .., last] if !most.is_empty() => {
            let most: Vec<&str> = most.iter().map(AsRef::as_ref).collect();
            format!("{} and {}", most.join(", "), last.as_ref())
        }
        _ => alternatives(words),
    }
}

/// A share in parts per billion, without trailing zeros: `99.99 %`.
#[must_use]
pub fn percent(ppb: u32) -> String {
    let number = format!("{}.{:07}", ppb / 10_000_000, ppb % 10_000_000);
    format!("{} %", number.trim_end_matches('0').trim_end_matches('.'))
}

/// The name in `known` that `given` probably misspells. Up to a third of its characters may be wrong, in a
/// short name only one, so that `raft` does not suggest `pbft`. Case does not count.
#[must_use]
pub fn nearest<'a>(given: &str, known: &[&'a str]) -> Option<&'a str> {
    let given: Vec<char> = given.chars().take(NAME_MAX).flat_map(char::to_lowercase).collect();
    let (typing_errors, name) = known.iter().map(|name| (distance(&given, name), *name)).min()?;
    let allowed = match name.chars().count() {
        ..=SHORT_NAME => 1,
        length => length.div_ceil(3),
    };
    (typing_errors <= allowed && typing_errors < given.len()).then_some(name)
}

/// Fewest characters to insert, delete, replace or swap with their neighbour to turn `given` into `name`.
/// Source: Damerau, CACM 1964 (optimal string alignment).
fn distance(given: &[char], name: &str) -> usize {
    let name: Vec<char> = name.chars().collect();
    let mut before: Vec<usize> = Vec::new();
    let mut above: Vec<usize> = (0..=name.len()).collect();
    for (i, a) in given.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, b) in name.iter().enumerate() {
            let replaced = above[j] + usize::from(a != b);
            let mut best = replaced.min(above[j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *a == name[j - 1] && given[i - 1] == *b {
                best = best.min(before[j - 1] + 1);
            }
            row.push(best);
        }
        before = std::mem::replace(&mut above, row);
    }
    above[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_at_spaces_and_long_words_stand_alone() {
        assert_eq!(wrap("one two three", 7), ["one two", "three"]);
        assert_eq!(wrap("a incomprehensible b", 5), ["a", "incomprehensible", "b"]);
        assert_eq!(wrap("", 5), [""]);
    }

    #[test]
    fn quoted_text_is_short_and_harmless() {
        assert_eq!(quoted("kv"), "\"kv\"");
        assert_eq!(quoted("\u{1b}[2J\u{202e}"), r#""\u{1b}[2J\u{202e}""#);
        assert_eq!(quoted(&"ä".repeat(50)), format!("\"{}\"...", "ä".repeat(40)));
    }

    #[test]
    fn a_misspelt_word_is_recognised_and_an_unrelated_one_is_not() {
        let known = ["faults", "against", "durability"];
        assert_eq!(nearest("fautls", &known), Some("faults"));
        assert_eq!(nearest("Faults", &known), Some("faults"));
        assert_eq!(nearest("fault", &known), Some("faults"));
        assert_eq!(nearest("durabilty", &known), Some("durability"));
        assert_eq!(nearest("replicas", &known), None);
        assert_eq!(nearest("pbtf", &["pbft"]), Some("pbft"));
        assert_eq!(nearest("raft", &["pbft"]), None);
        assert_eq!(nearest("", &known), None);
        assert_eq!(nearest("x", &["kv"]), None);
        assert_eq!(nearest("anything", &[]), None);
    }

    #[test]
    fn alternatives_read_as_a_sentence() {
        assert_eq!(alternatives(&["a", "b", "c"]), "a, b or c");
        assert_eq!(alternatives(&["a"]), "a");
    }
}
