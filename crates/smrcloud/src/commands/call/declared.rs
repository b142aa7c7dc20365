//! Calls whose best form depends on whether the application declares its commands. Only the service knows
//! that, and a [marked](smr_schema::form) command asks it without any other effect.

use smr_client::{Client, Failure, Proven};
use smr_exec::declared::{MARK, UNDECLARED};
use smr_gateway::command_of;
use smr_plan::Application;
use smr_schema::form::NO_SUCH_VERB;
use smr_wire::client::{ERROR_PREFIX, is_error};

use crate::callee::Callee;

/// A marked command beside the one that the user has typed.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Marked {
    /// The arguments as one word each, for a Rust program. It goes first.
    Words(Vec<u8>),
    /// The list of commands, in case a fallback refuses `help`.
    Help(Vec<u8>),
}

impl Marked {
    pub(super) fn of(callee: &Callee, arguments: &[&[u8]]) -> Option<Marked> {
        let marked = [MARK, &command_of(arguments, &[])].concat();
        let splits = |word: &&[u8]| word.is_empty() || word.contains(&b' ') || word.starts_with(b"\"");
        match &callee.application {
            _ if marked.len() > callee.command_bytes_max as usize => None,
            Some(Application::Builtin(_)) => None,
            _ if arguments.first() == Some(&&b"help"[..]) => Some(Marked::Help(marked)),
            Some(program)
                if !program.is_separate() && arguments.len() > 1 && arguments.iter().any(splits) =>
            {
                Some(Marked::Words(marked))
            }
            _ => None,
        }
    }

    /// The answer to `command`, or to the marked one if that fits better.
    pub(super) async fn call(&self, client: &Client, command: Vec<u8>) -> Result<Proven, Failure> {
        match self {
            Marked::Words(marked) => match client.call_proven(marked.clone()).await? {
                answer if reaches_no_handler(&answer.outcome) => client.call_proven(command).await,
                answer => Ok(answer),
            },
            Marked::Help(marked) => {
                let answer = client.call_proven(command).await?;
                if !is_error(&answer.outcome) {
                    return Ok(answer);
                }
                let list = client.call_proven(marked.clone()).await.ok();
                Ok(list.filter(|list| !list.outcome.is_empty() && !is_error(&list.outcome)).unwrap_or(answer))
            }
        }
    }
}

pub(super) fn reaches_no_handler(reply: &[u8]) -> bool {
    reply == UNDECLARED || reply.strip_prefix(ERROR_PREFIX) == Some(NO_SUCH_VERB.as_bytes())
}
