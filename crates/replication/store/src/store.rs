//! The open store: append, sync and prune.

use crate::checkpoint::{CheckpointWriter, FoundCheckpoint, Standing};
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::erasure::{self, Erasure};
use crate::error::{Damage, StoreError, Torn};
use crate::names;
use crate::record::{self, HEAD_BYTES, Head, RECORDS_AT, Seed};
use crate::segment::{self, Header};

/// A log in a directory.
///
/// After an error that was not caused by the arguments, the store refuses all further calls, since the state
/// of the disk is unknown. The caller has to open it again.
#[derive(Debug)]
pub struct Store<D> {
    disk: D,
    config: StoreConfig,
    owner: [u8; 32],
    /// Full segments, oldest first. They are synced and never written again.
    full: Vec<Full>,
    current: Current,
    /// Appended bytes that were not written yet.
    buffer: Vec<u8>,
    /// Sequence of the next record.
    next: u64,
    /// The first record that no sync has covered.
    unsynced_from: u64,
    /// The last durable record, until the disk is marked with it.
    unmarked: Option<u64>,
    /// Records up to this slot were removed.
    pruned: u64,
    /// Checkpoints that were found when the store was opened.
    checkpoints: Vec<Standing>,
    /// The small ones among them whose chunks were not read.
    unverified: Vec<FoundCheckpoint>,
    erasure: Erasure,
    /// The first failure.
    stopped: Option<String>,
}

/// The content of a store when it is opened.
#[derive(Debug)]
pub struct Found<C = Vec<u8>> {
    /// Checkpoints to which the log reaches back, newest first. The first was loaded. Of the others, only
    /// the tables were read; see [`CheckpointWriter::verify_older`].
    pub checkpoints: Vec<FoundCheckpoint>,
    /// The chunks of the first checkpoint.
    pub chunks: Vec<C>,
    /// Damage of other checkpoints. It is harmless as long as one is intact.
    pub skipped: Vec<Damage>,
    /// The remaining records in order, including the `head` records of [`Store::prune`].
    pub records: Vec<Vec<u8>>,
    /// Damage of records that are left out, since each of the `checkpoints` replaces them.
    pub lost: Vec<Damage>,
    /// Records up to this slot may be missing. Unless it is 0, there is a checkpoint at this slot or above.
    pub pruned: u64,
    /// The tail that was cut from the log.
    pub torn: Option<Torn>,
}

impl<D: Disk> Store<D> {
    /// Appends a record, which [`Store::sync`] makes durable. Returns its sequence, which counts from 1 and
    /// continues after a restart. The record is needed until the log is pruned up to `slot`.
    ///
    /// # Errors
    /// The record is too large, the log is too long, or the disk fails.
    pub fn append(&mut self, slot: u64, record: &[u8]) -> Result<u64, StoreError> {
        self.check_running()?;
        let (bytes, bytes_max) = (record.len(), self.config.record_bytes_max);
        if bytes > bytes_max {
            return Err(StoreError::TooLarge { what: "record", bytes, bytes_max });
        }
        let needed = (self.buffer.len() + record::padded(HEAD_BYTES + bytes) + HEAD_BYTES) as u64;
        if self.current.end + needed > self.current.bytes {
            if self.full.len() + 1 >= self.config.segments_max {
                return Err(StoreError::LogTooLong { segments_max: self.config.segments_max });
            }
            let rolled = self.roll();
            self.guard(rolled)?;
        }
        let sequence = self.next;
        let head = Head { sequence, slot, group: self.unsynced_from };
        record::encode(&mut self.buffer, self.current.seed, head, record);
        self.next += 1;
        self.current.slot_max = self.current.slot_max.max(slot);
        if self.buffer.len() >= self.config.buffer_bytes_max {
            let written = self.write_buffer();
            self.guard(written)?;
        }
        Ok(sequence)
    }

    /// Hands all appended records to the disk without a sync. They survive the end of the process, but not
    /// that of the machine.
    ///
    /// # Errors
    /// The disk fails.
    pub fn flush(&mut self) -> Result<(), StoreError> {
        self.check_running()?;
        let written = self.write_buffer();
        self.guard(written)
    }

    /// Makes all appended records durable. Returns the sequence of the last one, or 0 if there is none.
    ///
    /// # Errors
    /// The disk fails. Any of the unsynced records may be lost then.
    pub fn sync(&mut self) -> Result<u64, StoreError> {
        let last = self.sync_and_notify(|| {})?;
        self.mark();
        Ok(last)
    }

