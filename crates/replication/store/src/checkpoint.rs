//! Checkpoints, beside the log. Each is a table that refers to chunks in files,
//! and only new chunks are written.
//!
//! ```text
//!   cp-40: header, table --> ck-1 | chunk chunk ... |   ck-4 | chunk chunk |         one chain
//!   cp-50: header, table --> ck-2 | chunk chunk ... |   ck-3 | chunk |   ck-5 ...    the other
//! ```
//!
//! A chunk has a name, and equal names mean equal bytes. Chunks that the base checkpoint has, anywhere in its
//! state, are not written again. So a checkpoint costs its table and the chunks that changed since its base.
//!
//! # Chains
//! There are as many chains as checkpoints that are kept. The base of a new checkpoint is the one that it
//! replaces: with two kept, checkpoint N builds on N-2. It never refers to a file of a checkpoint that stays.
//! So the kept checkpoints share no file, and damage to one leaves the others. A checkpoint without a usable
//! base is written in full.
//!
//! # Bounds
//! `plan` abandons files with few live chunks. The dead bytes of a chain never exceed the bytes of its state,
//! nor a fifth of them if the state is large. While the next checkpoint is written, its new files add at
//! most the bytes of the state.
//!
//! # Urgency
//! Compaction and verification may take several times as long as the new chunks. Once clients wait for a
//! checkpoint ([`Chunks::is_urgent`]), it leaves both to the next one. The dead bytes may then reach twice
//! their bound, plus the chunks that it had already written again.
//!
//! # Verification
//! Opening a store reads the chunks of the newest intact checkpoint only. The writer verifies the older ones
//! before it builds on them, or earlier on request ([`CheckpointWriter::verify_older`]).
//!
//! Each checkpoint also verifies one file of its chain, in turn. If the file is damaged, its live chunks are
//! written again ([`Kept::repaired`]). So damage is found within two passes over the files of a chain, even
//! if the replica never restarts.
//!
//! # Order
//! ```text
//!   1. tmp-ck-5 synced  -> renamed to ck-5  -> names synced        the new chunks
//!   2. tmp-cp-50 synced -> renamed to cp-50 -> names synced        the table
//!   3. cp-30 removed    -> names synced     -> its files removed   the oldest checkpoint
//! ```
//! A table gets its name only when all files that it refers to are durable. A file is removed only when no
//! table that refers to it can reappear after a crash.
//!
//! # Failing memory
//! A wrong chunk under a right name would pass from checkpoint to checkpoint. So the caller verifies each
//! chunk once more, after its checksum was computed and it was copied ([`Chunks::is_sound`]). This finds bits
//! that flipped before. Bits that flip in the copy are found when the chunk is read.

mod chunk_file;
mod plan;
mod table;

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::erasure::{self, Erasure};
use crate::error::{Damage, OpenError, StoreError};
use crate::names;
use crate::segment;

use self::chunk_file::{ChunkFileWriter, FileRef};
use self::plan::Plan;
pub use self::table::FoundCheckpoint;
pub(crate) use self::table::find;
use self::table::{ChunkRef, Table};

/// Identifies the bytes of a chunk: equal names mean equal bytes. The caller guarantees
/// that, for instance by a digest.
pub type ChunkName = [u8; 32];

/// The chunks of a checkpoint, in order. The writer asks for all names, and for the bytes of new chunks only.
pub trait Chunks {
    fn count(&self) -> usize;

    fn name(&self, index: usize) -> ChunkName;

    /// They may come from a file of the other chain.
    fn bytes(&self, index: usize) -> Cow<'_, [u8]>;

    /// The number of those bytes.
    fn size(&self, index: usize) -> usize {
        self.bytes(index).len()
    }

    /// Whether the `bytes` that it has returned still match the name, since memory may fail. Called for each
    /// new chunk after it was copied.
    fn is_sound(&self, index: usize, bytes: &[u8]) -> bool;

    /// Whether clients wait for this checkpoint. That may change while it is written.
    fn is_urgent(&self) -> bool {
        false
    }

