//! The occasions for a checkpoint that this replica watches for: a pause, a purge, and a change of size.

pub(crate) mod idle_checkpoint;
mod purging;
mod state_size;

use self::idle_checkpoint::Idling;
use self::purging::Erasing;

#[derive(Clone, Debug, Default)]
pub(crate) struct Upkeep {
    idling: Idling,
    erasing: Erasing,
    /// Whether this replica has voted against the size of the state in this period.
    has_offered_size: bool,
    /// The last [`Event::Disk`](crate::Event::Disk).
    disk_bytes: Option<u64>,
}
