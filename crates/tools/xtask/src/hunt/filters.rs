//! Turns the tests that no bug names into unused functions, for which the compiler generates no code. If a
//! named test were among them, the hunt would fail.

use super::bugs::Bug;

/// The filters of the test program to which a source file belongs.
pub(crate) struct Filters<'a> {
    file: &'a str,
    filters: Vec<&'a str>,
}

impl<'a> Filters<'a> {
    /// `None` if no bug names tests of this file's program.
    pub(crate) fn of(file: &'a str, bugs: &'a [Bug]) -> Option<Filters<'a>> {
        let path = file.strip_prefix("crates/")?.strip_suffix(".rs")?;
        let program = if path.starts_with("tools/sim/tests/") {
            "sim_suite"
        } else {
            path.split_once("/src/")?.0.rsplit('/').next()?
        };
        let filter = |tests: &'a String| tests.strip_prefix(program)?.strip_prefix(' ')?.split(' ').next();
        let filters: Vec<&str> = bugs.iter().flat_map(|bug| &bug.tests).filter_map(filter).collect();
        (!filters.is_empty()).then_some(Filters { file, filters })
    }

    /// The file's text, in which only tests that a filter may match keep their attribute.
    pub(crate) fn apply(&self, text: &str) -> String {
        let lines: Vec<&str> = text.split_inclusive('\n').collect();
        let edited = lines.iter().enumerate().map(|(at, line)| {
            let is_test = ["#[test]", "#[tokio::test"].iter().any(|it| line.trim_start().starts_with(it));
            let signature = || lines[at..].iter().find(|line| line.contains("fn "));
            let is_unused = is_test && signature().is_some_and(|signature| !self.may_match(signature));
            if is_unused { "#[allow(unused)]\n" } else { line }
        });
        edited.collect()
    }

    fn may_match(&self, signature: &str) -> bool {
        let occurs = |part: &str| part == "tests" || self.file.contains(part) || signature.contains(part);
        self.filters.iter().any(|filter| filter.split("::").all(occurs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_stays_if_a_filter_names_it_or_its_module() {
        let text = "#[test]\n#[ignore]\nfn first() {}\n#[tokio::test]\nasync fn second() {}\n";
        let kept = |filter| {
            let edited =
                Filters { file: "crates/replication/node/src/store.rs", filters: vec![filter] }.apply(text);
            ["#[test]", "#[tokio::test]"].map(|attribute| edited.contains(attribute))
        };
        assert_eq!(kept("store::"), [true, true]);
        assert_eq!(kept("fir"), [true, false]);
        assert_eq!(kept("store::tests::second"), [false, true]);
        assert_eq!(kept("links::first"), [false, false]);
    }
}
