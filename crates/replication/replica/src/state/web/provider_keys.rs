//! The public keys of an OpenID provider (RFC 7517, 7518 and 8037), and how the members agree on them.
//!
//! Each member fetches the keys itself, and reports them in the log. A key holds while the latest reports of
//! f+1 current members contain it. So f members can neither add a key nor keep one that is withdrawn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use borsh::{BorshDeserialize, BorshSerialize};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::{Deserialize, Serialize};
use smr_consensus::Group;
use smr_crypto::PublicKey;
use smr_wire::Timestamp;

use super::json::{Object, Value};

/// The last two are names of one algorithm.
pub(super) const ALGORITHMS: [&str; 4] = ["RS256", "ES256", "EdDSA", "Ed25519"];

/// Most keys of a provider. With the two next limits, their report fits into an entry of the log.
const KEYS_MAX: usize = 32;
const ID_BYTES_MAX: usize = 256;
const MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;

/// Time for which a report counts, in ms.
const REPORT_MS: u64 = 24 * 3_600_000;

/// Most time by which the clock of a report is ahead, in ms.
const AHEAD_MS_MAX: u64 = 60_000;

#[derive(
    Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize,
)]
pub struct ProviderKey {
    id: Option<String>,
    material: Material,
}

#[derive(
    Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
enum Material {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256 { x: [u8; 32], y: [u8; 32] },
    Ed25519([u8; 32]),
}

impl ProviderKey {
    /// The keys of a JSON Web Key Set that can verify tokens.
    ///
    /// # Errors
    /// The text is no key set, or has no or too many such keys.
    pub fn all_in(jwks: &[u8]) -> Result<Vec<ProviderKey>, String> {
        let set = Object::parse(jwks);
        let Some(Value::List(all)) = set.as_ref().and_then(|set| set.get("keys")) else {
            return Err("it is no JSON object with a list `keys`".into());
        };
        let keys: BTreeSet<ProviderKey> =
            all.iter().filter_map(Value::object).filter_map(ProviderKey::of).collect();
        match keys.len() {
            0 => Err("it has no signing key for ES256, EdDSA, or RS256 with at least 2,048 bits".into()),
            1..=KEYS_MAX => Ok(keys.into_iter().collect()),
            _ => Err(format!("it has more than {KEYS_MAX} signing keys")),
        }
    }

    fn of(jwk: &Object) -> Option<ProviderKey> {
        let bytes = |name| BASE64_URL_SAFE_NO_PAD.decode(jwk.text(name)?.trim_end_matches('=')).ok();
        let fixed = |name| bytes(name)?.try_into().ok();
        let number = |name| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        let material = match (jwk.text("kty")?, jwk.text("crv")) {
            ("RSA", _) => Material::Rsa {
                n: number("n").filter(|n| MODULUS_BYTES.contains(&n.len()))?,
                e: number("e").filter(|e| e.len() <= size_of::<u64>())?,
            },
            ("EC", Some("P-256")) => Material::P256 { x: fixed("x")?, y: fixed("y")? },
            ("OKP", Some("Ed25519")) => Material::Ed25519(fixed("x")?),
            _ => return None,
        };
        let key = ProviderKey { id: jwk.text("kid").map(str::to_owned), material };
        let signs =
            jwk.text("use").is_none_or(|it| it == "sig") && jwk.text("alg").is_none_or(|it| key.takes(it));
        (signs && key.id().is_none_or(|id| id.len() <= ID_BYTES_MAX)).then_some(key)
    }

    pub(super) fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    pub(super) fn takes(&self, algorithm: &str) -> bool {
        matches!(
            (&self.material, algorithm),
            (Material::Rsa { .. }, "RS256")
                | (Material::P256 { .. }, "ES256")
                | (Material::Ed25519(_), "EdDSA" | "Ed25519")
        )
    }

    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let verdict = match &self.material {
            Material::Rsa { n, e } => {
                RsaPublicKeyComponents { n, e }.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature)
            }
            Material::P256 { x, y } => {
                let uncompressed = [&[4][..], x, y].concat();
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, uncompressed).verify(message, signature)
            }
            Material::Ed25519(key) => UnparsedPublicKey::new(&ED25519, key).verify(message, signature),
        };
        verdict.is_ok()
    }
}

/// The keys that a member has fetched.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct KeyReport {
    pub issuer: String,
    /// By the member's clock. A faulty primary could otherwise bring an earlier report back.
    pub fetched: Timestamp,
    pub keys: BTreeSet<ProviderKey>,
}

/// The latest report of each member for one issuer, by identity key.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Reports(BTreeMap<PublicKey, Arc<KeyReport>>);

impl Reports {
    pub(super) fn add(&mut self, author: PublicKey, report: KeyReport, now: Timestamp, group: &Group) {
        let is_later =
            self.time_of(&author) < Some(report.fetched) && report.fetched.since(now) <= AHEAD_MS_MAX;
        if is_later && report.keys.len() <= KEYS_MAX {
            self.0.insert(author, Arc::new(report));
            self.0.retain(|member, _| group.keys.contains(member));
        }
    }

    pub(super) fn time_of(&self, member: &PublicKey) -> Option<Timestamp> {
        self.0.get(member).map(|report| report.fetched)
    }

    /// The keys that hold.
    pub(super) fn keys(&self, now: Timestamp, group: &Group) -> Vec<&ProviderKey> {
        let mut counts: BTreeMap<&ProviderKey, usize> = BTreeMap::new();
        self.current(now, group)
            .flat_map(|report| &report.keys)
            .for_each(|key| *counts.entry(key).or_default() += 1);
        counts.into_iter().filter(|(_, count)| *count >= group.one_correct()).map(|(key, _)| key).collect()
    }

    /// Whether n-f members have fetched the keys after `time`.
    pub(super) fn are_later(&self, time: Timestamp, now: Timestamp, group: &Group) -> bool {
        self.current(now, group).filter(|report| report.fetched > time).count() >= group.available()
    }

    fn current<'a>(&'a self, now: Timestamp, group: &Group) -> impl Iterator<Item = &'a KeyReport> {
        let latest = group.keys.iter().filter_map(|member| self.0.get(member)).map(Arc::as_ref);
        latest.filter(move |report| now.since(report.fetched) < REPORT_MS)
    }
}
