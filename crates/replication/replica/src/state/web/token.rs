//! Reads and judges a JSON Web Token (RFC 7519), by the rules of OpenID Connect Core 1.0, section 3.1.3.7.
//!
//! The stored key decides the algorithm. Keys and addresses in the header (`jwk`, `jku`, `x5u`) are ignored.
//! Verdicts and their texts are replicated behaviour, so a change needs a new [`crate::FORMAT`].

use std::collections::BTreeSet;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use smr_wire::Timestamp;
use smr_wire::web::{Identity, TOKEN_BYTES_MAX, Visitor};

use super::json::{Object, Value};
use super::policy::{Issuer, LOGIN_MS_MAX};
use super::provider_keys::{ALGORITHMS, ProviderKey};

/// Most difference between the agreed time and the provider's clock, in ms.
const LEEWAY_MS: u64 = 60_000;

/// Time for which an ID token gives a login, in ms.
const FRESH_MS: u64 = 300_000;

/// Most bytes of a user with roles and claims. Each of its commands carries them.
const USER_BYTES_MAX: usize = 4 << 10;

/// A token of valid form. Nothing in it is verified.
pub(super) struct Token<'a> {
    header: Object,
    claims: Object,
    signed: &'a str,
    signature: Vec<u8>,
}

/// The kind of token that a sign-in needs.
pub(crate) enum Purpose {
    /// An ID token with this nonce.
    Bound(String),
    Bearer,
}

/// The login that the claims of a token give.
pub(super) struct Grant {
    pub(super) user: Visitor,
    pub(super) issued: Timestamp,
    pub(super) until: Timestamp,
    /// From this time on, no repeat of the sign-in can undo a sign-out.
    pub(super) stale: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum BadToken {
    #[error("the token has more than {TOKEN_BYTES_MAX} bytes")]
    TooLong,
    #[error(
        "the token is no JWT: three parts in base64url, the first two JSON objects without a repeated field"
    )]
    Malformed,
    #[error("the token's `alg` is none of RS256, ES256 and EdDSA")]
    Algorithm,
    #[error("the token's header has `crit`, and the service knows no extensions")]
    Critical,
    #[error("the token's `{0}` is missing, or has a wrong type")]
    Field(&'static str),
    #[error("the token's `iss` is not exactly the issuer in `[web]`")]
    Issuer,
    #[error("the token's `aud` or `azp` is not the `client_id` in `[web]`")]
    Audience,
    #[error(
        "the `aud` of a bearer token has to name the `bearer_audience` in `[web]`, and not the `client_id`"
    )]
    BearerAudience,
    #[error("the token's `nonce` is not that of this service and key")]
    Nonce,
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet; check the provider's clock")]
    Early,
    #[error("the token was issued too long ago; get a new one")]
    Old,
    #[error("the token was issued before a revocation of its user, or a restore of the service")]
    Revoked,
    #[error("the owner of the service has blocked this user")]
    Blocked,
    #[error("the user's roles and claims have more than {USER_BYTES_MAX} bytes")]
    TooManyClaims,
    #[error("the provider has no key that has signed the token")]
    UnknownKey,
    #[error("the token's signature is wrong")]
    Signature,
}

