//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.
#![expect(clippy::unwrap_used, reason = "helpers of tests may, as tests do")]

mod checkpoints;
mod common;
mod damaged_records;
mod erasure;
mod format;
mod salvage;
