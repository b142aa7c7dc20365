//! The common name in the subject of a certificate (RFC 5280, 4.1), which `rustls` does not read. It has
//! verified the certificate before. A library for X.509 would add at least six crates for this one field.

use std::sync::Arc;

const VERSION: u8 = 0xa0;
const OBJECT_ID: u8 = 6;

/// The object id 2.5.4.3.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// The tags of strings in UTF-8 or a subset of it.
const TEXTS: [u8; 3] = [12, 19, 22];

/// That of a caller's verified certificate. Each request of its connection has it as an extension.
#[derive(Clone, Debug)]
pub struct CommonName(pub Arc<str>);

impl CommonName {
    /// The last of several counts, as in Go.
    pub(crate) fn of(certificate: &[u8]) -> Option<CommonName> {
        let (_, signed) = values(values(certificate).next()?.1).next()?;
        // It follows the serial number, the algorithm, the issuer and the validity.
        let (_, subject) = values(signed).skip_while(|(tag, _)| *tag == VERSION).nth(4)?;
        let attributes = values(subject).flat_map(|(_, set)| values(set)).map(|(_, pair)| values(pair));
        let names =
            attributes.filter_map(|mut pair| (pair.next()? == (OBJECT_ID, COMMON_NAME)).then_some(pair));
        let (_, name) = names.last()?.next().filter(|(tag, _)| TEXTS.contains(tag))?;
        Some(CommonName(str::from_utf8(name).ok()?.into()))
    }
}

/// The tags and contents of consecutive values in DER.
fn values(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (tag, length, rest) = match *bytes {
            [tag, length @ ..=0x7f, ref rest @ ..] | [tag, 0x81, length, ref rest @ ..] => {
                (tag, length.into(), rest)
            }
            [tag, 0x82, high, low, ref rest @ ..] => (tag, u16::from_be_bytes([high, low]), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(usize::from(length))?;
        bytes = rest;
        Some((tag, content))
    })
}
