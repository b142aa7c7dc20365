//! Calls of the service, whose commands and replies are smaller than those of etcd. It uploads the ones in
//! pieces, and fetches the rest of the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use borsh::BorshDeserialize;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use smr_crypto::Digest;
use smr_etcd_store::{Changes, Command, Entry, Event, Listing, Point, Range, Refusal, Reply, SKEW_MAX_MS};
use smr_gateway::{Call, Code, DEADLINE, Gateway};
use smr_proto::etcd::{Header, KeyValue};
use smr_wire::client::ProofKind;
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::failure;

/// What an upload needs besides its piece, in bytes.
const UPLOAD_BYTES: usize = 64;

/// Pause before a command that has not run, or only reads, is sent again.
const PAUSE: Duration = Duration::from_millis(10);

/// Most large values of one reply that are fetched at once.
const FETCHES_MAX: usize = 8;

pub(crate) struct Store {
    pub(crate) gateway: Arc<Gateway>,
    /// Of the cluster, and of its only member.
    pub(crate) id: u64,
    /// The highest revision that a reply has named.
    revision: AtomicI64,
}

/// A [`Reply`] with the type of its result.
pub(crate) struct Answer<T> {
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    pub(crate) result: Result<T, Refusal>,
}

impl Store {
    pub(crate) fn new(gateway: Arc<Gateway>) -> Store {
        let digest = Digest::of_value("SMRCLOUD-ETCD-ID", &gateway.descriptor().service);
        let id = u64::from_be_bytes(*digest.0.first_chunk().expect("a digest is longer"));
        Store { gateway, id, revision: AtomicI64::new(0) }
    }

    /// The term never changes, since a client may take a lower one for that of a stale member.
    pub(crate) fn header(&self, revision: i64) -> Option<Header> {
        Some(Header { cluster_id: self.id, member_id: self.id, revision, raft_term: 1 })
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision.load(Relaxed)
    }

    /// A faulty primary can date a renewal back by the largest skew, and an expiry forward.
    pub(crate) fn margin_ms(&self) -> u32 {
        let trusts_replicas = self.gateway.descriptor().proofs.contains(&ProofKind::Channel);
        if trusts_replicas { 0 } else { u32::try_from(2 * SKEW_MAX_MS).expect("seconds") }
    }

    /// The result of a command, and the revision after it.
    pub(crate) async fn call<T: BorshDeserialize>(&self, command: Command) -> Result<(T, i64), Status> {
        let Answer { revision, result, .. } = self.ask(command).await?;
        Ok((result.map_err(failure::refused)?, revision))
    }

    pub(crate) async fn ask<T: BorshDeserialize>(&self, command: Command) -> Result<Answer<T>, Status> {
        let (mut bytes, mut only_reads) = (command.encode(), command.only_reads());
        drop(command);
        if !self.gateway.takes(bytes.len()).await {
            (bytes, only_reads) = (self.upload(&bytes).await?.encode(), false);
        }
        let Reply { revision, compacted, result } = self.send(bytes, only_reads).await?;
        let result = match result {
            Ok(bytes) => Ok(borsh::from_slice(&bytes).map_err(|_| failure::other_application())?),
            Err(refusal) => Err(refusal),
        };
        Ok(Answer { revision, compacted, result })
    }

    /// All entries of `range`, whose first ones are in `listing`.
    pub(crate) async fn complete(&self, mut range: Range, listing: Listing) -> Result<Vec<Entry>, Status> {
        let (at, mut page, mut entries) = (listing.at, listing.entries, Vec::new());
        loop {
            range.limit -= page.items.len() as u64;
            if let Some(last) = page.items.last() {
                range.span.key = [&last.key[..], &[0]].concat();
            }
            entries.extend(page.items);
            if !page.is_cut {
                return Ok(entries);
            }
            page = self.fetch::<Listing>(Command::Rest { range: range.clone(), at }).await?.entries;
        }
    }