    /// As [`Store::sync`], and calls `on_durable` as soon as the records are durable. It leaves
    /// [`Store::mark`] to the caller, because that takes about as much processor time as the sync.
    ///
    /// # Errors
    /// As for [`Store::sync`].
    pub fn sync_and_notify(&mut self, on_durable: impl FnOnce()) -> Result<u64, StoreError> {
        self.check_running()?;
        let synced = self.commit(on_durable);
        self.guard(synced)?;
        Ok(self.next - 1)
    }

    /// Passes the last durable record to [`Disk::mark`], unless the disk has it.
    pub fn mark(&mut self) {
        if let Some(last) = self.unmarked.take() {
            self.disk.mark(last);
        }
    }

    /// Removes whole segments, from the oldest on, whose records all have slots up to `slot`. The records in
    /// `head` replace them, and are durable before any segment is removed.
    ///
    /// There must be a checkpoint at `slot` or above, and better a second one ([`crate::Kept::prune_to`]).
    /// All appended records are durable when this returns.
    ///
    /// # Errors
    /// A record is too large, or the disk fails.
    pub fn prune<R: AsRef<[u8]>>(&mut self, slot: u64, head: &[R]) -> Result<(), StoreError> {
        self.check_running()?;
        let bytes_max = self.config.record_bytes_max;
        if let Some(bytes) = head.iter().map(|record| record.as_ref().len()).find(|bytes| *bytes > bytes_max)
        {
            return Err(StoreError::TooLarge { what: "record", bytes, bytes_max });
        }
        let pruned = self.prune_segments(slot, head);
        self.guard(pruned)
    }

    /// Begins to erase the records up to `slot`, unless that has begun. No later record may be of such a
    /// slot. Returns the number of segments that [`Store::prune`] has yet to remove.
    ///
    /// # Errors
    /// The disk fails.
    pub fn erase(&mut self, slot: u64) -> Result<usize, StoreError> {
        self.check_running()?;
        if self.erasure.lacks(&self.disk, slot)? {
            let removed = erasure::remove_used_spares(&mut self.disk);
            self.guard(removed)?;
            self.erasure =
                Erasure::new(slot, self.full.iter().map(|full| full.number).chain([self.current.number]));
        }
        Ok(self.erasure.suspects.len())
    }

    /// Excludes a checkpoint whose checksums fit but whose state is wrong. No checkpoint will build on it,
    /// and it is removed when the next one is kept.
    pub fn reject(&mut self, slot: u64) {
        self.checkpoints.retain(|standing| standing.slot != slot);
        self.unverified.retain(|found| found.slot != slot);
    }

    /// Creates a writer of checkpoints with a handle of its own to the same directory.
    /// Only one may be used at a time.
    pub fn checkpoint_writer(&self, disk: D) -> CheckpointWriter<D> {
        CheckpointWriter::new(
            disk,
            self.config.clone(),
            self.owner,
            self.checkpoints.clone(),
            self.unverified.clone(),
        )
    }

    /// Syncs all records, and also the marker that proves it.
    ///
    /// # Errors
    /// As for [`Store::sync`].
    pub fn close(mut self) -> Result<(), StoreError> {
        self.sync()?;
        self.sync_current()
    }

    /// The disk, from which the chunks of checkpoints are read.
    pub fn disk(&self) -> &D {
        &self.disk
    }

    pub fn config(&self) -> &StoreConfig {
        &self.config
    }

    /// Number of the log's segments.
    pub fn segments(&self) -> usize {
        self.full.len() + 1
    }

    fn check_running(&self) -> Result<(), StoreError> {
        match &self.stopped {
            Some(first) => Err(StoreError::Stopped { first: first.clone() }),
            None => Ok(()),
        }
    }

