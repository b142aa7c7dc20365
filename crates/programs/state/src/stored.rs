//! Containers without their types, as a checkpoint has them.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use smr_crypto::Digest;

use crate::chunk::{Chunk, RestoreError};
use crate::head::{self, TableHead};
use crate::index_definition::is_index;
use crate::stripes::{STRIPES_MAX, Stripes};
use crate::tree::Tree;

/// Clones share the pages.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Stored {
    /// The tree of each stripe, by the name of the container.
    pub(super) tables: BTreeMap<Arc<str>, Vec<Tree>>,
    /// The migrations that have run, oldest first.
    pub record: Vec<String>,
}

#[doc(hidden)]
impl Stored {
    /// Reads the chunks of a state, whatever the types of its entries are.
    pub fn read(chunks: &[Chunk]) -> Result<Stored, RestoreError> {
        Stored::read_as(chunks, &BTreeMap::new())
    }

    /// Reads the chunks of a later state. It does not check the pages again that this one has too.
    pub fn read_later(&self, chunks: &[Chunk]) -> Result<Stored, RestoreError> {
        let mut known = BTreeMap::new();
        for TableHead { name, blocks } in head::read_head(chunks)?.tables {
            let table = untyped(&name, blocks.len())?;
            if self.trees(&name).len() == blocks.len() {
                table.replace(self.trees(&name).to_vec());
            }
            known.insert(name, table);
        }
        Stored::read_as(chunks, &known)
    }

    /// Also checks that the entries of the `declared` containers are of their types.
    pub(super) fn read_as(
        chunks: &[Chunk],
        declared: &BTreeMap<String, Arc<Stripes>>,
    ) -> Result<Stored, RestoreError> {
        let (heads, pages) = head::read(chunks)?;
        if !heads.is_sorted_by(|one, next| one.name < next.name) {
            return Err(RestoreError::new("its tables do not ascend"));
        }
        let (mut rest, mut tables) = (pages, BTreeMap::new());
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
        Ok(Stored { tables, record: head::read_head(chunks)?.record })
    }

    /// The chunks of a checkpoint. It hashes and reads nothing.
    pub fn chunks(&self) -> Vec<Chunk> {
        let blocks = self.tables.values().flatten().flat_map(Tree::shared_blocks);
        head(self).into_iter().chain(blocks.flat_map(Chunk::all_in)).collect()
    }

    /// The digest of all rows, whichever pages they are in.
    pub fn digest_of_rows(&self) -> Digest {
        let rows = self.tables.iter().filter(|(name, _)| !is_index(name)).flat_map(|(name, trees)| {
            trees.iter().flat_map(|tree| tree.from(Bound::Unbounded)).map(move |row| (&**name, row))
        });
        rows.fold(Digest::default(), |all, (name, row)| {
            Digest::of_bulk(b"SMRCLOUD-ROWS-OF-STATE-1", &smr_wire::encode(&(all, name, row.pair())))
        })
    }

    /// Spares a restore into equal containers its checks. Only commands may have written since the last
    /// restore: a migration leaves entries of any type.
    pub fn stamp_pages(&self) {
        for tree in self.tables.values().flatten() {
            tree.stamp.into_iter().for_each(|stamp| tree.stamp_pages(stamp));
        }
    }

    /// The journal of each changed stripe, with its container. The keys in a journal determine its stripe.
    pub fn journals(&self) -> Vec<(&str, Digest)> {
        let trees =
            self.tables.iter().flat_map(|(name, trees)| trees.iter().map(move |tree| (&**name, tree)));
        trees.filter_map(|(name, tree)| Some((name, tree.journal.digest()?))).collect()
    }

    /// The stripes of a container. An empty one may have none.
    pub(super) fn trees(&self, container: &str) -> &[Tree] {
        self.tables.get(container).map_or(&[], Vec::as_slice)
    }

    pub(super) fn has_entries(&self, container: &str) -> bool {
        self.tables.get(container).is_some_and(|trees| has_entries(trees))
    }
}

pub(super) fn head(Stored { tables, record }: &Stored) -> Vec<Chunk> {
    let heads = tables.iter().map(|(name, trees)| TableHead {
        name: name.to_string(),
        blocks: trees.iter().map(Tree::blocks).collect(),
    });
    let heads: Vec<TableHead> = heads.collect();
    let mut bytes = smr_wire::encode(&heads);
    if !record.is_empty() {
        smr_wire::encode_onto(&mut bytes, &record);
    }
    Chunk::before_others(&bytes)
}

pub(super) fn has_entries(trees: &[Tree]) -> bool {
    trees.iter().any(|tree| tree.load().entries > 0)
}

/// An empty container that takes any entries.
pub(super) fn untyped(name: &str, stripes: usize) -> Result<Arc<Stripes>, RestoreError> {
    let count = u32::try_from(stripes).ok().filter(|count| (1..=STRIPES_MAX).contains(count));
    let count = count.ok_or_else(|| RestoreError::new(format!("table {name}: {stripes} stripes")))?;
    let mut table = Stripes::new(name, count, |_, _| true);
    table.is_declared = false;
    Ok(Arc::new(table))
}
