//! Issues and revokes API keys. The caller makes the secret, so no request, answer or file contains it.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_offer_state::{Answer, Role};
use smr_records::users::UserChange;
use smr_replica::web::ApiKey;
use smr_text::words::{enumeration, quoted};

use super::list::{KEY_DIGITS, ListedKey, short};
use super::{Stored, check_text};
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

const NAME_BYTES_MAX: usize = 40;
const ROLE_BYTES_MAX: usize = 128;
const ROLES_MAX: usize = 32;

/// Accept an API key. Its text is `smrk_` and the seed of an Ed25519 key in hexadecimal digits.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IssueKey {
    /// The public key.
    #[schemars(with = "String", pattern(r"^[0-9a-f]{64}$"))]
    pub key: PublicKey,
    /// Keys with one name are one user.
    pub name: String,
    #[serde(default)]
    pub roles: BTreeSet<String>,
}

impl Request for IssueKey {
    const NAME: &'static str = "issue-key";
    const ID: &'static str = "issue_key";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Change;

    fn check(&self) -> Result<(), Error> {
        check_text("the name of an API key", &self.name, NAME_BYTES_MAX)?;
        if self.roles.len() > ROLES_MAX {
            return Err(Error::arguments(format!("an API key has at most {ROLES_MAX} roles")));
        }
        self.roles.iter().try_for_each(|role| check_text("a role", role, ROLE_BYTES_MAX))
    }

    fn purpose(&self) -> String {
        format!("issue the API key {} of", self.name)
    }
}

impl Operation for IssueKey {
    type Report = Stored<ListedKey>;

    async fn perform(&self, service: &Service<'_>) -> Result<Self::Report, Error> {
        if service.record()?.blueprint.web.is_none() {
            let error = Error::failed(format!("the description of {} has no [web]", service.name()));
            return Err(error.with_help("add that line, and type `smrcloud apply` with the description"));
        }
        let named = ApiKey { name: self.name.clone(), roles: self.roles.clone() };
        Stored::after(service, UserChange::Issue(self.key, named.clone()), ListedKey::new((self.key, named)))
            .await
    }

    fn answer(&self, service: &Service<'_>, stored: &Self::Report) -> Answer {
        stored.answer(
            service,
            &format!("{} has the API key {} for {}", service.name(), short(&self.key), self.name),
        )
    }
}

/// Revoke one API key, or all with a name.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeKey {
    /// A name, or at least the first eight digits of a public key.
    pub key: String,
}

#[derive(Serialize)]
pub struct RevokedKeys {
    revoked: Vec<PublicKey>,
}

impl RevokeKey {
    fn among(&self, keys: &BTreeMap<PublicKey, ApiKey>) -> Vec<PublicKey> {
        let digits = self.key.to_ascii_lowercase();
        let begins = |key: &PublicKey| digits.len() >= KEY_DIGITS && key.to_string().starts_with(&digits);
        keys.iter().filter(|(key, it)| it.name == self.key || begins(key)).map(|(key, _)| *key).collect()
    }
}

impl Request for RevokeKey {
    const NAME: &'static str = "revoke-key";
    const ID: &'static str = "revoke_key";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;

    fn check(&self) -> Result<(), Error> {
        check_text("a name or a public key", &self.key, 2 * size_of::<PublicKey>())
    }

    fn purpose(&self) -> String {
        format!("revoke the API key {} of", self.key)
    }
}

impl Operation for RevokeKey {
    type Report = Stored<RevokedKeys>;

    async fn perform(&self, service: &Service<'_>) -> Result<Self::Report, Error> {
        let revoked = service.recalled().unwrap_or(self.among(&service.record()?.users.api_keys));
        if revoked.is_empty() {
            let error = Error::failed(format!("{} has no API key {}", service.name(), quoted(&self.key)));
            return Err(error.with_help("`smrcloud users list` shows its keys"));
        }
        service.note(&revoked).await;
        Stored::after(service, UserChange::RevokeKeys(revoked.clone()), RevokedKeys { revoked }).await
    }

    fn answer(&self, service: &Service<'_>, stored: &Self::Report) -> Answer {
        let keys = Vec::from_iter(stored.subject.revoked.iter().map(short));
        stored.answer(service, &format!("revoked at {}: {}", service.name(), enumeration(&keys)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stands_for_all_its_keys_and_eight_digits_for_one() {
        let named = |(byte, name): (u8, &str)| {
            (PublicKey([byte; 32]), ApiKey { name: name.into(), roles: [].into() })
        };
        let keys = [(0xab, "billing"), (0xcd, "billing"), (0xef, "ab")].map(named).into();
        for (key, found) in
            [("billing", &[0xab, 0xcd][..]), ("CDCDCDCD", &[0xcd]), ("ab", &[0xef]), ("cd", &[])]
        {
            let revoked = RevokeKey { key: key.into() }.among(&keys);
            assert_eq!(Vec::from_iter(revoked.iter().map(|key| key.0[0])), found, "{key}");
        }
    }
}