    /// Stops the store after a failure.
    fn guard<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(error) = &result {
            self.stopped.get_or_insert_with(|| error.to_string());
        }
        result
    }

    fn write_buffer(&mut self) -> Result<(), StoreError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let name = names::segment(self.current.number);
        self.disk
            .write(&name, self.current.end, &self.buffer)
            .map_err(|e| StoreError::io(&name, "writing", e))?;
        self.current.end += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    fn sync_current(&mut self) -> Result<(), StoreError> {
        let name = names::segment(self.current.number);
        self.disk.sync(&name).map_err(|e| StoreError::io(&name, "syncing", e))
    }

    fn commit(&mut self, on_durable: impl FnOnce()) -> Result<(), StoreError> {
        self.write_buffer()?;
        if self.unsynced_from == self.next {
            on_durable();
            return Ok(());
        }
        self.sync_current()?;
        on_durable();
        self.unsynced_from = self.next;
        self.unmarked = Some(self.next - 1);
        let (end, bytes) = (self.current.end, self.current.bytes);
        assert!(end + HEAD_BYTES as u64 <= bytes, "no room for a marker: {end} of {bytes}");
        // The marker needs no sync of its own, since it only proves what is durable already. It becomes
        // durable with the next sync, or when the operating system writes it.
        let name = names::segment(self.current.number);
        let marker = record::marker(self.current.seed, self.next);
        self.disk.write(&name, end, &marker).map_err(|e| StoreError::io(&name, "writing", e))
    }

    /// Continues in a new segment.
    fn roll(&mut self) -> Result<(), StoreError> {
        let oldest = self.full.first().map_or(self.current.covers_from, |full| full.covers_from);
        self.begin_segment(oldest, &[] as &[&[u8]])?;
        let sealed = self.full.last().expect("the one that was full").number;
        segment::seal(&mut self.disk, sealed)
    }

    /// Begins a new segment with the records `head`. The log then starts with
    /// the segment that covers `oldest`.
    fn begin_segment<R: AsRef<[u8]>>(&mut self, oldest: u64, head: &[R]) -> Result<(), StoreError> {
        // The header of the new segment will prove that all earlier records were durable.
        self.commit(|| {})?;
        self.mark();
        let number = self.current.number + 1;
        let first = self.next;
        let seed = Seed::new(number, self.config.salt);
        let mut records = Vec::new();
        for record in head {
            let head = Head { sequence: self.next, slot: 0, group: first };
            record::encode(&mut records, seed, head, record.as_ref());
            self.next += 1;
        }
        let header = Header {
            owner: self.owner,
            number,
            covers_from: number,
            oldest,
            first,
            settled: self.next - 1,
            pruned: self.pruned,
            salt: self.config.salt,
            bytes: 0,
        };
        let header = segment::make(&mut self.disk, &self.config, &header, &records)?;
        self.unsynced_from = self.next;
        let begun = Current::new(&header, (RECORDS_AT + records.len()) as u64, 0);
        let Current { number, covers_from, slot_max, .. } = std::mem::replace(&mut self.current, begun);
        self.full.push(Full { number, covers_from, slot_max });
        Ok(())
    }

    fn prune_segments<R: AsRef<[u8]>>(&mut self, slot: u64, head: &[R]) -> Result<(), StoreError> {
        self.pruned = self.pruned.max(slot);
        let needed = self.full.iter().position(|full| full.slot_max > slot);
        let (going, oldest) = match needed {
            Some(needed) => (needed, self.full[needed].covers_from),
            None if self.current.slot_max > slot => (self.full.len(), self.current.covers_from),
            None => (self.full.len() + 1, self.current.number + 1),
        };
        let mut old: Vec<u64> = self.full.iter().map(|full| full.number).collect();
        old.push(self.current.number);
        old.truncate(going);
        self.begin_segment(oldest, head)?;
        if let Some(last) = self.full.last().filter(|last| !old.contains(&last.number)) {
            segment::seal(&mut self.disk, last.number)?;
        }
        self.full.drain(..old.len());
        for suspect in old.extract_if(.., |number| self.erasure.suspects.remove(number)) {
            segment::remove(&mut self.disk, &names::segment(suspect))?;
        }
        segment::recycle(&mut self.disk, &self.config, &old)
    }
}

/// The state of a store that recovery has opened.
pub(crate) struct Recovered<D> {
    pub(crate) disk: D,
    pub(crate) config: StoreConfig,
    pub(crate) owner: [u8; 32],
    pub(crate) full: Vec<Full>,
    pub(crate) current: Current,
    pub(crate) next: u64,
    pub(crate) pruned: u64,
    pub(crate) checkpoints: Vec<Standing>,
    pub(crate) unverified: Vec<FoundCheckpoint>,
}

impl<D> From<Recovered<D>> for Store<D> {
    fn from(recovered: Recovered<D>) -> Store<D> {
        let Recovered { disk, config, owner, full, current, next, pruned, checkpoints, unverified } =
            recovered;
        Store {
            disk,
            config,
            owner,
            full,
            current,
            buffer: Vec::new(),
            next,
            unsynced_from: next,
            unmarked: None,
            pruned,
            checkpoints,
            unverified,
            erasure: Erasure::default(),
            stopped: None,
        }
    }
}

/// A segment that is no longer written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Full {
    pub(crate) number: u64,
    pub(crate) covers_from: u64,
    /// The highest slot of its records.
    pub(crate) slot_max: u64,
}

/// The segment to which records are appended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Current {
    number: u64,
    covers_from: u64,
    seed: Seed,
    bytes: u64,
    /// Offset of the next record.
    end: u64,
    slot_max: u64,
}

impl Current {
    pub(crate) fn new(header: &Header, end: u64, slot_max: u64) -> Current {
        let Header { number, covers_from, bytes, .. } = *header;
        Current { number, covers_from, seed: header.seed(), bytes, end, slot_max }
    }
}
