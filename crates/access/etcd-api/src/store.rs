//! Calls of the service, whose commands and replies are smaller than those of etcd. It uploads the ones in
//! pieces, and fetches the rest of the others.

mod bundles;
mod stale;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use borsh::BorshDeserialize;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use smr_crypto::Digest;
use smr_etcd_store::{Auth, Bundle, Caller, Command, Denial, Entry, Op, Range, Refusal, Reply, SKEW_MAX_MS};
use smr_gateway::{Call, Code, DEADLINE, Gateway, Lane};
use smr_proto::etcd::{Header, KeyValue};
use smr_wire::client::{ProofKind, SESSION_WINDOW_MAX};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tonic::Status;

use self::bundles::Bundler;
use self::stale::Stall;
use crate::failure;
use crate::kept_lists::KeptLists;
use crate::membership::Membership;
use crate::silence::Activity;

/// What an upload needs besides its piece, in bytes.
const UPLOAD_BYTES: usize = 64;

/// Pause before a command that has not run, or only reads, is sent again.
const PAUSE: Duration = Duration::from_millis(10);

/// The same for one that waits for large deletions.
const DELETING_PAUSE: Duration = Duration::from_millis(200);

/// Most large values of one reply that are fetched at once.
const FETCHES_MAX: usize = 8;

/// Most renewals of leases in progress. They fill one of the four sessions that all commands share.
const RENEWALS_MAX: usize = SESSION_WINDOW_MAX as usize;

/// The service, as one caller may use it.
#[derive(Clone)]
pub(crate) struct Store {
    shared: Arc<Shared>,
    caller: Caller,
    /// Whether one replica may answer its reads; see [`stale`].
    accepts_stale: bool,
}

impl Deref for Store {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

pub(crate) struct Shared {
    pub(crate) gateway: Arc<Gateway>,
    /// Of the cluster.
    pub(crate) id: u64,
    pub(crate) membership: Membership,
    /// Whether the quota was exceeded at the last probe, and the time of that.
    pub(crate) fullness: tokio::sync::Mutex<Option<(bool, Instant)>>,
    /// The highest revision that a reply has named.
    revision: AtomicI64,
    /// The number of replies and pushes.
    answers: AtomicU64,
    pub(crate) renewals: Semaphore,
    pub(crate) lists: KeptLists,
    stall: Stall,
    lookups: Bundler,
    writes: Bundler,
}

/// A [`Reply`] with the type of its result.
pub(crate) struct Answer<T> {
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    pub(crate) result: Result<T, Refusal>,
}

impl Store {
    pub(crate) fn new(gateway: Arc<Gateway>) -> Store {
        Store::of_member(gateway, Membership::default())
    }

    pub(crate) fn of_member(gateway: Arc<Gateway>, membership: Membership) -> Store {
        let digest = Digest::of_value("SMRCLOUD-ETCD-ID", &gateway.descriptor().service);
        let id = u64::from_be_bytes(*digest.0.first_chunk().expect("a digest is longer"));
        let shared = Shared {
            gateway,
            id,
            membership,
            fullness: None.into(),
            revision: AtomicI64::new(0),
            answers: AtomicU64::new(0),
            renewals: Semaphore::new(RENEWALS_MAX),
            lists: KeptLists::default(),
            stall: Stall::default(),
            lookups: Bundler::of(Bundle::Lookups),
            writes: Bundler::of(Bundle::Writes),
        };
        Store { shared: Arc::new(shared), caller: Caller::Gateway, accepts_stale: false }
    }

    pub(crate) fn as_caller(&self, caller: Caller) -> Store {
        Store { caller, ..self.clone() }
    }

    pub(crate) fn as_gateway(&self) -> Store {
        self.as_caller(Caller::Gateway)
    }

    pub(crate) fn for_serializable_reads(&self) -> Store {
        Store { accepts_stale: self.trusts_replicas(), ..self.clone() }
    }

    fn trusts_replicas(&self) -> bool {
        self.gateway.descriptor().proofs.contains(&ProofKind::Channel)
    }

    /// The term never changes, since a client may take a lower one for that of a stale member.
    pub(crate) fn header(&self, revision: i64) -> Option<Header> {
        Some(Header { cluster_id: self.id, member_id: self.membership.own.id, revision, raft_term: 1 })
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision.load(Relaxed)
    }

