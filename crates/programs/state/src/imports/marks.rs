//! Remembers each row that has run through a verb, so that a corrected file or an excerpt runs none twice.

use smr_crypto::Digest;

use super::Imports;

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
        (0..).zip(marks).find_map(|(place, mark)| all.get(&mark.0[..MARK_BYTES]).and(Some(place)))
    }

    /// Returns what [`Imports::recall`] did before.
    pub fn unmark(&self, marks: &[Digest]) -> Option<u32> {
        let (first, mut all) = (self.recall(marks), self.tree(MARKS));
        for mark in marks {
            all.store(&mark.0[..MARK_BYTES], None);
        }
        self.put(MARKS, vec![all]);
        first
    }
}
