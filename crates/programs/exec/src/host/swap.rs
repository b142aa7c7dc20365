//! Passes the state from the host of one program to that of the next, by reference.
//!
//! ```text
//!   current host: commands ... commands | export
//!                    | glance    | glance    | roots
//!   next host:     catch up    catch up    take over | checkpoint, commands
//! ```
//!
//! The state of the next host depends only on the roots and the [`Migrating`]. Catching up only does work
//! early, so it needs no consistent state and no agreement.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_state::hosting::{IndexBuilds, Migrator, Needs, OnlineConversion, Prepared, Stored};
use smr_state::{Batch, Chunk, Converter, State, Unconverted};
use smr_wire::Timestamp;

use super::migrations::unless_panicking;
use super::roots::Part;
pub use super::roots::{Roots, Swappable};
use super::tentative::SlotEnd;
use super::{AnyHost, HostState};

/// How the state reaches the next program. Equal on all replicas.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Migrating {
    /// The current program first reverses this migration and the later ones.
    pub reverses: Option<String>,
    /// Whether each result of a conversion depends only on its row, so that it can be computed at any time.
    pub is_online: bool,
}

/// Called after a batch of so many rows has entered the scheduler of a host. An error ends the migration.
pub type OnBatch<'a> = &'a dyn Fn(&dyn AnyHost, u64) -> Result<(), String>;

/// The way of a state to a new host. Its calls block while other threads, or [`OnBatch`], poll the hosts.
pub struct Transition {
    next: Arc<dyn AnyHost>,
    /// A second host of the current program.
    reverser: Option<Arc<dyn AnyHost>>,
    migrating: Migrating,
    time: Timestamp,
    seen: Stored,
    /// No earlier than the writes in `seen`. A type may refuse a date in the future.
    seen_at: Timestamp,
    /// Of the reverser and of the next host, each by the position of the migration.
    conversions: [BTreeMap<usize, OnlineConversion>; 2],
    indexes: IndexBuilds,
    /// The migrated rows that the next program has read. `None` before the first pass.
    read: Option<Stored>,
    prepared: Option<Prepared>,
}

impl Transition {
    /// Both hosts are new. Conversions get the agreed `time`.
    #[must_use]
    pub fn new(
        next: Arc<dyn AnyHost>,
        reverser: Option<Arc<dyn AnyHost>>,
        migrating: Migrating,
        time: Timestamp,
    ) -> Transition {
        Transition {
            next,
            reverser,
            migrating,
            time,
            seen: Stored::default(),
            seen_at: time,
            conversions: Default::default(),
            indexes: IndexBuilds::default(),
            read: None,
            prepared: None,
        }
    }

    /// Notes the rows that `current` has now. Returns false if a command has kept some of them locked.
    pub fn glance(&mut self, current: &dyn AnyHost) -> bool {
        let is_whole = current.observe().containers().is_none_or(|state| state.glance(&mut self.seen));
        self.seen_at = self.time.max(current.observe().time());
        is_whole
    }

    /// As [`Transition::glance`], for rows that have come from another process.
    pub fn see(&mut self, rows: Stored) {
        self.seen = rows;
    }

    /// Converts, indexes, checks and hashes the noted rows, which shortens [`Transition::take_over`].
    ///
    /// # Errors
    /// The next program cannot continue with these rows.
    pub fn catch_up(&mut self, on_batch: OnBatch<'_>) -> Result<(), String> {
        let (next, is_online) = (Arc::clone(&self.next), self.migrating.is_online);
        let Some(state) = next.observe().containers().filter(|_| is_online) else { return Ok(()) };
        let (stored, _) = self.migrate(self.seen.clone(), on_batch)?;
        state.check(&stored).map_err(|error| error.reason().to_owned())?;
        self.read.get_or_insert_default();
        self.read_written(&stored, on_batch)
    }

    /// The results of the last pass, for a process that takes the same rows over.
    ///
    /// # Errors
    /// An index refuses these rows.
    pub fn results(&self) -> Result<Prepared, String> {
        self.next.observe().containers().map_or(Ok(()), |state| self.indexes.check(state))?;
        Prepared::of(&self.seen, &self.conversions[1], &self.indexes)
    }

    /// Spares [`Transition::take_over`] the work that another process has done, if that had the same rows.
    pub fn offer(&mut self, prepared: Prepared) {
        self.prepared = self.migrating.is_online.then_some(prepared);
    }