    pub(crate) fn activity(&self) -> Activity {
        Activity(self.answers.load(Relaxed))
    }

    /// The failure of a call that has waited in vain since `before`.
    pub(crate) fn unanswered(&self, before: Activity) -> Status {
        if self.activity() == before { failure::no_leader() } else { failure::timed_out() }
    }

    pub(crate) fn note_answer(&self) {
        self.answers.fetch_add(1, Relaxed);
    }

    /// Asks for the revision in the session of the streams, where no caller's command takes its place.
    pub(crate) async fn probe(&self) -> Option<i64> {
        let answer = self.gateway.streams().call(Command::Revision.encode()).await.ok()?;
        let Reply { revision, result, .. } = self.receive(&answer.outcome).ok()?;
        matches!(result, Ok(_) | Err(Refusal::Denied(_))).then_some(revision)
    }

    /// A faulty primary can date a renewal back by the largest skew, and an expiry forward.
    pub(crate) fn margin_ms(&self) -> u32 {
        if self.trusts_replicas() { 0 } else { u32::try_from(2 * SKEW_MAX_MS).expect("seconds") }
    }

    /// The result of a command, and the revision after it.
    pub(crate) async fn call<T: BorshDeserialize>(&self, command: Command) -> Result<(T, i64), Status> {
        let Answer { revision, result, .. } = self.ask(command).await?;
        Ok((result.map_err(failure::refused)?, revision))
    }

    pub(crate) async fn ask<T: BorshDeserialize>(&self, command: Command) -> Result<Answer<T>, Status> {
        let (bytes, way) = (command.encode(), Way::of(&command));
        drop(command);
        let (is_whole, end) =
            (self.gateway.takes(bytes.len() + self.caller_bytes()).await, Instant::now() + DEADLINE);
        let Reply { revision, compacted, result } = loop {
            let reply = if is_whole {
                self.send(way, &bytes).await?
            } else {
                let join = Box::pin(self.upload(&bytes)).await?;
                self.send(Way::of(&join), &join.encode()).await?
            };
            if reply.result != Err(Refusal::Deleting) || Instant::now() > end {
                break reply;
            }
            sleep(DELETING_PAUSE).await;
        };
        let result = match result {
            Ok(bytes) => Ok(borsh::from_slice(&bytes).map_err(|_| failure::other_application())?),
            Err(refusal) => Err(refusal),
        };
        Ok(Answer { revision, compacted, result })
    }

