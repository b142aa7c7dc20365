//! Indexes of JSON values: the fields of a row, and the keys of a query.

use serde::de::IgnoredAny;

use super::scalar::{TextOrder, encode, text_prefix};
use super::{Fields, IndexDefinition, IndexError, Reason};
use crate::key_range::{Interval, beginning_with};

/// A field of an index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JsonField {
    /// As in RFC 6901.
    pub pointer: String,
    /// A row with text of another form is sorted by the bytes of that text.
    pub order: TextOrder,
}

/// The rows that meet all of these conditions. Values are JSON text.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct JsonRange {
    /// The values of the first fields.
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
            equal.extend(field(at)?.of_query(value)?);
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
        Ok(Interval {
            start: start.max(self.start.as_deref().map(key).transpose()?.unwrap_or_default()),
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
        let (mut encoded, mut is_complete) = (Vec::new(), true);
        for (field, path) in &fields {
            match path.iter().try_fold(row, |json, token| child(json, token)) {
                None | Some(b"null") => is_complete = false,
                Some(json) => encoded.extend(field.of_row(json)?),
            }
        }
        Ok(is_complete.then_some(encoded))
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
        pointers.iter().map(|it| JsonField { pointer: (*it).to_owned(), order: TextOrder::Bytes }).collect()
    }

    fn encoded(pointers: &[&str], row: &str) -> Result<Option<Vec<u8>>, Reason> {
        fields(&declared(pointers))(b"key", &smr_wire::encode(&row))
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
            assert_eq!(encoded(&["/a", pointer], row), Ok(None), "{pointer}");
        }
        assert!(matches!(encoded(&["/none", "/in"], row), Err(Reason::Field { .. })));
    }

    #[test]
    fn a_range_has_the_rows_that_meet_all_its_conditions() {
        let rows =
            [r#"[1,"a"]"#, r#"[1,"an"]"#, r#"[1,"ann"]"#, r#"[1,"b"]"#, r#"[10,"an"]"#, r#"[-1,"an"]"#];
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
        assert_eq!(select(&[], ["2", "", ""]), Ok(vec![4]));
        assert_eq!(select(&[], ["10", "1", ""]), Ok(vec![]));
        assert_eq!(select(&["1", "2"], ["3", "", ""]), Err(Reason::TooManyFields));
        assert!(matches!(select(&["null"], ["", "", ""]), Err(Reason::Field { .. })));
    }
}
