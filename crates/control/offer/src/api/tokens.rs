//! Tokens: 256 random bits, of which the ledger has the SHA-256.

use smr_crypto::Digest;
use smr_offer_state::commands::{AddLimitedToken, AddToken, ListTokens, RevokeToken};
use smr_offer_state::{Name, Role, Sha256, Token};

use super::call::Call;
use super::input::{Query, within};
use super::reply::Json;
use crate::documents::{Error, IssuedToken, NewToken, OfCustomer, TOKEN_SERVICES, VALID_SECONDS};
use crate::key::{Key, random};
use crate::ledger::sha256;

/// It lets scanners find leaked tokens.
const PREFIX: &str = "SMRCLOUD-TOKEN-";

/// 90 days.
const USUAL_SECONDS: u64 = 7_776_000;

/// The command that adds a new token, and its secret.
pub(crate) fn new_token(
    key: &Key,
    name: Name,
    customer: Name,
    role: Role,
    valid_ms: u64,
) -> (AddToken, String) {
    let (secret, digest) = new_secret();
    (AddToken { name, customer, role, valid_ms, digest, secret: key.seal(&secret) }, secret)
}

pub(super) fn new_secret() -> (String, Sha256) {
    let secret = format!("{PREFIX}{}", random());
    let digest = digest_of(&secret).expect("it is a token");
    (secret, digest)
}

/// `None` if the text is no token.
pub(super) fn digest_of(secret: &str) -> Option<Sha256> {
    let bits: Digest = secret.strip_prefix(PREFIX)?.parse().ok()?;
    Some(sha256(Digest::plain(&[&bits.0])))
}

pub(super) async fn list_tokens(call: Call, Query(of): Query<OfCustomer>) -> Result<Json<Vec<Token>>, Error> {
    call.ask(ListTokens { caller: call.caller(), customer: of.customer.unwrap_or(call.customer()) })
        .await
        .map(Json)
}

pub(super) async fn add_token(call: Call, Json(new): Json<NewToken>) -> Result<Json<IssuedToken>, Error> {
    within("valid_seconds", new.valid_seconds, &VALID_SECONDS)?;
    let (customer, valid_ms) =
        (new.customer.unwrap_or(call.customer()), new.valid_seconds.unwrap_or(USUAL_SECONDS) * 1000);
    within("the length of services", new.services.as_ref().map(|it| it.len() as u64), &TOKEN_SERVICES)?;
    if new.role == Role::Gateway {
        crate::sites::check_ledger(&call.server).await?;
    }
    let (add, _) = new_token(&call.server.key, new.name, customer, new.role, valid_ms);
    let (token, secret) = match new.services {
        Some(services) => call.act(AddLimitedToken(add, services.into_iter().collect())).await?,
        None => call.act(add).await?,
    };
    Ok(Json(IssuedToken { token, secret: call.server.key.open(&secret)? }))
}

pub(super) async fn revoke_token(call: Call, (): ()) -> Result<(), Error> {
    call.act(RevokeToken(call.subject()?)).await
}
