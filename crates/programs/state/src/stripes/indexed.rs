//! The container of an index, and the entry that a row has in it.

use std::ops::Bound;
use std::sync::Arc;

use super::{DIFFERS, Stripes};
use crate::index_definition::{Fields, INDEX_KEY_BYTES_MAX, IndexDefinition, IndexError, Reason};
use crate::tree::Tree;

/// An index without its types.
pub(crate) struct Indexed {
    pub(crate) definition: IndexDefinition,
    pub(crate) entries: Arc<Stripes>,
    pub(crate) fields: Fields,
}

/// The entry of a row.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct IndexEntry {
    pub(crate) key: Vec<u8>,
    pub(crate) value: [u8; 2],
}

impl Indexed {
    /// The entry of a row. One on which replicas differ has none.
    pub(crate) fn entry(
        &self,
        row_key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<IndexEntry>, IndexError> {
        let Some(value) = value.filter(|value| *value != DIFFERS) else { return Ok(None) };
        let fields = (self.fields)(row_key, value).map_err(|reason| self.definition.error(reason))?;
        let Some(mut key) = fields else { return Ok(None) };
        if key.len() + row_key.len() > INDEX_KEY_BYTES_MAX {
            return Err(self.definition.error(Reason::TooLong));
        }
        let value = u16::try_from(key.len()).expect("it is within the limit").to_le_bytes();
        key.extend_from_slice(row_key);
        Ok(Some(IndexEntry { key, value }))
    }

    /// Adds the entry of a new row to a tree that no command uses yet.
    pub(crate) fn add(&self, tree: &mut Tree, row_key: &[u8], value: &[u8]) -> Result<(), IndexError> {
        let Some(IndexEntry { key, value }) = self.entry(row_key, Some(value))? else { return Ok(()) };
        if self.definition.is_unique && rows_with(tree, split(&key, &value).0).next().is_some() {
            return Err(self.duplicate());
        }
        tree.set(&key, &value);
        Ok(())
    }

    pub(crate) fn duplicate(&self) -> IndexError {
        self.definition.error(Reason::Duplicate)
    }
}

impl std::fmt::Debug for Indexed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.definition.fmt(f)
    }
}

/// The fields in an entry, and the key of its row.
pub(crate) fn split<'a>(key: &'a [u8], value: &[u8]) -> (&'a [u8], &'a [u8]) {
    let row_key = IndexDefinition::row_key(key, value).expect("the entries of an index were checked");
    key.split_at(key.len() - row_key.len())
}

/// The keys of the rows with these fields.
pub(crate) fn rows_with<'a>(index: &'a Tree, fields: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    index.from(Bound::Included(fields)).map_while(move |(key, _)| key.strip_prefix(fields))
}
