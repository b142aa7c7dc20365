//! What the administrator reads from a replica for a backup, over the operator channel.
//!
//! ```text
//!   Snapshot --> certificate and Merkle root; the connection keeps the snapshot
//!   Leaves   --> a block of the tree's leaves, with its path
//!   Chunks   --> chunks from a place on, as many as fit
//!   Lengths  --> the number of chunks of each section
//!   Genesis
//! ```
//!
//! The snapshot shares its memory with the state of the replica, so it costs only what changes meanwhile. The
//! event loop only hands it over. Each answer is followed by a frame with the data.

mod restored;

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_replica::Snapshot;
use smr_replica::message::Offer;
use smr_state::{Chunk, Section};
use smr_wire::Slot;
use tokio::sync::oneshot;

use crate::runtime::{Control, Runtime};
use crate::store::tail::Query;

pub use restored::{RestoreError, Restored};

/// Most bytes of chunks in an answer. A larger chunk is sent alone.
const CHUNKS_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// Keeps the certified snapshot after this slot for the connection, or else the newest one. The data is a
    /// [`Held`].
    Snapshot { slot: Slot },
    /// A block of leaves of the kept snapshot, as [`Snapshot::leaves`] returns it.
    Leaves { block: u32 },
    /// Chunks of the kept snapshot, from this one on. The data is a list of [`Part`].
    Chunks { section: u32, chunk: u8 },
    /// The stored bytes of the genesis.
    Genesis,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Held {
    /// A checkpoint after this slot or a later one covers all commands that were acknowledged before the last
    /// order to take a checkpoint. `None` until that is known.
    pub marked: Option<Slot>,
    /// `None` before the first stable checkpoint.
    pub offer: Option<Offer>,
}

/// Neighbouring chunks of a section.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Part {
    pub section: u32,
    /// The place of the first one in its section.
    pub first: u8,
    /// Number of chunks in the section.
    pub of: u8,
    pub chunks: Vec<Chunk>,
}

/// Whether data follows an answer, or the reason why there is none.
pub(crate) type Announced = Result<(), String>;

type Certified = (CheckpointCertificate, Arc<Snapshot>);

/// The backup that an administrator makes over a connection.
#[derive(Default)]
pub(crate) struct Serving {
    held: Option<Certified>,
    /// The data that follows the next answer.
    data: Option<Vec<u8>>,
}

impl Serving {
    /// The data that follows the last answer.
    pub(crate) fn take_data(&mut self) -> Option<Vec<u8>> {
        self.data.take()
    }

    /// `None` if the replica is ending.
    pub(crate) async fn answer(&mut self, runtime: &Runtime, question: Question) -> Option<Announced> {
        let data = match question {
            Question::Snapshot { slot } => Ok(smr_wire::encode(&self.hold(runtime, slot).await?)),
            Question::Genesis => Ok(runtime.genesis.bytes().to_vec()),
            Question::Leaves { block } => {
                let leaves = self.held.as_ref().and_then(|(_, held)| held.leaves(block));
                leaves.map(|leaves| smr_wire::encode(&leaves)).ok_or_else(nothing_there)
            }
            Question::Chunks { section, chunk } => return Some(self.chunks(section, chunk, usize::MAX)),
        };
        Some(self.announce(data))
    }

    pub(crate) fn chunks(&mut self, section: u32, chunk: u8, sections_max: usize) -> Announced {
        let mut parts = self.held.as_ref().map(|(_, held)| parts(held, section, chunk)).unwrap_or_default();
        parts.truncate(sections_max);
        self.announce(if parts.is_empty() { Err(nothing_there()) } else { Ok(smr_wire::encode(&parts)) })
    }

    pub(crate) fn lengths(&mut self) -> Announced {
        self.announce(self.held.as_ref().map(|(_, held)| held.lengths()).ok_or_else(nothing_there))
    }

    fn announce(&mut self, data: Result<Vec<u8>, String>) -> Announced {
        data.map(|data| self.data = Some(data))
    }

