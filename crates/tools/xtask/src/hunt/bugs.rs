//! Reads the known bugs of `bugs/`, and inserts them into the sources.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde::Deserialize;

use super::Trouble;

/// A known bug.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bug {
    pub(crate) name: String,
    /// The mistake in a sentence.
    pub(crate) what: String,
    /// The paper or project with this mistake, or a source that explains it.
    pub(crate) source: String,
    /// Runs of `bugs/runs.rs` that find it, each by its arguments.
    #[serde(default)]
    pub(crate) runs: Vec<String>,
    /// Tests that fail with it: a program and a part of their names.
    #[serde(default)]
    pub(crate) tests: Vec<String>,
    /// Life drills that fail with it, each by the arguments of `drill/run`.
    #[serde(default)]
    pub(crate) drills: Vec<String>,
    #[serde(rename = "edit")]
    edits: Vec<Edit>,
}

/// A change of the sources that belongs to the bug.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Edit {
    file: String,
    /// Occurs exactly once in the file.
    find: String,
    /// Contains [`SWITCH`].
    replace: String,
}

/// In an edit, stands for the condition that its bug is switched on.
const SWITCH: &str = "BUG";

/// The code of that condition.
const IS_ON: &str = r#"
fn known_bug(name: &str) -> bool {
    static ON: std::sync::LazyLock<Option<String>> =
        std::sync::LazyLock::new(|| std::env::var("KNOWN_BUG").ok());
    ON.as_deref() == Some(name)
}
"#;

/// An edit that does not fit.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Misfit {
    #[error("{bug}: {file} has {count} times, not once: {find}")]
    Count { bug: String, file: String, count: usize, find: String },
    #[error("{bug}: an edit of {file} overlaps with one of {other}")]
    Overlap { bug: String, file: String, other: String },
    #[error("{bug}: an edit of {file} has no BUG in it")]
    NoSwitch { bug: String, file: String },
}

impl Bug {
    /// All known bugs.
    pub(crate) fn all(root: &Path) -> Result<Vec<Bug>, Trouble> {
        #[derive(Deserialize)]
        struct Book {
            bug: Vec<Bug>,
        }
        let folder = root.join("bugs");
        let files = fs::read_dir(&folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let files = files.map_err(|error| Trouble::File { path: folder, error })?;
        let files: BTreeSet<_> = files.into_iter().map(|file| file.path()).collect();
        let mut bugs = Vec::new();
        for path in files.into_iter().filter(|path| path.extension().is_some_and(|e| e == "toml")) {
            let text = fs::read_to_string(&path);
            let text = text.map_err(|error| Trouble::File { path: path.clone(), error })?;
            let book: Book = toml::from_str(&text).map_err(|error| Trouble::Toml { path, error })?;
            bugs.extend(book.bug);
        }
        Ok(bugs)
    }

    /// The files that the edits of these bugs change.
    pub(crate) fn files(bugs: &[Bug]) -> BTreeSet<&str> {
        bugs.iter().flat_map(|bug| &bug.edits).map(|edit| edit.file.as_str()).collect()
    }
}

/// The text of `file` with all of these bugs, each behind its switch.
pub(crate) fn with_bugs(text: &str, file: &str, bugs: &[Bug]) -> Result<String, Misfit> {
    let edits = bugs.iter().flat_map(|bug| bug.edits.iter().map(move |edit| (bug, edit)));
    let mut places = Vec::new();
    for (bug, edit) in edits.filter(|(_, edit)| edit.file == file) {
        let (name, file, find) = (bug.name.clone(), file.to_owned(), edit.find.clone());
        if !edit.replace.contains(SWITCH) {
            return Err(Misfit::NoSwitch { bug: name, file });
        }
        let found: Vec<usize> = text.match_indices(&find).map(|(at, _)| at).collect();
        let [at] = found[..] else {
            return Err(Misfit::Count { bug: name, file, count: found.len(), find });
        };
        places.push((at, bug, edit));
    }
    places.sort_by_key(|(at, ..)| *at);
    let (mut edited, mut done, mut last) = (String::new(), 0, "");
    for (at, bug, edit) in places {
        if at < done {
            return Err(Misfit::Overlap { bug: bug.name.clone(), file: file.into(), other: last.into() });
        }
        edited.push_str(&text[done..at]);
        edited.push_str(&edit.replace.replace(SWITCH, &format!("known_bug({:?})", bug.name)));
        (done, last) = (at + edit.find.len(), bug.name.as_str());
    }
    Ok(edited + &text[done..] + IS_ON)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_known_bug_fits_the_sources_and_says_how_it_is_found() {
        let root = crate::root();
        let bugs = Bug::all(&root).unwrap();
        for file in Bug::files(&bugs) {
            let text = fs::read_to_string(root.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
            with_bugs(&text, file, &bugs).unwrap_or_else(|misfit| panic!("{misfit}"));
        }
        let names: BTreeSet<&str> = bugs.iter().map(|bug| bug.name.as_str()).collect();
        assert_eq!(names.len(), bugs.len(), "two bugs have one name");
        for Bug { name, what, source, runs, tests, drills, edits } in &bugs {
            assert!(!what.is_empty() && !source.is_empty() && !edits.is_empty(), "{name} says too little");
            assert!(runs.len() + tests.len() + drills.len() > 0, "nothing looks for {name}");
        }
        assert!(bugs.len() > 50, "only {} bugs are known", bugs.len());
    }

    fn bug(name: &str, find: &str, replace: &str) -> Bug {
        let edit = Edit { file: "a.rs".into(), find: find.into(), replace: replace.into() };
        let (name, what, source) = (name.into(), String::new(), String::new());
        Bug { name, what, source, runs: Vec::new(), tests: Vec::new(), drills: Vec::new(), edits: vec![edit] }
    }

    #[test]
    fn a_bug_stands_behind_its_switch_and_changes_nothing_else() {
        let bugs = [bug("late", "c", "BUG"), bug("early", "a b", "a || BUG")];
        let edited = with_bugs("a b c d", "a.rs", &bugs).unwrap();
        assert_eq!(edited.strip_suffix(IS_ON), Some(r#"a || known_bug("early") known_bug("late") d"#));
    }

    #[test]
    fn an_edit_that_does_not_fit_is_refused() {
        let misfit = |bugs: &[Bug]| with_bugs("a b b", "a.rs", bugs).unwrap_err().to_string();
        assert_eq!(misfit(&[bug("x", "b", "BUG")]), "x: a.rs has 2 times, not once: b");
        assert_eq!(misfit(&[bug("x", "c", "BUG")]), "x: a.rs has 0 times, not once: c");
        assert_eq!(misfit(&[bug("x", "a", "c")]), "x: an edit of a.rs has no BUG in it");
        let two = [bug("x", "a b", "BUG"), bug("y", "b b", "BUG")];
        assert_eq!(misfit(&two), "y: an edit of a.rs overlaps with one of x");
    }
}
