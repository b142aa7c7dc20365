//! The files of bbolt, in which etcd keeps its data. Numbers are little-endian.
//!
//! ```text
//!   file      meta page, meta page, nodes ..., and in a snapshot the SHA-256 of all that
//!   node      page: u64, kind: u16, elements: u16, further pages: u32, the elements, their keys and values
//!   element   of a branch: offset: u32, key bytes: u32, child: u64
//!             of a leaf:   flags: u32, offset: u32, key bytes: u32, value bytes: u32
//! ```
//!
//! A bucket is a B+ tree. The meta pages name a root bucket, whose values name the root nodes of the others.

mod format;
pub(crate) mod reader;
#[cfg(test)]
mod tests;
pub(crate) mod writer;
