//! The parameters of a service: its scheduler, its limits and its timeouts.

pub mod config;
pub mod primary_choice;
pub mod round_trips;
pub mod scheduling;
pub mod settings;
pub mod tuning;

/// The number with which each stored state and each new genesis begins. This program reads no state with
/// another one: the crate `migrate` converts those.
pub const FORMAT: u16 = 12;
