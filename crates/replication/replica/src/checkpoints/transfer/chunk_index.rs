//! Finds a chunk in local sections by its digest, with eight bytes of memory for each.

use smr_crypto::Digest;
use smr_state::{Chunk, Section};

use crate::state::snapshot::{SECTIONS_MAX, at_place, place};

#[derive(Clone, Debug)]
pub(super) struct ChunkIndex {
    sections: Vec<Section>,
    /// The beginning of each digest with its [`place`], in ascending order.
    places: Vec<(u32, u32)>,
}

impl ChunkIndex {
    /// It reads the list of each section.
    pub(super) fn new(sections: Vec<Section>) -> ChunkIndex {
        let mut places = Vec::with_capacity(sections.iter().map(Section::count).sum());
        for (number, section) in (0..SECTIONS_MAX).zip(&sections) {
            let chunks = section.chunks().into_iter().enumerate();
            places.extend(chunks.map(|(index, chunk)| (beginning(&chunk.digest()), place(number, index))));
        }
        places.sort_unstable();
        ChunkIndex { sections, places }
    }

    pub(super) fn get(&self, digest: &Digest) -> Option<Chunk> {
        let wanted = beginning(digest);
        let from = &self.places[self.places.partition_point(|(beginning, _)| *beginning < wanted)..];
        let places = from.iter().take_while(|(beginning, _)| *beginning == wanted).map(|it| at_place(it.1));
        places.filter_map(|(section, at)| self.sections[section].chunk(at)).find(|it| it.digest() == *digest)
    }
}

fn beginning(digest: &Digest) -> u32 {
    u32::from_le_bytes(*digest.0.first_chunk().expect("4 of 32 bytes"))
}
