//! The two spellings of an `Idempotency-Key`. The IETF's draft asks for a string of RFC 8941, `"abc"`, and
//! most callers send `abc`. Both are one key.
//!
//! Up to release 0.3.0, the quotes were part of the key. A service may hold such a *literal* key, and a
//! gateway of that release may still send one. So a quoted call first claims its literal key, with a command
//! that does nothing. If another command holds that key, the call is a repeat under it. Otherwise the claim
//! keeps an earlier gateway from running the call a second time.

use std::time::Duration;

use smr_client::{Client, Failure, KEY_PURGED, KEY_REUSED};
use smr_commands::form;

use crate::keys::Key;

/// The key in a header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpelledKey {
    /// Without quotes.
    pub bare: Key,
    /// With its quotes, if it has any.
    pub literal: Option<Key>,
}

impl SpelledKey {
    /// The key under which the service has the call, or is to keep it.
    ///
    /// # Errors
    /// The claim has failed, so the call must not be sent.
    pub async fn resolve(
        self,
        client: &Client,
        kept: Option<Duration>,
        limit: Duration,
    ) -> Result<Key, Failure> {
        let Some(literal) = self.literal else { return Ok(self.bare) };
        match client.without_proofs().call_once_within(literal, kept, form::named(CLAIM, "{}"), limit).await {
            Err(Failure::Forbidden { why: KEY_REUSED }) => Ok(literal),
            // The other refusals meet only a free key, or the call as well.
            Ok(_) | Err(Failure::Forbidden { .. }) => Ok(self.bare),
            Err(Failure::Fault(why)) if why == KEY_PURGED => Ok(self.bare),
            Err(failure) if failure.may_have_executed() => Err(Failure::Unreachable { last: None }),
            Err(failure) => Err(failure),
        }
    }
}

/// The verb of a claim. No application declares it, so the service refuses it without a handler.
const CLAIM: &str = "(quoted-key)";

/// The content of a string of RFC 8941, section 4.2.5. `None` if `value` is no such string, or the empty one.
#[must_use]
pub fn unquoted(value: &[u8]) -> Option<Vec<u8>> {
    let mut rest = value.strip_prefix(b"\"")?.strip_suffix(b"\"")?.iter().copied();
    let mut content = Vec::new();
    while let Some(byte) = rest.next() {
        content.push(match byte {
            b'\\' => rest.next().filter(|escaped| matches!(escaped, b'"' | b'\\'))?,
            b' '..=b'~' if byte != b'"' => byte,
            _ => return None,
        });
    }
    (!content.is_empty()).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_string_loses_its_quotes_and_escapes() {
        assert_eq!(unquoted(br#""a \"b\" \\""#).unwrap(), br#"a "b" \"#);
        for other in ["a", "\"", "\"\"", "\"a", r#""a\""#, r#""a"b""#, r#""\n""#, "\"ä\"", "\"a\";v=1"] {
            assert_eq!(unquoted(other.as_bytes()), None, "{other}");
        }
    }
}
