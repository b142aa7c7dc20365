//! Facts about a program that can take a state, and their lines on standard output.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use smr_app::state::{Chunk, PageReader, Section, State, is_differing};
use smr_text::untrusted::one_line;

const MIGRATES: &str = "smrcloud: migrates";

/// The name of a container follows.
const UNDECLARED: &str = "smrcloud: undeclared ";

/// Most containers that are read from the output of a program.
const UNDECLARED_MAX: usize = 64;

/// How a program differs from the state that it has tried. A program of an earlier release reports nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Findings {
    /// Whether it has a migration that the state has not recorded.
    pub migrates: bool,
    /// The containers that have entries after its migrations, and that it does not declare.
    pub undeclared: BTreeSet<String>,
}

impl Findings {
    /// Examines a `state` that a host has just restored from these `chunks` of its application.
    pub(super) fn of(state: &State, chunks: &[Chunk]) -> Findings {
        // Only a host runs migrations, so the state alone refuses chunks that need one. It stays as it is
        // in both cases.
        let migrates = state.restore(chunks).is_err();
        let mut undeclared = filled(state).unwrap_or_default();
        undeclared.retain(|name| !state.declares(name) && !smr_app::state::is_of_import(name));
        Findings { migrates, undeclared }
    }

    /// Adds the finding in a line of a program's output, if there is one.
    pub fn read(&mut self, line: &str) {
        self.migrates |= line == MIGRATES;
        if self.undeclared.len() < UNDECLARED_MAX {
            self.undeclared.extend(line.strip_prefix(UNDECLARED).map(str::to_owned));
        }
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.migrates {
            writeln!(f, "{MIGRATES}")?;
        }
        self.undeclared.iter().try_for_each(|name| writeln!(f, "{UNDECLARED}{}", one_line(name)))
    }
}

/// The containers with readable entries, declared or not.
fn filled(state: &State) -> Option<BTreeSet<String>> {
    let chunks = Section::flat(&state.cut().sections().ok()?);
    let ((mut reader, pages), mut filled) = (PageReader::begin(&chunks)?, BTreeSet::new());
    for page in pages {
        let (name, mut entries) = reader.read(page)?;
        filled.extend(entries.find(|(_, value)| !is_differing(value)).map(|_| name.to_owned()));
    }
    Some(filled)
}
