//! Reads and judges the headers that both protocols share.

use std::net::IpAddr;

use axum::http::header::{CONTENT_TYPE, HOST, ORIGIN};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Version};

use crate::error::{Code, Error};
use crate::keys::Key;

const KEY_BYTES_MAX: usize = 255;

/// Refuses requests of web pages, which would have the rights of a gateway on the browser's machine.
///
/// A browser sends `Origin` with each POST. It does not with a GET to the page's own name, which the page's
/// author can point to this machine (DNS rebinding). So a gateway that listens on loopback accepts no name
/// but `localhost`. A request without any name, such as a probe in HTTP/1.0, comes from no browser.
///
/// Names matter only on a `plain` port, since the certificate of another one lacks the page's name. There a
/// browser speaks no HTTP/2, so gRPC may use any name.
pub(crate) fn refuse_browsers(head: &Parts, plain: Option<IpAddr>) -> Result<(), Error> {
    if head.headers.contains_key(ORIGIN) {
        return Err(Code::Forbidden.because("web pages may not call the gateway: the request has an Origin"));
    }
    let host = || Authority::try_from(head.headers.get(HOST)?.as_bytes()).ok();
    let is_fixed = head.uri.authority().cloned().or_else(host).is_some_and(|authority| {
        let host = authority.host();
        host.eq_ignore_ascii_case("localhost") || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
    });
    let is_named = head.uri.authority().is_some() || head.headers.contains_key(HOST);
    let is_loopback = plain.is_some_and(|listen| listen.to_canonical().is_loopback());
    let may_be_page = head.version != Version::HTTP_2 || !is_grpc(&head.headers);
    if is_loopback && may_be_page && is_named && !is_fixed {
        return Err(Code::Forbidden.because("on loopback, the Host must be `localhost` or an IP address"));
    }
    Ok(())
}

pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    has_type(headers, "application/grpc") || has_type(headers, "application/grpc+proto")
}

/// Whether the content has this media type, with any parameters.
pub(crate) fn has_type(headers: &HeaderMap, wanted: &str) -> bool {
    let media = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    media.is_some_and(|media| media.trim().eq_ignore_ascii_case(wanted))
}

/// The IETF's draft asks for a string of RFC 8941, `"abc"`, and most callers send `abc`. Both are one key.
pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<Key>, Error> {
    let mut values = headers.get_all("idempotency-key").iter();
    let Some(value) = values.next() else { return Ok(None) };
    let content = unquoted(value.as_bytes());
    let bare = content.as_deref().unwrap_or(value.as_bytes());
    if values.next().is_some() || !(1..=KEY_BYTES_MAX).contains(&bare.len()) {
        return Err(Code::Invalid.because(format!("give one Idempotency-Key of 1 to {KEY_BYTES_MAX} bytes")));
    }
    Ok(Some(Key::of(bare)))
}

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

    fn head(headers: &[(&str, &str)]) -> Parts {
        let request =
            headers.iter().fold(hyper::Request::get("/"), |to, (name, value)| to.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn names_are_refused_on_loopback_and_origins_everywhere() {
        let passes = |headers: &[(&str, &str)]| {
            [[127, 0, 0, 1], [0; 4]]
                .map(|listen: [u8; 4]| refuse_browsers(&head(headers), Some(listen.into())).is_ok())
        };
        for host in ["localhost", "LOCALHOST:80", "127.0.0.1:8080", "[::1]:8080"] {
            assert_eq!(passes(&[("host", host)]), [true, true], "{host}");
            assert_eq!(passes(&[("host", host), ("origin", "null")]), [false, false], "{host}");
        }
        assert_eq!(passes(&[]), [true, true]);
        for host in ["page.example", "localhost.example", "127.0.0.1.example:80", ""] {
            assert_eq!(passes(&[("host", host)]), [false, true], "{host}");
        }
    }

    #[test]
    fn a_name_passes_with_tls_or_grpc_but_an_origin_does_not() {
        let passes = |header| {
            let (mut head, plain) = (head(&[("host", "etcd.test"), header]), Some([127, 0, 0, 1].into()));
            [(Version::HTTP_11, plain), (Version::HTTP_2, plain), (Version::HTTP_11, None)].map(
                |(version, plain)| {
                    head.version = version;
                    refuse_browsers(&head, plain).is_ok()
                },
            )
        };
        assert_eq!(passes(("content-type", "application/grpc")), [false, true, true]);
        assert_eq!(passes(("content-type", "application/json")), [false, false, true]);
        assert_eq!(passes(("origin", "null")), [false; 3]);
    }

    #[test]
    fn an_empty_long_or_second_key_is_refused() {
        let key = |bytes, times| {
            idempotency_key(&head(&[("Idempotency-Key", &*"k".repeat(bytes))].repeat(times)).headers)
        };
        assert_eq!((key(1, 0), key(1, 1)), (Ok(None), Ok(Some(Key::of(b"k")))));
        assert!(key(0, 1).is_err() && key(KEY_BYTES_MAX + 1, 1).is_err() && key(1, 2).is_err());
    }

    #[test]
    fn a_quoted_key_is_the_bare_one_also_at_the_largest_length() {
        let key = |text: &str| idempotency_key(&head(&[("Idempotency-Key", text)]).headers).unwrap().unwrap();
        let text = "k".repeat(KEY_BYTES_MAX);
        assert_eq!(key(&format!("\"{text}\"")), key(&text));
    }

    #[test]
    fn only_a_whole_string_loses_its_quotes_and_escapes() {
        assert_eq!(unquoted(br#""a \"b\" \\""#).unwrap(), br#"a "b" \"#);
        for other in ["a", "\"", "\"\"", "\"a", r#""a\""#, r#""a"b""#, r#""\n""#, "\"ä\"", "\"a\";v=1"] {
            assert_eq!(unquoted(other.as_bytes()), None, "{other}");
        }
    }
}
