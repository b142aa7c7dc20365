//! Parts of a page that a reader holds. They keep its bytes in memory, even if the cache evicts the page.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;

use crate::frame::Frame;
use crate::load::Load;

/// The bytes of a value or of a chunk.
#[derive(Clone)]
pub struct Bytes {
    frame: Arc<Frame>,
    range: Range<usize>,
}

impl Bytes {
    pub(super) fn whole(frame: Arc<Frame>) -> Bytes {
        Bytes { range: 0..frame.bytes().len(), frame }
    }

    /// The first key and the load of their page. `None` for a chunk that is no page.
    #[doc(hidden)]
    #[must_use]
    pub fn of_page(&self) -> Option<(&[u8], Load)> {
        self.frame.is_well_formed().then(|| (self.frame.first_key(), self.frame.load()))
    }
}

impl Deref for Bytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.frame.bytes()[self.range.clone()]
    }
}

impl AsRef<[u8]> for Bytes {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bytes({})", self.len())
    }
}

/// An entry of a page.
#[derive(Clone, Debug)]
pub(super) struct Row {
    key: Range<usize>,
    pub(super) value: Bytes,
}

impl Row {
    pub(super) fn new(frame: Arc<Frame>, index: usize) -> Row {
        let (key, range) = frame.ranges(index);
        Row { key, value: Bytes { frame, range } }
    }

    pub(super) fn all(frame: Arc<Frame>) -> impl Iterator<Item = Row> {
        (0..frame.count()).map(move |index| Row::new(Arc::clone(&frame), index))
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        &self.value.frame.bytes()[self.key.clone()]
    }

    #[inline]
    pub(super) fn value(&self) -> &[u8] {
        &self.value
    }

    pub(super) fn pair(&self) -> (&[u8], &[u8]) {
        (self.key(), self.value())
    }
}
