//! An agent runs one replica on another machine for the administrator, and answers also while the replica is
//! down. It needs no more than a directory, the administrator's public key and a one-time token.
//!
//! ```text
//!   place:          starts the agent with directory, public key and token
//!   agent:          makes its channel key --> administrator: the token proves it, and it is pinned
//!   administrator:  program, start, and the requests of `machine` --> agent --> replica
//! ```
//!
//! The replica makes its own keys, as on any machine. An agent restarts a replica that exits, and an agent
//! that starts again also starts its replica. Its place starts the agent with the machine.
//! The supervisor of a zone may look at the replica and have it started again.

mod client;
mod programs;
mod protocol;
mod restarts;
pub mod search;
mod server;
mod token;
mod transfer;

pub use client::{AgentError, Client};
pub use protocol::Start;
pub use server::{Agent, AgentOptions, LISTENS, PORT_TAKEN, ServeError};
pub use token::{TOKEN_VARIABLE, Token};