impl Token<'_> {
    pub(super) fn parse(text: &str) -> Result<Token<'_>, BadToken> {
        require(text.len() <= TOKEN_BYTES_MAX, BadToken::TooLong)?;
        let parts = || {
            let (signed, signature) = text.rsplit_once('.')?;
            let (header, claims) = signed.split_once('.')?;
            let [header, claims, signature] =
                [header, claims, signature].map(|it| BASE64_URL_SAFE_NO_PAD.decode(it).ok());
            Some(Token {
                header: Object::parse(&header?)?,
                claims: Object::parse(&claims?)?,
                signed,
                signature: signature?,
            })
        };
        let token = parts().ok_or(BadToken::Malformed)?;
        require(
            token.header.text("alg").is_some_and(|name| ALGORITHMS.contains(&name)),
            BadToken::Algorithm,
        )?;
        require(token.header.get("crit").is_none(), BadToken::Critical)?;
        require(token.header.get("kid").is_none_or(|id| id.text().is_some()), BadToken::Field("kid"))?;
        token.text("iss")?;
        Ok(token)
    }

    pub(super) fn issuer(&self) -> &str {
        self.claims.text("iss").expect("it was checked by `parse`")
    }

    /// Checks that one of the provider's `keys` has signed the token.
    pub(super) fn verify(&self, keys: &[&ProviderKey]) -> Result<(), BadToken> {
        let (id, algorithm) = (self.header.text("kid"), self.header.text("alg"));
        let named = || keys.iter().filter(|key| id.is_none() || key.id().is_none() || key.id() == id);
        let mut fitting = named().filter(|key| algorithm.is_some_and(|name| key.takes(name)));
        if fitting.any(|key| key.verify(self.signed.as_bytes(), &self.signature)) {
            Ok(())
        } else if id.is_some() && named().any(|key| key.id() == id) {
            Err(BadToken::Signature)
        } else {
            Err(BadToken::UnknownKey)
        }
    }

    /// Checks the claims.
    pub(super) fn grant(
        &self,
        issuer: &Issuer,
        purpose: &Purpose,
        now: Timestamp,
    ) -> Result<Grant, BadToken> {
        self.check_audience(issuer, purpose)?;
        let (issued, expires) = (self.time("iat")?, self.time("exp")?.plus_ms(LEEWAY_MS));
        let begins = self.claims.get("nbf").map_or(Ok(issued), |_| self.time("nbf"))?;
        require(now < expires, BadToken::Expired)?;
        require(issued.max(begins) <= now.plus_ms(LEEWAY_MS), BadToken::Early)?;
        let (until, stale) = match purpose {
            Purpose::Bound(nonce) => {
                require(self.claims.text("nonce") == Some(nonce), BadToken::Nonce)?;
                require(now < issued.plus_ms(FRESH_MS), BadToken::Old)?;
                (issued.plus_ms(issuer.login_ms), issued.plus_ms(FRESH_MS))
            }
            // Its holder can sign in with another key anyway.
            Purpose::Bearer => (expires.min(issued.plus_ms(LOGIN_MS_MAX)), Timestamp(0)),
        };
        require(now < until, BadToken::Old)?;
        Ok(Grant { user: self.user(issuer)?, issued, until, stale })
    }

    fn check_audience(&self, issuer: &Issuer, purpose: &Purpose) -> Result<(), BadToken> {
        let audiences: Option<Vec<&str>> = match self.claims.get("aud") {
            Some(Value::List(all)) => all.iter().map(Value::text).collect(),
            one => one.and_then(Value::text).map(|one| vec![one]),
        };
        let audiences = audiences.ok_or(BadToken::Field("aud"))?;
        let names = |own: &BTreeSet<String>| audiences.iter().any(|audience| own.contains(*audience));
        if matches!(purpose, Purpose::Bearer) {
            // Each replica has read the ID tokens, so none of them may pass as a bearer token.
            return require(
                names(&issuer.bearer_audiences) && !names(&issuer.client_ids),
                BadToken::BearerAudience,
            );
        }
        let is_own = |party: &Value| party.text().is_some_and(|party| issuer.client_ids.contains(party));
        let is_authorized = self.claims.get("azp").map_or(audiences.len() == 1, is_own);
        require(names(&issuer.client_ids) && is_authorized, BadToken::Audience)
    }

    fn user(&self, issuer: &Issuer) -> Result<Visitor, BadToken> {
        let identity = Identity::Subject { issuer: self.issuer().into(), subject: self.text("sub")?.into() };
        let roles = self.roles(&issuer.roles_claim).into_iter().map(str::to_owned).collect();
        let user = Visitor { identity, roles, claims: self.claims.only(&issuer.claims) };
        require(smr_wire::encoded_len(&user) <= USER_BYTES_MAX, BadToken::TooManyClaims).map(|()| user)
    }

    /// A list, or one text. Only a scope has spaces between its names: the group
    /// "former admin" is no `admin`.
    fn roles(&self, claim: &str) -> Vec<&str> {
        let nested = || {
            let mut path = claim.split('.');
            let first = self.claims.get(path.next()?)?;
            path.try_fold(first, |value, name| value.object()?.get(name))
        };
        match self.claims.get(claim).or_else(nested) {
            Some(Value::List(all)) => all.iter().filter_map(Value::text).collect(),
            Some(Value::Text(scope)) if ["scope", "scp"].contains(&claim) => {
                scope.split_ascii_whitespace().collect()
            }
            Some(Value::Text(one)) => vec![one],
            _ => Vec::new(),
        }
    }

    fn text(&self, claim: &'static str) -> Result<&str, BadToken> {
        self.claims.text(claim).filter(|text| !text.is_empty()).ok_or(BadToken::Field(claim))
    }

    fn time(&self, claim: &'static str) -> Result<Timestamp, BadToken> {
        let seconds = self.claims.get(claim).and_then(Value::whole);
        seconds.and_then(|seconds| seconds.checked_mul(1000)).map(Timestamp).ok_or(BadToken::Field(claim))
    }
}

fn require(holds: bool, otherwise: BadToken) -> Result<(), BadToken> {
    if holds { Ok(()) } else { Err(otherwise) }
}