    /// The function that gets the place of each chunk once the checkpoint is durable, if there is one.
    fn placer(&self) -> Option<Placer<'_>> {
        None
    }
}

/// Gets the index of a chunk, and its place.
pub type Placer<'a> = Box<dyn FnMut(usize, ChunkPlace<'_>) + 'a>;

/// Where the bytes of a chunk are. That file never changes, but a later checkpoint may remove it.
#[derive(Clone, Copy, Debug)]
pub struct ChunkPlace<'a> {
    pub file: &'a str,
    pub offset: u64,
}

impl<B: AsRef<[u8]>> Chunks for Vec<(ChunkName, B)> {
    fn count(&self) -> usize {
        self.len()
    }

    fn name(&self, index: usize) -> ChunkName {
        self[index].0
    }

    fn bytes(&self, index: usize) -> Cow<'_, [u8]> {
        self[index].1.as_ref().into()
    }

    /// These names do not depend on the bytes, so there is no check.
    fn is_sound(&self, _index: usize, _bytes: &[u8]) -> bool {
        true
    }
}

/// The result of [`CheckpointWriter::keep`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Kept {
    /// Slot of the checkpoint, which is durable now.
    pub slot: u64,
    /// The log may be pruned up to this slot, that of the oldest checkpoint. `None` until there are as many
    /// checkpoints as the configuration keeps.
    pub prune_to: Option<u64>,
    /// Bytes of new chunks.
    pub written_bytes: u64,
    /// Damage in the base checkpoint. The damaged part was written again.
    pub repaired: Option<Damage>,
}

/// Writes checkpoints beside the log, possibly on another thread.
#[derive(Debug)]
pub struct CheckpointWriter<D> {
    disk: D,
    config: StoreConfig,
    owner: [u8; 32],
    /// Usable checkpoints, by slot.
    kept: Vec<Standing>,
    /// Those of `kept` whose chunks were not read since the store was opened.
    unverified: Vec<FoundCheckpoint>,
    erasure: Erasure,
}

/// A checkpoint on the disk, with the numbers of the files that it refers to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Standing {
    pub(crate) slot: u64,
    pub(crate) files: Vec<u64>,
}

/// The checkpoint on which a new one builds.
#[derive(Default)]
struct Base {
    /// Number of the file that was verified last.
    verified: u64,
    /// `None` for a file that must not be shared.
    files: Vec<Option<FileRef>>,
    places: Vec<ChunkRef>,
    damage: Option<Damage>,
}

impl<D: Disk> CheckpointWriter<D> {
    pub(crate) fn new(
        disk: D,
        config: StoreConfig,
        owner: [u8; 32],
        mut kept: Vec<Standing>,
        unverified: Vec<FoundCheckpoint>,
    ) -> CheckpointWriter<D> {
        kept.sort_unstable_by_key(|standing| standing.slot);
        CheckpointWriter { disk, config, owner, kept, unverified, erasure: Erasure::default() }
    }

    /// Verifies the checkpoints that the opening of the store did not read, unless that is done. Returns the
    /// damaged ones by slot. No checkpoint builds on them, and they are removed when the next one is kept.
    pub fn verify_older(&mut self) -> BTreeMap<u64, Damage> {
        let damage = |older: FoundCheckpoint| Some((older.slot, older.verify(&self.disk).err()?));
        let damaged: BTreeMap<u64, Damage> = self.unverified.drain(..).filter_map(damage).collect();
        self.kept.retain(|standing| !damaged.contains_key(&standing.slot));
        damaged
    }

