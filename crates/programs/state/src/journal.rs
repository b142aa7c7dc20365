//! A running digest of changes. Equal changes in equal order turn equal pages into equal pages, so replicas
//! can compare a slot without hashing the pages that it wrote.

use borsh::BorshSerialize;
use smr_crypto::Digest;

/// The changes of one tree or list since the slot began.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[doc(hidden)]
pub enum Journal {
    /// Changes cost nothing.
    #[default]
    Off,
    Empty,
    Changed(Digest),
}

#[doc(hidden)]
impl Journal {
    #[inline]
    pub fn note(&mut self, change: &impl BorshSerialize) {
        if !matches!(self, Journal::Off) {
            self.append(change);
        }
    }

    /// `None` without a change.
    #[inline]
    pub fn digest(self) -> Option<Digest> {
        if let Journal::Changed(digest) = self { Some(digest) } else { None }
    }

    #[inline(never)]
    fn append(&mut self, change: &impl BorshSerialize) {
        let bytes = smr_wire::encode(&(self.digest(), change));
        *self = Journal::Changed(Digest::of_bulk(b"SMRCLOUD-JOURNAL-STEP-V1", &bytes));
    }
}
