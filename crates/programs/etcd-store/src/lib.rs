//! A store with the semantics of etcd's v3 API: revisions, transactions, compaction and leases. A gateway
//! translates that API into the [`Command`]s of this store.
//!
//! ```text
//!   keys      key ---------> its latest change           ranges walk this table
//!   changes   point -------> entry, previous change      watchers walk this one, and compaction sweeps it
//!   parts     point, n ----> a piece of a large value
//!   deletions point -------> the keys of a large deletion
//! ```
//!
//! Each command locks the head first, so writes have one order. etcd's replies can be far larger than those
//! of a service. So a reply names the [`Point`] at which it has read, and the gateway fetches the rest from
//! the history. A compaction therefore deletes nothing for some seconds.
//!
//! A [`Refusal`] is an ordinary reply and undoes nothing, so each command checks before its first write.

mod accounts;
mod auth;
mod bundle;
mod cluster;
mod command;
mod compaction;
mod coverage;
mod deadlines;
mod deletion;
mod guard;
mod head;
mod history;
mod import;
mod leases;
mod reply;
mod scan;
mod span;
#[cfg(test)]
mod tests;
mod tokens;
mod txn;
mod upkeep;
mod uploads;

use base64::prelude::{BASE64_STANDARD, Engine};
use borsh::BorshSerialize;
use smr_exec::application::{Application, Context};
use smr_exec::host::HostState;
use smr_state::{Cell, Chunk, RestoreError, Section, State, Stream, StreamOptions, Table};
use smr_wire::{ClientId, Timestamp, encode};

pub use auth::{
    Accounts, Auth, AuthStatus, Caller, Denial, NAME_BYTES_MAX, Permission, Role, RoleChange, User,
    UserChange,
};
use cluster::Cluster;
pub use command::{Bundle, Command, Compare, Op, Put, Range, Span, Target, Terms, Transfer};
use deadlines::Deadlines;
use head::Head;
use history::{Change, Deletion, History, Latest};
use leases::Lease;
pub use reply::{
    Changes, Entry, Event, Executed, Leased, Listing, Origin, Page, Point, Position, Progress, Refusal,
    Reply, Scanned, Survey,
};
pub use upkeep::{Alarm, AlarmKind, Member, Overview, Upkeep};

/// The name in a description.
pub const NAME: &str = "etcd";

/// The stream with the [`Changes`] of each revision; see [`Changes::of_event`]. A [`Command::Bundle`] adds
/// only its last revision, without changes.
pub const STREAM: &str = "revisions";

/// The setting `skew_max_ms` of its services. A faulty primary can shorten a time by twice as much.
pub const SKEW_MAX_MS: u64 = 2000;

/// Longest key, in bytes.
pub const KEY_BYTES_MAX: usize = 32 << 10;

/// Most steps and comparisons of a transaction, over all its branches.
pub const STEPS_MAX: usize = 2048;

/// Most leases of a [`Command::RenewAll`].
pub const RENEWED_MAX: usize = 512;

/// Bytes of each part of a large value but the last.
pub const PART_BYTES: usize = 256 << 10;

/// A longer value is stored in parts.
const INLINE_BYTES_MAX: usize = 128 << 10;

/// Room for entries in the reply to a read. It holds the largest event.
const READ_BYTES: usize = 384 << 10;

/// Room for entries in the reply to a write. The replies of a full batch fit into their slot then, so none is
/// replaced by a fault after its commit.
const WRITE_BYTES: usize = 8 << 10;

/// Room for changes in an event of the stream. With its encoding, it fits into a push.
const EVENT_BYTES: usize = 32 << 10;

const MALFORMED: &[u8] =
    b"error: this store takes no commands in text; `smrcloud gateway NAME --etcd ADDR` serves it";

/// The built-in `etcd`.
#[derive(Debug)]
pub struct Etcd {
    state: State,
    head: Cell<Head>,
    keys: Table<Vec<u8>, Latest>,
    changes: Table<Point, Change>,
    parts: Table<(Point, u8), Vec<u8>>,
    deletions: Table<Point, Deletion>,
    leases: Table<i64, Lease>,
    deadlines: Deadlines,
    /// The keys of each lease.
    attached: Table<(i64, Vec<u8>), ()>,
    uploads: Table<(u128, u16), Vec<u8>>,
    users: Table<String, User>,
    roles: Table<String, Role>,
    /// By their digests.
    tokens: Table<[u8; 32], tokens::Token>,
    tokens_max: u64,
    /// Makes it the model of a store with pending deletions.
    #[cfg(test)]
    deletes_at_once: bool,
    import: Table<(), Progress>,
    revisions: Stream<str>,
    cluster: Cluster,
}

