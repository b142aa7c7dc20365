//! Ids, and the messages between clients and services, in one encoding with limits.
//!
//! - [`ids`]: newtypes for slots, views, replicas, sessions and more;
//! - [`codec`]: encodes and decodes values;
//! - [`client`]: requests, replies and their proofs, the service descriptor, the endpoint certificate;
//! - [`reply_keys`], [`cosigned`], [`frames`]: replies that replicas sign in place of the service key;
//! - [`idempotency`]: commands with a key;
//! - [`stream`]: events, their cursors and consumers;
//! - [`delivery`]: attempts at events, skips and redeliveries;
//! - [`answer`]: the results and refusals of an application;
//! - [`web`]: calls of browsers, their users, and proofs that name the question.

pub mod answer;
pub mod client;
pub mod codec;
pub mod cosigned;
pub mod delivery;
pub mod frames;
pub mod idempotency;
pub mod ids;
pub mod reply_keys;
pub mod stream;
pub mod web;

pub use client::{
    Access, Call, Command, Descriptor, EndpointCertificate, Endpoints, FromContact, Hint, Outcome, Refusal,
    Reply, ReplyProof, Request, ToContact,
};
pub use codec::{decode, encode, encode_onto, encoded_len};
pub use ids::{
    ClientId, ConfigurationNumber, Epoch, ReplicaId, RequestNumber, ServiceId, SessionId, Slot, Timestamp,
    View,
};
