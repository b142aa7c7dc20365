//! The listener and the connections of each HTTP server. A server adds its limits and its [`Handler`].
//!
//! ```text
//!   Listener -> handshake, with or without TLS -> Connection, in its Protocols -> Handler
//! ```
//!
//! Streams, handlers and bodies are boxed, so `hyper` is compiled once, and with the profile of this crate.

mod connection;
mod listener;
mod protocols;

pub use connection::{Connection, Handler};
pub use listener::{Io, Listener, Task, handshake};
pub use protocols::{FlowControl, Http1, Http2, Protocols};
