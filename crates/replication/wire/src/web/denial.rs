//! The reasons for which the replicas do not pass an envelope to the application.

use crate::client::Outcome;

/// It travels as the [`Outcome::Fault`] `denied CODE: TEXT`. No application can cause such a text.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Denial {
    /// For programs.
    pub reason: Reason,
    /// For people.
    pub text: String,
}

/// What a client can do about a [`Denial`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// `invalid`: a wrong service, signature or sender.
    Invalid,
    /// `clock`: `not_after` has passed, or lies too far ahead.
    Clock,
    /// `signed_out`: the key has no login, or is no current API key.
    SignedOut,
    /// `token`: the provider's token is not valid for this service.
    Token,
    /// `later`: a repeat may succeed soon. The replicas fetch the provider's keys, or the command with this
    /// idempotency key still runs.
    Later,
    /// `limit`: there is no room for another login, or idempotency key of a visitor.
    Limit,
    /// `lost`: the command with this idempotency key has run, and its reply had no room.
    Lost,
}

const CODES: [(Reason, &str); 7] = [
    (Reason::Invalid, "invalid"),
    (Reason::Clock, "clock"),
    (Reason::SignedOut, "signed_out"),
    (Reason::Token, "token"),
    (Reason::Later, "later"),
    (Reason::Limit, "limit"),
    (Reason::Lost, "lost"),
];

impl Reason {
    /// A denial with this reason.
    #[must_use]
    pub fn because(self, text: impl Into<String>) -> Denial {
        Denial { reason: self, text: text.into() }
    }
}

impl Denial {
    /// `None` for any other outcome.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Option<Denial> {
        let Outcome::Fault(fault) = outcome else { return None };
        let (code, text) = fault.strip_prefix("denied ")?.split_once(": ")?;
        CODES.iter().find(|(_, known)| *known == code).map(|(reason, _)| reason.because(text))
    }
}

impl From<Denial> for Outcome {
    fn from(Denial { reason, text }: Denial) -> Outcome {
        let (_, code) = CODES.iter().find(|(known, _)| *known == reason).expect("each reason has a code");
        Outcome::Fault(format!("denied {code}: {text}"))
    }
}
