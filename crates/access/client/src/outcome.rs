//! Results of a call, and what a caller may conclude from them.
//!
//! ```text
//!   Ok(Certified)          the answer of the application, signed by the service
//!   Err(Refused, Fault)    signed by the service, but not an answer
//!   Err(Forbidden)         signed by the service: not executed, because this client may not do that
//!   Err(Expired)           signed by the service: not executed in time, and never will be
//!   Err(Unknown)           sent, no reply in time: executed, or not, or later; the caller may ask again
//!   Err(Abandoned)         likewise, but the command is lost with the process
//!   Err(anything else)     never sent: not executed
//! ```

use smr_text::untrusted::one_line;
use smr_wire::{Hint, Refusal, ReplyProof, RequestNumber, SessionId, Slot};

/// Reason of [`Failure::Forbidden`] for each fault that begins with
/// [`TRY_LATER`](smr_wire::client::TRY_LATER). The same call may succeed later.
pub const UNAVAILABLE: &str = "the verb is paused or in quarantine, the program had to stop, or too few \
                               replicas confirmed the result; the command was not executed, and may be \
                               repeated later";

/// An answer of the application, verified by the client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certified {
    /// The answer.
    pub outcome: Vec<u8>,
    /// The slot that decided the command. A read without a slot has one that a correct signer had reached.
    pub slot: Slot,
    /// Number of the command in its session.
    pub number: RequestNumber,
}

/// An answer with the proof that the client has verified, so that others can verify it too.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proven {
    /// The answer.
    pub outcome: Vec<u8>,
    /// The slot that decided the command. A read without a slot has one that a correct signer had reached.
    pub slot: Slot,
    /// Session of the command.
    pub session: SessionId,
    /// Number of the command in its session.
    pub number: RequestNumber,
    /// The proof for others. [`ReplyProof::Channel`] stands for none.
    pub proof: ReplyProof,
}

impl From<Proven> for Certified {
    fn from(Proven { outcome, slot, number, .. }: Proven) -> Certified {
        Certified { outcome, slot, number }
    }
}

/// The way on which a command got its answer, as its proof shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// The command took a slot.
    Log,
    /// The command was a read without a slot.
    WithoutSlot,
    /// There is no answer, or it has no proof because the service tolerates only crashes.
    Unknown,
}

/// Reason why a call has no answer. [`Failure::may_have_executed`] shows what a caller may conclude.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// Certified: the service did not execute the command at its slot. With [`Refusal::SessionGone`] and
    /// [`Refusal::Stale`], an earlier copy of the command may have been executed.
    #[error("the service refuses: {0}")]
    Refused(Refusal),
    /// Certified: the application failed on the command, in the same way on every replica. With the text
    /// [`KEY_PURGED`](crate::KEY_PURGED), an earlier call has run the command, and its reply is erased.
    #[error("{}", fault(.0))]
    Fault(String),
    /// Certified: the service's list of clients does not allow the command to this client, its state is
    /// full, the verb is paused, or it refuses the idempotency key. The command has had no effect, and will
    /// have none.
    #[error("the service refuses: {why}")]
    Forbidden {
        /// [`NO_RIGHTS`](smr_wire::client::NO_RIGHTS), [`READS_ONLY`](smr_wire::client::READS_ONLY),
        /// [`UNAVAILABLE`] or [`STATE_FULL`](smr_wire::client::STATE_FULL). For a call with a key also
        /// [`KEY_REUSED`](crate::KEY_REUSED) or [`KEYS_FULL`](crate::KEYS_FULL).
        why: &'static str,
    },
    /// Certified: the command had not run when its deadline passed, a little before the end of the call. It
    /// has had no effect, and will have none.
    #[error("the service could not execute the command in time, and did not execute it")]
    Expired,
    /// The command was sent, and no valid reply came before the deadline.
    #[error("{0}")]
    Unknown(Box<Unknown>),
    /// The client reached no contact before the deadline, or none opened a session. The command was never
    /// sent.
    #[error("the service could not be reached in time{}", because(.last.as_ref()))]
    Unreachable {
        /// The last obstacle.
        last: Option<Trouble>,
    },
    /// Most contacts answer, but belong to another service or key than the descriptor names. The command was
    /// never sent.
    #[error(
        "the service at these addresses is not the service that the descriptor names{}",
        because(.last.as_ref())
    )]
    Strangers {
        /// The last obstacle.
        last: Option<Trouble>,
    },
    /// Most contacts refuse to open a session for this client; the command never left.
    #[error("the service refuses this client: {}", one_line(why))]
    Unwelcome {
        /// Why, in the words of one of them.
        why: String,
    },
    /// Too many calls wait already. The command was never sent.
    #[error(
        "{waiting} calls with {bytes} bytes wait for an answer already, which is the limit of this client"
    )]
    Overloaded {
        /// Number of waiting calls.
        waiting: u32,
        /// Total size of their commands, in bytes.
        bytes: u64,
    },
    /// The command does not fit into a request. It was never sent.
    #[error("the command has {bytes} bytes, but at most {bytes_max} fit into a request")]
    TooLarge {
        /// Size of the command, in bytes.
        bytes: u64,
        /// Largest size of a command, in bytes.
        bytes_max: u64,
    },
    /// The client was closed. The command was never sent.
    #[error("the client is closed")]
    Closed,
    /// The async runtime of the client ended before the call did.
    #[error("the client's runtime ended during the call; the command may have been executed")]
    Abandoned,
}

