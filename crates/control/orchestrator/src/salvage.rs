//! Finds the last state of a stopped service in the stores of its replicas, for a rescue or an upgrade.
//!
//! ```text
//!   certificates checked (reading) --> what is proven? (judgement)
//!     --> a program executes the log above the last checkpoint (execution), as it was stored (results)
//! ```

pub mod execution;
pub mod judgement;
pub mod reading;
mod results;
