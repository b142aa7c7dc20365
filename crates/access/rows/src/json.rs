//! JSON as text. No number is converted, so each keeps its digits.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// Whether `text` is one value, without space around it.
pub fn is_valid(text: &str) -> bool {
    text.trim_ascii().len() == text.len() && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Whether a valid value is a number.
pub fn is_number(json: &str) -> bool {
    json.starts_with(|first: char| first == '-' || first.is_ascii_digit())
}

/// Appends `text` as a string.
pub fn write_text(json: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(json, text).expect("memory takes all bytes");
}

/// The text of a valid string. `None` for other values, and for a string with half a surrogate pair.
pub fn text(json: &str) -> Option<Cow<'_, str>> {
    let inner = json.strip_prefix('"')?.strip_suffix('"')?;
    if inner.contains('\\') { serde_json::from_str(json).ok().map(Cow::Owned) } else { Some(inner.into()) }
}

/// The names and values of a valid object, each as JSON. Other values have none.
pub fn fields(json: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = parts(json.strip_prefix('{').unwrap_or_default());
    std::iter::from_fn(move || parts.next().zip(parts.next()))
}

/// The items of a valid array, each as JSON. Other values have none.
pub fn items(json: &str) -> impl Iterator<Item = &str> {
    parts(json.strip_prefix('[').unwrap_or_default())
}

/// The values after an opening bracket.
fn parts(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (part, after) = rest.split_at(end_of_value(rest.as_bytes())?);
        rest = &after[1..];
        Some(part.trim_ascii()).filter(|part| !part.is_empty())
    })
}

/// The place of the comma, colon or bracket after the first value.
fn end_of_value(json: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (0, 0_usize);
    loop {
        match json.get(at)? {
            b',' | b':' | b'}' | b']' if depth == 0 => return Some(at),
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b'"' => loop {
                at += 1 + json.get(at + 1..)?.iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
                if json[at] == b'"' {
                    break;
                }
                at += 1;
            },
            _ => {}
        }
        at += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_keep_their_text_whatever_their_strings_contain() {
        let found = Vec::from_iter(fields(r#"{ "a\\" : 1.50,"\":,":[{"b":"}]"},2] ,"":"ä"}"#));
        assert_eq!(found, [(r#""a\\""#, "1.50"), (r#""\":,""#, r#"[{"b":"}]"},2]"#), (r#""""#, r#""ä""#)]);
        assert_eq!(["{}", "{ }", "[1,2]", r#""{""#].map(|json| fields(json).count()), [0; 4]);
        assert_eq!(Vec::from_iter(items(r#"[1e400, "a,b"]"#)), ["1e400", r#""a,b""#]);
    }
}
