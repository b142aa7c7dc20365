//! Fits a JSON value to its declared type, where JSON has no form of its own: times, decimals and bytes. All
//! else stays as it is, and the program checks it.

use smr_text::words::quoted;

use super::mongo::{self, Wrapped};
use super::options::{Decimal, Kind, Options};
use super::scalar::Scalars;
use super::schema::{Schema, Type};
use super::{bytes, number};
use crate::json;

/// As in the parser of the replicas.
const DEPTH_MAX: usize = 127;

pub(super) struct Values<'a> {
    pub(super) schema: &'a Schema,
    pub(super) options: &'a Options,
    scalars: Scalars<'a>,
}

impl<'a> Values<'a> {
    pub(super) fn new(schema: &'a Schema, options: &'a Options) -> Values<'a> {
        Values { schema, options, scalars: Scalars::new(options, Some(Decimal::Point)) }
    }

    /// Appends the valid JSON in the field or column `name`.
    pub(super) fn write(
        &self,
        name: &str,
        value: &str,
        of: Option<&Type>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let written = match self.options.type_of(name) {
            Some(Kind::Json) => {
                out.extend(value.bytes());
                Ok(())
            }
            Some(kind @ (Kind::Integer | Kind::Number | Kind::Boolean))
                if let Some(text) = json::text(value) =>
            {
                self.write_cell(kind, &text, out).map_err(|why| (value, why))
            }
            Some(Kind::Text) if json::is_number(value) => {
                self.write_cell(Kind::Text, value, out).map_err(|why| (value, why))
            }
            stated => self.nested(value, (stated.or(of.and_then(|it| it.kind)), of), DEPTH_MAX, out),
        };
        written.map_err(|(part, why)| {
            format!(
                "`{name}`: {} {why}",
                quoted(&json::text(part).unwrap_or_else(|| part.replace('"', "").into()))
            )
        })
    }

    /// An error has the part that is wrong.
    fn nested<'v>(
        &self,
        value: &'v str,
        (kind, of): (Option<Kind>, Option<&Type>),
        depth_left: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), (&'v str, &'static str)> {
        let wrong = |why| (value, why);
        if let Some(wrapped) = mongo::unwrap(value).map_err(wrong)? {
            return self.wrapped(wrapped, kind, out).map_err(wrong);
        } else if !value.starts_with(['{', '[']) || matches!(kind, Some(Kind::Bytes | Kind::Base64)) {
            return self.scalar(value, kind, out).map_err(wrong);
        }
        let depth_left = depth_left.checked_sub(1).ok_or(wrong("is nested too deeply"))?;
        let fields = json::fields(value).map(|(name, part)| (Some(name), part));
        out.extend(value.bytes().next());
        for (place, (name, part)) in fields.chain(json::items(value).map(|part| (None, part))).enumerate() {
            out.extend((place > 0).then_some(b','));
            out.extend(name.into_iter().flat_map(|name| name.bytes().chain(*b":")));
            let of = of.and_then(|whole| self.schema.part(whole, name.and_then(json::text).as_deref()));
            self.nested(part, (of.and_then(|it| it.kind), of), depth_left, out)?;
        }
        out.extend(value.bytes().last());
        Ok(())
    }

    fn scalar(&self, value: &str, kind: Option<Kind>, out: &mut Vec<u8>) -> Result<(), &'static str> {
        let is_number = json::is_number(value);
        match (kind, json::text(value)) {
            (
                None | Some(Kind::Text | Kind::Json | Kind::Boolean | Kind::Integer | Kind::Number),
                Some(_),
            ) => {
                out.extend(value.bytes());
            }
            (Some(Kind::Decimal), Some(text))
                if number::read(&text, Decimal::Point).as_deref() == Some(&text) =>
            {
                out.extend(value.bytes());
            }
            (Some(Kind::Decimal), Some(text)) => {
                self.write_cell(Kind::Decimal, &text, out)?;
            }
            (Some(kind), Some(text)) => self.scalars.write(kind, &text, out)?,
            (Some(Kind::Decimal), _) if is_number => json::write_text(out, value),
            (Some(Kind::Integer), _) if is_number => out.extend(number::integer(value)?.bytes()),
            (Some(kind @ (Kind::Date | Kind::DateTime | Kind::LocalDateTime)), _) if is_number => {
                self.scalars.write(kind, value, out)?;
            }
            _ => out.extend(value.bytes()),
        }
        Ok(())
    }

    /// Unlike a number of JSON, one in a text may be of any country.
    fn write_cell(&self, kind: Kind, text: &str, out: &mut Vec<u8>) -> Result<(), &'static str> {
        Scalars::new(self.options, self.options.decimal).write(kind, text, out)
    }

    fn wrapped(
        &self,
        wrapped: Wrapped<'_>,
        kind: Option<Kind>,
        out: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        match (wrapped, kind) {
            (Wrapped::Text(text), _) => json::write_text(out, &text),
            // A stored number would lose its scale.
            (Wrapped::Decimal(digits), None | Some(Kind::Text))
            | (Wrapped::Number(digits), Some(Kind::Text)) => {
                json::write_text(out, &digits);
            }
            (Wrapped::Number(digits) | Wrapped::Decimal(digits), _) => self.scalar(&digits, kind, out)?,
            (Wrapped::Instant(text), _) => {
                self.scalars.write_time(kind.unwrap_or(Kind::DateTime), &text, out)?;
            }
            (Wrapped::Uuid(uuid), None | Some(Kind::Text)) => json::write_text(out, &mongo::uuid_text(&uuid)),
            (Wrapped::Uuid(uuid), Some(kind)) => bytes::write(&uuid, kind, out)?,
            (Wrapped::Bytes(all), kind) => bytes::write(&all, kind.unwrap_or(Kind::Bytes), out)?,
        }
        Ok(())
    }
}