    /// Makes the checkpoint after `slot` durable. Then deletes old checkpoints, down to the
    /// number that the configuration keeps.
    ///
    /// # Errors
    /// The disk fails, a part is too large, or a chunk does not match its name. The earlier checkpoints and
    /// the log are not changed then.
    pub fn keep(&mut self, slot: u64, header: &[u8], chunks: &dyn Chunks) -> Result<Kept, StoreError> {
        self.check(header, chunks)?;
        let older = self.verify_older().into_values().next();
        self.remove_leftovers()?;
        let mut base = self.base(slot)?;
        let mut plan = self.plan(&mut base, chunks)?;
        let cleared = plan.erase(&self.erasure.suspects, self.config.chunk_file_bytes);
        let (verified, damage) = if chunks.is_urgent() {
            (base.verified, None)
        } else {
            self.verify_next(&mut plan, base.verified)
        };
        let files = self.write_chunks(&mut plan, chunks)?;
        let written_bytes = files[plan.files().len()..].iter().map(FileRef::chunk_bytes).sum();
        let table = table(slot, header, verified, &plan, &files);
        drop(plan);
        if let Err(error) = self.write_table(&table) {
            // The table may have its name or not. It does not count until the next checkpoint is kept.
            self.kept.retain(|standing| standing.slot != slot);
            return Err(error);
        }
        let files = table.files.iter().map(|file| file.number).collect();
        self.kept.retain(|standing| standing.slot != slot);
        self.kept.push(Standing { slot, files });
        self.kept.sort_unstable_by_key(|standing| standing.slot);
        if let Some(placer) = chunks.placer() {
            table.found(self.owner).locate(&self.disk, placer);
        }
        let stay = self.config.checkpoints_kept;
        self.kept.drain(..self.kept.len().saturating_sub(stay));
        self.remove_others()?;
        let is_needed = |file: &u64| self.kept.iter().any(|standing| standing.files.contains(file));
        self.erasure.suspects.retain(|file| is_needed(file) && !cleared.contains(file));
        let prune_to = (self.kept.len() >= stay).then(|| self.kept[0].slot);
        Ok(Kept { slot, prune_to, written_bytes, repaired: older.or(base.damage).or(damage) })
    }

    /// Begins to erase the chunks that only checkpoints before `slot` need, unless that has begun. No such
    /// checkpoint may follow. `segments` is the result of [`crate::Store::erase`]. Returns the number of
    /// files that wait for further checkpoints. With 0, the erasure is complete and durable.
    ///
    /// # Errors
    /// The disk fails.
    pub fn erase(&mut self, slot: u64, segments: usize) -> Result<usize, StoreError> {
        if self.erasure.lacks(&self.disk, slot)? {
            let files = segment::list(&self.disk)?;
            self.erasure =
                Erasure::new(slot, files.iter().filter_map(|file| names::chunk_file_number(&file.name)));
        }
        let left = segments + self.erasure.suspects.len();
        if left == 0 {
            erasure::complete(&mut self.disk, slot)?;
        }
        Ok(left)
    }

    fn check(&self, header: &[u8], chunks: &dyn Chunks) -> Result<(), StoreError> {
        let (bytes, bytes_max) = (header.len(), self.config.chunk_bytes_max);
        if bytes > bytes_max {
            return Err(StoreError::TooLarge { what: "checkpoint's header", bytes, bytes_max });
        }
        if chunks.count() > self.config.chunks_max as usize {
            return Err(StoreError::TooManyChunks { chunks_max: self.config.chunks_max });
        }
        Ok(())
    }

    /// The base of the checkpoint after `slot`: the newest checkpoint that it replaces, if that can be read.
    fn base(&self, slot: u64) -> Result<Base, StoreError> {
        let others: Vec<&Standing> = self.kept.iter().filter(|standing| standing.slot != slot).collect();
        let going = (others.len() + 1).saturating_sub(self.config.checkpoints_kept);
        let (going, staying) = others.split_at(going.min(others.len()));
        let same = self.kept.iter().find(|standing| standing.slot == slot);
        let Some(base) = same.or(going.last().copied()) else { return Ok(Base::default()) };
        match Table::read(&self.disk, &self.config, self.owner, base.slot) {
            Ok(Ok(Table { verified, files, places, .. })) => {
                // A checkpoint that stays shares no file with the base, except after an earlier failure.
                let is_free =
                    |file: &FileRef| staying.iter().all(|other| !other.files.contains(&file.number));
                let files = files.into_iter().map(|file| Some(file).filter(is_free)).collect();
                Ok(Base { verified, files, places, damage: None })
            }
            Ok(Err(damage)) => Ok(Base { damage: Some(damage), ..Base::default() }),
            Err(OpenError::Store(error)) => Err(error),
            // The version or owner has changed since the store was opened.
            Err(_) => Ok(Base::default()),
        }
    }

