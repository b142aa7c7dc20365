//! A service for tests, and the loop that drives its replicas.

#![allow(
    dead_code,
    unreachable_pub,
    reason = "the unit tests and the integration tests use a part of it each"
)]

pub mod provider;
pub mod runtime;
#[path = "../../../genesis/tests/common/mod.rs"]
mod service;

pub use service::*;
