//! Decides which callers get the rights of a private gateway's key.
//!
//! The user of a connection is judged once. A token is judged in each request, since a proxy may carry the
//! requests of several callers on one connection.

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use rustix::process::geteuid;
use smr_crypto::Digest;
use tokio::net::TcpStream;

use crate::admission::CHECK;
use crate::error::{Code, Error};
use crate::socket_owner::{Ends, socket_owner};

/// The paths of health probes, also those of etcd. They show no data, and probes have no credentials.
const PROBES: [&str; 5] = ["/v1/health", CHECK, "/health", "/livez", "/readyz"];

/// The callers that a private gateway serves.
#[derive(Clone, Copy)]
pub enum Callers {
    /// Processes of the gateway's own user, on loopback.
    OwnUser,
    /// Those, and each request with this bearer token.
    OwnUserOr(Token),
    /// Each caller that can connect.
    Anyone,
}

impl Callers {
    /// Whether this connection needs no token.
    #[must_use]
    pub fn admits(self, stream: &TcpStream) -> bool {
        matches!(self, Callers::Anyone) || user_of(stream) == Some(geteuid().as_raw())
    }

    /// Judges a request of a connection that is not [admitted](Callers::admits) as a whole.
    pub(crate) fn check(self, head: &Parts) -> Result<(), Error> {
        let why = match self {
            _ if PROBES.contains(&head.uri.path()) => return Ok(()),
            Callers::Anyone => return Ok(()),
            Callers::OwnUserOr(token) if Token::in_request(head) == Some(token) => return Ok(()),
            Callers::OwnUserOr(_) => {
                "other callers need `Authorization: Bearer` with the token in its --token-file"
            }
            Callers::OwnUser => {
                "for other callers, start it with --token-file, or for etcd with --tls-client-ca"
            }
        };
        Err(Code::Unauthorized.because(format!("the gateway serves its own user on loopback; {why}")))
    }
}

/// The digest of a secret, so the time of a comparison shows nothing about the secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Token(Digest);

impl Token {
    /// A shorter token could be guessed.
    pub const CHARS_MIN: usize = 32;

    /// `None` if `text` is too short, or does not fit into a header.
    #[must_use]
    pub fn read(text: &str) -> Option<Token> {
        let text = text.trim();
        let is_usable = text.len() >= Token::CHARS_MIN && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_usable.then(|| Token(Digest::of("SMRCLOUD-GATEWAY-TOKEN", &[text.as_bytes()])))
    }

    fn in_request(head: &Parts) -> Option<Token> {
        let (scheme, text) = head.headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        Token::read(text).filter(|_| scheme.eq_ignore_ascii_case("bearer"))
    }
}

/// `None` unless the caller is on loopback.
fn user_of(stream: &TcpStream) -> Option<u32> {
    let own = stream.peer_addr().ok().filter(|peer| peer.ip().to_canonical().is_loopback())?;
    socket_owner(Ends { own, remote: stream.local_addr().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    fn passes(callers: Callers, path: &str, authorization: &str) -> bool {
        let request = hyper::Request::get(path).header(AUTHORIZATION, authorization);
        callers.check(&request.body(()).unwrap().into_parts().0).is_ok()
    }

    #[test]
    fn another_user_needs_the_token_for_all_but_probes() {
        let all = [Callers::OwnUser, Callers::OwnUserOr(Token::read(SECRET).unwrap()), Callers::Anyone];
        let passed = |path, authorization: &str| all.map(|callers| passes(callers, path, authorization));
        for path in ["/v1/call", "/v1/descriptor", "/smrcloud.v1.Gateway/Call", "/v1/health/../call"] {
            assert_eq!(passed(path, &format!("bearer {SECRET}")), [false, true, true], "{path}");
            for wrong in ["", "Bearer ", SECRET, &format!("Basic {SECRET}"), &format!("Bearer {SECRET}0")] {
                assert_eq!(passed(path, wrong), [false, false, true], "{path} {wrong}");
            }
        }
        assert_eq!(passed("/v1/health", ""), [true; 3]);
    }

    #[test]
    fn a_token_is_one_long_word() {
        assert!(Token::read(&format!("{SECRET}\r\n")) == Token::read(SECRET));
        assert!(
            ["", &SECRET[1..], &format!("{SECRET}\n{SECRET}")].iter().all(|it| Token::read(it).is_none())
        );
    }
}
