//! The parameters of a service: its version, its scheduler, and its limits and timeouts.

pub mod config;
pub mod primary_choice;
pub mod round_trips;
pub mod scheduling;
pub mod settings;
pub mod tuning;
pub mod version;
