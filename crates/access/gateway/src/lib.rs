//! HTTP with JSON, and gRPC, in front of the client library. A gateway stands beside its callers, and
//! verifies each reply for them.
//!
//! ```text
//!   server -> routes -> admission -> json | grpc -> gateway -> sessions, an smr_client::Client each
//!               |          `- budget of all bodies     |- keys (pure): is this call a repeat?
//!               `- standard: health, reflection        `- windows (pure): which session has room for it?
//! ```
//!
//! `callers` keeps other users out, by the `socket_owner` of a connection or the token of a request.
//! `commands` stands beside `json`. It has the routes of declared commands, and `openapi` their document.
//! `streams` has the routes of events and consumers, in both protocols.
//!
//! [`public`] is the gateway for callers that do not trust it. Its calls take the way of `envelopes`.
//!
//! Another API, such as that of etcd, gives its [`Routes`] to [`serve_routes`], and uses [`Gateway::call`].

mod admission;
mod budget;
mod callers;
mod certificate;
mod commands;
mod common_name;
mod corked;
mod envelopes;
mod error;
mod feed;
mod gateway;
mod grpc;
mod headers;
mod json;
mod keys;
mod normal_form;
mod openapi;
mod proof;
mod protocol;
mod proven_pages;
pub mod public;
mod receipts;
mod refusal_statuses;
mod routes;
mod server;
mod sessions;
mod socket_owner;
mod stale;
mod standard;
mod streams;
mod unread;
mod unsent;
pub mod webhooks;
mod windows;
mod words;

pub use budget::Part;
pub use callers::{Callers, Token};
pub use certificate::Certificate;
pub use common_name::CommonName;
pub use envelopes::{Exchange, client_question};
pub use error::{Code, Error};
pub use feed::event_json;
pub use gateway::{Answer, Call, Command, Config, DEADLINE, Gateway};
pub use headers::unquoted;
pub use keys::KeyLimits;
pub use proof::Proof;
pub use refusal_statuses::{RefusalStatus, RefusalStatuses};
pub use routes::{Connection, Routes};
pub use server::{Port, serve, serve_routes};
pub use windows::Lane;
pub use words::command_of;
