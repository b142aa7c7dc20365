//! The users of a service: who may sign in, who has, and whose envelope this is; see [`smr_wire::web`].
//!
//! ```text
//!   administrator's order --> policy --.
//!   reports of f+1 members -> keys ----+--> token --> login of a key --> visitor of each call that it signs
//! ```
//!
//! Each verdict follows from the log and its agreed time. So a replay asks no provider, and no gateway or
//! supervisor can install a key.

mod json;
mod key_terms;
mod logins;
mod policy;
mod provider_keys;
#[cfg(test)]
mod tests;
mod token;

use std::collections::BTreeMap;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::Group;
use smr_crypto::{Claim, Digest, PublicKey, Verifier};
use smr_state::Chunk;
use smr_wire::web::{Content, Denial, Identity, LIFE_MS_MAX, Reason, Sealed, Sender, Standing, Visitor};
use smr_wire::{ServiceId, Timestamp};

pub(crate) use self::key_terms::KeyTerms;
use self::logins::Login;
use self::logins::Logins;
pub use self::policy::{ApiKey, BadPolicy, ISSUERS_MAX, Issuer, LOGIN_MS_MAX, POLICY_BYTES_MAX, Policy};
use self::provider_keys::Reports;
pub use self::provider_keys::{KeyReport, ProviderKey};
pub(crate) use self::token::Purpose;
use self::token::{BadToken, Token};
use crate::state::idempotency::Share;
use crate::state::sessions::Key;

/// Time after which a provider has published the key of a token that it has issued, in ms. It covers the
/// difference between the clocks.
const PUBLISHED_MS: u64 = 15_000;

/// Part of the replicated state. A clone shares all that is large.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Web {
    /// The number of the last order for a policy.
    pub(crate) order: u32,
    policy: Option<Arc<Policy>>,
    /// By issuer.
    reports: BTreeMap<String, Reports>,
    /// Earlier tokens give no login.
    not_before: Timestamp,
    /// The envelopes whose commands run or wait, with the room of their keys. Admission never reads it.
    pub(crate) running: BTreeMap<Key, (Question, Option<Share>)>,
    /// They have sections of their own.
    #[borsh(skip)]
    pub(crate) logins: Logins,
}

/// What the reply to an envelope needs of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Question {
    pub digest: Digest,
    pub wants_proof: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct WebStatus {
    /// The number of the last order for a policy.
    pub order: u32,
    /// The digest of the policy.
    pub policy: Option<Digest>,
    /// The stored logins. One that has ended counts for some minutes more.
    pub logins: u64,
    /// The number of keys that hold, by issuer.
    pub keys: BTreeMap<String, u32>,
}

/// The reason why a token gives no login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NoLogin {
    pub(crate) denial: Denial,
    /// The issuer that may have other keys by now.
    pub(crate) outdated: Option<String>,
}

