//! The administrator's decisions for a service that cannot continue by itself.

pub mod initial_state;
pub mod rescue;
pub mod restart;
pub mod restore;
