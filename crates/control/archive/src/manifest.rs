//! A manifest says where the chunks of a state or a program are.
//!
//! It names runs of neighbouring chunks, and not their digests. Those would be 2 % of a state, in every base.

use std::collections::BTreeMap;
use std::ops::Range;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;

use crate::names::Pack;

#[derive(Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Manifest {
    pub(crate) header: Vec<u8>,
    /// The programs that stay for as long as this manifest does.
    pub(crate) programs: Vec<Digest>,
    pub(crate) sections: Vec<(Digest, Vec<Run>)>,
}

/// Neighbouring chunks of a pack.
#[derive(Clone, Copy, BorshSerialize, BorshDeserialize)]
pub(crate) struct Run {
    pub(crate) pack: Pack,
    pub(crate) first: u16,
    pub(crate) count: u16,
}

/// The digest and the length of each chunk of a pack.
pub(crate) type Digests = Vec<(Digest, u64)>;

pub(crate) fn chunk_digest(chunk: &[u8]) -> Digest {
    Digest::of_bulk(b"SMRCLOUD-ARCHIVE-PART-V1", chunk)
}

impl Run {
    fn chunks(self) -> Range<usize> {
        self.first.into()..usize::from(self.first) + usize::from(self.count)
    }

    pub(crate) fn append_to(self, runs: &mut Vec<Run>) {
        match runs.last_mut() {
            Some(last) if last.pack == self.pack && last.chunks().end == self.chunks().start => {
                last.count += self.count;
            }
            _ => runs.push(self),
        }
    }
}

/// The place of a [`Run`] in a state.
pub(crate) struct Use {
    pub(crate) in_pack: Range<usize>,
    pub(crate) section: usize,
    pub(crate) in_section: Range<usize>,
}

impl Manifest {
    pub(crate) fn uses(&self) -> BTreeMap<Pack, Vec<Use>> {
        let mut uses: BTreeMap<Pack, Vec<Use>> = BTreeMap::new();
        for (section, (_, runs)) in self.sections.iter().enumerate() {
            let mut at = 0;
            for run in runs {
                let in_section = at..at + usize::from(run.count);
                at = in_section.end;
                uses.entry(run.pack).or_default().push(Use { in_pack: run.chunks(), section, in_section });
            }
        }
        uses
    }
}