impl Web {
    /// Takes the logins at the start of `chunks`, and returns the chunks after them.
    ///
    /// # Errors
    /// The chunks contain no logins. The text is for people.
    pub fn read_logins<'a>(&mut self, chunks: &'a [Chunk]) -> Result<&'a [Chunk], String> {
        let (logins, others) = Logins::read(chunks)?;
        self.logins = logins;
        Ok(others)
    }

    pub fn policy(&self) -> Option<&Arc<Policy>> {
        self.policy.as_ref()
    }

    /// Follows an order of the administrator, and ends the logins that it affects.
    pub(crate) fn set_policy(&mut self, order: u32, policy: Option<Policy>) {
        let previous = std::mem::replace(&mut self.policy, policy.map(Arc::new)).unwrap_or_default();
        let current = self.policy.clone().unwrap_or_default();
        self.order = order;
        self.reports.retain(|issuer, _| current.issuers.get(issuer).is_some_and(|it| it.pinned.is_empty()));
        for (name, before) in &previous.issuers {
            let is_alike =
                |issuer: &Issuer| Issuer { pinned: before.pinned.clone(), ..issuer.clone() } == *before;
            if !current.issuers.get(name).is_some_and(is_alike) {
                self.logins.end_issuer(name);
            }
        }
        let is_new = |(user, time): &(_, &Timestamp)| previous.revoked.get(*user) != Some(*time);
        current.revoked.iter().filter(is_new).for_each(|(user, _)| self.logins.end_user(*user));
    }

    /// Ends all logins, and refuses the tokens of earlier seconds. The log has lost sign-outs, or its time
    /// has gone back.
    pub(crate) fn begin_again(&mut self, now: Timestamp) {
        (self.logins, self.reports) = Default::default();
        self.not_before = Timestamp(now.0 - now.0 % 1000);
    }

    /// Stores the keys that the member with the identity key `author` has fetched.
    pub(crate) fn report(&mut self, author: PublicKey, report: KeyReport, now: Timestamp, group: &Group) {
        if self.issuer(&report.issuer).is_some_and(|issuer| issuer.pinned.is_empty()) {
            self.reports.entry(report.issuer.clone()).or_default().add(author, report, now, group);
        }
    }

    /// The time at which `member` has fetched the keys in its latest report.
    pub(crate) fn reported(&self, issuer: &str, member: &PublicKey) -> Option<Timestamp> {
        self.reports.get(issuer)?.time_of(member)
    }

    /// Checks an envelope with this `digest`, apart from its content and the login of its sender.
    pub(crate) fn check(
        &self,
        (Sealed { signature, envelope }, digest): (&Sealed, Digest),
        service: ServiceId,
        now: Timestamp,
        verifier: &Verifier,
    ) -> Result<(), Denial> {
        if envelope.service != service {
            return Err(Reason::Invalid.because("the envelope is for another service"));
        }
        let Some(key) = envelope.sender.key() else { return Ok(()) };
        if self.policy.is_none() {
            return Err(
                Reason::Later.because("the service has no `[web]`, or has yet to receive it after a restore")
            );
        }
        if envelope.content != Content::Status && !(1..=LIFE_MS_MAX).contains(&envelope.not_after.since(now))
        {
            return Err(
                Reason::Clock.because("the envelope has expired, or is valid for more than five minutes")
            );
        }
        // This rule does not depend on the state of the verifier.
        if !verifier.verify_all(&[Claim { key, statement: digest, signature: *signature }]) {
            return Err(Reason::Invalid.because("the signature of the envelope is not its sender's"));
        }
        Ok(())
    }

    /// The caller of a checked envelope. `None` for [`Sender::Client`].
    pub(crate) fn visitor(&self, sender: Sender, now: Timestamp) -> Result<Option<Visitor>, Denial> {
        let why = match sender {
            Sender::Client => return Ok(None),
            Sender::Anonymous(key) => return Ok(Some(Visitor::new(Identity::Anonymous(key)))),
            Sender::ApiKey(_) => "the API key is unknown or revoked",
            _ => "the login has ended; sign in again",
        };
        self.standing(sender, now).user.map(Some).ok_or_else(|| Reason::SignedOut.because(why))
    }

    pub(crate) fn standing(&self, sender: Sender, now: Timestamp) -> Standing {
        let (user, until) = match sender {
            Sender::Login(key) => {
                self.logins.current(&key, now).map(|(user, end)| (user.clone(), end)).unzip()
            }
            Sender::ApiKey(key) => (self.policy.as_ref().and_then(|policy| policy.holder_of(&key)), None),
            _ => (None, None),
        };
        Standing { time: now, user, until }
    }

    /// Gives `key` a login. A repeat changes nothing.
    pub(crate) fn sign_in(
        &mut self,
        key: PublicKey,
        (token, purpose): (&str, &Purpose),
        now: Timestamp,
        group: &Group,
    ) -> Result<(), NoLogin> {
        let token = Token::parse(token)?;
        let issuer = self.issuer(token.issuer()).ok_or(BadToken::Issuer)?;
        let grant = token.grant(issuer, purpose, now)?;
        self.verify(&token, grant.issued, now, group)?;
        let user = grant.user.identity.id();
        let revoked = self.policy.as_ref().and_then(|policy| policy.revoked.get(&user));
        if revoked.is_some_and(|time| time.since(now) > LOGIN_MS_MAX) {
            return Err(BadToken::Blocked.into());
        }
        if grant.issued < self.not_before || revoked.is_some_and(|time| grant.issued <= *time) {
            return Err(BadToken::Revoked.into());
        }
        let login = Login { key, user, visitor: Some(grant.user), until: grant.until, stale: grant.stale };
        self.logins.add(login, now).map_err(|denial| NoLogin { denial, outdated: None })
    }

    fn verify(&self, token: &Token, issued: Timestamp, now: Timestamp, group: &Group) -> Result<(), NoLogin> {
        let name = token.issuer();
        let Err(bad) = token.verify(&self.keys(name, now, group)) else { return Ok(()) };
        if self.issuer(name).is_some_and(|issuer| !issuer.pinned.is_empty()) {
            return Err(bad.into());
        }
        let since = issued.plus_ms(PUBLISHED_MS);
        let is_known = self.reports.get(name).is_some_and(|reports| reports.are_later(since, now, group));
        let denial = if bad == BadToken::UnknownKey && !is_known {
            Reason::Later.because("the replicas have yet to fetch the provider's key of this token")
        } else {
            NoLogin::from(bad).denial
        };
        Err(NoLogin { denial, outdated: Some(name.to_owned()) })
    }

    pub(crate) fn status(&self, now: Timestamp, group: &Group) -> WebStatus {
        let count = |name: &String| u32::try_from(self.keys(name, now, group).len()).unwrap_or(u32::MAX);
        let issuers = self.policy.iter().flat_map(|policy| policy.issuers.keys());
        WebStatus {
            order: self.order,
            policy: self.policy.as_deref().map(Policy::digest),
            logins: self.logins.count(),
            keys: issuers.map(|name| (name.clone(), count(name))).collect(),
        }
    }

    fn issuer(&self, name: &str) -> Option<&Issuer> {
        self.policy.as_ref()?.issuers.get(name)
    }

    /// An issuer with pinned keys has no reports.
    fn keys(&self, issuer: &str, now: Timestamp, group: &Group) -> Vec<&ProviderKey> {
        let reported = self.reports.get(issuer).into_iter().flat_map(|reports| reports.keys(now, group));
        self.issuer(issuer).into_iter().flat_map(|issuer| &issuer.pinned).chain(reported).collect()
    }
}

impl From<BadToken> for NoLogin {
    fn from(bad: BadToken) -> NoLogin {
        NoLogin { denial: Reason::Token.because(bad.to_string()), outdated: None }
    }
}
