//! The verbs and forms that a command can reach, by its source.

use smr_exec::Context;
use smr_exec::declared::{MARK, Origin};
use smr_wire::web::Visitor;

use crate::form::NO_SUCH_VERB;
use crate::invariants;
use crate::verb::Verb;

/// The rules by which a command is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rules<'a> {
    /// A client's command.
    Client,
    /// A command from the web. Only verbs with `allow` exist for it.
    Visitor(&'a Visitor),
    /// A command of a timer or of another command. It has only words, and may have a private verb.
    Program,
    /// A command of [`invariants::CHECKER`]. It has only words, and may be a private invariant.
    Checker,
}

impl Rules<'_> {
    /// The rules for the command that runs in `ctx`.
    #[must_use]
    pub fn of(ctx: &Context) -> Rules<'_> {
        match (Origin::of(ctx.place()), ctx.visitor()) {
            (Origin::Client, Some(visitor)) => Rules::Visitor(visitor),
            (Origin::Client, None) if ctx.caller().0.0 == invariants::CHECKER => Rules::Checker,
            (origin, _) => origin.into(),
        }
    }

    /// The bytes behind the mark. Each command of a visitor counts as marked, so none reaches the fallback.
    pub(crate) fn marked(self, command: &[u8]) -> Option<&[u8]> {
        match self {
            Rules::Client => command.strip_prefix(MARK),
            Rules::Visitor(_) => command.strip_prefix(MARK).or(Some(command)),
            Rules::Program | Rules::Checker => None,
        }
    }

    /// Whether `verb` exists for the caller.
    pub(crate) fn show(self, verb: &Verb) -> bool {
        match self {
            Rules::Client => !verb.declared.is_private,
            Rules::Visitor(_) => verb.declared.allow.is_some(),
            Rules::Program => true,
            Rules::Checker => !verb.declared.is_private || invariants::is_one(verb),
        }
    }

    /// Enforces `allow`, before any argument is read.
    pub(crate) fn permit(self, verb: &Verb) -> Result<(), &'static str> {
        let Rules::Visitor(visitor) = self else { return Ok(()) };
        verb.declared.allow.as_ref().ok_or(NO_SUCH_VERB)?.check(visitor)
    }
}

impl From<Origin> for Rules<'_> {
    fn from(origin: Origin) -> Self {
        if origin == Origin::Client { Rules::Client } else { Rules::Program }
    }
}
