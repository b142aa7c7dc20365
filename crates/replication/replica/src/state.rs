//! The replicated state besides that of the application, and its snapshots. Only the log changes it.

pub mod configuration;
pub mod confirmation;
pub mod idempotency;
pub mod import;
pub mod parked;
pub mod programs;
pub mod reply_keys;
pub mod rights;
pub(crate) mod sections;
pub mod sessions;
mod shared;
pub mod snapshot;
pub mod staging;
pub mod system;
pub mod timers;
pub mod web;
