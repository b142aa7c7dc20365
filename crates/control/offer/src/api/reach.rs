//! What a token reaches if it is limited to services. A route that is not named here refuses such a token.

use smr_offer_state::commands::{FindBackup, FindOperation};
use smr_offer_state::{Name, Operation, Reason, Refusal, StoredBackup, Token};

use super::call::Call;
use crate::documents::Error;

/// These routes show nothing of a service, or check the reach of the token themselves.
const CHECKING: [&str; 13] = [
    "/v1/account",
    "/v1/uploads",
    "/v1/plans",
    "/v1/services",
    "/v1/operations",
    "/v1/operations/{operation}",
    "/v1/operations/{operation}/cancel",
    "/v1/archives",
    "/v1/backups",
    "/v1/backups/{backup}",
    "/v1/prices",
    "/v1/usage",
    "/v1/usage.csv",
];

/// `subject` is the value of the parameter in the `route`.
pub(super) fn admit(token: &Token, route: &str, subject: &str) -> Result<(), Refusal> {
    let is_for_own = route.starts_with("/v1/services/{service}")
        && subject.parse().is_ok_and(|service| token.reaches(&service));
    let is_allowed = token.services.is_none() || is_for_own || CHECKING.contains(&route);
    is_allowed.then_some(()).ok_or_else(|| beyond(token))
}

fn beyond(token: &Token) -> Refusal {
    let services = Vec::from_iter(token.services.iter().flatten().map(Name::as_str));
    Reason::Forbidden.because(format!("this token is only for {}", smr_text::words::enumeration(&services)))
}

impl Call {
    pub(super) fn check_reach(&self, service: &Name) -> Result<(), Error> {
        self.token.reaches(service).then_some(()).ok_or_else(|| beyond(&self.token).into())
    }

    /// The `items` whose `service` the token reaches.
    pub(super) fn reached<T>(&self, mut items: Vec<T>, service: fn(&T) -> &Name) -> Vec<T> {
        items.retain(|item| self.token.reaches(service(item)));
        items
    }

    /// The operation of the path.
    pub(super) async fn operation_of(&self, customer: Name) -> Result<Operation, Error> {
        let operation = self.ask(FindOperation { customer, id: self.subject()? }).await?;
        self.check_reach(&operation.service).map(|()| operation)
    }

    pub(super) async fn backup(&self, id: u64) -> Result<StoredBackup, Error> {
        let stored = self.ask(FindBackup { customer: self.customer(), id }).await?;
        self.check_reach(&stored.backup.service).map(|()| stored)
    }
}

/// Leaves it to the ledger to answer for something that is gone, since the request may be a repeat.
pub(super) fn unless_gone<T>(found: Result<T, Error>) -> Result<(), Error> {
    found.err().filter(|error| error.reason != Reason::NotFound).map_or(Ok(()), Err)
}
