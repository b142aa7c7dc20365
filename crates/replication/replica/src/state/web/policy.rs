//! The users that a service accepts, as its administrator has ordered.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, PublicKey};
use smr_wire::web::{Identity, Visitor};
use smr_wire::{ClientId, Timestamp};

use super::provider_keys::ProviderKey;

/// Most issuers of a policy.
pub const ISSUERS_MAX: usize = 8;

/// Most bytes of a policy, so that its order fits into an entry of the log.
pub const POLICY_BYTES_MAX: usize = 60 << 10;

/// Longest time for which a token gives a login, from its `iat` on, in ms. An older entry of
/// [`Policy::revoked`] has no effect any more.
pub const LOGIN_MS_MAX: u64 = 24 * 3_600_000;

#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Policy {
    /// By the exact claim `iss`.
    pub issuers: BTreeMap<String, Issuer>,
    /// The secret of an API key is the seed of its Ed25519 key, so it never reaches a replica.
    pub api_keys: BTreeMap<PublicKey, ApiKey>,
    /// The tokens of these users give no login if they were issued up to this time. Their logins end.
    pub revoked: BTreeMap<ClientId, Timestamp>,
    /// If present, replicas fetch keys only from public addresses and from these hosts and networks.
    pub private_hosts: Option<Vec<String>>,
}

/// An OpenID provider. Its logins end if anything but `pinned` changes.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Issuer {
    /// The audiences of ID tokens.
    pub client_ids: BTreeSet<String>,
    /// The audiences of bearer tokens. Without one, those are refused.
    pub bearer_audiences: BTreeSet<String>,
    /// The claim with the roles. If no claim has this name, its dots separate the names of nested objects.
    pub roles_claim: String,
    /// The claims that handlers get.
    pub claims: BTreeSet<String>,
    /// The length of a login by an ID token, in ms.
    pub login_ms: u64,
    /// With these keys, the replicas fetch none.
    pub pinned: Vec<ProviderKey>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct ApiKey {
    /// Keys with one name are one user.
    pub name: String,
    pub roles: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadPolicy {
    #[error("a service has at most {ISSUERS_MAX} providers")]
    Issuers,
    #[error("providers, API keys and revoked users take more than {POLICY_BYTES_MAX} bytes together")]
    TooLarge,
    #[error("bearer tokens need another audience than the client id, or any reader could use an ID token")]
    SharedAudience,
    #[error("a login lasts from a second to 24 hours")]
    Login,
}

impl Policy {
    pub fn digest(&self) -> Digest {
        Digest::of_value("SMRCLOUD-WEB-STATUS-V1", self)
    }

    /// The user of an API key.
    pub(super) fn holder_of(&self, key: &PublicKey) -> Option<Visitor> {
        let ApiKey { name, roles } = self.api_keys.get(key)?.clone();
        Some(Visitor { roles, ..Visitor::new(Identity::ApiKey(name)) })
    }

    pub fn check(&self) -> Result<(), BadPolicy> {
        let issuers = || self.issuers.values();
        if self.issuers.len() > ISSUERS_MAX {
            Err(BadPolicy::Issuers)
        } else if smr_wire::encoded_len(self) > POLICY_BYTES_MAX {
            Err(BadPolicy::TooLarge)
        } else if issuers().any(|issuer| !issuer.client_ids.is_disjoint(&issuer.bearer_audiences)) {
            Err(BadPolicy::SharedAudience)
        } else if issuers().any(|issuer| !(1000..=LOGIN_MS_MAX).contains(&issuer.login_ms)) {
            Err(BadPolicy::Login)
        } else {
            Ok(())
        }
    }
}