    /// Decides which chunks of a state are written.
    fn plan(&self, base: &mut Base, chunks: &dyn Chunks) -> Result<Plan, StoreError> {
        let known: usize = base.files.iter().flatten().map(|file| file.chunks as usize).sum();
        let mut plan = Plan::new(self.config.salt, known + chunks.count());
        let mut firsts = vec![None; base.files.len()];
        for (file, first) in base.files.iter().zip(&mut firsts) {
            let Some(file) = file else { continue };
            match chunk_file::read_index(&self.disk, self.owner, file) {
                Ok(index) => *first = Some(plan.add_file(*file, &index)),
                Err(damage) => base.damage = Some(damage),
            }
        }
        let entry_of = |place: ChunkRef| Some(firsts[place.file as usize]? + place.index);
        let before: Vec<Option<u32>> = std::mem::take(&mut base.places).into_iter().map(entry_of).collect();
        plan.take(chunks, &before, self.config.chunk_bytes_max)?;
        plan.compact(self.config.chunk_files_max);
        Ok(plan)
    }

    /// Verifies the next of the needed files. If it is damaged, the plan no
    /// longer uses it. Returns its number.
    fn verify_next(&self, plan: &mut Plan, verified: u64) -> (u64, Option<Damage>) {
        let needed = plan.needed();
        // In descending order: new files get higher numbers, so each pass ends.
        let below = needed.iter().filter(|(_, file)| file.number < verified);
        let next = below.max_by_key(|(_, file)| file.number);
        let Some((place, file)) = next.or(needed.iter().max_by_key(|(_, file)| file.number)) else {
            return (0, None);
        };
        let all: Vec<_> = (0..file.chunks as usize).map(|index| (index, ())).collect();
        let read = chunk_file::read_chunks(&self.disk, self.owner, file, &all, |(), _, _| {});
        if read.is_err() {
            plan.leave(|left| left == *place);
        }
        (file.number, read.err())
    }

    /// Writes the new chunks into new files, and names these at the end. Returns all files in the order of
    /// the plan: old ones first.
    fn write_chunks(&mut self, plan: &mut Plan, chunks: &dyn Chunks) -> Result<Vec<FileRef>, StoreError> {
        let first = self.next_number()?;
        let written = self.write_files(plan, chunks, first);
        let named = written.and_then(|files| self.name_files(&files).map(|()| files));
        if named.is_err() {
            // The files take space that the log may need. Those that cannot be removed now are removed later.
            let _ = self.remove_leftovers();
        }
        let mut files = plan.files().to_vec();
        files.extend(named?);
        Ok(files)
    }

    fn write_files(
        &mut self,
        plan: &mut Plan,
        chunks: &dyn Chunks,
        first: u64,
    ) -> Result<Vec<FileRef>, StoreError> {
        let bytes_full = plan.file_bytes(self.config.chunk_file_bytes, self.config.chunk_files_max);
        let (mut files, mut current) = (Vec::new(), None::<ChunkFileWriter>);
        for index in 0..chunks.count() {
            if chunks.is_urgent() {
                plan.hurry();
            }
            if !plan.is_to_write(index) {
                continue;
            }
            let mut file = match current.take() {
                Some(file) => file,
                None => ChunkFileWriter::begin(&mut self.disk, self.owner, first + files.len() as u64)?,
            };
            let bytes = chunks.bytes(index);
            let place = file.add(&mut self.disk, &chunks.name(index), &bytes)?;
            if !chunks.is_sound(index, &bytes) {
                return Err(StoreError::Unsound { chunk: index });
            }
            plan.written(index, files.len(), place);
            if file.bytes() >= bytes_full {
                files.push(file.finish(&mut self.disk)?);
            } else {
                current = Some(file);
            }
        }
        if let Some(last) = current {
            files.push(last.finish(&mut self.disk)?);
        }
        Ok(files)
    }

