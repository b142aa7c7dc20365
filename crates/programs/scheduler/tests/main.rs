//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.
#![expect(clippy::unwrap_used, reason = "helpers of tests may, as tests do")]

mod common;
mod elsewhere;
mod executors;
mod interleavings;
mod misuse;
mod published_faults;
mod reference;
mod waiting;