impl Default for Etcd {
    fn default() -> Etcd {
        let mut state = State::new();
        Etcd {
            head: state.cell("head", Head::first),
            keys: state.table_in_stripes("keys", 1),
            changes: state.table_in_stripes("changes", 1),
            parts: state.table_in_stripes("parts", 1),
            deletions: state.optional_table("deletions"),
            leases: state.table_in_stripes("leases", 1),
            deadlines: Deadlines::new(&mut state),
            attached: state.table_in_stripes("attached", 1),
            uploads: state.table_in_stripes("uploads", 1),
            users: state.optional_table("users"),
            roles: state.optional_table("roles"),
            tokens: state.optional_table("tokens"),
            tokens_max: tokens::TOKENS_MAX,
            #[cfg(test)]
            deletes_at_once: false,
            import: state.optional_table("import"),
            revisions: state.stream(STREAM, StreamOptions::new().readable().bytes_max(1 << 20)),
            cluster: Cluster::new(&mut state),
            state,
        }
    }
}

impl Etcd {
    fn history_at_rest(&self, head: &Head) -> History {
        let pending =
            head.extension.deleting.map(|first| Deletion::all(&self.deletions.view_at_rest(), first));
        let (keys, changes) = (self.keys.view_at_rest(), self.changes.view_at_rest());
        History { keys, changes, pending: pending.unwrap_or_default() }
    }

    fn answer_at_rest(&self, head: &Head, history: &History, caller: &Caller, command: &Command) -> Encoded {
        head.is_open()?;
        if head.extension.auth.is_enabled {
            self.guard_at_rest().check(history, caller, command)?;
        }
        match *command {
            Command::Auth(ref read) => self.guard_at_rest().answer(head.extension.auth, read),
            Command::Part(point, index) => {
                encoded(self.parts.get_at_rest(&(point, index)).ok_or(Refusal::Compacted))
            }
            Command::Survey(from) => encoded(history.survey(head, &self.deletions.view_at_rest(), from)),
            Command::Upkeep(Upkeep::Overview) => encoded(Ok(self.cluster.overview_at_rest())),
            _ => history.answer(head, command),
        }
    }
}

impl Application for Etcd {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let caller = Command::caller(command);
        let Some(command) = Command::decode(command) else {
            return MALFORMED.to_vec();
        };
        let head = self.head.get().await;
        let mut step = Step {
            etcd: self,
            ctx,
            head,
            changed: 0,
            events: Vec::new(),
            events_bytes: 0,
            is_bundled: false,
        };
        let reply = match command {
            Command::Bundle(kind, commands) => Box::pin(step.run_bundle(kind, &commands)).await,
            single => step.run(&caller, single).await,
        };
        if step.head != head {
            self.head.set(step.head).await;
        }
        reply
    }

    fn atomic(&self) -> bool {
        true
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        Command::decode(command).is_none_or(|command| command.only_reads())
    }

    fn frees_space(&self, command: &[u8]) -> bool {
        Command::decode(command).is_some_and(|command| command.frees_space())
    }

    fn read_at_rest(&self, command: &[u8]) -> Option<impl FnOnce(ClientId) -> Vec<u8>> {
        let caller = Command::caller(command);
        let command = Command::decode(command).filter(Command::is_quick)?;
        Some(move |_| {
            let head = self.head.at_rest();
            if let Command::Bundle(_, lookups) = &command {
                return self.lookups_at_rest(&head, lookups);
            }
            let result = self.answer_at_rest(&head, &self.history_at_rest(&head), &caller, &command);
            head.reply(result, command.is_timeless())
        })
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// The checkpoint `chunks` of a store that may have lost later writes, with a revision above all that it can
/// have given out until `clock`. That revision is compacted, so watchers start again.
///
/// # Errors
/// The chunks are no state of such a store.
pub fn after_loss(chunks: &[Chunk], clock: Timestamp) -> Result<Vec<Chunk>, RestoreError> {
    let (etcd, (_, own)) = (Etcd::default(), HostState::read(chunks)?);
    etcd.state.restore(own)?;
    // These may have ended since the checkpoint.
    etcd.state.clear_at_rest("tokens");
    etcd.state.clear_at_rest("members");
    let mut head = etcd.head.at_rest();
    // No store sustains 100 revisions in a millisecond. Counted from 2026, they keep to the 14 digits that
    // Lua prints. A later restore of an earlier state then still gives a higher one.
    let by_clock = clock.since(Timestamp(1_767_225_600_000)).saturating_mul(100);
    let by_clock = i64::try_from(by_clock).unwrap_or_default();
    let is_clock_behind = by_clock <= head.revision;
    head.skip_to(if is_clock_behind { head.revision + 1_000_000_000 } else { by_clock });
    etcd.head.set_at_rest(&head);
    let sections = etcd.state.cut().sections().map_err(|error| RestoreError::new(error.to_string()))?;
    Ok([&chunks[..chunks.len() - own.len()], &Section::flat(&sections)].concat())
}

/// The result of a command, whose type [`Command`] names.
type Encoded = Result<Vec<u8>, Refusal>;

fn encoded(result: Result<impl BorshSerialize, Refusal>) -> Encoded {
    result.map(|value| encode(&value))
}

/// A command in progress. All its changes belong to one revision.
struct Step<'a> {
    etcd: &'a Etcd,
    ctx: &'a Context,
    head: Head,
    /// The number of its changes.
    changed: u32,
    /// The first of them, for the stream.
    events: Vec<Event>,
    /// Of all of them.
    events_bytes: usize,
    is_bundled: bool,
}

