//! Ends the logins of a user of the provider, and blocks further ones.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_records::record::Record;
use smr_records::users::UserChange;
use smr_text::words::quoted;
use smr_wire::ClientId;
use smr_wire::web::Identity;

use super::{Stored, check_text};
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// By OpenID Connect Core 1.0, section 2.
const SUBJECT_BYTES_MAX: usize = 255;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum UserName {
    /// The claim `sub` of the user's tokens.
    Subject(String),
    /// The id that handlers get, in hexadecimal digits.
    Id(#[schemars(with = "String", pattern(r"^[0-9a-fA-F]{64}$"))] ClientId),
}

#[derive(Serialize)]
pub struct User {
    id: ClientId,
    subject: Option<String>,
    blocked: bool,
}

/// End the logins of a user, and refuse the tokens that were issued so far.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeUser {
    pub user: UserName,
    /// Refuse later tokens, too.
    #[serde(default)]
    pub block: bool,
}

impl Request for RevokeUser {
    const NAME: &'static str = "revoke-user";
    const ID: &'static str = "revoke_user";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;

    fn check(&self) -> Result<(), Error> {
        self.user.check()
    }
}

impl Operation for RevokeUser {
    type Report = Stored<User>;

    async fn perform(&self, service: &Service<'_>) -> Result<Stored<User>, Error> {
        let record = service.record()?;
        let user = self.user.find(&record)?;
        let mut names = record.users.api_keys.into_values().map(|key| key.name);
        if let Some(name) = names.find(|name| Identity::ApiKey(name.clone()).id() == user.id) {
            let error = Error::failed(format!("this is the id of the API key {}", quoted(&name)));
            return Err(error.with_help("`smrcloud users revoke-key` revokes that"));
        }
        let change = UserChange::Revoke { id: user.id, subject: user.subject.clone(), blocks: self.block };
        Stored::after(service, change, User { blocked: user.blocked || self.block, ..user }).await
    }

    fn answer(&self, service: &Service<'_>, stored: &Stored<User>) -> Answer {
        let mut answer = stored.answer(service, &stored.subject.words());
        let mut keys = service.record().into_iter().flat_map(|record| record.users.api_keys.into_values());
        if keys.any(|key| Some(key.name) == stored.subject.subject) {
            answer
                .warnings
                .push("the API key of this name still works; `smrcloud users revoke-key` revokes it".into());
        }
        answer
    }
}

/// Let a blocked user sign in again.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnblockUser {
    pub user: UserName,
}

impl Request for UnblockUser {
    const NAME: &'static str = "unblock-user";
    const ID: &'static str = "unblock_user";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Change;

    fn check(&self) -> Result<(), Error> {
        self.user.check()
    }
}

impl Operation for UnblockUser {
    type Report = Stored<User>;

    async fn perform(&self, service: &Service<'_>) -> Result<Stored<User>, Error> {
        let record = service.record()?;
        let user = self.user.find(&record)?;
        // The entry outlasts the block, so a repeat succeeds.
        if !record.users.revoked.contains_key(&user.id) {
            let error = Error::failed(format!("{} has not blocked this user", service.name()));
            return Err(error.with_help("`smrcloud users list` shows the blocked ones"));
        }
        Stored::after(service, UserChange::Unblock(user.id), User { blocked: false, ..user }).await
    }

    fn answer(&self, service: &Service<'_>, stored: &Stored<User>) -> Answer {
        stored.answer(service, &stored.subject.words())
    }
}

impl UserName {
    fn check(&self) -> Result<(), Error> {
        match self {
            UserName::Subject(subject) => check_text("a subject", subject, SUBJECT_BYTES_MAX),
            UserName::Id(_) => Ok(()),
        }
    }

    fn find(&self, record: &Record) -> Result<User, Error> {
        let provider = record.blueprint.web.as_ref().and_then(|web| web.provider.as_ref());
        let (id, subject) = match (self, provider) {
            (UserName::Id(id), _) => (*id, None),
            (UserName::Subject(subject), Some(provider)) => {
                let identity =
                    Identity::Subject { issuer: provider.issuer.clone(), subject: subject.clone() };
                (identity.id(), Some(subject.clone()))
            }
            (UserName::Subject(_), None) => {
                let error = Error::failed("the description has no `issuer` in [web], so no user can sign in");
                return Err(error.with_help("`smrcloud users revoke-key` revokes an API key"));
            }
        };
        Ok(User { id, subject, blocked: record.users.revoked.get(&id).is_some_and(|it| it.is_blocked) })
    }
}

impl User {
    fn words(&self) -> String {
        let name = self
            .subject
            .as_deref()
            .map_or_else(|| format!("id {}", self.id), |it| format!("`sub` {}", quoted(it)));
        format!(
            "the user with the {name} {}",
            if self.blocked { "is blocked" } else { "has to sign in again" }
        )
    }
}
