//! The limits of timers.

pub use crate::state::TIMER_COMMAND_BYTES_MAX;
pub use crate::timers::{DUE_MAX, TIMER_NAME_BYTES_MAX, TIMERS_BYTES_MAX, TIMERS_MAX};
