//! The objects of JSON Lines.

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::{Datum, json};

/// An object with at least one field, while it is written.
pub(super) struct Object<'a> {
    to: &'a mut Vec<u8>,
    separator: u8,
}

impl Object<'_> {
    pub(super) fn begin(to: &mut Vec<u8>) -> Object<'_> {
        Object { to, separator: b'{' }
    }

    /// Bytes are in the field `NAME_base64`, so that no JSON value can pass for them.
    pub(super) fn with(self, name: &str, datum: &Datum<'_>) -> Self {
        self.to.extend([self.separator, b'"']);
        let mut add =
            |parts: &[&str]| parts.iter().for_each(|part| self.to.extend_from_slice(part.as_bytes()));
        match datum {
            Datum::Json(json) => add(&[name, "\":", json]),
            Datum::Bytes(bytes) => add(&[name, "_base64\":\"", &BASE64_STANDARD.encode(bytes), "\""]),
            Datum::Differs => add(&["differs\":true"]),
            Datum::Text(text) => {
                add(&[name, "\":"]);
                json::write_text(self.to, text);
            }
        }
        Object { separator: b',', ..self }
    }

    pub(super) fn with_some(self, name: &str, text: Option<&str>) -> Self {
        text.into_iter().fold(self, |object, text| object.with(name, &Datum::Text(text)))
    }

    pub(super) fn end(self) {
        self.to.push(b'}');
    }
}
