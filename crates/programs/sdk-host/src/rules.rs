//! The rules that a process follows, and the secret of its service.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;

/// Replaces the clock and the random numbers of Node.js before a library can keep a reference to them.
const NODE_HOOKS: &str = include_str!("../../../../sdk/typescript/src/hooks.js");

/// The value of `SMRCLOUD_RULES`. An SDK switches these on only if they are named, or refuses to run without.
const RULES: &str = "deterministic,strict,keep-fields";

/// Keeps clients from predicting ids and hashes. It is known to the administrator, the replicas and the
/// backups of one service. A trial has none, so that its runs repeat.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret(Digest);

impl Secret {
    /// A new one.
    ///
    /// # Panics
    /// If the system has no source of random numbers.
    #[must_use]
    pub fn random() -> Secret {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).expect("the system has a source of random numbers");
        Secret(Digest(bytes))
    }

    /// The seed that a process gets in place of the agreed one.
    pub(crate) fn mixed_into(self, seed: &[u8]) -> Vec<u8> {
        Digest::of("SMRCLOUD-RUN-SEED-V1", &[&self.0.0, seed]).0.to_vec()
    }

    /// With 0, Python would not randomise its hashes.
    fn hash_seed(self) -> u32 {
        let digest = Digest::of("SMRCLOUD-HASH-SEED-V1", &[&self.0.0]);
        u32::from_le_bytes(*digest.0.first_chunk().expect("a digest has 32 bytes")).max(1)
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

/// The variables to set for a process, after those that its author has `stated`.
#[must_use]
pub fn variables(secret: Option<Secret>, stated: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let zone = stated.get("TZ").map_or("UTC", String::as_str).to_owned();
    // Python also accepts `random` here.
    let hash_seed = stated.get("PYTHONHASHSEED").and_then(|seed| seed.parse().ok());
    let hash_seed = hash_seed.unwrap_or_else(|| secret.map_or(1, Secret::hash_seed)).to_string();
    let hooks = format!("--import=data:text/javascript;base64,{}", BASE64_STANDARD.encode(NODE_HOOKS));
    let options = stated.get("NODE_OPTIONS").into_iter().fold(hooks, |all, own| format!("{all} {own}"));
    let all = [
        ("SMRCLOUD_RULES", RULES.to_owned()),
        ("TZ", zone),
        ("PYTHONHASHSEED", hash_seed),
        ("NODE_OPTIONS", options),
    ];
    all.map(|(name, value)| (name.to_owned(), value)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_keeps_the_stated_zone_and_options_but_no_random_hashes() {
        let plain = variables(None, &[].into());
        assert_eq!([&plain["SMRCLOUD_RULES"], &plain["TZ"]], ["deterministic,strict,keep-fields", "UTC"]);
        let stated = [("TZ", "Asia/Tokyo"), ("PYTHONHASHSEED", "random"), ("NODE_OPTIONS", "--no-warnings")];
        let own = variables(None, &stated.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        assert_eq!([&own["TZ"], &own["PYTHONHASHSEED"]], ["Asia/Tokyo", "1"]);
        assert_eq!(own["NODE_OPTIONS"], format!("{} --no-warnings", plain["NODE_OPTIONS"]));
    }

    #[test]
    fn seeds_and_hashes_depend_on_the_secret() {
        let [one, other] = [1, 2].map(|byte| Secret(Digest([byte; 32])));
        assert_ne!(one.mixed_into(b"a"), other.mixed_into(b"a"));
        assert_ne!(one.mixed_into(b"a"), one.mixed_into(b"b"));
        let hashed = |secret| variables(Some(secret), &[].into()).remove("PYTHONHASHSEED");
        assert_ne!(hashed(one), hashed(other));
    }
}
