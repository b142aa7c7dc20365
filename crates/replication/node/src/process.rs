//! The process of a replica: its command line, its lifetime and its log. Also the work on the directory of a
//! stopped replica.

pub mod atomicity;
pub mod comparison;
pub(crate) mod core_dumps;
pub mod entry;
pub mod exit_report;
pub mod log;
mod lost_page;
pub(crate) mod preparer;
pub mod rehearsal;
mod replacement;
pub mod replay;
pub mod running;
pub mod serve;
pub mod survivor;
