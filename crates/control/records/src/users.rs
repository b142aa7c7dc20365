//! The API keys and revoked users of a service. Commands change them, and no description does.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_replica::web::{ApiKey, LOGIN_MS_MAX};
use smr_text::units::HOUR_MS;
use smr_wire::{ClientId, ServiceId, Timestamp};

/// As JSON. Each list has its own share of a policy, so API keys never take the room of a revocation.
const API_KEYS_BYTES_MAX: usize = 20 << 10;
const REVOKED_MAX: usize = 400;

/// The hour allows for a clock that is ahead of the agreed time.
const REVOKED_FOR_MS: u64 = LOGIN_MS_MAX + HOUR_MS;

/// The end of the year 9999.
const NEVER: Timestamp = Timestamp(253_402_300_799_000);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Users {
    pub api_keys: BTreeMap<PublicKey, ApiKey>,
    pub revoked: BTreeMap<ClientId, Revocation>,
    /// The time of the last change. It only grows.
    pub changed: Timestamp,
    /// The service that these lists began at. It stays when the service continues under a new key.
    pub origin: Option<ServiceId>,
    /// When a restore has made this service to take the place of `origin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_over: Option<Timestamp>,
    /// The time of the last change of the clients or of `[web]`. It only grows. Earlier releases note none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_changed: Option<Timestamp>,
    /// Set while the clients and `[web]` are those that a restore has found: the last time at which they were
    /// known to be current. A later backup may have newer ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_as_of: Option<Timestamp>,
    /// At an offer: the listed clients that last only as long as the token with this id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub of_tokens: BTreeMap<PublicKey, u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Revocation {
    /// `None` if the user was named by its id.
    pub subject: Option<String>,
    /// Earlier tokens give no login.
    pub at: Timestamp,
    /// Whether later ones give none either.
    pub is_blocked: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UserChange {
    Issue(PublicKey, ApiKey),
    RevokeKeys(Vec<PublicKey>),
    /// A block stays.
    Revoke {
        id: ClientId,
        subject: Option<String>,
        blocks: bool,
    },
    /// The tokens from the time of the block stay void.
    Unblock(ClientId),
    /// See [`Users::of_tokens`].
    Bind {
        client: PublicKey,
        token: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum UsersFull {
    #[error("the API keys of a service take at most {API_KEYS_BYTES_MAX} bytes; revoke one first")]
    ApiKeys,
    #[error(
        "at most {REVOKED_MAX} users are blocked, or revoked within a day; block some at the provider, and unblock \
         them here. Another `login` in [web] ends all logins"
    )]
    Revoked,
}

impl Users {
    /// Also forgets the revocations whose tokens have all expired.
    ///
    /// # Errors
    /// The API keys or the revocations would exceed their limit.
    pub fn after(mut self, change: UserChange, now: Timestamp) -> Result<Users, UsersFull> {
        self.revoked.retain(|_, it| it.holds_at(now));
        self.changed = after(Some(self.changed), now);
        match change {
            UserChange::Issue(key, named) => drop(self.api_keys.insert(key, named)),
            UserChange::RevokeKeys(keys) => self.api_keys.retain(|key, _| !keys.contains(key)),
            UserChange::Bind { client, token } => drop(self.of_tokens.insert(client, token)),
            UserChange::Revoke { id, subject, blocks } => {
                let it = self.revoked.entry(id).or_insert(Revocation { subject, at: now, is_blocked: false });
                (it.at, it.is_blocked) = (it.at.max(now), it.is_blocked || blocks);
            }
            UserChange::Unblock(id) => {
                if let Some(it) = self.revoked.get_mut(&id).filter(|it| it.is_blocked) {
                    (it.at, it.is_blocked) = (it.at.max(now), false);
                }
            }
        }
        self.check().map(|()| self)
    }

    /// Follows a change of the clients or of `[web]`.
    pub fn note_other_access(&mut self, now: Timestamp) {
        (self.access_changed, self.access_as_of) = (Some(after(self.access_changed, now)), None);
    }

    /// # Errors
    /// The API keys or the revocations exceed their limit.
    pub fn check(&self) -> Result<(), UsersFull> {
        if serde_json::to_vec(&self.api_keys).expect("plain data").len() > API_KEYS_BYTES_MAX {
            return Err(UsersFull::ApiKeys);
        }
        if self.revoked.len() > REVOKED_MAX { Err(UsersFull::Revoked) } else { Ok(()) }
    }

    pub(crate) fn is_unused(&self) -> bool {
        *self == Users::default()
    }
}

/// The time of a change that follows the `previous` one, even if the clock is behind.
pub fn after(previous: Option<Timestamp>, now: Timestamp) -> Timestamp {
    previous.map_or(now, |previous| now.max(previous.plus_ms(1)))
}

impl Revocation {
    /// Whether a token that it voids could still give a login.
    #[must_use]
    pub fn holds_at(&self, now: Timestamp) -> bool {
        now <= self.reach().plus_ms(REVOKED_FOR_MS)
    }

    /// Tokens that were issued up to this time are void.
    pub fn reach(&self) -> Timestamp {
        if self.is_blocked { NEVER } else { self.at }
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::key;

    use super::*;

    fn issue(number: usize) -> UserChange {
        UserChange::Issue(key(number), ApiKey { name: "billing".into(), roles: ["clerk".into()].into() })
    }

    fn revoke(number: usize, blocks: bool) -> UserChange {
        UserChange::Revoke { id: ClientId(key(number)), subject: None, blocks }
    }

    #[test]
    fn a_block_lasts_until_its_end_and_a_revocation_until_its_tokens_have_expired() {
        let (id, day, mut users) = (ClientId(key(0)), REVOKED_FOR_MS, Users::default());
        for (change, now, reach) in [
            (revoke(0, false), 5, Some(5)),
            (UserChange::Unblock(id), 6, Some(5)),
            (revoke(0, false), 1, Some(5)),
            (revoke(0, true), 7, Some(NEVER.0)),
            (revoke(0, false), 2 * day, Some(NEVER.0)),
            (UserChange::Unblock(id), 3 * day, Some(3 * day)),
            (issue(1), 4 * day, Some(3 * day)),
            (issue(1), 4 * day + 1, None),
        ] {
            users = users.after(change, Timestamp(now)).unwrap();
            assert_eq!(users.revoked.get(&id).map(|it| it.reach().0), reach, "at {now}");
        }
    }

    #[test]
    fn each_list_has_a_limit_of_its_own() {
        let fill = |count, change: fn(usize) -> UserChange| {
            (0..count).try_fold(Users::default(), |users, number| users.after(change(number), Timestamp(0)))
        };
        assert_eq!((fill(150, issue).err(), fill(200, issue).err()), (None, Some(UsersFull::ApiKeys)));
        let full = fill(REVOKED_MAX, |number| revoke(number, true)).unwrap().after(issue(0), Timestamp(0));
        assert_eq!(full.unwrap().after(revoke(REVOKED_MAX, false), Timestamp(0)), Err(UsersFull::Revoked));
    }
}
