//! The API keys of a service, and its revoked users.

mod api_keys;
mod list;
mod revocations;

use serde::Serialize;
use smr_offer_state::Answer;
use smr_orchestrator::users;
use smr_records::error::DeployError;
use smr_records::users::UserChange;
use smr_text::layout::fitted;

pub use self::api_keys::{IssueKey, RevokeKey};
pub use self::list::ListUsers;
pub use self::revocations::{RevokeUser, UnblockUser, UserName};
use crate::error::Error;
use crate::service::Service;

/// A change that the record has.
#[derive(Serialize)]
pub struct Stored<T> {
    #[serde(flatten)]
    subject: T,
    /// Whether the log has it, too.
    in_force: bool,
}

impl<T: Serialize> Stored<T> {
    async fn after(service: &Service<'_>, change: UserChange, subject: T) -> Result<Stored<T>, Error> {
        match users::change(service.dir, change, service.options, service.provider).await {
            Ok(()) => Ok(Stored { subject, in_force: true }),
            Err(DeployError::PolicyPending { .. }) => Ok(Stored { subject, in_force: false }),
            Err(error) => Err(error.into()),
        }
    }

    fn answer(&self, service: &Service<'_>, text: &str) -> Answer {
        let pending = DeployError::PolicyPending { name: service.dir.name().clone() };
        let shortfall = (!self.in_force).then(|| service.shown(&pending.to_string()));
        Answer { shortfall, ..Answer::new(self, fitted(text)) }
    }
}

fn check_text(what: &str, text: &str, bytes_max: usize) -> Result<(), Error> {
    let fits =
        (1..=bytes_max).contains(&text.len()) && text == text.trim() && !text.contains(char::is_control);
    let unfit = || {
        Error::arguments(format!("{what} has 1 to {bytes_max} bytes in one line, and no space at its ends"))
    };
    fits.then_some(()).ok_or_else(unfit)
}
