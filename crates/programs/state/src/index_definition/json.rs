//! Indexes of JSON values: the fields of a row, and the keys of a query.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::scalar::{AFTER_NULL, NULL, TextOrder, encode, text_prefix};
use super::{Encoded, Fields, IndexDefinition, IndexError, Reason};
use crate::key_range::{Interval, beginning_with};

/// A field of an index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JsonField {
    /// As in RFC 6901.
    pub pointer: String,
    /// A row with text of another form is sorted by the bytes of that text.
    pub order: TextOrder,
    /// By ascending depth. Without one, a missing field is null.
    pub defaults: Vec<FieldDefault>,
}

/// What a program reads in a field if a row lacks that field, or one of its parents.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FieldDefault {
    /// How many tokens of the pointer the row has.
    pub depth: usize,
    /// Whether a stored null is read in the same way.
    pub replaces_null: bool,
    /// JSON text. `None` if the program computes it, so that no index can have it.
    pub value: Option<String>,
}

/// The rows that meet all of these conditions. Values are JSON text.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct JsonRange {
    /// The values of the first fields. Only these may be null, and the other conditions leave nulls out.
    pub equal: Vec<String>,
    /// The least value of the next field.
    pub start: Option<String>,
    /// The end of its values, excluded.
    pub end: Option<String>,
    /// Plain text with which it begins.
    pub starts_with: Option<String>,
}

impl IndexDefinition {
    /// The first key of the entries in `range`, and their end, excluded.
    ///
    /// # Errors
    /// The conditions do not fit the fields.
    pub fn bounds(&self, range: &JsonRange) -> Result<(Vec<u8>, Option<Vec<u8>>), IndexError> {
        let Interval { start, end } = range.interval(&self.fields).map_err(|reason| self.error(reason))?;
        Ok((start, end))
    }
}

impl JsonRange {
    fn interval(&self, fields: &[JsonField]) -> Result<Interval, Reason> {
        let field = |at: usize| fields.get(at).ok_or(Reason::TooManyFields);
        let (mut equal, next) = (Vec::new(), || field(self.equal.len()));
        for (at, value) in self.equal.iter().enumerate() {
            let field = field(at)?;
            equal.extend(if value.trim_ascii() == "null" { NULL.to_vec() } else { field.of_query(value)? });
        }
        let mut prefix = equal.clone();
        if let Some(text) = &self.starts_with {
            match next()? {
                JsonField { order: TextOrder::Bytes, .. } => prefix.extend(text_prefix(text)),
                JsonField { pointer, .. } => return Err(Reason::NoText(pointer.clone())),
            }
        }
        let key = |value: &str| Ok([&equal[..], &next()?.of_query(value)?].concat());
        let Interval { start, end } = Interval::of(&beginning_with(&prefix));
        let after_null = self.end.is_some().then(|| [&equal[..], AFTER_NULL].concat());
        Ok(Interval {
            start: start.max(self.start.as_deref().map(key).transpose()?.or(after_null).unwrap_or_default()),
            end: end.into_iter().chain(self.end.as_deref().map(key).transpose()?).min(),
        })
    }
}

impl JsonField {
    /// A mistyped time would silently select other rows, so it is refused.
    fn of_query(&self, json: &str) -> Result<Vec<u8>, Reason> {
        let json = json.trim_ascii().as_bytes();
        self.of_row(json)?;
        let wanted =
            if self.order == TextOrder::Time { "a time, such as 2030-01-31T12:00:00Z" } else { "a number" };
        encode(json, self.order).ok_or_else(|| self.must_be(wanted))
    }

    fn of_row(&self, json: &[u8]) -> Result<Vec<u8>, Reason> {
        let encoded = encode(json, self.order).or_else(|| encode(json, TextOrder::Bytes));
        encoded.ok_or_else(|| self.must_be("text, a number or a boolean"))
    }

