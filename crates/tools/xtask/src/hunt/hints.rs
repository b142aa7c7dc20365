//! The run that last showed each bug. A search tries it first, so a stale hint costs only time.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::Trouble;
use super::search::Search;

/// The file of the hints.
pub(crate) const HINTS: &str = "bugs/hints.txt";

const HEAD: &str = "# The run that shows each bug. `RECORD=1 cargo xtask hunt` writes this file.\n";

/// Numbers of runs, by the name of their search.
#[derive(PartialEq, Eq, Debug, Default)]
pub(crate) struct Hints(BTreeMap<String, u64>);

impl Hints {
    pub(crate) fn read(root: &Path) -> Result<Hints, Trouble> {
        let path = root.join(HINTS);
        Hints::parse(&fs::read_to_string(&path).map_err(|error| Trouble::File { path, error })?)
    }

    pub(crate) fn write(&self, root: &Path) -> Result<(), Trouble> {
        let path = root.join(HINTS);
        fs::write(&path, self.text()).map_err(|error| Trouble::File { path, error })
    }

    /// The run that `search` tries first.
    pub(crate) fn of(&self, search: &Search<'_>) -> u64 {
        self.0.get(&search.to_string()).copied().unwrap_or(1)
    }

    fn parse(text: &str) -> Result<Hints, Trouble> {
        let hint = |line: &str| {
            let hint = line.rsplit_once(": ").and_then(|(name, run)| Some((name.into(), run.parse().ok()?)));
            hint.ok_or_else(|| Trouble::Hint(line.into()))
        };
        text.lines().filter(|line| !line.starts_with('#')).map(hint).collect::<Result<_, _>>().map(Hints)
    }

    fn text(&self) -> String {
        HEAD.to_owned() + &self.0.iter().map(|(name, run)| format!("{name}: {run}\n")).collect::<String>()
    }
}

impl<'a> FromIterator<(Search<'a>, u64)> for Hints {
    /// Omits the first run, which needs no hint.
    fn from_iter<I: IntoIterator<Item = (Search<'a>, u64)>>(runs: I) -> Hints {
        let later = runs.into_iter().filter(|(_, run)| *run > 1);
        Hints(later.map(|(search, run)| (search.to_string(), run)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_recorded_hints_read_back_and_a_line_without_a_run_is_refused() {
        let hints = Hints::read(&crate::root()).unwrap();
        assert_eq!(Hints::parse(&hints.text()).unwrap(), hints);
        assert_eq!(Hints::parse("# a\nx, runs pbft: 7\n").unwrap().0, [("x, runs pbft".into(), 7)].into());
        assert!(matches!(Hints::parse("x, runs pbft\n"), Err(Trouble::Hint(_))));
    }
}
