//! The interfaces for administrators and monitoring, with the status that they report.

pub mod backup;
pub mod monitoring;
pub mod operator;
pub(crate) mod program_fault;
pub mod statement;
pub mod tuned;