impl Step<'_> {
    async fn run(&mut self, caller: &Caller, command: Command) -> Vec<u8> {
        let is_timeless = command.is_timeless();
        let result = self.apply(caller, command).await;
        self.end_revision();
        self.head.reply(result, is_timeless)
    }

    async fn apply(&mut self, caller: &Caller, command: Command) -> Encoded {
        self.authorize(caller, &command).await?;
        let command = match command {
            Command::Join { id } => {
                let joined = self.join(id).await?;
                self.authorize(caller, &joined).await.map(|()| joined)?
            }
            whole => whole,
        };
        self.check_alarms(&command)?;
        match command {
            Command::Upload { id, index, bytes } => encoded(self.upload(id, index, bytes).await),
            Command::Abandon { id } => {
                self.take_upload(id).await;
                Ok(Vec::new())
            }
            Command::Join { .. } | Command::Bundle(..) => Err(Refusal::Malformed),
            Command::Import(entries) => encoded(self.import(entries).await),
            Command::EndImport { revision, leases } => encoded(self.end_import(revision, leases).await),
            Command::Transfer(step) => Box::pin(self.transfer(step)).await,
            Command::Sweep => {
                self.sweep().await;
                Ok(Vec::new())
            }
            Command::Auth(auth) => Box::pin(self.auth(auth)).await,
            Command::Upgraded => Ok(Vec::new()),
            Command::Upkeep(command) => Box::pin(self.upkeep(command)).await,
            _ if self.head.is_open().is_err() => Err(Refusal::Importing),
            Command::BeginImport => encoded(self.begin_import().await),
            Command::Revision
            | Command::Range(_)
            | Command::Rest { .. }
            | Command::Changes(_)
            | Command::Count { .. }
            | Command::List { .. } => self.history().await.answer(&self.head, &command),
            Command::Survey(from) => {
                let deletions = self.etcd.deletions.view().await;
                encoded(self.history().await.survey(&self.head, &deletions, from))
            }
            Command::Bury => {
                self.bury().await;
                Ok(Vec::new())
            }
            Command::Part(point, index) => {
                encoded(self.etcd.parts.get(&(point, index)).await.ok_or(Refusal::Compacted))
            }
            Command::Size => encoded(Ok(self.size().await)),
            Command::Txn(ops) => encoded(self.txn(ops).await),
            Command::Compact(revision) => encoded(self.compact(revision).await),
            Command::Grant(terms) => encoded(self.grant(terms).await),
            Command::Renew { id, margin_ms } => encoded(self.renew(id, margin_ms).await),
            Command::RenewAll { ids, margin_ms } => encoded(self.renew_all(ids, margin_ms).await),
            Command::Revoke(id) => encoded(self.revoke(id).await),
            Command::Expire(id) => encoded(self.expire(id).await),
            Command::Tick => {
                self.tick().await;
                Ok(Vec::new())
            }
            Command::Lease { id, keys_from } => encoded(self.lease(id, keys_from).await),
            Command::LeaseTerms { from } => encoded(Ok(self.lease_terms(from).await)),
            Command::Leases { from } => encoded(Ok(self.leases(from).await)),
        }
    }

    /// After its changes so far.
    fn point(&self) -> Point {
        Point { revision: self.head.revision + 1, index: self.changed }
    }

    /// The first call locks both tables. A write copies the changes that a view still shares.
    async fn history(&self) -> History {
        let pending = match self.head.extension.deleting {
            Some(first) => Deletion::all(&self.etcd.deletions.view().await, first),
            None => Vec::new(),
        };
        History { keys: self.etcd.keys.view().await, changes: self.etcd.changes.view().await, pending }
    }

    async fn size(&self) -> u64 {
        let History { keys, changes, .. } = self.history().await;
        keys.load().bytes + changes.load().bytes + self.etcd.parts.view().await.load().bytes
    }

    async fn after(&self, name: &str, delay_ms: u64, command: &Command) {
        let mut bytes = command.encode();
        // The other timers pass the guard without a caller.
        if !matches!(command, Command::Abandon { .. } | Command::Sweep | Command::Expire(_) | Command::Tick) {
            bytes = Command::with_caller(&bytes, &Caller::Gateway);
        }
        let timer = self.ctx.set_timer(name, delay_ms, bytes).await;
        timer.expect("names and commands are short");
    }

    fn end_revision(&mut self) {
        let changed = std::mem::take(&mut self.changed);
        self.head.revision += i64::from(changed > 0);
        if changed > 0 && !self.is_bundled {
            let from = Point::before(self.head.revision);
            let events = std::mem::take(&mut self.events);
            let index = u32::try_from(events.len()).expect("they are among the changes");
            let next =
                if index < changed { Point { index, ..from } } else { Point::before(from.revision + 1) };
            self.announce(&Changes { from, next, events });
        }
    }

    fn announce(&self, changes: &Changes) {
        let text = BASE64_STANDARD.encode(encode(changes));
        self.etcd.revisions.append_json(["\"", &text, "\""].concat().into_bytes());
    }
}
