//! The first chunks of a state, which list its tables and migrations.

use borsh::{BorshDeserialize, BorshSerialize};

use crate::chunk::{Chunk, RestoreError};

/// The description of a table in a checkpoint.
#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct TableHead {
    pub(super) name: String,
    /// For each stripe, the number of pages of each block.
    pub(super) blocks: Vec<Vec<u32>>,
}

/// The first chunks of a state.
pub(super) struct Head {
    pub(super) tables: Vec<TableHead>,
    /// The migrations that have run. An empty list takes no bytes.
    pub(super) record: Vec<String>,
    /// Number of its chunks.
    chunks: usize,
}

pub(super) fn read_head(chunks: &[Chunk]) -> Result<Head, RestoreError> {
    let wrong = || RestoreError::new("it does not begin with what tables there are");
    let (head, pages) = Chunk::split_others(chunks).ok_or_else(wrong)?;
    let read = || {
        let mut rest = &head[..];
        let tables = Vec::deserialize(&mut rest)?;
        let record = if rest.is_empty() { Vec::new() } else { borsh::from_slice(rest)? };
        Ok(Head { tables, record, chunks: chunks.len() - pages.len() })
    };
    read().map_err(|error: std::io::Error| RestoreError::new(error.to_string()))
}

/// The descriptions of the tables, and the pages of all tables.
pub(super) fn read(chunks: &[Chunk]) -> Result<(Vec<TableHead>, &[Chunk]), RestoreError> {
    let head = read_head(chunks)?;
    Ok((head.tables, &chunks[head.chunks..]))
}
