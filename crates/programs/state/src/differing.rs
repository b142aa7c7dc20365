//! Stored data may have the mark [`DIFFERS`] in place of a value on which its replicas once differed. A
//! command that reads such an entry ends with a fault. Writing it makes it readable again.

use crate::stripes::DIFFERS;
use crate::writes;

/// The bytes of a value that is about to be read.
///
/// # Panics
/// If replicas differ on it. The panic ends the command with a fault.
pub(super) fn readable(value: &[u8]) -> &[u8] {
    if value == DIFFERS {
        writes::note_unreadable();
        panic!("the replicas had different values for this entry, so it cannot be read until it is written");
    }
    value
}
