//! The cases of commands whose results differed, in formats 9 to 11. They are read only to be skipped: n-f
//! replicas have certified the state, so they agree on all that the cases were about.

use borsh::BorshDeserialize;
use smr_crypto::Digest;
use smr_wire::client::CommandId;
use smr_wire::{ClientId, ReplicaId, Slot, Timestamp};

/// Open cases, settled ones, barred replicas, their claims, and the last faults of the program.
pub(super) type Settling =
    (Vec<(Run, Case)>, Vec<Run>, Vec<(ReplicaId, Slot)>, Vec<(ReplicaId, Vec<Slot>)>, Vec<Fault>);

/// The cases that waited for their last reports: since when, and whose logs were filling.
pub(super) type Waits = Vec<(Run, Timestamp, Vec<ReplicaId>)>;

/// The block of a command, and its place: slot, position, path and history.
type Run = (Slot, Slot, u32, Vec<u32>, Digest);

/// The replica that began it, and the reports by their authors.
type Case = (ReplicaId, Vec<(ReplicaId, Report)>);

/// With the first word of the command, and whether the author knew of another result.
type Report = (Run, String, Finding, bool);

/// The slot, and the first word of the command.
type Fault = (Slot, String, FaultKind);

/// A table and a key.
type Entry = (String, Vec<u8>);

/// The digest of a value, and the value if it was short.
type Part = (Digest, Option<Vec<u8>>);

#[derive(BorshDeserialize)]
#[expect(dead_code, reason = "it is skipped")]
pub(super) enum Finding {
    Ended { command: Option<(ClientId, CommandId)>, outcome: Part, writes: Vec<(Entry, Part)> },
    Endless,
}

#[derive(BorshDeserialize)]
#[expect(dead_code, reason = "it is skipped")]
pub(super) enum FaultKind {
    Endless,
    Reply,
    State(Vec<Entry>),
}
