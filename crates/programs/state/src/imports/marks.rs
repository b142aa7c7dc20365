//! Remembers each row that has run through a verb, so that a corrected file or an excerpt runs none twice.

use smr_crypto::Digest;

use super::{Imports, closed_key, open_key};
use crate::import::{Id, Target};

/// It begins as the names of all containers of imports do.
const MARKS: &str = "\u{1}import marks";

/// A collision only refuses a file, so half of a digest is enough.
const MARK_BYTES: usize = 16;

#[doc(hidden)]
impl Imports<'_> {
    pub fn mark(&self, mark: &Digest) {
        let mut all = self.tree(MARKS);
        all.set(&mark.0[..MARK_BYTES], &[]);
        self.put(MARKS, vec![all]);
    }

    /// The place of the first of these that the state has.
    pub fn recall(&self, marks: &[Digest]) -> Option<u32> {
        let all = self.tree(MARKS);
        let is_known = |mark: &Digest| {
            let earlier = as_import(mark);
            all.get(&mark.0[..MARK_BYTES]).is_some()
                || [closed_key(&earlier), open_key(&earlier.target)].iter().any(|key| self.get(key).is_some())
        };
        (0..).zip(marks).find_map(|(place, mark)| is_known(mark).then_some(place))
    }

    /// Returns what [`Imports::recall`] did before.
    pub fn unmark(&self, marks: &[Digest]) -> Option<u32> {
        let (first, mut all) = (self.recall(marks), self.tree(MARKS));
        for mark in marks {
            all.store(&mark.0[..MARK_BYTES], None);
            self.forget(&as_import(mark));
        }
        self.put(MARKS, vec![all]);
        first
    }
}

/// Format 11 has marked a sample of the rows, each by an import of its own.
fn as_import(mark: &Digest) -> Id {
    let first = u64::from_be_bytes(*mark.0.first_chunk().expect("a digest is longer"));
    Id { target: Target::Verb(format!("mark {first:016x}")), input: *mark }
}
