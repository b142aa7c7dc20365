//! The rules of a release. They change the results of handlers, so the release names them, and not the
//! installed SDK: a replay has the rules of its first execution.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;

/// Replaces the clock and the random numbers of Node.js before a library can keep a reference to them.
const NODE_HOOKS: &str = include_str!("../../../sdk/typescript/src/hooks.js");

/// The default has no rule, like the releases that 0.3.0 has made.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Rules {
    /// The clock and the random numbers of the language are agreed in a run.
    pub is_deterministic: bool,
    /// A write or a call is refused if a part of it would be lost.
    pub is_strict: bool,
    /// Stored fields that a type does not know stay with the value.
    pub keeps_fields: bool,
    /// Keeps clients from predicting ids and hashes. A trial has none, so that its runs repeat.
    pub secret: Option<Secret>,
}

/// Known to the administrator, the replicas and the backups of one service.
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

impl Rules {
    /// Those of a new service, before it has a secret.
    pub const ALL: Rules =
        Rules { is_deterministic: true, is_strict: true, keeps_fields: true, secret: None };

    /// The variables to set for a process, after those that its author has `stated`.
    #[must_use]
    pub fn variables(&self, stated: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let rules = [
            (self.is_deterministic, "deterministic"),
            (self.is_strict, "strict"),
            (self.keeps_fields, "keep-fields"),
        ];
        let names: Vec<&str> = rules.iter().filter_map(|(holds, name)| holds.then_some(*name)).collect();
        let mut variables = BTreeMap::from([("SMRCLOUD_RULES".to_owned(), names.join(","))]);
        if self.is_deterministic {
            let zone = stated.get("TZ").map_or("UTC", String::as_str).to_owned();
            // Python also accepts `random` here.
            let hash_seed = stated.get("PYTHONHASHSEED").and_then(|seed| seed.parse().ok());
            let hash_seed = hash_seed.unwrap_or_else(|| self.secret.map_or(1, Secret::hash_seed)).to_string();
            let hooks =
                format!("--import=data:text/javascript;base64,{}", BASE64_STANDARD.encode(NODE_HOOKS));
            let options =
                stated.get("NODE_OPTIONS").into_iter().fold(hooks, |all, own| format!("{all} {own}"));
            let agreed = [("TZ", zone), ("PYTHONHASHSEED", hash_seed), ("NODE_OPTIONS", options)];
            variables.extend(agreed.map(|(name, value)| (name.to_owned(), value)));
        }
        variables
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(rules: Rules, stated: &[(&str, &str)]) -> BTreeMap<String, String> {
        rules.variables(
            &stated.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        )
    }

    #[test]
    fn a_release_without_rules_gets_no_other_environment() {
        assert_eq!(variables(Rules::default(), &[]), [("SMRCLOUD_RULES".to_owned(), String::new())].into());
    }

    #[test]
    fn a_deterministic_process_keeps_the_stated_zone_and_options_but_no_random_hashes() {
        let plain = variables(Rules::ALL, &[]);
        assert_eq!([&plain["SMRCLOUD_RULES"], &plain["TZ"]], ["deterministic,strict,keep-fields", "UTC"]);
        let stated = [("TZ", "Asia/Tokyo"), ("PYTHONHASHSEED", "random"), ("NODE_OPTIONS", "--no-warnings")];
        let own = variables(Rules::ALL, &stated);
        assert_eq!([&own["TZ"], &own["PYTHONHASHSEED"]], ["Asia/Tokyo", "1"]);
        assert_eq!(own["NODE_OPTIONS"], format!("{} --no-warnings", plain["NODE_OPTIONS"]));
    }

    #[test]
    fn seeds_and_hashes_depend_on_the_secret() {
        let [one, other] = [1, 2].map(|byte| Secret(Digest([byte; 32])));
        assert_ne!(one.mixed_into(b"a"), other.mixed_into(b"a"));
        assert_ne!(one.mixed_into(b"a"), one.mixed_into(b"b"));
        let hashed =
            |secret| variables(Rules { secret: Some(secret), ..Rules::ALL }, &[]).remove("PYTHONHASHSEED");
        assert_ne!(hashed(one), hashed(other));
    }
}
