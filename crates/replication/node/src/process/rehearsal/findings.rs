//! Facts about a program that can take a state, and their lines on standard output.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{Write, stdout};

use serde::{Deserialize, Serialize};
use smr_state::{Chunk, PageReader, Section, State, is_differing, is_index, is_of_import};
use smr_text::untrusted::one_line;

const MIGRATES: &str = "smrcloud: migrates";

/// The name of a container follows.
const UNDECLARED: &str = "smrcloud: undeclared ";

/// The name of a container follows.
const ADDED: &str = "smrcloud: added ";

/// A container and a field follow, as a list in JSON.
const ABSENT: &str = "smrcloud: absent ";

/// A description of rows follows.
const LOST: &str = "smrcloud: lost ";

/// Most findings of each kind that are read from the output of a program.
const FINDINGS_MAX: usize = 4096;

/// Longer lines are no findings.
const LINE_BYTES_MAX: usize = 4096;

/// How a program differs from the state that it has tried.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Findings {
    /// Whether it has a migration that the state has not recorded.
    pub migrates: bool,
    /// The containers that have entries after its migrations, and that it does not declare.
    pub undeclared: BTreeSet<String>,
    /// The containers that it adds to the state, and that are empty after its migrations.
    pub added: BTreeSet<String>,
    /// The containers and fields that its types have, and that a stored row lacks.
    pub absent_fields: BTreeSet<(String, String)>,
    /// For each container, the rows that its migrations cannot bring back after their reversal.
    pub lost_rows: BTreeSet<String>,
}

impl Findings {
    /// Examines a `state` that a host has just restored from these `chunks` of its application. `stored` has
    /// the [`containers`] of the service, before any reversal.
    pub(super) fn of(state: &State, chunks: &[Chunk], stored: &BTreeSet<String>) -> Findings {
        // Only a host runs migrations, so the state alone refuses chunks that need one. It stays as it is
        // in both cases.
        let migrates = state.restore(chunks).is_err();
        let migrated = chunks_of(state).unwrap_or_default();
        let (mut undeclared, mut added) = (filled(&migrated).unwrap_or_default(), containers(&migrated));
        added.retain(|name| state.declares(name) && !stored.contains(name) && !undeclared.contains(name));
        undeclared.retain(|name| !state.declares(name) && !is_of_import(name));
        Findings { migrates, undeclared, added, ..Findings::default() }
    }

    /// Writes their lines to standard output, after whatever the application has left there.
    pub fn print(&self) {
        let _ = write!(stdout(), "\n{self}");
    }

    /// Adds the finding in a line of a program's output, if there is one.
    pub fn read(&mut self, line: &str) {
        self.migrates |= line == MIGRATES;
        let after = |prefix| line.strip_prefix(prefix).filter(|_| line.len() <= LINE_BYTES_MAX);
        add(&mut self.undeclared, after(UNDECLARED).map(str::to_owned));
        add(&mut self.added, after(ADDED).map(str::to_owned));
        add(&mut self.absent_fields, after(ABSENT).and_then(|json| serde_json::from_str(json).ok()));
        add(&mut self.lost_rows, after(LOST).map(str::to_owned));
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.migrates {
            writeln!(f, "{MIGRATES}")?;
        }
        for (prefix, all) in [(UNDECLARED, &self.undeclared), (ADDED, &self.added), (LOST, &self.lost_rows)] {
            all.iter().try_for_each(|text| writeln!(f, "{prefix}{}", one_line(text)))?;
        }
        self.absent_fields.iter().try_for_each(|field| writeln!(f, "{ABSENT}{}", serde_json::json!(field)))
    }
}

fn add<T: Ord>(all: &mut BTreeSet<T>, finding: Option<T>) {
    if all.len() < FINDINGS_MAX {
        all.extend(finding);
    }
}

pub(super) fn chunks_of(state: &State) -> Result<Vec<Chunk>, String> {
    Ok(Section::flat(&state.cut().sections().map_err(|error| error.to_string())?))
}

/// The containers in the chunks of an application, also the empty ones.
pub(super) fn containers(chunks: &[Chunk]) -> BTreeSet<String> {
    let Some((reader, _)) = PageReader::begin(chunks) else { return BTreeSet::new() };
    reader.containers().filter(|name| !is_index(name) && !is_of_import(name)).map(str::to_owned).collect()
}

/// The containers with readable entries, declared or not.
fn filled(chunks: &[Chunk]) -> Option<BTreeSet<String>> {
    let ((mut reader, pages), mut filled) = (PageReader::begin(chunks)?, BTreeSet::new());
    for page in pages {
        let (name, page) = reader.read(page)?;
        filled.extend(page.entries().find(|(_, value)| !is_differing(value)).map(|_| name.to_owned()));
    }
    Some(filled)
}
