//! Fuzzes a program of any language. `docs/coding/testing.md` says what it finds.
//!
//! ```text
//!   Generator --step--> Lab: a trial on two different machines --symptom--> investigation --> Finding
//!       ^---replies and writes---/                                          shrinks, names a cause
//! ```
//!
//! `generator`, `shrink`, `calendar` and `warnings` are pure. `lab` runs the processes, and `campaign` is the
//! loop around them all. `cost` measures the verbs for the planner.

mod calendar;
mod callers;
mod campaign;
mod cost;
mod generator;
mod history;
mod investigation;
mod lab;
mod machines;
mod report;
mod shrink;
mod sources;
mod warnings;

pub use campaign::{Budget, Campaign, News};
pub use cost::{CostMeter, SLOT_COMMANDS};
pub use history::{Call, HEADER, History, Step};
pub use investigation::repeat;
pub use lab::Subject;
pub use report::{Finding, Kind, Report, Tally, Warning, WarningKind};
pub use smr_trial::interleavings::Schedule;
pub use sources::Sources;
