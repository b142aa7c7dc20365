//! A running replica: its event loop, its listener, and the tasks that serve peers and clients.

pub(crate) mod allocator;
pub mod applications;
pub(crate) mod client_connection;
pub(crate) mod listener;
#[cfg(feature = "misbehave")]
pub mod misbehave;
pub(crate) mod next_program;
pub mod node;
pub(crate) mod parent_link;
pub(crate) mod peer_questions;
pub(crate) mod peers;
pub(crate) mod preparer_messages;
pub mod threads;
