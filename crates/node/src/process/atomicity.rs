//! How a program declares whether its application is atomic. Called as `program name --atomic`, it prints
//! that below its name. Programs of earlier releases ignore the flag, and print only their name.

use smr_app::Application;

/// The argument after the verb `name`.
pub const FLAG: &str = "--atomic";

/// A program with its own `snapshot` also prints this line, to its standard error.
pub const OWN_SNAPSHOT: &str = "has its own snapshot";

const ATOMIC: &str = "is atomic";

const WITHOUT_STATE: &str = "is atomic without containers";

/// What a program declares.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Declared {
    NotAtomic,
    Atomic,
    /// No host can run the application; see [`smr_app::host::ATOMIC_NEEDS_STATE`].
    AtomicWithOwnSnapshot,
}

impl Declared {
    pub(crate) fn of(application: &impl Application) -> Declared {
        match (application.atomic(), application.state()) {
            (false, _) => Declared::NotAtomic,
            (true, Some(_)) => Declared::Atomic,
            (true, None) => Declared::AtomicWithOwnSnapshot,
        }
    }

    /// The output of a program whose application has this name, without the last newline.
    #[must_use]
    pub fn answer(self, name: &str) -> String {
        match self {
            Declared::NotAtomic => name.to_owned(),
            Declared::Atomic => format!("{name}\n{ATOMIC}"),
            Declared::AtomicWithOwnSnapshot => format!("{name}\n{WITHOUT_STATE}"),
        }
    }

    /// Splits the output of a program into the text before its declaration, and the declaration.
    #[must_use]
    pub fn split(output: &str) -> (&str, Declared) {
        match output.trim_end().rsplit_once('\n') {
            Some((name, ATOMIC)) => (name, Declared::Atomic),
            Some((name, WITHOUT_STATE)) => (name, Declared::AtomicWithOwnSnapshot),
            _ => (output, Declared::NotAtomic),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_read_back_and_a_name_alone_is_not_atomic() {
        for declared in [Declared::NotAtomic, Declared::Atomic, Declared::AtomicWithOwnSnapshot] {
            assert_eq!(Declared::split(&declared.answer("bank")), ("bank", declared));
        }
        assert_eq!(Declared::split("is atomic\n").1, Declared::NotAtomic);
        assert_eq!(Declared::split("bank\nis atomic\n"), ("bank", Declared::Atomic));
    }
}
