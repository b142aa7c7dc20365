//! An OpenID provider for tests. A number is the seed and the id of a key.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use smr_replica::web::{Issuer, Policy, ProviderKey};
use smr_wire::Timestamp;

pub(crate) const ISSUER: &str = "https://id.example.org";

fn pair(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).expect("any seed")
}

pub(crate) fn jwk(number: u8) -> Value {
    let x = BASE64_URL_SAFE_NO_PAD.encode(pair(number).public_key());
    json!({"kty": "OKP", "crv": "Ed25519", "x": x, "kid": number.to_string()})
}

pub(crate) fn keys(numbers: &[u8]) -> Vec<ProviderKey> {
    let set = json!({"keys": numbers.iter().copied().map(jwk).collect::<Vec<_>>()});
    ProviderKey::all_in(set.to_string().as_bytes()).expect("a key set")
}

pub(crate) fn policy(pinned: Vec<ProviderKey>) -> Policy {
    let issuer = Issuer {
        client_ids: ["page".into()].into(),
        bearer_audiences: ["api".into()].into(),
        roles_claim: "realm.roles".into(),
        claims: ["name".into()].into(),
        login_ms: 3_600_000,
        pinned,
    };
    Policy { issuers: [(ISSUER.into(), issuer)].into(), ..Policy::default() }
}

pub(crate) fn claims(subject: &str, nonce: &str, now: Timestamp) -> Value {
    let iat = now.0 / 1000;
    json!({"iss": ISSUER, "sub": subject, "aud": "page", "nonce": nonce, "iat": iat, "exp": iat + 3600})
}

pub(crate) fn token(key: u8, claims: &Value) -> String {
    signed(key, &json!({"alg": "EdDSA", "kid": key.to_string()}).to_string(), &claims.to_string())
}

pub(crate) fn signed(key: u8, header: &str, claims: &str) -> String {
    let signed = [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(pair(key).sign(signed.as_bytes())))
}
