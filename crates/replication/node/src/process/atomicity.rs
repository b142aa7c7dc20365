//! How a program declares its format and the kind of its application. Called as `program name --atomic`, it
//! creates the application, and prints a [`Declared`] in JSON below its name.

use serde::{Deserialize, Serialize};
use smr_exec::Application;
use smr_replica::FORMAT;

/// The argument after the verb `name`.
pub const FLAG: &str = "--atomic";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Declared {
    /// The [`FORMAT`] with which the program was built.
    pub format: u16,
    pub is_atomic: bool,
    /// No host can run an atomic application that has one; see [`smr_exec::host::ATOMIC_NEEDS_STATE`].
    pub has_own_snapshot: bool,
}

impl Declared {
    /// That of an application in this executable that has its own locks, and its state in containers.
    pub const PLAIN: Declared = Declared { format: FORMAT, is_atomic: false, has_own_snapshot: false };

    pub(crate) fn of(application: &impl Application) -> Declared {
        Declared {
            format: FORMAT,
            is_atomic: application.atomic(),
            has_own_snapshot: application.state().is_none(),
        }
    }

    /// The output of a program whose application has this name, without the last newline.
    #[must_use]
    pub fn answer(self, name: &str) -> String {
        format!("{name}\n{}", serde_json::json!(self))
    }

    /// Splits the output of a program into the text before its declaration, and the declaration. A program
    /// that succeeds without one has another format.
    #[must_use]
    pub fn split(output: &str) -> (&str, Option<Declared>) {
        match output.trim_end().rsplit_once('\n') {
            Some((name, last)) if let Ok(declared) = serde_json::from_str(last) => (name, Some(declared)),
            _ => (output, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_read_back_and_other_output_declares_nothing() {
        for is_atomic in [false, true] {
            let declared = Declared { is_atomic, has_own_snapshot: !is_atomic, ..Declared::PLAIN };
            assert_eq!(Declared::split(&format!("{}\n", declared.answer("bank"))), ("bank", Some(declared)));
        }
        for output in ["bank\n", "bank\nis atomic\n"] {
            assert_eq!(Declared::split(output), (output, None));
        }
    }
}
