//! The channels of clients, replicas and administrators.
//!
//! - [`tls`]: encrypted channels whose ends are known by their keys;
//! - [`pem`]: TLS with certificates, for other peers;
//! - [`frame`]: messages on a channel;
//! - [`address`]: addresses as people write them;
//! - [`dial`]: TCP connections to them, which notice that the other machine has vanished;
//! - [`outbound`]: HTTP requests to URLs that others have chosen.

pub mod address;
pub mod dial;
pub mod frame;
pub mod outbound;
pub mod pem;
pub mod tls;
