//! Certified snapshots: the votes for them, and their transfer to a lagging replica.

pub mod checkpoint;
pub mod transfer;