    /// The text of this field as the program reads it. `None` for null.
    fn within<'a>(&'a self, row: &'a [u8], path: &[String]) -> Result<Option<&'a [u8]>, Reason> {
        let mut json = row;
        for (depth, token) in path.iter().enumerate() {
            let default = self.defaults.iter().find(|default| default.depth == depth);
            match (child(json, token), default) {
                (None, Some(default))
                | (Some(b"null"), Some(default @ FieldDefault { replaces_null: true, .. })) => {
                    json = default
                        .value
                        .as_ref()
                        .ok_or_else(|| Reason::Computed(self.pointer.clone()))?
                        .as_bytes();
                    break;
                }
                (None | Some(b"null"), _) => return Ok(None),
                (Some(member), _) => json = member,
            }
        }
        Ok(Some(json).filter(|json| *json != b"null"))
    }

    fn must_be(&self, wanted: &'static str) -> Reason {
        Reason::Field { pointer: self.pointer.clone(), wanted }
    }
}

pub(crate) fn fields(fields: &[JsonField]) -> Fields {
    let token = |token: &str| token.replace("~1", "/").replace("~0", "~");
    let with_path =
        |field: &JsonField| (field.clone(), field.pointer.split('/').skip(1).map(token).collect());
    let fields: Vec<(JsonField, Vec<String>)> = fields.iter().map(with_path).collect();
    Box::new(move |_, value| {
        // A table stores the length before the bytes of a value.
        let row = value.get(size_of::<u32>()..).ok_or(Reason::Types)?.trim_ascii();
        let mut encoded = Encoded { bytes: Vec::new(), has_null: false };
        for (field, path) in &fields {
            let json = field.within(row, path)?;
            encoded.has_null |= json.is_none();
            encoded.bytes.extend(json.map_or(Ok(NULL.to_vec()), |json| field.of_row(json))?);
        }
        Ok(Some(encoded))
    })
}

