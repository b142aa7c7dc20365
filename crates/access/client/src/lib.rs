//! The client: it numbers, signs and repeats commands, and verifies the service's signature on the replies.
//! It knows neither the members nor the protocol.
//!
//! ```text
//!   call -> Invocation (pure) -> signed request -> contact -> reply, path, signature -> Certified
//!              |  silence, wrong reply, hint: another contact
//!              `- deadline: Unknown, with all that is needed to ask again
//! ```
//!
//! - [`invocation`]: a client as a pure value; events in, effects out;
//! - [`follower`]: the position of a subscriber in a stream, as a pure value;
//! - [`outcome`]: results of a call, and what a caller may conclude from them;
//! - [`proof`]: verified signatures of the service, shared by all clients of a process;
//! - [`config`]: limits and timeouts;
//! - [`connect`]: sockets, TLS and timers around an invocation.

mod chance;
pub mod config;
pub mod connect;
pub mod follower;
pub mod invocation;
pub mod outcome;
pub mod proof;

pub use config::Config;
pub use connect::{Client, StreamFailure, Subscription, Worker};
pub use follower::{Follower, StreamEvent};
pub use invocation::{ContactId, Effect, Event, Invocation, Report, Ticket};
pub use outcome::{Certified, Failure, Proven, Trouble, UNAVAILABLE, Unknown};
pub use proof::{ProofCheck, ServiceProofs};
pub use smr_wire::idempotency::{IdempotencyKey, KEY_PURGED, KEY_REUSED, KEYS_FULL};
