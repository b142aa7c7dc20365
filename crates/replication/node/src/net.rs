//! TLS connections, and the queues and limits that bound their cost.

pub mod budget;
pub(crate) mod channel;
pub(crate) mod fair_share;
pub mod handshakes;
pub mod inbox;
pub mod limits;
pub(crate) mod liveness;
pub mod outbox;
pub(crate) mod port;
