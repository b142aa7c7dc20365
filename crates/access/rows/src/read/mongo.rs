//! The wrappers of MongoDB's Extended JSON, as `mongoexport` writes them in its relaxed and canonical modes.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::options::{DateOrder, Decimal, TimeUnit};
use super::{date, number, time};
use crate::json;

const MALFORMED: &str = "is malformed Extended JSON";

/// The content of a wrapper.
pub(super) enum Wrapped<'a> {
    Text(Cow<'a, str>),
    /// As JSON.
    Number(String),
    /// As JSON, with its scale.
    Decimal(String),
    /// As in RFC 3339.
    Instant(String),
    Bytes(Vec<u8>),
    Uuid([u8; 16]),
}

/// `None` for any other JSON.
pub(super) fn unwrap(value: &str) -> Result<Option<Wrapped<'_>>, &'static str> {
    let mut fields = json::fields(value);
    let Some((name, inner)) = fields.next().filter(|(name, _)| name.starts_with("\"$")) else {
        return Ok(None);
    };
    let text = || json::text(inner).ok_or(MALFORMED);
    let digits =
        || number::read(&text()?, Decimal::Point).ok_or("is no finite number, so JSON cannot hold it");
    let wrapped = match name.trim_matches('"') {
        "$oid" | "$symbol" | "$uuid" => Wrapped::Text(text()?),
        "$numberInt" | "$numberLong" | "$numberDouble" => Wrapped::Number(digits()?),
        "$numberDecimal" => Wrapped::Decimal(digits()?),
        "$date" => Wrapped::Instant(instant(inner)?),
        // Version 1 has the subtype beside the payload.
        "$binary" if let Some(("\"$type\"", subtype)) = json::fields(value).nth(1) => {
            return binary(inner, subtype).map(Some);
        }
        "$binary" => binary(field(inner, "base64")?, field(inner, "subType")?)?,
        "$timestamp" | "$regularExpression" | "$regex" | "$code" | "$dbPointer" | "$minKey" | "$maxKey"
        | "$undefined" => {
            return Err("is a type of MongoDB that JSON lacks; --skip leaves the field out, and --type \
                 FIELD=json keeps it");
        }
        _ => return Ok(None),
    };
    if fields.next().is_some() { Err(MALFORMED) } else { Ok(Some(wrapped)) }
}

pub(super) fn uuid_text(bytes: &[u8; 16]) -> String {
    [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&bytes[part])).join("-")
}

fn instant(inner: &str) -> Result<String, &'static str> {
    if let Some(text) = json::text(inner) {
        return date::read(&text, DateOrder::DayFirst).filter(|it| time::has_offset(it)).ok_or(MALFORMED);
    }
    time::since_1970(field(inner, "$numberLong").unwrap_or(inner).trim_matches('"'), TimeUnit::Milliseconds)
}

fn binary(payload: &str, subtype: &str) -> Result<Wrapped<'static>, &'static str> {
    let bytes = BASE64_STANDARD.decode(&*json::text(payload).ok_or(MALFORMED)?).map_err(|_| MALFORMED)?;
    let uuid = bytes[..].try_into().ok().filter(|_| matches!(subtype, "\"04\"" | "\"4\""));
    Ok(uuid.map_or(Wrapped::Bytes(bytes), Wrapped::Uuid))
}

fn field<'a>(object: &'a str, wanted: &str) -> Result<&'a str, &'static str> {
    json::fields(object).find(|(name, _)| name.trim_matches('"') == wanted).map(|(_, it)| it).ok_or(MALFORMED)
}
