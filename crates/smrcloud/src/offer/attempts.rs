//! Decides after each failed attempt at a request whether another follows, and what is known in the end.

use std::io::ErrorKind;
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;

use ureq::Timeout;

use crate::output::{Code, Trouble};

/// Before each further round over all servers.
const PAUSES: [Duration; 3] = [Duration::from_millis(250), Duration::from_secs(1), Duration::from_secs(2)];

/// What a request does if it arrives twice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    /// Nothing that the caller has to know about.
    None,
    /// It acts once, because all attempts have one idempotency key.
    Once,
    EachTime,
}

pub(super) enum Failure {
    /// The request has not left this machine.
    Unsent(String),
    /// The server may have acted, but its answer has not arrived.
    Lost(String),
    /// This says nothing about an earlier attempt, which may be the cause, or may still be under way.
    Refused(Trouble),
}

pub(super) struct Attempts {
    effect: Effect,
    servers: usize,
    errors: Vec<String>,
    may_have_acted: bool,
}

impl Attempts {
    pub(super) fn new(effect: Effect, servers: usize) -> Attempts {
        Attempts { effect, servers, errors: Vec::new(), may_have_acted: false }
    }

    /// Continues with the pause before the attempt at the next server.
    pub(super) fn after(&mut self, url: &str, failure: Failure) -> ControlFlow<Trouble, Duration> {
        self.may_have_acted |= matches!(failure, Failure::Lost(_)) && self.effect != Effect::None;
        match failure {
            Failure::Unsent(why) | Failure::Lost(why) => self.errors.push(format!("{url}: {why}")),
            Failure::Refused(trouble) => return Break(self.ending(trouble)),
        }
        let (rounds, rest) = (self.errors.len() / self.servers, self.errors.len() % self.servers);
        let pause = match (self.may_have_acted, self.effect) {
            (true, Effect::EachTime) => None,
            _ if rest > 0 => Some(Duration::ZERO),
            (true, _) => PAUSES.get(rounds - 1).copied(),
            (false, _) => None,
        };
        pause.map_or_else(|| Break(self.ending(self.silence())), Continue)
    }

    fn silence(&self) -> Trouble {
        let last = &self.errors[self.errors.len().saturating_sub(self.servers)..];
        Trouble::new(format!("no server of the offer answers: {}", last.join("; "))).reason("unavailable")
    }

    fn ending(&self, trouble: Trouble) -> Trouble {
        match self.may_have_acted {
            true => trouble.code(Code::Unknown).help(
                "an answer was lost, so the request may have acted; see `smrcloud operations` or `smrcloud audit`",
            ),
            false => trouble,
        }
    }
}

/// An error counts as [`Failure::Unsent`] only if it cannot occur later.
impl From<ureq::Error> for Failure {
    fn from(error: ureq::Error) -> Failure {
        use ureq::Error::{BadUri, ConnectProxyFailed, ConnectionFailed, HostNotFound, Http, Io};
        let is_unsent = match &error {
            Http(_) | BadUri(_) | HostNotFound | ConnectionFailed | ConnectProxyFailed(_) => true,
            ureq::Error::Timeout(phase) => matches!(phase, Timeout::Resolve | Timeout::Connect),
            Io(error) => {
                let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
                matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::AddrNotAvailable)
                    || matches!(tls, Some(rustls::Error::InvalidCertificate(_)))
            }
            _ => false,
        };
        if is_unsent { Failure::Unsent(error.to_string()) } else { Failure::Lost(error.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of attempts at two servers, and the exit code. The last failure repeats.
    fn run(effect: Effect, failures: &[&str]) -> (usize, Code) {
        let mut attempts = Attempts::new(effect, 2);
        let end = (1..99).find_map(|count| {
            let failure = match failures[count.min(failures.len()) - 1] {
                "unsent" => ureq::Error::Io(ErrorKind::ConnectionRefused.into()).into(),
                "lost" => ureq::Error::Io(ErrorKind::UnexpectedEof.into()).into(),
                _ => Failure::Refused(Trouble::new("409")),
            };
            Some((count, attempts.after("url", failure).break_value()?.exit_code()))
        });
        end.unwrap()
    }

    #[test]
    fn a_lost_answer_is_repeated_under_its_key_or_reported_as_unknown() {
        assert_eq!(run(Effect::Once, &["lost"]), (8, Code::Unknown));
        assert_eq!(run(Effect::Once, &["lost", "unsent"]), (8, Code::Unknown));
        assert_eq!(run(Effect::Once, &["lost", "refused"]), (2, Code::Unknown));
        assert_eq!(run(Effect::EachTime, &["lost"]), (1, Code::Unknown));
    }

    #[test]
    fn a_request_that_cannot_have_acted_has_failed() {
        assert_eq!(run(Effect::None, &["lost"]), (2, Code::Failed));
        assert_eq!(run(Effect::EachTime, &["unsent"]), (2, Code::Failed));
        assert_eq!(run(Effect::Once, &["unsent", "refused"]), (2, Code::Failed));
    }
}
