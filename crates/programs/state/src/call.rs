//! What a command calls, as far as its bytes show that without the program.

use std::borrow::Cow;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::{ClientId, delivery, stream};

use crate::text::Words;

/// No text contains it.
pub const MARK: &[u8] = b"\xffsmrcloud\xff";

/// Maximum length of a verb.
pub const VERB_BYTES_MAX: usize = 64;

/// The longest verb in quotes, with an escape for each byte.
const QUOTED_BYTES_MAX: usize = 4 * VERB_BYTES_MAX + 2;

/// A command without its arguments, which may be confidential.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Call {
    /// Empty if the command is no text.
    pub verb: String,
    /// The client of the command, or of the one that set the timer.
    pub caller: ClientId,
    /// The digest of all its bytes.
    pub command: Digest,
}

impl Call {
    /// Hashes the command.
    #[must_use]
    pub fn of(caller: ClientId, command: &[u8]) -> Call {
        Call { verb: verb_of(command).into_owned(), caller, command: digest_of(command) }
    }
}

/// The commands of a verb, or some of them.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Scope {
    /// As [`Call::verb`].
    pub verb: String,
    /// Only those of this [party](ClientId::party).
    pub caller: Option<ClientId>,
    /// Only those with this [`Call::command`].
    pub command: Option<Digest>,
}

impl Scope {
    /// Whether the command is one of them. Requests for streams never are: they run no code of the program.
    #[must_use]
    pub fn covers(&self, caller: ClientId, command: &[u8]) -> bool {
        self.verb == verb_of(command)
            && self.caller.is_none_or(|only| only == caller.party())
            && self.command.is_none_or(|only| only == digest_of(command))
            && stream::Request::of(command).is_none()
            && delivery::Request::of(command).is_none()
    }

    #[doc(hidden)]
    pub fn digest(&self) -> Digest {
        Digest::of_value("SMRCLOUD-SCOPE-V1", self)
    }
}

/// The first word of a command in either form, without quotes and escapes. Empty if the command is no text.
#[must_use]
pub fn verb_of(command: &[u8]) -> Cow<'_, str> {
    let text = command.strip_prefix(MARK).unwrap_or(command).trim_ascii_start();
    let text = &text[..text.len().min(QUOTED_BYTES_MAX + 1)];
    let word = if text.starts_with(b"\"")
        && let Ok(Some(word)) = Words::new(text).word()
    {
        String::from_utf8(word.bytes).ok().map(Cow::Owned)
    } else {
        str::from_utf8(text.split(u8::is_ascii_whitespace).next().unwrap_or_default()).ok().map(Cow::Borrowed)
    };
    word.filter(|word| word.len() <= VERB_BYTES_MAX && !word.contains(char::is_control)).unwrap_or_default()
}

/// The [`Call::command`] of these bytes.
#[must_use]
pub fn digest_of(command: &[u8]) -> Digest {
    Digest::of("SMRCLOUD-CALL-V1", &[command])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_that_reach_a_handler_have_its_verb() {
        for text in ["buy", "  buy 2", "buy\n{}", "\"buy\" 2", r#" "\x62u\x79""#] {
            assert_eq!(verb_of(text.as_bytes()), "buy", "{text}");
            assert_eq!(verb_of(&[MARK, text.as_bytes()].concat()), "buy", "{text}");
        }
        let longest = format!("\"{}\" 2", r"\x61".repeat(VERB_BYTES_MAX));
        assert_eq!(verb_of(longest.as_bytes()), "a".repeat(VERB_BYTES_MAX));
        assert_eq!([&b"Buy"[..], b"\x01\x02", br#""\x1b""#].map(verb_of), ["Buy", "", ""]);
    }

    #[test]
    fn the_scope_of_binary_commands_covers_no_request_for_a_stream() {
        let all = Scope { verb: String::new(), caller: None, command: None };
        let verb = stream::Verb::Read(stream::Start::After(stream::Cursor::default()));
        let request = stream::Request { stream: "events".into(), verb }.command();
        let caller = ClientId(smr_crypto::PublicKey([7; 32]));
        assert!(all.covers(caller, b"\x01\x02") && !all.covers(caller, &request));
    }
}
