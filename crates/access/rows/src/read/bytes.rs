//! Bytes in a cell or a string.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::options::{BytesForm, Kind};
use crate::json;

/// The bytes for which `text` stands in a field of this kind.
pub(super) fn read(text: &str, stated: Option<BytesForm>, kind: Kind) -> Result<Vec<u8>, &'static str> {
    // `export --plain` writes the stored form.
    let stored = text.strip_prefix(r#"{"base64":""#).and_then(|rest| rest.strip_suffix(r#""}"#));
    let (text, stated) = match stored {
        Some(base64) if stated.is_none() && kind == Kind::Bytes => (base64, Some(BytesForm::Base64)),
        _ => (text, stated),
    };
    let form = stated.or(text.starts_with("\\x").then_some(BytesForm::Hex)).or(match kind {
        Kind::Base64 => Some(BytesForm::Base64),
        Kind::Utf8 => Some(BytesForm::Text),
        _ => text.is_empty().then_some(BytesForm::Text),
    });
    match form {
        Some(BytesForm::Hex) => {
            let digits = text.strip_prefix("\\x").or(text.strip_prefix("0x")).unwrap_or(text);
            hex::decode(digits).map_err(|_| "is no sequence of bytes with two hex digits each")
        }
        Some(BytesForm::Base64) => BASE64_STANDARD.decode(text).map_err(|_| "is no Base64; see --bytes"),
        Some(BytesForm::Text) => Ok(text.into()),
        None => Err("is no bytea such as \\x00ff; add --bytes base64, --bytes hex or --bytes text"),
    }
}

/// Appends them as a field of this kind takes them.
pub(super) fn write(bytes: &[u8], kind: Kind, out: &mut Vec<u8>) -> Result<(), &'static str> {
    match kind {
        Kind::Utf8 => {
            let text = str::from_utf8(bytes)
                .map_err(|_| "is no UTF-8, and the program's SDK takes no other bytes; update the SDK")?;
            json::write_text(out, text);
        }
        Kind::Base64 => json::write_text(out, &BASE64_STANDARD.encode(bytes)),
        _ => out.extend(format!(r#"{{"base64":"{}"}}"#, BASE64_STANDARD.encode(bytes)).bytes()),
    }
    Ok(())
}
