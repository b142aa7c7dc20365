//! Backups, a look at their state, and the ways back from losses that a service does not survive by itself.

pub mod backup;
pub mod inspect;
mod placement;
pub mod rescue;
pub mod restore;
pub mod scheduled;
