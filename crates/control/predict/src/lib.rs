//! Formulas for what a replicated service will deliver. They know numbers only: no description, name or file.
//!
//! - [`availability`]: the time of outage, from the odds of machines, zones and regions;
//! - [`layout`]: what sites share, and what replicas at them survive;
//! - [`placement`]: the ways to spread replicas over sites;
//! - [`distance`]: round trips where none were measured;
//! - [`latency`]: the median answer and the length of a failover, from one-way delays;
//! - [`capacity`]: commands a second, from processor time.
//!
//! The planner calls them for thousands of candidates, so this crate is optimised and the planner is not.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod availability;
pub mod capacity;
pub mod distance;
pub mod latency;
pub mod layout;
pub mod placement;

use serde::Serialize;

/// A predicted value, and the range in which a measurement should lie.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Estimate {
    pub low: f64,
    pub expected: f64,
    pub high: f64,
}

impl Estimate {
    /// `expected`, which may be wrong by `factor` in both directions.
    #[must_use]
    pub fn within(expected: f64, factor: f64) -> Estimate {
        Estimate { low: expected / factor, expected, high: expected * factor }
    }
}