/// The text of a member or an item. Parsing the whole value would round its numbers, and cost each write
/// more.
fn child<'a>(mut json: &'a [u8], token: &str) -> Option<&'a [u8]> {
    let opening = *json.first()?;
    // Each name and value follows one byte of punctuation.
    let mut parts = std::iter::from_fn(|| {
        let rest = json.trim_ascii_start().get(1..)?.trim_ascii_start();
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (part, after) = rest.split_at(values.byte_offset());
        json = after;
        Some(part)
    });
    let is_token = |name: &[u8]| match name {
        [b'"', plain @ .., b'"'] if !plain.contains(&b'\\') => plain == token.as_bytes(),
        _ => serde_json::from_slice::<String>(name).is_ok_and(|name| name == token),
    };
    match opening {
        b'[' => parts.nth(token.parse().ok()?),
        b'{' => std::iter::from_fn(|| parts.next().zip(parts.next()))
            .find_map(|(name, value)| is_token(name).then_some(value)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn declared(pointers: &[&str]) -> Vec<JsonField> {
        pointers
            .iter()
            .map(|it| JsonField { pointer: (*it).to_owned(), order: TextOrder::Bytes, defaults: Vec::new() })
            .collect()
    }

    fn encoded(pointers: &[&str], row: &str) -> Result<Option<Vec<u8>>, Reason> {
        Ok(fields(&declared(pointers))(b"key", &smr_wire::encode(&row))?.map(|encoded| encoded.bytes))
    }

    #[test]
    fn a_pointer_finds_its_field_and_no_other() {
        let row = r#"{"a":"b","in":{"b":"}\",","l":[1, {"b":2}]},"b":1e400,"x/~\n" : true,"none":null}"#;
        for (pointer, json) in
            [("/b", "1e400"), ("/in/b", r#""}\",""#), ("/in/l/1/b", "2"), ("/x~1~0\n", "true")]
        {
            assert_eq!(encoded(&[pointer], row), Ok(encode(json.as_bytes(), TextOrder::Bytes)), "{pointer}");
        }
        for pointer in ["/l", "/none", "/none/a", "/a/0", "/in/l/2", "/in/none"] {
            assert_eq!(encoded(&[pointer], row), Ok(Some(NULL.to_vec())), "{pointer}");
        }
        assert!(matches!(encoded(&["/none", "/in"], row), Err(Reason::Field { .. })));
    }

    #[test]
    fn a_range_has_the_rows_that_meet_all_its_conditions() {
        let rows = r#"[1,"a"] [1,"an"] [1,"ann"] [1,"b"] [10,"an"] [-1,"an"] [7,null] [7] [null,"a"]"#;
        let rows = Vec::from_iter(rows.split(' '));
        let select = |equal: &[&str], conditions: [&str; 3]| {
            let [start, end, starts_with] = conditions.map(|it| (!it.is_empty()).then(|| it.to_owned()));
            let equal = equal.iter().map(|it| (*it).to_owned()).collect();
            let interval = JsonRange { equal, start, end, starts_with }.interval(&declared(&["/0", "/1"]))?;
            let is_within =
                |at: &usize| interval.contains(&encoded(&["/0", "/1"], rows[*at]).unwrap().unwrap());
            Ok(Vec::from_iter((0..rows.len()).filter(is_within)))
        };
        assert_eq!(select(&["1.0"], ["", "", ""]), Ok(vec![0, 1, 2, 3]));
        assert_eq!(select(&["-1"], ["", "", ""]), Ok(vec![5]));
        assert_eq!(select(&["1", "\"an\""], ["", "", ""]), Ok(vec![1]));
        assert_eq!(select(&["1"], ["\"a\"", "\"c\"", "an"]), Ok(vec![1, 2]));
        assert_eq!(select(&["1"], ["\"an\"", "\"b\"", ""]), Ok(vec![1, 2]));
        assert_eq!(select(&[], ["2", "", ""]), Ok(vec![4, 6, 7]));
        assert_eq!(select(&[], ["", "1", ""]), Ok(vec![5]));
        assert_eq!(
            [select(&["7"], ["", "", ""]), select(&["7", "null"], ["", "", ""])],
            [Ok(vec![6, 7]), Ok(vec![6, 7])]
        );
        assert_eq!(select(&["7"], ["false", "", ""]), Ok(vec![]));
        assert_eq!(select(&["null"], ["", "", "a"]), Ok(vec![8]));
        assert_eq!(select(&[], ["10", "1", ""]), Ok(vec![]));
        assert_eq!(select(&["1", "2"], ["3", "", ""]), Err(Reason::TooManyFields));
        assert!(matches!(select(&[], ["null", "", ""]), Err(Reason::Field { .. })));
    }

    #[test]
    fn a_row_without_a_field_has_the_default_of_the_first_token_that_it_lacks() {
        let default = |depth, value: Option<&str>| FieldDefault {
            depth,
            replaces_null: depth == 1,
            value: value.map(str::to_owned),
        };
        let of = |defaults, row: &str| {
            let field = JsonField { defaults, ..declared(&["/home/city"]).remove(0) };
            Ok(fields(&[field])(b"key", &smr_wire::encode(&row))?.map(|encoded| encoded.bytes))
        };
        for (row, read) in [
            ("{}", "1"),
            (r#"{"home":{}}"#, "2"),
            (r#"{"home":{"city":null}}"#, "2"),
            (r#"{"home":{"city":3}}"#, "3"),
            (r#"{"home":null}"#, "null"),
        ] {
            assert_eq!(
                of(vec![default(0, Some("1")), default(1, Some("2"))], row),
                encoded(&[""], read),
                "{row}"
            );
        }
        assert_eq!(of(vec![default(0, None)], "{}"), Err(Reason::Computed("/home/city".into())));
    }

    #[test]
    fn bytes_sort_like_the_text_that_has_them() {
        assert_eq!(encoded(&[""], r#"{"base64":"YW5u"}"#), encoded(&[""], r#""ann""#));
        assert!(encoded(&[""], r#"{"base64":"/w=="}"#).unwrap() > encoded(&[""], r#""é""#).unwrap());
    }
}
