//! The two forms of a command, and the replies to them.
//!
//! ```text
//!   words   book mon 2                       the reply as the handler gives it
//!   named   book\n{"slot":"mon","seats":2}   JSON, or a refusal
//! ```
//!
//! A caller that does not know the program puts [`MARK`] before a command. Such a command reaches only a
//! declared handler.

use base64::prelude::{BASE64_STANDARD, Engine};
use smr_exec::declared::MARK;
use smr_wire::answer::of_result;

use crate::json::Json;

/// The marked command whose reply is the [`Catalog`](crate::Catalog), as JSON.
pub const CATALOG: &[u8] = MARK;

/// The reason for which a marked command without a public verb is refused.
pub const NO_SUCH_VERB: &str = "no declared command has this verb";

/// The beginning of the reason for which an argument is refused.
pub const WRONG_ARGUMENT: &str = "argument `";

/// The beginning of the reason for which the named arguments are refused as a whole.
pub const WRONG_ARGUMENTS: &str = "the arguments are no JSON object";

/// The beginning of the reason for which they are refused if they are too deep, or their numbers too long.
pub const ARGUMENTS_EXCEED: &str = "the arguments exceed a limit";

/// The marked command that calls `verb` with an `object` of named arguments.
#[must_use]
pub fn named(verb: &str, object: &str) -> Vec<u8> {
    [MARK, verb.as_bytes(), b"\n", object.as_bytes()].concat()
}

/// The reason for which the argument at `path`, such as `seats[2].row`, is refused.
pub fn wrong_argument(path: &str, why: impl std::fmt::Display) -> String {
    format!("{WRONG_ARGUMENT}{path}`: {why}")
}

/// How a command was written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// The verb and a word for each argument.
    Words,
    /// The verb, a newline, and a JSON object.
    Named,
}

impl Form {
    /// The answer of a handler whose result is text.
    #[must_use]
    pub fn text(self, text: String) -> Vec<u8> {
        match self {
            Form::Words => of_result(text.into_bytes()),
            Form::Named => Json::String(text).to_string().into_bytes(),
        }
    }

    /// The answer of a handler whose result is bytes.
    #[must_use]
    pub fn bytes(self, bytes: Vec<u8>) -> Vec<u8> {
        match self {
            Form::Words => of_result(bytes),
            Form::Named => format!(r#"{{"base64":"{}"}}"#, BASE64_STANDARD.encode(bytes)).into_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_wire::answer::decode;

    use super::*;

    #[test]
    fn the_form_of_a_result_depends_on_its_type_and_never_on_its_content() {
        assert_eq!(Form::Named.text("error: no".into()), br#""error: no""#);
        assert_eq!(Form::Named.bytes(b"ok".into()), br#"{"base64":"b2s="}"#);
        for answer in [Form::Words.text("error: no".into()), Form::Words.bytes(b"error: no".into())] {
            let answer = decode(answer);
            assert_eq!((&answer.bytes[..], answer.is_refusal), (&b"error: no"[..], false));
        }
    }
}
