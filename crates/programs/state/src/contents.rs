//! The entries in a checkpoint, without their types. Pages depend on the order of writes, so states with
//! equal entries may have different chunks.

use std::collections::BTreeMap;

use crate::outline::CheckedPage;
use crate::stripes::DIFFERS;
use crate::{Chunk, head, is_index, stream_entry};

/// Encoded values, by the name of their container and their encoded key.
pub type Contents = BTreeMap<(String, Vec<u8>), Vec<u8>>;

/// The entries in the chunks of a [`super::State`], without indexes. `None` for other chunks, such as an own
/// snapshot.
#[must_use]
pub fn contents(chunks: &[Chunk]) -> Option<Contents> {
    let ((mut reader, pages), mut contents) = (PageReader::begin(chunks)?, Contents::new());
    for page in pages {
        let (name, page) = reader.read(page)?;
        if is_index(name) {
            continue;
        }
        // Equal events have other digests in other slots.
        let plain = |(key, value): Pair<'_>| {
            let shown = stream_entry(key, value).map(|(key, value)| (key.into_bytes(), value));
            shown.unwrap_or_else(|| (key.to_vec(), value.to_vec()))
        };
        contents.extend(page.entries().map(plain).map(|(key, value)| ((name.to_owned(), key), value)));
    }
    reader.is_complete().then_some(contents)
}

/// Whether `value` marks an entry on which the replicas differed.
#[must_use]
pub fn is_differing(value: &[u8]) -> bool {
    value == DIFFERS
}

/// An encoded key and its value.
type Pair<'a> = (&'a [u8], &'a [u8]);

/// Reads the pages of a [`super::State`] one by one, so that the caller need not keep them.
#[derive(Debug)]
pub struct PageReader {
    /// The name of each container, and the number of its pages that are left.
    containers: Vec<(String, u64)>,
    /// The containers before this index have none left.
    at: usize,
}

impl PageReader {
    /// Reads the list of containers, and returns the pages after it. `None` if `chunks` do not begin with a
    /// whole list.
    #[must_use]
    pub fn begin(chunks: &[Chunk]) -> Option<(PageReader, &[Chunk])> {
        let (heads, pages) = head::read(chunks).ok()?;
        let counted = |head: head::TableHead| {
            (head.name, head.blocks.iter().flatten().copied().map(u64::from).sum::<u64>())
        };
        let reader = PageReader { containers: heads.into_iter().map(counted).collect(), at: 0 };
        Some((reader, pages))
    }

    /// The names of all containers, also of empty ones.
    pub fn containers(&self) -> impl Iterator<Item = &str> {
        self.containers.iter().map(|(name, _)| name.as_str())
    }

    /// The next page, with its container. `None` if `chunk` is no such page.
    pub fn read(&mut self, chunk: &Chunk) -> Option<(&str, CheckedPage)> {
        let page = CheckedPage::new(chunk)?;
        self.at += self.containers[self.at..].iter().position(|(_, left)| *left > 0)?;
        let (name, left) = &mut self.containers[self.at];
        *left -= 1;
        Some((name.as_str(), page))
    }

    /// Whether it has read all pages.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.containers.iter().all(|(_, left)| *left == 0)
    }
}
