//! Modes that a description or a stored blueprint may name, and that no replica has.

use serde::{Deserialize, Deserializer, Serialize};

/// What `KEY = false` in `[application]` asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "`{} = false` is no longer supported: {}, then release the program without that key",
    self.key(),
    self.step()
)]
pub enum RemovedMode {
    Unconfirmed,
    Nondeterministic,
    Lax,
}

impl RemovedMode {
    pub(crate) const ALL: [RemovedMode; 3] =
        [RemovedMode::Unconfirmed, RemovedMode::Nondeterministic, RemovedMode::Lax];

    /// The key in `[application]`.
    #[must_use]
    pub fn key(self) -> &'static str {
        match self {
            RemovedMode::Unconfirmed => "confirm",
            RemovedMode::Nondeterministic => "deterministic",
            RemovedMode::Lax => "strict",
        }
    }

    /// What to change in the program.
    pub(crate) fn step(self) -> &'static str {
        match self {
            RemovedMode::Unconfirmed => {
                "make each command give the same result on all replicas within `command_ms`"
            }
            RemovedMode::Nondeterministic => {
                "build with the current SDK, check that no handler needs the real clock or the machine's time \
                 zone"
            }
            RemovedMode::Lax => {
                "build with the current SDK, correct the writes and calls that lose a part of their value (the \
                 replicas' logs warn of them)"
            }
        }
    }
}

/// The field `rules` of a stored blueprint. Only `false` is kept, since `true` holds for every program.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoredRules {
    /// `false` if a stored service still has the removed key `deterministic = false`.
    #[serde(default, deserialize_with = "only_false")]
    deterministic: Option<bool>,
    /// `false` if a stored service still has the removed key `strict = false`.
    #[serde(default, deserialize_with = "only_false")]
    strict: Option<bool>,
}

impl StoredRules {
    pub(crate) fn removed_mode(self) -> Option<RemovedMode> {
        self.deterministic
            .and(Some(RemovedMode::Nondeterministic))
            .or(self.strict.and(Some(RemovedMode::Lax)))
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == StoredRules::default()
    }
}

fn only_false<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<bool>, D::Error> {
    Ok(Option::<bool>::deserialize(deserializer)?.filter(|holds| !holds))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::tests::blueprint;
    use crate::{Blueprint, Description};

    #[test]
    fn a_description_with_a_removed_mode_gets_the_step_at_its_key() {
        let read = |line: &str| {
            let text = format!("name = 'a'\n[wish]\n[application]\ncommand = ['a']\n{line}");
            Description::parse(&text, "a.toml", &[]).map_err(|error| error.to_string())
        };
        for mode in RemovedMode::ALL {
            let key = mode.key();
            assert_eq!(read(&format!("{key} = true")), read(""));
            assert!(read(&format!("{key} = 1")).unwrap_err().contains("must be true or false"));
            let error = read(&format!("{key} = false")).unwrap_err();
            assert!(error.contains("a.toml:5") && error.contains("no longer supported"), "{error}");
            assert!(!read("zzzzzzzzzzzzzzzzzzzzzz = 1").unwrap_err().contains(key));
        }
    }

    #[test]
    fn a_stored_blueprint_keeps_its_removed_mode_until_that_is_cleared() {
        let plain = blueprint("byzantine", 1);
        let json = serde_json::to_string(&plain).unwrap();
        for (field, mode) in [
            (r#""is_unconfirmed":true"#, Some(RemovedMode::Unconfirmed)),
            (r#""rules":{"deterministic":false,"strict":null}"#, Some(RemovedMode::Nondeterministic)),
            (r#""rules":{"deterministic":true,"strict":false}"#, Some(RemovedMode::Lax)),
            (r#""rules":{"deterministic":true,"strict":true}"#, None),
        ] {
            let read: Blueprint = serde_json::from_str(&format!("{{{field},{}", &json[1..])).unwrap();
            let mut again: Blueprint = serde_json::from_str(&serde_json::to_string(&read).unwrap()).unwrap();
            assert_eq!((again.removed_mode(), again == plain), (mode, mode.is_none()), "{field}");
            again.clear_removed_modes();
            assert_eq!(again, plain);
        }
    }
}