impl Failure {
    /// Whether the command may have been executed, or may still be. If not, the caller may safely call again
    /// with a new number.
    #[must_use]
    pub fn may_have_executed(&self) -> bool {
        match self {
            Failure::Refused(Refusal::TooLarge | Refusal::Full) => false,
            Failure::Refused(_) | Failure::Fault(_) | Failure::Unknown(_) | Failure::Abandoned => true,
            Failure::Forbidden { .. }
            | Failure::Expired
            | Failure::Unreachable { .. }
            | Failure::Strangers { .. }
            | Failure::Unwelcome { .. }
            | Failure::Overloaded { .. }
            | Failure::TooLarge { .. }
            | Failure::Closed => false,
        }
    }
}

/// A command with an unknown outcome. It holds all that [`Client::ask_again`](crate::Client::ask_again) needs
/// to repeat the command under its number, so that it is executed at most once. The service stores the reply
/// while the number is within the session's window.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "no answer in time; whether command {number} of session {session} was executed is not known{}{}",
    because(.last.as_ref().and_then(Trouble::obstacle).filter(|last| **last != Trouble::Silence)),
    .last.as_ref().map_or_else(String::new, Trouble::outlook)
)]
pub struct Unknown {
    /// Session of the command.
    pub session: SessionId,
    /// Number of the command in its session.
    pub number: RequestNumber,
    /// The command as the application receives it, after the header of its idempotency key if it has one.
    pub command: Vec<u8>,
    /// The last obstacle.
    pub last: Option<Trouble>,
}

/// An obstacle on the way to an answer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Trouble {
    /// A contact answered with a hint.
    #[error("{}", one_line(&.0.to_string()))]
    Hint(Hint),
    /// The connection to a contact failed.
    #[error("{}", one_line(.0))]
    Channel(String),
    /// A contact sent a reply without a valid proof.
    #[error("{0}")]
    Lie(Lie),
    /// The contact did not answer in time.
    #[error("no contact has replied")]
    Silence,
    /// No answer came, and the command has a deadline. After this time it has run or never will, and the
    /// state of the service shows which.
    #[error("the deadline of the command has passed")]
    Expires {
        /// The time in ms, from the end of the call. It allows for clocks that differ.
        within_ms: u64,
        /// The last obstacle.
        last: Option<Box<Trouble>>,
    },
}

impl Trouble {
    /// The obstacle itself, without the time after which the outcome is certain.
    #[must_use]
    pub fn obstacle(&self) -> Option<&Trouble> {
        match self {
            Trouble::Expires { last, .. } => last.as_deref(),
            other => Some(other),
        }
    }

    fn outlook(&self) -> String {
        match self {
            Trouble::Expires { within_ms, .. } => {
                format!("; {} s from now, it has run or never will", within_ms.div_ceil(1000))
            }
            _ => String::new(),
        }
    }
}

/// Proof that a contact is faulty: it sent a reply that the service never gave.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, thiserror::Error)]
pub enum Lie {
    /// The Merkle path from the reply to its block has an impossible shape.
    #[error("the contact's reply has a path of impossible shape")]
    Path,
    /// The service did not sign the block that the path leads to.
    #[error("the contact's reply is not signed by the service")]
    Signature,
    /// The reply has no signature, although contacts of this service may be Byzantine.
    #[error("the contact's reply has no signature of the service")]
    Unproven,
    /// The reply belongs to no request of this client.
    #[error("the contact's reply belongs to no request of this client")]
    NeverAsked,
    /// The outcome has the wrong kind: a session for a command, or an answer for an opening.
    #[error("the contact's reply is of the wrong kind")]
    Kind,
}

/// Most faults that a service replies name the application themselves.
fn fault(text: &str) -> String {
    let subject = if text.starts_with("the application failed") || text == crate::KEY_PURGED {
        ""
    } else {
        "the application failed on the command: "
    };
    format!("{subject}{}", one_line(text))
}

fn because(trouble: Option<&Trouble>) -> String {
    trouble.map(|trouble| format!("; last, {trouble}")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_shows_whether_the_command_may_have_been_executed() {
        let unknown =
            Unknown { session: SessionId(1), number: RequestNumber(2), command: vec![], last: None };
        assert!(Failure::Unknown(Box::new(unknown)).may_have_executed());
        assert!(Failure::Refused(Refusal::Stale).may_have_executed());
        assert!(!Failure::Refused(Refusal::TooLarge).may_have_executed());
        assert!(!Failure::Unreachable { last: None }.may_have_executed());
    }

    #[test]
    fn untrusted_text_in_a_failure_is_one_line_without_escape_sequences() {
        let said = "two\nlines \u{1b}[2J".to_owned();
        let hint = Trouble::Hint(Hint::Unacceptable(said.clone()));
        for failure in [
            Failure::Fault(said.clone()),
            Failure::Unwelcome { why: said.clone() },
            Failure::Unreachable { last: Some(hint) },
            Failure::Strangers { last: Some(Trouble::Channel(said)) },
        ] {
            let shown = failure.to_string();
            assert!(shown.ends_with(r"two lines \u001b[2J"), "{shown}");
        }
    }

    #[test]
    fn a_fault_says_once_that_the_application_failed() {
        for text in ["the application failed at this command: it panicked", "the reply has 9 bytes"] {
            let shown = Failure::Fault(text.to_owned()).to_string();
            assert!(shown.ends_with(text) && shown.matches("failed").count() == 1, "{shown}");
        }
    }

    #[test]
    fn a_failure_names_the_last_obstacle() {
        let failure = Failure::Unreachable { last: Some(Trouble::Hint(Hint::NotReady)) };
        assert_eq!(
            failure.to_string(),
            "the service could not be reached in time; last, the contact is not ready yet"
        );
    }
}