    /// Gives the next host its state. [`SlotEnd::changes`] covers what the migrations have made of it.
    ///
    /// # Errors
    /// The next program cannot continue with this state.
    pub fn take_over(&mut self, roots: Roots, on_batch: OnBatch<'_>) -> Result<SlotEnd, String> {
        let migrates =
            |chunks: &[Chunk]| self.next.observe().containers().is_some_and(|it| it.must_migrate(chunks));
        let stored = match roots.application {
            Part::Tables(stored) => stored,
            Part::Chunks(chunks) if self.reverser.is_some() || migrates(&chunks) => {
                Stored::read(&chunks).map_err(|it| it.to_string())?
            }
            Part::Chunks(_) => return self.next.swap().import(roots),
        };
        if let (Some(prepared), Some(state)) = (self.prepared.take(), self.next.observe().containers())
            && let Some(part) = Needs::of(state).part_of(&stored)
        {
            prepared.supply(&part, &mut self.conversions[1], &mut self.indexes);
        }
        let (stored, digest) = self.migrate(stored, on_batch)?;
        self.next.observe().containers().map_or(Ok(()), |state| self.indexes.check(state))?;
        self.seen_at = self.time.max(roots.host.time);
        self.read_written(&stored, on_batch)?;
        let mut end = self.next.swap().import(Roots { application: Part::Tables(stored), ..roots })?;
        end.changes = digest;
        Ok(end)
    }

    /// Clients may have written a row after the rehearsal that the next program cannot read. Without an
    /// earlier pass, clients would wait for all rows, so it reads none.
    fn read_written(&mut self, stored: &Stored, on_batch: OnBatch<'_>) -> Result<(), String> {
        let Some(read) = &mut self.read else { return Ok(()) };
        self.next
            .swap()
            .read_rows(&mut stored.written_since(read), self.seen_at, &|| on_batch(&*self.next, 0))?;
        read.clone_from(stored);
        Ok(())
    }

    /// The migrated state, with its digest unless it is unchanged.
    fn migrate(&mut self, mut stored: Stored, on_batch: OnBatch<'_>) -> Result<(Stored, Digest), String> {
        let (record, Migrating { reverses, is_online }) = (stored.record.len(), &self.migrating);
        let [reversed, forward] = &mut self.conversions;
        let back = self.reverser.as_ref().map(|host| (host, reverses.as_deref(), reversed));
        for (host, reverses, conversions) in back.into_iter().chain([(&self.next, None, forward)]) {
            let conversions = is_online.then_some(conversions);
            stored = run(&**host, (stored, self.time), reverses, conversions, on_batch)?;
        }
        let had_other_indexes =
            self.next.observe().containers().is_some_and(|it| self.indexes.pass(it, &mut stored));
        let is_unchanged = !had_other_indexes && self.reverser.is_none() && stored.record.len() == record;
        let digest = if is_unchanged { Digest::default() } else { stored.digest()? };
        Ok((stored, digest))
    }
}

/// For a rehearsal: runs the migrations of a new host online, or `reverses` them. Returns what [`rows_after`]
/// must give after the same at rest.
///
/// # Errors
/// A migration fails, or cannot run online.
pub fn try_online(
    host: &dyn AnyHost,
    chunks: &[Chunk],
    reverses: Option<&str>,
    on_batch: OnBatch<'_>,
) -> Result<Digest, String> {
    Ok(run(host, read(chunks)?, reverses, Some(&mut BTreeMap::new()), on_batch)?.digest_of_rows())
}

/// The digest of the rows in the `reversed` state, or else in a host at rest.
#[must_use]
pub fn rows_after(host: &dyn AnyHost, reversed: Option<&[Chunk]>) -> Option<Digest> {
    let stored =
        reversed.map_or_else(|| host.observe().containers().map(State::stored), |it| Some(read(it).ok()?.0));
    Some(stored?.digest_of_rows())
}

fn read(chunks: &[Chunk]) -> Result<(Stored, Timestamp), String> {
    let read = HostState::read(chunks).and_then(|(host, chunks)| Ok((Stored::read(chunks)?, host.time)));
    read.map_err(|error| error.to_string())
}

fn run(
    host: &dyn AnyHost,
    (stored, time): (Stored, Timestamp),
    reverses: Option<&str>,
    online: Option<&mut BTreeMap<usize, OnlineConversion>>,
    on_batch: OnBatch<'_>,
) -> Result<Stored, String> {
    let (Some(state), converting) = (host.observe().containers(), host.swap()) else { return Ok(stored) };
    let migrator = match reverses {
        Some(first) => Migrator::back(state, stored, time, first)?,
        None => Migrator::forward(state, stored, time)?,
    };
    let convert = |converter: &Converter, batch: Batch| {
        let (rows, (sender, converted)) = (batch.entries.len() as u64, mpsc::channel());
        converting.convert(Arc::clone(converter), batch, sender);
        on_batch(host, rows).map_err(|why| Unconverted::new(None, why))?;
        converted.recv().map_err(|_| Unconverted::new(None, "its host has stopped".to_owned()))?
    };
    unless_panicking(|| migrator.run(state, online, &convert))
}
