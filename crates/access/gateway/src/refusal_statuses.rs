//! The HTTP statuses that an operator has given to the codes of a program's refusals.

use std::collections::BTreeMap;
use std::str::FromStr;

use axum::http::StatusCode;
use smr_wire::answer::is_code;

/// A refusal without one of its codes keeps the usual status.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RefusalStatuses(BTreeMap<String, StatusCode>);

/// A code with its status, written as `sold_out=410`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefusalStatus(String, StatusCode);

impl RefusalStatuses {
    pub(crate) fn of(&self, code: &str) -> Option<StatusCode> {
        self.0.get(code).copied()
    }
}

impl FromIterator<RefusalStatus> for RefusalStatuses {
    fn from_iter<I: IntoIterator<Item = RefusalStatus>>(all: I) -> RefusalStatuses {
        RefusalStatuses(all.into_iter().map(|RefusalStatus(code, status)| (code, status)).collect())
    }
}

impl FromStr for RefusalStatus {
    type Err = &'static str;

    /// Proxies repeat a request after a status from 500 on, and take one below 400 for a success.
    fn from_str(text: &str) -> Result<RefusalStatus, &'static str> {
        let (code, status) = text.split_once('=').ok_or("write a code and a status, as in sold_out=410")?;
        let code = Some(code.trim()).filter(|code| is_code(code));
        let status = status.trim().parse().ok().filter(StatusCode::is_client_error);
        Ok(RefusalStatus(
            code.ok_or("a code has 1 to 64 ASCII letters, digits, `_`, `-` and `.`")?.to_owned(),
            status.ok_or("the status of a refusal is 400 to 499")?,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_code_with_a_status_of_a_client_error_is_taken() {
        let statuses = RefusalStatuses::from_iter("sold_out = 410".parse());
        assert_eq!(["sold_out", "other"].map(|code| statuses.of(code)), [Some(StatusCode::GONE), None]);
        for wrong in ["sold_out", "sold out=410", "a=200", "a=503", "=404"] {
            assert!(wrong.parse::<RefusalStatus>().is_err(), "{wrong}");
        }
    }
}
