//! One text for JSON bodies that differ only in white space, escapes or the order of fields. The service
//! recognises a repeat by the digest of its bytes.
//!
//! There is no tree, and numbers stay as written, so the text never grows. Each object is sorted when it
//! closes, which copies a byte at most twice for each of [`DEPTH_MAX`] levels.
//!
//! Stored idempotency keys have digests of these bytes. `serde_json` and [`smr_schema::json`] would write
//! others: they rewrite numbers, drop repeated fields, and sort names without their quotes.

use std::ops::Range;

/// Most objects within each other. The service refuses a deeper text.
const DEPTH_MAX: usize = 128;

/// The normal form of well-formed `json`. `None` if it is too deep, or a string is not Unicode.
pub(crate) fn of(mut json: &str) -> Option<String> {
    let mut text = String::with_capacity(json.len());
    let (mut open, mut last_string) = (Vec::<Vec<Field>>::new(), 0);
    while let Some(&first) = json.as_bytes().first() {
        let token;
        (token, json) = json.split_at_checked(if first == b'"' { string_length(json)? } else { 1 })?;
        match first {
            b' ' | b'\t' | b'\n' | b'\r' => continue,
            b'"' => last_string = text.len(),
            b'{' if open.len() == DEPTH_MAX => return None,
            b'{' => open.push(Vec::new()),
            b':' => open.last_mut()?.push(Field { name: last_string..text.len(), end: 0 }),
            b'}' => sort(open.pop()?, &mut text),
            _ => {}
        }
        if token.contains('\\') {
            text += &serde_json::to_string(&serde_json::from_str::<String>(token).ok()?).ok()?;
        } else {
            text += token;
        }
    }
    Some(text)
}

/// Positions in the written text.
struct Field {
    name: Range<usize>,
    /// The end of its value, once the object closes.
    end: usize,
}

/// Sorts the fields with which `text` ends. Equal names keep their order, because the last one counts.
fn sort(mut fields: Vec<Field>, text: &mut String) {
    let [Field { name: Range { start, .. }, .. }, _, ..] = fields[..] else { return };
    let mut end = text.len();
    for field in fields.iter_mut().rev() {
        field.end = std::mem::replace(&mut end, field.name.start - 1);
    }
    let unsorted = text.split_off(start);
    let part = |from: usize, to: usize| &unsorted[from - start..to - start];
    fields.sort_by_key(|field| part(field.name.start, field.name.end));
    text.extend(fields.iter().flat_map(|field| [",", part(field.name.start, field.end)]).skip(1));
}

/// The length of the string with which `json` begins, with its quotes.
fn string_length(json: &str) -> Option<usize> {
    let mut at = 1;
    loop {
        match json.as_bytes().get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_escapes_and_the_order_of_fields_make_no_difference() {
        let normal = r#"{"a":[2,1,{"x":{},"y":null}],"b":"é {\":, \\","c":[1e4095,1.000000000000000001]}"#;
        let other = r#" {"c": [1e4095, 1.000000000000000001], "b" : "\u00e9 {\":, \\",
            "a": [2, 1, {"y": null, "x": { }}]} "#;
        assert_eq!([normal, other].map(|json| of(json).unwrap()), [normal; 2]);
    }

    #[test]
    fn the_last_of_equal_names_stays_the_last() {
        assert_eq!(of(r#"{"b":0,"a":3,"\u0061":2,"a":1}"#).unwrap(), r#"{"a":3,"a":2,"a":1,"b":0}"#);
    }

    #[test]
    fn names_are_sorted_as_written_with_their_quotes() {
        assert_eq!(of(r#"{"\n":0,"a":1,"a b":2,"A":3}"#).unwrap(), r#"{"A":3,"\n":0,"a b":2,"a":1}"#);
    }

    #[test]
    fn only_a_text_that_the_service_refuses_has_no_normal_form() {
        let nested = |depth| format!("{}0{}", r#"{"a":"#.repeat(depth), "}".repeat(depth));
        assert_eq!(of(&nested(DEPTH_MAX)), Some(nested(DEPTH_MAX)));
        for json in [&nested(DEPTH_MAX + 1), r#"{"a":"\ud800"}"#] {
            assert!(of(json).is_none() && smr_schema::json::Json::parse(json.as_bytes()).is_err());
        }
    }
}
