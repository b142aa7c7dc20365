//! The replicated state besides that of the application, and its snapshots. Only the log changes it.

pub mod adoption;
pub mod configuration;
pub mod confirmation;
pub mod erasure;
pub mod idempotency;
pub mod import;
pub mod parked;
pub mod programs;
pub mod purging;
pub mod reply_keys;
pub mod resharing;
pub mod rights;
pub(crate) mod sections;
pub mod sessions;
mod shared;
pub mod snapshot;
pub mod staging;
pub mod state_size;
pub mod system;
pub mod timers;
pub mod web;
