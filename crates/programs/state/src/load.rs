//! The size of some entries.

use std::iter::Sum;

/// Number of entries and their size.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Load {
    /// Number of entries.
    pub entries: u64,
    /// Bytes of the encoded keys and values.
    pub bytes: u64,
}

impl Load {
    /// The load of one key.
    pub(super) fn of(key: &[u8], value: Option<&[u8]>) -> Load {
        value.map_or_else(Load::default, |value| Load { entries: 1, bytes: (key.len() + value.len()) as u64 })
    }

    /// Replaces a part of this load.
    pub(super) fn replace(&mut self, old: Load, new: Load) {
        self.entries = self.entries + new.entries - old.entries;
        self.bytes = self.bytes + new.bytes - old.bytes;
    }
}

impl Sum for Load {
    fn sum<I: Iterator<Item = Load>>(loads: I) -> Load {
        loads.fold(Load::default(), |sum, load| Load {
            entries: sum.entries + load.entries,
            bytes: sum.bytes + load.bytes,
        })
    }
}