    /// `None` if the replica is ending.
    pub(crate) async fn tail(&mut self, runtime: &Runtime, query: Query) -> Option<Announced> {
        let (reply, excerpt) = oneshot::channel();
        runtime.control.send(Control::Tail(query, reply)).await.ok()?;
        self.data = Some(excerpt.await.ok()?.encode(query));
        Some(Ok(()))
    }

    async fn hold(&mut self, runtime: &Runtime, slot: Slot) -> Option<Held> {
        let (reply, answer) = oneshot::channel();
        runtime.control.send(Control::Certified(slot, reply)).await.ok()?;
        let (marked, certified) = answer.await.ok()?;
        Some(Held { marked, offer: self.keep(slot, certified) })
    }

    /// The replica may have dropped the snapshot after `slot` since this connection offered it.
    fn keep(&mut self, slot: Slot, stored: Option<Certified>) -> Option<Offer> {
        // A converted snapshot has no certificate of its own.
        let stored = stored.filter(|(it, snapshot)| it.checkpoint.digest == snapshot.digest());
        self.held = self.held.take().filter(|(it, _)| it.checkpoint.slot == slot).or(stored);
        let (certificate, snapshot) = self.held.as_ref()?;
        Some(Offer { certificate: certificate.clone(), count: snapshot.count(), root: snapshot.root() })
    }
}

fn nothing_there() -> String {
    "the snapshot of this connection has no such part".to_owned()
}

/// The chunks of a section from a place on, as many as fit into an answer and at least one. If the section is
/// complete, whole sections follow.
fn parts(snapshot: &Snapshot, section: u32, chunk: u8) -> Vec<Part> {
    let mut sections = (section..).zip(snapshot.sections().iter().skip(section as usize));
    let Some((_, asked)) = sections.next() else { return Vec::new() };
    let mut room = CHUNKS_BYTES_MAX;
    let rest = asked.chunks().into_iter().skip(chunk.into());
    let fits = |chunk: &Chunk| {
        let is_first = room == CHUNKS_BYTES_MAX;
        let left = room.checked_sub(chunk.size());
        room = left.unwrap_or_default();
        left.is_some() || is_first
    };
    let chunks: Vec<Chunk> = rest.take_while(fits).collect();
    if chunks.is_empty() {
        return Vec::new();
    }
    let is_complete = usize::from(chunk) + chunks.len() == asked.count();
    let part = |section, first, of: &Section, chunks| {
        let of = u8::try_from(of.count()).expect("a section has few chunks");
        Part { section, first, of, chunks }
    };
    let mut parts = vec![part(section, chunk, asked, chunks)];
    for (number, next) in sections.take_while(|_| is_complete) {
        let Some(left) = usize::try_from(next.bytes()).ok().and_then(|bytes| room.checked_sub(bytes)) else {
            break;
        };
        room = left;
        parts.push(part(number, 0, next, next.chunks()));
    }
    parts
}

#[cfg(test)]
mod tests {
    use smr_consensus::checkpoint::Checkpoint;

    use super::*;

    #[test]
    fn an_offered_snapshot_outlasts_the_next_checkpoint() {
        let mut serving = Serving::default();
        let offered = [(0, 8), (8, 9), (0, 9)].map(|(asked, stored)| {
            let snapshot = Snapshot::of_sections(Section::of_all(&[Chunk::new(vec![1])]));
            let checkpoint = Checkpoint { slot: Slot(stored), digest: snapshot.digest() };
            let stored = (CheckpointCertificate { checkpoint, votes: Vec::new() }, Arc::new(snapshot));
            serving.keep(Slot(asked), Some(stored)).unwrap().certificate.checkpoint.slot.0
        });
        assert_eq!(offered, [8, 8, 9]);
    }

    #[test]
    fn a_snapshot_that_differs_from_its_certificate_is_not_offered() {
        let snapshot = Snapshot::of_sections(Section::of_all(&[Chunk::new(vec![1])]));
        let checkpoint = Checkpoint { slot: Slot(8), digest: smr_crypto::Digest::default() };
        let stored = (CheckpointCertificate { checkpoint, votes: Vec::new() }, Arc::new(snapshot));
        assert_eq!(Serving::default().keep(Slot(8), Some(stored)), None);
    }
}
