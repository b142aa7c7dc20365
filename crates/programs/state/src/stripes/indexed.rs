//! The container of an index, and the entry that a row has in it.

use std::ops::Bound;
use std::sync::Arc;

use super::{DIFFERS, Stripes};
use crate::index_definition::{
    Encoded, Fields, HAS_NULL, INDEX_KEY_BYTES_MAX, IndexDefinition, IndexError, Reason,
};
use crate::tree::Tree;

/// An index without its types.
pub(crate) struct Indexed {
    pub(crate) definition: IndexDefinition,
    /// What the checksum of a cursor covers. A cursor outlasts a change of defaults.
    pub(crate) cursor_name: String,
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
        let Some(Encoded { bytes: mut key, has_null }) = fields else { return Ok(None) };
        // A state may have longer rows with a null, from a time when no index had these.
        let bytes_max = if has_null { usize::from(HAS_NULL - 1) } else { INDEX_KEY_BYTES_MAX };
        if key.len() + row_key.len() > bytes_max {
            return Err(self.definition.error(Reason::TooLong));
        }
        let length = u16::try_from(key.len()).expect("it is within the limit");
        let value = (if has_null { length | HAS_NULL } else { length }).to_le_bytes();
        key.extend_from_slice(row_key);
        Ok(Some(IndexEntry { key, value }))
    }

    /// Adds the entry of a new row to a tree that no command uses yet.
    pub(crate) fn add(&self, tree: &mut Tree, row_key: &[u8], value: &[u8]) -> Result<(), IndexError> {
        let Some(IndexEntry { key, value }) = self.entry(row_key, Some(value))? else { return Ok(()) };
        let is_taken = |fields| rows_with(tree, fields).next().is_some();
        if self.definition.is_unique && exclusive_fields(&key, &value).is_some_and(is_taken) {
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

/// The fields in an entry, unless one is null. As in SQL, only those can be duplicates.
pub(crate) fn exclusive_fields<'a>(key: &'a [u8], value: &[u8]) -> Option<&'a [u8]> {
    let has_null = value.first_chunk().is_some_and(|length| u16::from_le_bytes(*length) & HAS_NULL != 0);
    (!has_null).then(|| split(key, value).0)
}

/// The keys of the rows with these fields.
pub(crate) fn rows_with(index: &Tree, fields: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    index.from(Bound::Included(fields)).map_while(move |row| row.key().strip_prefix(fields).map(Vec::from))
}
