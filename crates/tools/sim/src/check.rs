//! Checks of recorded runs: linearizability of the clients' history, and for `lanes` the invariants of its
//! safety proof after each step.

pub mod bank;
pub mod journal;
pub mod kv;
pub mod lanes;
pub mod linear;
pub mod transfers;
