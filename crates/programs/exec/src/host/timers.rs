//! The limits of timers, their summary, and what the log decides about them.

pub use crate::timers::{
    DUE_MAX, HeldTimer, TIMER_NAME_BYTES_MAX, TIMERS_BYTES_MAX, TimerAction, TimerChange, TimerRules,
    TimerSelection, TimerStateKind, TimerSummary,
};
