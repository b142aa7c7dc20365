//! The state of the connections of clients, and the limits on their requests.

pub(crate) mod admission;
pub(crate) mod connections;
pub(crate) mod ended;
pub(crate) mod incoming;
pub(crate) mod message;
pub(crate) mod outgoing;
pub(crate) mod session_limits;
pub(crate) mod signatures;
pub(crate) mod socket;
