//! The rows of a state, and their forms in JSON Lines, CSV and SQL.
//!
//! The crates of the control plane are compiled without optimisation. So all work for each row is here,
//! behind functions that are not generic.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod cell;
mod encoding;
pub mod json;
pub mod read;
pub mod state;
pub mod write;

pub use encoding::{Datum, Encoding};
