//! Callers that sign nothing, such as `curl`. The gateway seals their envelopes, so they have to trust it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_wire::ServiceId;
use smr_wire::web::{Content, Envelope, Reason, Sender, TOKEN_BYTES_MAX};
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep, timeout_at};

use super::limits::{Party, Resource};
use super::meter::Meter;
use super::recent::Recent;
use crate::envelopes::{Exchange, left, random};
use crate::error::{Code, Error};
use crate::gateway::Gateway;
use crate::headers::unquoted;

/// The length of 128 bits in Base64.
const ANONYMOUS_KEY_BYTES_MIN: usize = 22;

/// Time between two attempts while the replicas fetch the keys of the provider.
const SIGN_IN_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Caller {
    pub(super) gateway: Arc<Gateway>,
    pub(super) meter: Meter,
    pub(super) logins: Arc<Logins>,
    pub(super) address: Party,
    pub(super) credential: Credential,
}

impl Caller {
    /// The key that signs for the caller. A bearer token signs in unless it has a login.
    pub(super) async fn key(&self, until: Instant) -> Result<Arc<IdentityKey>, Error> {
        let token = match &self.credential {
            Credential::Anonymous(key) | Credential::ApiKey(key) => return Ok(Arc::clone(key)),
            Credential::Bearer(token) => token,
        };
        let login = self.logins.of(token);
        let key = timeout_at(until, login.get_or_try_init(|| self.sign_in(token, until))).await;
        let key =
            key.unwrap_or_else(|_| Err(Code::Busy.because("the sign-in has not ended in time"))).cloned();
        drop(login);
        if key.is_err() {
            // Invalid tokens must not push out logins.
            self.logins.forget_if(token, |login| !login.initialized() && Arc::strong_count(login) == 1);
        }
        key.map_err(Error::without_effect)
    }

    /// Sends `envelope` with the caller as its sender. A bearer signs in again if its login has ended.
    pub(super) async fn ask(&self, envelope: Envelope, until: Instant) -> Result<Exchange, Error> {
        let exchange = self.ask_once(envelope, until).await?;
        match &self.credential {
            Credential::Bearer(token) if exchange.denial() == Some(Reason::SignedOut) => {
                let ended = exchange.envelope.sender.key();
                self.logins.forget_if(token, |login| login.get().map(|key| key.public()) == ended);
                if exchange.is_repeat { Ok(exchange) } else { self.ask_once(exchange.envelope, until).await }
            }
            _ => Ok(exchange),
        }
    }

    /// An envelope for [`Caller::ask`].
    pub(super) fn question(&self, content: Content, until: Instant) -> Envelope {
        self.gateway.visitor_question(self.credential.sender(PublicKey([0; 32])), content, until)
    }

    async fn ask_once(&self, envelope: Envelope, until: Instant) -> Result<Exchange, Error> {
        let key = self.key(until).await?;
        let sender = self.credential.sender(key.public());
        let mut exchange = self.gateway.ask(Envelope { sender, ..envelope }, Some(&key), until).await?;
        if let Some(envelope) = self.gateway.retimed(&exchange, until).await {
            exchange = self.gateway.ask(envelope, Some(&key), until).await?;
        }
        self.meter.note(&exchange);
        Ok(exchange)
    }

    /// The key is random. One that followed from the token would be known to each reader of the log.
    async fn sign_in(&self, token: &str, until: Instant) -> Result<Arc<IdentityKey>, Error> {
        let charge = || {
            self.meter.take(self.address, Resource::SignIn)?;
            self.meter.call_of_stranger().map(drop)
        };
        charge()?;
        let key = key_of(random());
        let (sender, content) = (Sender::Login(key.public()), Content::SignInAsBearer(token.to_owned()));
        let mut sealed = self.gateway.visitor_question(sender, content, until).seal(&key);
        let mut exchange = self.gateway.relay(sealed.clone(), until).await?;
        if let Some(envelope) = self.gateway.retimed(&exchange, until).await {
            sealed = envelope.seal(&key);
            exchange = self.gateway.relay(sealed.clone(), until).await?;
        }
        // Each copy enters the log, so it counts. At the limit it waits, or a rotation would fail calls.
        while exchange.denial() == Some(Reason::Later) && left(until) > 2 * SIGN_IN_PAUSE {
            sleep(SIGN_IN_PAUSE).await;
            if charge().is_ok() {
                exchange = self.gateway.relay(sealed.clone(), until).await?;
            }
        }
        self.meter.note(&exchange);
        exchange.reply().map(|_| key)
    }
}

pub(super) enum Credential {
    Anonymous(Arc<IdentityKey>),
    ApiKey(Arc<IdentityKey>),
    Bearer(String),
}

