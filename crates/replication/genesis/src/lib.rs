//! The definition of a service: its parameters, its first configuration, and its members with their keys and
//! certificates. These are plain values, which the crate `replica` builds on and shows in its interface.
//!
//! A module imports only from the rows below it.
//!
//! ```text
//!   membership    members, their keys and certificates
//!   genesis       the first configuration
//!   parameters    scheduler, settings             signed
//! ```

#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "most names say it all, and users do not program against this crate"
)]

#[cfg(test)]
extern crate self as smr_genesis;

#[cfg(test)]
#[path = "../tests/common/mod.rs"]
mod common;
pub mod genesis;
pub mod membership;
pub mod parameters;
mod signed;
