//! The keys `deterministic` and `strict` of `[application]`.

use serde::{Deserialize, Serialize};

use super::Application;
use super::reader::{Reader, Section};

/// A rule that is not stated holds for a new service, and stays as it is for an existing one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct StatedRules {
    /// Whether the clock and the random numbers of the language are agreed.
    pub deterministic: Option<bool>,
    /// Whether a write or a call is refused if a part of it would be lost.
    pub strict: Option<bool>,
}

impl StatedRules {
    /// Takes each rule that is not stated from `other`.
    #[must_use]
    pub fn or(self, other: StatedRules) -> StatedRules {
        StatedRules {
            deterministic: self.deterministic.or(other.deterministic),
            strict: self.strict.or(other.strict),
        }
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == StatedRules::default()
    }
}

pub(super) fn rules(reader: &mut Reader<'_>, application: Option<&Application>) -> StatedRules {
    let mut read = |key, in_rust| {
        let found = reader.flag(Section::Application, key)?;
        let (beside, help) = match application {
            Some(Application::Builtin(_)) => ("builtin", "it belongs to `command`, `commands` and `image`"),
            Some(Application::Program(_)) => ("program", in_rust),
            _ => return Some(found.value),
        };
        reader.problem(
            found.span,
            format!("`{key}` has no meaning beside `{beside}`"),
            format!("leave it out: {help}"),
        );
        None
    };
    StatedRules {
        deterministic: read("deterministic", "a Rust program uses `ctx.now()` and `ctx.rng()`"),
        strict: read("strict", "a Rust program calls `Commands::strict`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Description;

    #[test]
    fn only_an_application_in_its_own_process_has_rules() {
        let read =
            |lines| Description::parse(&format!("name = 'a'\n[wish]\n[application]\n{lines}"), "a.toml", &[]);
        assert_eq!(read("command = ['a']").unwrap().rules, StatedRules::default());
        let stated = StatedRules { deterministic: Some(false), strict: Some(true) };
        assert_eq!(read("image = 'a'\ndeterministic = false\nstrict = true").unwrap().rules, stated);
        assert!(read("program = 'a'\nstrict = true").unwrap_err().to_string().contains("Commands::strict"));
    }
}
