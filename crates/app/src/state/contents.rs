//! The entries in a checkpoint, for the test kits. Pages depend on the order of writes, so states with equal
//! entries may have different chunks.

use std::collections::BTreeMap;

use super::{Chunk, cut};

/// Encoded values, by the name of their container and their encoded key.
#[doc(hidden)]
pub type Contents = BTreeMap<(String, Vec<u8>), Vec<u8>>;

/// The entries in the chunks of a [`super::State`]. `None` for other chunks, such as an own snapshot.
#[doc(hidden)]
#[must_use]
pub fn contents(chunks: &[Chunk]) -> Option<Contents> {
    let (heads, pages) = cut::read(chunks).ok()?;
    let (mut pages, mut contents) = (pages.iter(), Contents::new());
    for head in heads {
        for _ in head.blocks.iter().flatten().flat_map(|count| 0..*count) {
            let page = pages.next().filter(|page| page.is_well_formed())?;
            let entries = (0..page.count()).map(|index| page.entry(index));
            contents.extend(entries.map(|(key, value)| ((head.name.clone(), key.to_vec()), value.to_vec())));
        }
    }
    pages.next().is_none().then_some(contents)
}