impl Credential {
    pub(super) fn of(headers: &HeaderMap, service: ServiceId) -> Result<Credential, Error> {
        let Some(value) = headers.get(AUTHORIZATION) else { return Credential::anonymous(headers, service) };
        let wrong = |why: &str| Code::Unauthorized.because(why);
        let token = match value.to_str().ok().and_then(|text| text.split_once(' ')) {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
            _ => return Err(wrong("write `Authorization: Bearer`, and then an API key or a token")),
        };
        match token.strip_prefix("smrk_").map(str::parse) {
            Some(Ok(Digest(seed))) => Ok(Credential::ApiKey(key_of(seed))),
            Some(Err(_)) => Err(wrong("an API key is `smrk_` and 64 hexadecimal digits")),
            // Another secret that was sent by mistake must not enter the log.
            None if token.len() > TOKEN_BYTES_MAX || token.split('.').count() != 3 => {
                Err(wrong(&format!("the token is no API key, and no JWT of up to {TOKEN_BYTES_MAX} bytes")))
            }
            None => Ok(Credential::Bearer(token.to_owned())),
        }
    }

    /// A repeat may come from another address, and through another gateway. So the idempotency key alone
    /// identifies an anonymous caller, and has to be a secret. The log has only another digest of it.
    fn anonymous(headers: &HeaderMap, service: ServiceId) -> Result<Credential, Error> {
        let Some(value) = headers.get("idempotency-key") else {
            return Ok(Credential::Anonymous(key_of(random())));
        };
        let text = unquoted(value.as_bytes()).unwrap_or_else(|| value.as_bytes().to_vec());
        if text.len() < ANONYMOUS_KEY_BYTES_MIN {
            return Err(Code::Invalid.because(format!(
                "without `Authorization`, the Idempotency-Key needs at least {ANONYMOUS_KEY_BYTES_MIN} random \
                 characters, as a UUID has: each caller with the same key gets the answer"
            )));
        }
        Ok(Credential::Anonymous(key_of(Digest::of("SMRCLOUD-ANONYMOUS-V1", &[&service.0.0, &text]).0)))
    }

    fn sender(&self, key: PublicKey) -> Sender {
        match self {
            Credential::Anonymous(_) => Sender::Anonymous(key),
            Credential::ApiKey(_) => Sender::ApiKey(key),
            Credential::Bearer(_) => Sender::Login(key),
        }
    }
}

/// The logins that the gateway holds, by the digests of their tokens. The service decides when they end.
#[derive(Default)]
pub(super) struct Logins(Mutex<Recent<Digest, Login>>);

/// Concurrent calls wait for one sign-in.
type Login = Arc<OnceCell<Arc<IdentityKey>>>;

impl Logins {
    fn of(&self, token: &str) -> Login {
        let name = Digest::plain(&[token.as_bytes()]);
        Arc::clone(self.all().get_or(name, Login::default))
    }

    fn forget_if(&self, token: &str, is_void: impl FnOnce(&Login) -> bool) {
        let (name, mut all) = (Digest::plain(&[token.as_bytes()]), self.all());
        if all.get(name).is_some_and(|login| is_void(login)) {
            all.remove(&name);
        }
    }

    fn all(&self) -> MutexGuard<'_, Recent<Digest, Login>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key_of(seed: [u8; 32]) -> Arc<IdentityKey> {
    Arc::new(IdentityKey::from_seed(&seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signer(name: &str, value: &str) -> Result<Option<PublicKey>, Code> {
        let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
        match Credential::of(&headers, ServiceId(Digest::default())).map_err(|error| error.code)? {
            Credential::Anonymous(key) | Credential::ApiKey(key) => Ok(Some(key.public())),
            Credential::Bearer(_) => Ok(None),
        }
    }

    #[test]
    fn anonymous_callers_are_the_same_only_with_the_same_long_key() {
        let (of, key) = (|key: &str| signer("idempotency-key", key), "k".repeat(ANONYMOUS_KEY_BYTES_MIN));
        assert_eq!(of(&key).unwrap(), of(&format!("\"{key}\"")).unwrap());
        assert_ne!(of(&key), of(&format!("{key}2")));
        assert_eq!(of(&key[1..]), Err(Code::Invalid));
        assert_ne!(signer("accept", "*/*"), signer("accept", "*/*"));
    }

    #[test]
    fn a_malformed_authorization_is_not_taken_for_an_anonymous_caller() {
        let of = |value: &str| signer("authorization", value);
        assert_eq!(of(&format!("bearer  smrk_{}", "07".repeat(32))), Ok(Some(key_of([7; 32]).public())));
        assert_eq!(of("Bearer a.b.c"), Ok(None));
        let long = format!("Bearer a.b.{}", "c".repeat(TOKEN_BYTES_MAX));
        for wrong in ["", "Bearer", "Basic a.b.c", "Bearer opaque", "Bearer smrk_07", &long] {
            assert_eq!(of(wrong), Err(Code::Unauthorized), "{wrong}");
        }
    }
}
