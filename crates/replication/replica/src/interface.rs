//! What enters and leaves a replica: events, effects, messages of peers, and the status.

pub mod effect;
pub mod ended;
pub mod gate;
pub mod message;
pub mod reads;
pub mod status;
pub mod swap;
pub mod vitals;
