//! Lists the API keys and revoked users, as the record has them.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_offer_state::{Answer, Role};
use smr_replica::web::ApiKey;
use smr_text::layout::{fitted, table};
use smr_text::time::utc;
use smr_text::untrusted::one_line;
use smr_wire::web::Identity;
use smr_wire::{ClientId, Timestamp};

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// The digits of a public key that suffice to name it.
pub(super) const KEY_DIGITS: usize = 8;

/// List the API keys, and the users that are revoked or blocked.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUsers {}

#[derive(Serialize)]
pub struct UserList {
    api_keys: Vec<ListedKey>,
    revoked: Vec<ListedUser>,
}

#[derive(Serialize)]
pub struct ListedKey {
    name: String,
    key: PublicKey,
    /// As handlers get it.
    id: ClientId,
    roles: BTreeSet<String>,
}

#[derive(Serialize)]
struct ListedUser {
    id: ClientId,
    subject: Option<String>,
    blocked: bool,
    at_ms: Timestamp,
}

impl Request for ListUsers {
    const NAME: &'static str = "users";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::View;
}

impl Operation for ListUsers {
    type Report = UserList;

    async fn perform(&self, service: &Service<'_>) -> Result<UserList, Error> {
        let users = service.record()?.users;
        let mut api_keys = Vec::from_iter(users.api_keys.into_iter().map(ListedKey::new));
        api_keys.sort_by(|one, other| one.name.cmp(&other.name));
        let current = users.revoked.into_iter().filter(|(_, it)| it.holds_at(smr_node::clock()));
        let mut revoked: Vec<_> = current
            .map(|(id, it)| ListedUser { id, subject: it.subject, blocked: it.is_blocked, at_ms: it.at })
            .collect();
        revoked.sort_by_key(|user| user.at_ms);
        Ok(UserList { api_keys, revoked })
    }

    fn answer(&self, service: &Service<'_>, list: &UserList) -> Answer {
        let keys = match list.api_keys.as_slice() {
            [] => format!("{} has no API keys", service.name()),
            keys => table(["API key", "name", "roles"], keys.iter().map(ListedKey::row)),
        };
        let users = Vec::from_iter(list.revoked.iter().map(ListedUser::line)).join("\n");
        Answer::new(list, format!("{keys}\n\n{}", fitted(&users)).trim_end().to_owned())
    }
}

impl ListedKey {
    pub(super) fn new((key, ApiKey { name, roles }): (PublicKey, ApiKey)) -> ListedKey {
        ListedKey { id: Identity::ApiKey(name.clone()).id(), name, key, roles }
    }

    fn row(&self) -> [String; 3] {
        [short(&self.key), one_line(&self.name), one_line(&Vec::from_iter(self.roles.clone()).join(", "))]
    }
}

impl ListedUser {
    fn line(&self) -> String {
        let name = self.subject.as_deref().map_or_else(|| format!("the id {}", self.id), one_line);
        format!("{} at {} UTC: {name}", if self.blocked { "blocked" } else { "revoked" }, utc(self.at_ms))
    }
}

pub(super) fn short(key: &PublicKey) -> String {
    key.to_string()[..KEY_DIGITS].to_owned()
}
