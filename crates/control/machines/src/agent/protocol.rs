//! The questions of an administrator to an agent. Each one and each answer is a frame of JSON.

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, PublicKey};
use smr_node::local::Local;
use smr_node::trusted::BackingName;
use smr_pack::confinement::Limits;
use smr_replica::ZoneGrant;
use smr_replica::programs::Right;

use super::transfer::{AboutFiles, FileName};
use crate::Handle;
use crate::machine::{Reply, Request};

/// Names the protocol in the TLS handshake.
pub(super) const ALPN: &str = "smr-agent/1";

/// Largest frame in bytes. A genesis is the longest part of a question, and a log that of an answer.
pub(super) const FRAME_BYTES_MAX: usize = 16 << 20;

/// Largest program in bytes.
pub(super) const PROGRAM_BYTES_MAX: u64 = 4 << 30;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ask {
    /// Asks for the proof of the agent's channel key.
    Prove,
    /// Asks whether this is the program of the agent itself.
    Runs(Digest),
    /// Asks whether the agent has a program.
    Has(Digest),
    /// The frames after this one contain a program of so many bytes.
    Program {
        digest: Digest,
        bytes: u64,
    },
    /// Starts the replica, unless it runs.
    Start(Box<Start>),
    Machine(Request),
    Files(AboutFiles),
    /// These keys of the administrator count from now on. The last one is that of the future.
    Obey(Vec<PublicKey>),
    /// A question of a zone's supervisor.
    Zone {
        grant: Box<ZoneGrant>,
        asks: InZone,
    },
}

/// All that the supervisor of a zone may ask for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum InZone {
    /// As [`Request::Look`].
    Look,
    /// Starts the replica as the last time, unless it runs or the administrator has stopped it.
    Start,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    /// See [`super::Token::proof`].
    Proof(Digest),
    Is(bool),
    /// The process of the replica.
    Started(Handle),
    Machine(Box<Reply>),
    /// Files with their lengths.
    Files(Vec<(FileName, u64)>),
    /// The frames after this one contain a file of so many bytes.
    Bytes(u64),
    Done,
    Refused(String),
}

/// How an agent starts its replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Start {
    pub program: Digest,
    /// Where others reach the replica.
    pub address: String,
    /// `None`: a thread for each processor core there.
    pub workers: Option<NonZeroUsize>,
    #[serde(default)]
    pub limits: Limits,
    pub core: BackingName,
    /// As text, in the form of [`smr_node::trusted::tpm::Device`].
    pub tpm: Option<String>,
    pub local: Local,
    pub right: Right,
    /// Whether the replica offers its metrics.
    pub has_metrics: bool,
}
