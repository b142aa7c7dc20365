//! The list of a block's pages in a file. It has all that is known of an evicted page.

use std::{fmt, io};

use smr_crypto::Digest;

use crate::cache::Home;
use crate::load::Load;

/// A list on disk. It keeps the files of its pages open.
pub trait PageList: fmt::Debug + Send + Sync {
    /// Reads the list, and verifies its checksum.
    ///
    /// # Errors
    /// It cannot be read, or is damaged.
    fn read(&self) -> io::Result<Vec<Listed>>;

    /// As [`PageFile::abandon`](crate::cache::PageFile::abandon).
    fn abandon(&self, error: &io::Error) -> !;
}

/// A page on disk.
#[derive(Clone, Debug)]
pub struct Listed {
    /// Of its bytes.
    pub digest: Digest,
    /// The number of its bytes.
    pub len: u32,
    /// Empty for a chunk that is no page.
    pub first_key: Box<[u8]>,
    /// Zero for such a chunk.
    pub load: Load,
    /// Its place.
    pub home: Home,
}

/// What stays in memory of a block whose list is on disk.
#[derive(Clone, Debug)]
pub struct Summary {
    /// That of its section.
    pub digest: Digest,
    /// The number of its pages.
    pub count: usize,
    /// Of all pages.
    pub bytes: u64,
    /// Of the first page.
    pub first_key: Box<[u8]>,
    /// Of all pages.
    pub load: Load,
}
