//! The bytes of an application's answer: a result, or a refusal. No result reads as a refusal.
//!
//! ```text
//!   refusal   "error: " reason [0xff code]
//!   result    its own bytes, behind "\xffresult\xff" if they begin with "error: " or with that mark
//! ```

use crate::client::{ERROR_PREFIX, is_error};

/// Longest code of a refusal.
pub const CODE_BYTES_MAX: usize = 64;

const RESULT_MARK: &[u8] = b"\xffresult\xff";

/// No text contains it, so no reason can forge a code.
const BEFORE_CODE: u8 = 0xff;

/// An answer as its caller sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Decoded {
    /// The result. For a refusal, `error: ` and the reason.
    pub bytes: Vec<u8>,
    /// Whether the application has refused the command.
    pub is_refusal: bool,
    /// The program's own code of the refusal.
    pub code: Option<String>,
}

/// The answer that gives a caller these bytes, whatever they begin with.
#[must_use]
#[inline]
pub fn of_result(bytes: Vec<u8>) -> Vec<u8> {
    if is_error(&bytes) || bytes.starts_with(RESULT_MARK) { [RESULT_MARK, &bytes].concat() } else { bytes }
}

/// The answer that refuses a command. A `code` has to pass [`is_code`].
#[must_use]
pub fn of_refusal(reason: &str, code: Option<&str>) -> Vec<u8> {
    let mut answer = [ERROR_PREFIX, reason.as_bytes()].concat();
    if let Some(code) = code {
        answer.push(BEFORE_CODE);
        answer.extend(code.bytes());
    }
    answer
}

/// Whether `text` has 1 to [`CODE_BYTES_MAX`] ASCII letters, digits, `_`, `-` and `.`.
#[must_use]
pub fn is_code(text: &str) -> bool {
    (1..=CODE_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
}

/// Reverses [`of_result`] and [`of_refusal`].
#[must_use]
pub fn decode(mut bytes: Vec<u8>) -> Decoded {
    if !is_error(&bytes) {
        bytes.drain(..if bytes.starts_with(RESULT_MARK) { RESULT_MARK.len() } else { 0 });
        return Decoded { bytes, is_refusal: false, code: None };
    }
    let end = bytes.iter().position(|byte| *byte == BEFORE_CODE);
    let code = end.and_then(|end| str::from_utf8(&bytes[end + 1..]).ok()).filter(|code| is_code(code));
    let code = code.map(str::to_owned);
    bytes.truncate(end.filter(|_| code.is_some()).unwrap_or(bytes.len()));
    Decoded { bytes, is_refusal: true, code }
}

impl Decoded {
    /// The reason, if it is a refusal.
    #[must_use]
    pub fn reason(&self) -> Option<String> {
        let reason = self.bytes.strip_prefix(ERROR_PREFIX).filter(|_| self.is_refusal)?;
        Some(String::from_utf8_lossy(reason).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_result_reads_as_a_refusal_or_as_another_result() {
        let coded = of_refusal("no", Some("gone"));
        for bytes in
            [&b""[..], b"ok", b"error:", b"error: no", &coded, RESULT_MARK, &of_result(coded.clone())]
        {
            let expected = Decoded { bytes: bytes.to_vec(), is_refusal: false, code: None };
            assert!(!is_error(&of_result(bytes.to_vec())));
            assert_eq!(decode(of_result(bytes.to_vec())), expected);
        }
    }

    #[test]
    fn a_refusal_keeps_its_reason_and_its_code_apart() {
        for (reason, code) in [("no pen", Some("sold_out")), ("no \u{ff}gone", None), ("", Some("4.x"))] {
            let decoded = decode(of_refusal(reason, code));
            assert_eq!((decoded.reason().as_deref(), decoded.code.as_deref()), (Some(reason), code));
        }
        assert_eq!(["", "a b", "é", &"a".repeat(65)].map(is_code), [false; 4]);
    }
}