    pub(crate) async fn key_values(&self, mut entries: Vec<Entry>) -> Result<Vec<KeyValue>, Status> {
        if entries.iter().any(|it| it.parts > 0) {
            let large = Vec::from_iter(entries.iter_mut().filter(|it| it.parts > 0).map(|it| self.fill(it)));
            stream::iter(large).buffer_unordered(FETCHES_MAX).try_collect::<()>().await?;
        }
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

    async fn fill(&self, entry: &mut Entry) -> Result<(), Status> {
        let parts = (0..entry.parts).map(|index| self.fetch::<Vec<u8>>(Command::Part(entry.modified, index)));
        entry.value = try_join_all(parts).await?.concat();
        Ok(())
    }

    /// A part of a reply. Its request was permitted and has had its effect, so no failure may say otherwise.
    pub(crate) async fn fetch<T: BorshDeserialize>(&self, command: Command) -> Result<T, Status> {
        self.as_gateway().call(command).await.map(|(result, _)| result).map_err(|_| failure::timed_out())
    }

    async fn upload(&self, command: &[u8]) -> Result<Command, Status> {
        let mut id = [0; 16];
        getrandom::fill(&mut id).map_err(|error| Status::internal(error.to_string()))?;
        let id = u128::from_be_bytes(id);
        let piece_bytes = (self.gateway.command_bytes_max().await as usize)
            .saturating_sub(UPLOAD_BYTES + self.caller_bytes());
        let pieces = command.chunks(piece_bytes.max(1));
        let count = u16::try_from(pieces.len()).map_err(|_| failure::too_large())?;
        for (index, piece) in (0..count).zip(pieces) {
            let upload = Command::Upload { id, index, bytes: piece.to_vec() };
            self.send(Way::of(&upload), &upload.encode()).await?.result.map_err(failure::refused)?;
        }
        Ok(Command::Join { id })
    }

    fn caller_bytes(&self) -> usize {
        1 + smr_wire::encoded_len(&self.caller)
    }

    async fn send(&self, way: Way, bytes: &[u8]) -> Result<Reply, Status> {
        if self.accepts_stale && way.only_reads {
            return Box::pin(stale::read(self, bytes, self.send_as_caller(way, bytes))).await;
        }
        self.send_as_caller(way, bytes).await
    }

    /// A denial has no effect, so the command runs again if it only lacked a refreshed token.
    async fn send_as_caller(&self, way: Way, bytes: &[u8]) -> Result<Reply, Status> {
        let named = (self.caller != Caller::Anonymous).then(|| Command::with_caller(bytes, &self.caller));
        let (sent, mut is_refreshed) = (named.as_deref().unwrap_or(bytes), false);
        loop {
            let reply = match way.bundle {
                Some(kind) => self.exchange_in(kind, sent).await?,
                None => Box::pin(self.exchange(way.lane, sent, way.only_reads)).await?,
            };
            match (&reply.result, &self.caller) {
                (Err(Refusal::Denied(Denial::IdleToken)), Caller::Token(digest)) if !is_refreshed => {
                    let refresh = Command::Auth(Auth::Refresh(*digest)).encode();
                    Box::pin(self.exchange(
                        Lane::OfVerb,
                        &Command::with_caller(&refresh, &Caller::Gateway),
                        false,
                    ))
                    .await?;
                    is_refreshed = true;
                }
                _ => return Ok(reply),
            }
        }
    }

    /// The reply to a read is lost if its slot has too many large ones, or if it is too large for its
    /// session.
    async fn exchange(&self, lane: Lane, bytes: &[u8], only_reads: bool) -> Result<Reply, Status> {
        let (end, before) = (Instant::now() + DEADLINE, self.activity());
        loop {
            let (command, deadline) = (smr_gateway::Command::Bytes(bytes.to_vec()), end - Instant::now());
            let error = match self
                .gateway
                .call_in(lane, Call { command, key: None, deadline, wants_proof: false })
                .await
            {
                Ok(answer) if answer.reply.is_refusal => return Err(failure::of_text(&answer.reply.bytes)),
                Ok(answer) => return self.receive(&answer.reply.bytes),
                Err(error) => error,
            };
            let is_lost = only_reads && matches!(error.code, Code::Fault | Code::Unknown);
            if !(is_lost || error.code == Code::Busy) || Instant::now() + 2 * PAUSE > end {
                let is_busy = error.code == Code::Busy;
                return Err(if is_busy { self.unanswered(before) } else { failure::of_call(&error) });
            }
            sleep(PAUSE).await;
        }
    }

    fn receive(&self, reply: &[u8]) -> Result<Reply, Status> {
        let reply: Reply = borsh::from_slice(reply).map_err(|_| failure::other_application())?;
        self.revision.fetch_max(reply.revision, Relaxed);
        self.note_answer();
        Ok(reply)
    }
}

/// How a command gets to the service.
#[derive(Clone, Copy)]
struct Way {
    lane: Lane,
    only_reads: bool,
    bundle: Option<Bundle>,
}

impl Way {
    fn of(command: &Command) -> Way {
        Way { lane: lane(command), only_reads: command.only_reads(), bundle: command.bundle() }
    }
}

/// Reads of many keys and of large values have sessions of their own, so no renewal waits behind them.
fn lane(command: &Command) -> Lane {
    let is_list = |range: &Range| !range.span.end.is_empty();
    let is_bulk = match command {
        Command::Range(range)
        | Command::Rest { range, .. }
        | Command::Count { range, .. }
        | Command::List { range, .. } => is_list(range),
        Command::Txn(ops) => {
            command.only_reads() && ops.iter().any(|op| matches!(op, Op::Range(it) if is_list(it)))
        }
        _ => matches!(command, Command::Part(..)),
    };
    if is_bulk { Lane::Bulk } else { Lane::OfVerb }
}
