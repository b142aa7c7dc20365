//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.

mod alone;
mod common;
mod cosigned;
mod liveness;
#[cfg(feature = "misbehave")]
mod misbehave;
mod rejoin;
mod schedulers;
mod service;