    pub(crate) async fn key_values(&self, mut entries: Vec<Entry>) -> Result<Vec<KeyValue>, Status> {
        let large = Vec::from_iter(entries.iter_mut().filter(|it| it.parts > 0).map(|it| self.fill(it)));
        stream::iter(large).buffer_unordered(FETCHES_MAX).try_collect::<()>().await?;
        let key_value = |Entry { key, created, modified, version, lease, value, .. }| KeyValue {
            key,
            create_revision: created,
            mod_revision: modified.revision,
            version,
            value,
            lease,
        };
        Ok(entries.into_iter().map(key_value).collect())
    }

    /// The events of one or more whole revisions, and the revision after them. `Err` inside has the
    /// compacted revision, if they are gone.
    pub(crate) async fn revisions(&self, first: i64) -> Result<Result<(Vec<Event>, i64), i64>, Status> {
        let (mut from, mut events) = (Point::before(first), Vec::new());
        loop {
            let Answer { compacted, result, .. } = self.ask::<Changes>(Command::Changes(from)).await?;
            let changes = match result {
                Err(Refusal::Compacted) => return Ok(Err(compacted)),
                other => other.map_err(failure::refused)?,
            };
            events.extend(changes.events);
            from = changes.next;
            if from.revision > first || from.index == 0 {
                events.retain(|event| event.entry.modified.revision < from.revision);
                return Ok(Ok((events, from.revision)));
            }
        }
    }

    async fn fill(&self, entry: &mut Entry) -> Result<(), Status> {
        let parts = (0..entry.parts).map(|index| self.fetch::<Vec<u8>>(Command::Part(entry.modified, index)));
        entry.value = try_join_all(parts).await?.concat();
        Ok(())
    }

    /// A part of a reply. Its request has had its effect, so no failure may say otherwise.
    async fn fetch<T: BorshDeserialize>(&self, command: Command) -> Result<T, Status> {
        self.call(command).await.map(|(result, _)| result).map_err(|_| failure::timed_out())
    }

    async fn upload(&self, command: &[u8]) -> Result<Command, Status> {
        let mut id = [0; 16];
        getrandom::fill(&mut id).map_err(|error| Status::internal(error.to_string()))?;
        let id = u128::from_be_bytes(id);
        let piece_bytes = (self.gateway.command_bytes_max().await as usize).saturating_sub(UPLOAD_BYTES);
        let pieces = command.chunks(piece_bytes.max(1));
        let count = u16::try_from(pieces.len()).map_err(|_| failure::too_large())?;
        for (index, piece) in (0..count).zip(pieces) {
            let upload = Command::Upload { id, index, bytes: piece.to_vec() };
            self.send(upload.encode(), false).await?.result.map_err(failure::refused)?;
        }
        Ok(Command::Join { id })
    }

    /// The reply to a read is lost if its slot has too many large ones, or if it is too large for its
    /// session.
    async fn send(&self, bytes: Vec<u8>, only_reads: bool) -> Result<Reply, Status> {
        let end = Instant::now() + DEADLINE;
        loop {
            let (command, deadline) = (smr_gateway::Command::Bytes(bytes.clone()), end - Instant::now());
            let error =
                match self.gateway.call(Call { command, key: None, deadline, wants_proof: false }).await {
                    Ok(answer) if answer.refused => return Err(failure::of_text(&answer.reply)),
                    Ok(answer) => {
                        let reply: Reply =
                            borsh::from_slice(&answer.reply).map_err(|_| failure::other_application())?;
                        self.revision.fetch_max(reply.revision, Relaxed);
                        return Ok(reply);
                    }
                    Err(error) => error,
                };
            let is_lost = only_reads && matches!(error.code, Code::Fault | Code::Unknown);
            if !(is_lost || error.code == Code::Busy) || Instant::now() + 2 * PAUSE > end {
                return Err(failure::of_call(&error));
            }
            sleep(PAUSE).await;
        }
    }
}
