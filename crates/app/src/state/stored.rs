//! Containers without their types, as a checkpoint has them.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use smr_crypto::Digest;

use super::chunk::{Chunk, RestoreError};
use super::cut::{self, Cut, TableHead};
use super::section::Section;
use super::stripes::{STRIPES_MAX, Stripes};
use super::tree::Tree;

/// Clones share the pages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stored {
    /// The tree of each stripe, by the name of the container.
    pub(super) tables: BTreeMap<Arc<str>, Vec<Tree>>,
    /// The migrations that have run, oldest first.
    pub(crate) record: Vec<String>,
}

impl Stored {
    /// Reads the chunks of a state, whatever the types of its entries are.
    pub(crate) fn read(chunks: &[Chunk]) -> Result<Stored, RestoreError> {
        Stored::read_as(chunks, &BTreeMap::new())
    }

    /// Also checks that the entries of the `declared` containers are of their types.
    pub(super) fn read_as(
        chunks: &[Chunk],
        declared: &BTreeMap<String, Arc<Stripes>>,
    ) -> Result<Stored, RestoreError> {
        let (heads, pages) = cut::read(chunks)?;
        if !heads.is_sorted_by(|one, next| one.name < next.name) {
            return Err(RestoreError::new("its tables do not ascend"));
        }
        let (mut rest, mut tables) = (pages.as_slice(), BTreeMap::new());
        for TableHead { name, blocks } in &heads {
            let table = match declared.get(name) {
                Some(table) => Arc::clone(table),
                None => untyped(name, blocks.len())?,
            };
            let count = blocks.iter().flatten().map(|count| *count as usize).sum();
            let (own, after) =
                rest.split_at_checked(count).ok_or_else(|| RestoreError::new("a chunk is missing"))?;
            tables.insert(Arc::clone(&table.name), table.check(own, blocks)?);
            rest = after;
        }
        if !rest.is_empty() {
            return Err(RestoreError::new("it has too many chunks"));
        }
        Ok(Stored { tables, record: cut::read_head(chunks)?.record })
    }

    /// The chunks of a checkpoint. It hashes nothing.
    pub(crate) fn chunks(&self) -> Vec<Chunk> {
        let blocks = self.tables.values().flatten().flat_map(Tree::shared_blocks);
        let pages = blocks.flat_map(|block| block.pages()).map(Chunk::of_page);
        cut::head(self).into_iter().chain(pages).collect()
    }

    /// The digest of all pages. Blocks keep their parts of it for the next call or checkpoint.
    pub(crate) fn digest(&self) -> Result<Digest, String> {
        let sections = Cut::of_tables(self.clone(), 0).sections().map_err(|damaged| damaged.to_string())?;
        Ok(Digest::of_value("SMRCLOUD-SWAPPED-V1", &Vec::from_iter(sections.iter().map(Section::digest))))
    }

    /// The digest of all entries, whichever pages they are in.
    pub(crate) fn digest_of_rows(&self) -> Digest {
        let rows = self.tables.iter().flat_map(|(name, trees)| {
            trees.iter().flat_map(|tree| tree.from(Bound::Unbounded)).map(move |row| (&**name, row))
        });
        rows.fold(Digest::default(), |all, row| {
            Digest::of_bulk(b"SMRCLOUD-ROWS-OF-STATE-1", &smr_wire::encode(&(all, row)))
        })
    }

    /// Spares a restore into equal containers its checks. Only commands may have written since the last
    /// restore: a migration leaves entries of any type.
    pub(crate) fn stamp_pages(&self) {
        for tree in self.tables.values().flatten() {
            tree.stamp.into_iter().for_each(|stamp| tree.stamp_pages(stamp));
        }
    }

    /// The journal of each changed stripe, with its container. The keys in a journal determine its stripe.
    pub(crate) fn journals(&self) -> Vec<(&str, Digest)> {
        let trees =
            self.tables.iter().flat_map(|(name, trees)| trees.iter().map(move |tree| (&**name, tree)));
        trees.filter_map(|(name, tree)| Some((name, tree.journal.digest()?))).collect()
    }

    pub(super) fn has_entries(&self, container: &str) -> bool {
        self.tables.get(container).is_some_and(|trees| has_entries(trees))
    }
}

pub(super) fn has_entries(trees: &[Tree]) -> bool {
    trees.iter().any(|tree| tree.load().entries > 0)
}

/// An empty container that takes any entries.
pub(super) fn untyped(name: &str, stripes: usize) -> Result<Arc<Stripes>, RestoreError> {
    let count = u32::try_from(stripes).ok().filter(|count| (1..=STRIPES_MAX).contains(count));
    let count = count.ok_or_else(|| RestoreError::new(format!("table {name}: {stripes} stripes")))?;
    Ok(Arc::new(Stripes::new(name, count, |_, _| true)))
}

/// Most bytes of a key or a command in an error.
const SHOWN_BYTES_MAX: usize = 80;

/// A key or a command as an error shows it, in backticks.
pub(crate) fn shown(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    let text = str::from_utf8(start).ok().filter(|text| !text.contains(char::is_control));
    let text = text.map_or_else(|| start.escape_ascii().to_string(), str::to_owned);
    format!("`{text}{}`", if rest.is_empty() { "" } else { "..." })
}

/// An entry as an error names it. The only entry of a cell has the empty key.
#[doc(hidden)]
#[must_use]
pub fn entry_name(container: &str, key: &[u8]) -> String {
    if key.is_empty() { format!("`{container}`") } else { format!("key {} of `{container}`", shown(key)) }
}
