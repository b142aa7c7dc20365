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
use smr_wire::client::is_error;

use crate::json::Json;

/// The marked command whose reply is the [`Catalog`](crate::Catalog), as JSON.
pub const CATALOG: &[u8] = MARK;

/// The reason for which a marked command without a public verb is refused.
pub const NO_SUCH_VERB: &str = "no declared command has this verb";

/// The beginning of the reason for which an argument is refused.
pub const WRONG_ARGUMENT: &str = "argument `";

/// The beginning of the reason for which the named arguments are refused as a whole.
pub const WRONG_ARGUMENTS: &str = "the arguments are no JSON object";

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
    /// What the caller gets if the handler answers with bytes, and not with a value.
    #[must_use]
    pub fn reply(self, reply: Vec<u8>) -> Vec<u8> {
        if self == Form::Words || is_error(&reply) {
            return reply;
        }
        let value = String::from_utf8(reply).map(Json::String).unwrap_or_else(|other| {
            Json::object([("base64", Json::String(BASE64_STANDARD.encode(other.as_bytes())))])
        });
        value.to_string().into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reply_to_the_named_form_is_json_or_a_refusal() {
        assert_eq!(Form::Named.reply(b"a \"b\"\n".to_vec()), br#""a \"b\"\n""#);
        assert_eq!(Form::Named.reply(vec![0, 255]), br#"{"base64":"AP8="}"#);
        assert_eq!(Form::Named.reply(b"error: no".to_vec()), b"error: no");
        assert_eq!(Form::Words.reply(vec![0, 255]), [0, 255]);
    }
}