    fn name_files(&mut self, files: &[FileRef]) -> Result<(), StoreError> {
        for file in files {
            let name = names::chunk_file(file.number);
            let named = self.disk.rename(&names::temporary(&name), &name);
            named.map_err(|e| StoreError::io(&name, "naming", e))?;
        }
        if files.is_empty() { Ok(()) } else { segment::sync_directory(&mut self.disk) }
    }

    fn write_table(&mut self, table: &Table) -> Result<(), StoreError> {
        let name = names::checkpoint(table.slot);
        let made = names::temporary(&name);
        let written = self.disk.create(&made, 0).map_err(|e| StoreError::io(&made, "making", e));
        let written = written.and_then(|()| {
            let written = self.disk.write(&made, 0, &table.encode(self.owner));
            written.map_err(|e| StoreError::io(&made, "writing", e))
        });
        if written.is_err() {
            let _ = self.remove_leftovers();
        }
        written?;
        segment::publish(&mut self.disk, &made, &name)
    }

    /// A number above those of all chunk files that exist or that a table refers to.
    fn next_number(&self) -> Result<u64, StoreError> {
        let listed = segment::list(&self.disk)?;
        let listed = listed.iter().filter_map(|file| names::chunk_file_number(&file.name));
        let named = self.kept.iter().flat_map(|standing| standing.files.iter().copied());
        Ok(listed.chain(named).max().unwrap_or(0) + 1)
    }

    /// Removes checkpoints that are not kept, and then the files to which only they referred.
    fn remove_others(&mut self) -> Result<(), StoreError> {
        for name in self.list_others()? {
            segment::remove(&mut self.disk, &name)?;
        }
        self.remove_leftovers()
    }

    /// Removes the files of failed and deleted checkpoints. Files with final names stay while an unknown
    /// checkpoint exists: a damaged one, or one that got its name although its writing failed. They are
    /// removed with the next checkpoint that is kept.
    fn remove_leftovers(&mut self) -> Result<(), StoreError> {
        let all_are_known = self.list_others()?.is_empty();
        let needed: Vec<u64> = self.kept.iter().flat_map(|standing| standing.files.clone()).collect();
        let is_left = |number: u64| all_are_known && !needed.contains(&number);
        let files = segment::list(&self.disk)?.into_iter().map(|file| file.name);
        let (named, others): (Vec<String>, Vec<String>) =
            files.partition(|name| names::chunk_file_number(name).is_some_and(is_left));
        if !named.is_empty() {
            // After a crash, the checkpoint that referred to these files must not reappear without them.
            segment::sync_directory(&mut self.disk)?;
        }
        let unfinished = others.into_iter().filter(|name| names::is_unfinished_checkpoint(name));
        for name in named.into_iter().chain(unfinished) {
            segment::remove(&mut self.disk, &name)?;
        }
        Ok(())
    }

    fn list_others(&self) -> Result<Vec<String>, StoreError> {
        let is_kept = |slot: u64| self.kept.iter().any(|standing| standing.slot == slot);
        let names = segment::list(&self.disk)?.into_iter().map(|file| file.name);
        Ok(names.filter(|name| names::checkpoint_slot(name).is_some_and(|slot| !is_kept(slot))).collect())
    }
}

/// The table of a checkpoint. It refers only to files with needed chunks.
/// `files` are numbered as in the plan.
fn table(slot: u64, header: &[u8], verified: u64, plan: &Plan, files: &[FileRef]) -> Table {
    let mut needed = vec![false; files.len()];
    plan.places().for_each(|(file, _)| needed[file as usize] = true);
    let mut places_of = Vec::with_capacity(files.len());
    let mut referred: Vec<FileRef> = Vec::new();
    for (file, needed) in files.iter().zip(needed) {
        places_of.push(u32::try_from(referred.len()).expect("far fewer than 2^32 files"));
        referred.extend(needed.then_some(*file));
    }
    let places =
        plan.places().map(|(file, index)| ChunkRef { file: places_of[file as usize], index }).collect();
    Table { slot, header: header.to_vec(), verified, files: referred, places }
}
