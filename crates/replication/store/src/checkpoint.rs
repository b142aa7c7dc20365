//! Checkpoints, beside the log. Each is a table that refers to the lists of its sections, and those refer to
//! chunks. Only new lists and chunks are written.
//!
//! ```text
//!   cp-40: header, table --> ck-1 | chunk chunk list ... |   ck-4 | chunk list |         one chain
//!   cp-50: header, table --> ck-2 | chunk chunk list ... |   ck-3 | list |   ck-5 ...    the other
//! ```
//!
//! Sections and chunks have names, and equal names mean equal bytes. Those that the base checkpoint has,
//! anywhere in its state, are not written again. So a checkpoint costs its table and the sections that
//! changed since its base. A reader needs only the table to begin, and then one list for a chunk.
//!
//! # Chains
//! There are as many chains as checkpoints that are kept. The base of a new checkpoint is the one that it
//! replaces: with two kept, checkpoint N builds on N-2. It never refers to a file of a checkpoint that stays.
//! So the kept checkpoints share no file, and damage to one leaves the others. A checkpoint without a usable
//! base is written in full.
//!
//! # Bounds
//! `cleaning` abandons files with few live chunks. The dead bytes of a chain never exceed those of its state,
//! nor a fifth of them if the state is large. While the next checkpoint is written, its new files add at
//! most the bytes of the state.
//!
//! # Urgency
//! Compaction and verification may take several times as long as the new chunks. Once clients wait for a
//! checkpoint ([`Sections::is_urgent`]), it leaves both to the next one. The dead bytes may then reach twice
//! their bound, plus the chunks that it had already written again.
//!
//! # Verification
//! Opening a store reads only the newest intact checkpoint, and the caller decides how much of it. The writer
//! verifies older ones before it builds on them, or earlier on request ([`CheckpointWriter::verify_older`]),
//! unless they exceed [`StoreConfig::verified_bytes_max`].
//!
//! Each checkpoint also verifies some sections of its chain, in turn. If a chunk is damaged, the live chunks
//! of its file are written again ([`Kept::repaired`]). If a list is, the whole checkpoint is. A store that
//! gets no checkpoints needs [`CheckpointWriter::scrub`].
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
//! chunk once more, after its checksum was computed and it was copied ([`Sections::is_sound`]). This finds
//! bits that flipped before. Bits that flip in the copy are found when the chunk is read.

mod chunk_file;
mod cleaning;
mod copies;
mod flat;
mod list;
mod plan;
mod reusable;
mod scrub;
mod sections;
mod table;
mod writing;

use std::collections::{BTreeMap, BTreeSet};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::erasure::{self, Erasure};
use crate::error::{Damage, OpenError, StoreError};
use crate::names;
use crate::segment;

use self::chunk_file::FileRef;
pub use self::chunk_file::Spot;
pub use self::copies::find_chunk;
pub use self::list::{Name, Note, StoredChunk, StoredSection};
use self::plan::Plan;
pub use self::scrub::Scrubbed;
pub use self::sections::{GivenChunk, Sections};
pub use self::table::FoundCheckpoint;
use self::table::{Form, Table};
pub(crate) use self::table::{Standing, find};
use self::writing::Writing;

/// A small chain is verified within so many of its checkpoints.
const VERIFIED_WITHIN: u64 = 8;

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
    /// The small ones of `kept` whose chunks were not read since the store was opened.
    unverified: Vec<FoundCheckpoint>,
    /// The numbers of the files that the next checkpoint of their chain abandons.
    damaged: BTreeSet<u64>,
    erasure: Erasure,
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
        CheckpointWriter {
            disk,
            config,
            owner,
            kept,
            unverified,
            damaged: BTreeSet::new(),
            erasure: Erasure::default(),
        }
    }

    /// Verifies the small checkpoints that opening the store did not read, unless that is done. Returns
    /// the damaged ones by slot. No checkpoint builds on them, and they go when the next one is kept.
    pub fn verify_older(&mut self) -> BTreeMap<u64, Damage> {
        let damage = |older: FoundCheckpoint| Some((older.slot, older.verify(&self.disk).err()?));
        let damaged: BTreeMap<u64, Damage> = self.unverified.drain(..).filter_map(damage).collect();
        self.kept.retain(|standing| !damaged.contains_key(&standing.slot));
        damaged
    }

    /// Verifies one of so many `parts` of each checkpoint, and repairs what it can.
    pub fn scrub(&mut self, part: usize, parts: usize) -> Vec<Scrubbed> {
        let (part, mut kept, mut of_whole) = (part % parts, Vec::new(), Vec::new());
        for found in self.kept.iter().filter_map(|standing| find(&self.disk, self.owner, standing.slot).ok())
        {
            match found {
                Ok(found) => kept.push(found),
                Err(damage) => of_whole.push(damage),
            }
        }
        let mut found = scrub::scrub(&mut self.disk, &kept, part, parts);
        // Tables and the headers of files belong to the first part.
        if part == 0 {
            of_whole.extend(kept.iter().filter_map(|found| found.check_files(&self.disk).err()));
            found.extend(of_whole.into_iter().map(|damage| Scrubbed { damage, is_repaired: false }));
        }
        let left = found.iter().filter(|scrubbed| !scrubbed.is_repaired);
        self.damaged.extend(left.filter_map(|scrubbed| names::chunk_file_number(&scrubbed.damage.file)));
        found
    }

    /// Makes the checkpoint after `slot` durable. Then deletes old checkpoints, down to the
    /// number that the configuration keeps.
    ///
    /// # Errors
    /// The disk fails, a part is too large, or a chunk does not match its name. The earlier checkpoints and
    /// the log are not changed then.
    pub fn keep(&mut self, slot: u64, header: &[u8], state: &dyn Sections) -> Result<Kept, StoreError> {
        self.check(header, state)?;
        let mut repaired = self.verify_older().into_values().next();
        self.remove_leftovers()?;
        self.damaged.extend(state.damaged_files());
        let built = self.base(slot).and_then(|base| self.build_on(base, state, &mut repaired));
        let (table, written_bytes) = match built {
            Err(StoreError::Damaged(damage)) => {
                repaired.get_or_insert(damage);
                self.build_on(Table::default(), state, &mut repaired)?
            }
            built => built?,
        };
        if let Err(error) = self.write_table(slot, &table::encode(self.owner, slot, header, &table)) {
            // The table may have its name or not. It does not count until the next checkpoint is kept.
            self.kept.retain(|standing| standing.slot != slot);
            return Err(error);
        }
        let without_dead = table.files.iter().filter(|file| file.live == file.weight);
        let cleared = Vec::from_iter(without_dead.map(|file| file.number));
        let found =
            FoundCheckpoint { slot, header: header.to_vec(), owner: self.owner, form: Form::Sections(table) };
        self.kept.retain(|standing| standing.slot != slot);
        self.kept.push(found.standing());
        self.kept.sort_unstable_by_key(|standing| standing.slot);
        state.on_kept(&found);
        let stay = self.config.checkpoints_kept;
        self.kept.drain(..self.kept.len().saturating_sub(stay));
        self.remove_others()?;
        let is_needed = |file: &u64| self.kept.iter().any(|standing| standing.files.contains(file));
        self.erasure.suspects.retain(|file| is_needed(file) && !cleared.contains(file));
        self.damaged.retain(is_needed);
        let prune_to = (self.kept.len() >= stay).then(|| self.kept[0].slot);
        Ok(Kept { slot, prune_to, written_bytes, repaired })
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

    fn check(&self, header: &[u8], state: &dyn Sections) -> Result<(), StoreError> {
        let (bytes, bytes_max) = (header.len(), self.config.chunk_bytes_max);
        if bytes > bytes_max {
            return Err(StoreError::TooLarge { what: "checkpoint's header", bytes, bytes_max });
        }
        if state.count() > self.config.sections_max as usize {
            return Err(StoreError::TooManySections { sections_max: self.config.sections_max });
        }
        Ok(())
    }

    /// The base of the checkpoint after `slot`: the newest checkpoint that it replaces, or an empty one.
    fn base(&self, slot: u64) -> Result<Table, StoreError> {
        let others: Vec<&Standing> = self.kept.iter().filter(|standing| standing.slot != slot).collect();
        let going = (others.len() + 1).saturating_sub(self.config.checkpoints_kept);
        let (going, staying) = others.split_at(going.min(others.len()));
        let same = self.kept.iter().find(|standing| standing.slot == slot);
        let Some(base) = same.or(going.last().copied()) else { return Ok(Table::default()) };
        // A checkpoint that stays shares no file with the base, except after an earlier failure.
        let is_free = |file: &FileRef| staying.iter().all(|other| !other.files.contains(&file.number));
        match find(&self.disk, self.owner, base.slot) {
            Ok(Ok(FoundCheckpoint { form: Form::Sections(table), .. }))
                if table.files.iter().all(is_free) =>
            {
                Ok(table)
            }
            Ok(Err(damage)) => Err(StoreError::Damaged(damage)),
            Err(OpenError::Store(error)) => Err(error),
            // It has the older form, or the version or owner has changed since the store was opened.
            Ok(Ok(_)) | Err(_) => Ok(Table::default()),
        }
    }

    /// Writes and names the new files. Returns the table, and the bytes of the new chunks.
    /// [`StoreError::Damaged`] means that the base is of no use.
    fn build_on(
        &mut self,
        base: Table,
        state: &dyn Sections,
        repaired: &mut Option<Damage>,
    ) -> Result<(Table, u64), StoreError> {
        let mut plan = Plan::new(&self.disk, &self.config, base, state)?;
        plan.erase(&self.erasure.suspects, self.config.chunk_file_bytes);
        self.damaged.iter().for_each(|file| plan.abandon(*file));
        for (file, damage) in self.verify_next(&mut plan.base, state) {
            plan.abandon(file);
            repaired.get_or_insert(damage);
        }
        let (owner, first) = (self.owner, self.next_number()?);
        let file_bytes = plan.file_bytes(self.config.chunk_files_max).max(self.config.chunk_file_bytes);
        let written =
            Writing { disk: &mut self.disk, owner, plan: &mut plan, state, first, file_bytes }.run();
        let named = written.and_then(|written| self.name_files(&written.files).map(|()| written));
        if named.is_err() {
            // The files take space that the log may need. Those that cannot be removed now are removed later.
            let _ = self.remove_leftovers();
        }
        let (written, Table { unverified, mut files, .. }) = (named?, plan.base);
        files.retain(|file| file.live > 0);
        files.extend(written.files);
        Ok((Table { unverified, files, sections: written.sections }, written.bytes))
    }

    /// Checks that all files of the base are there, and verifies its next sections unless the checkpoint is
    /// urgent. Returns the damaged files.
    fn verify_next(&self, base: &mut Table, state: &dyn Sections) -> Vec<(u64, Damage)> {
        let check =
            |file: &FileRef| Some((file.number, chunk_file::check(&self.disk, self.owner, file).err()?));
        let mut damaged = Vec::from_iter(base.files.iter().filter_map(check));
        let mut bytes_left = (base.bytes() / VERIFIED_WITHIN).min(self.config.chunk_file_bytes / 4) + 1;
        while bytes_left > 0 && !state.is_urgent() {
            let Some(section) = base.sections.get(base.unverified as usize) else { break };
            let damage = section.read(&self.disk, |_| ()).err();
            damaged.extend(damage.and_then(|it| Some((names::chunk_file_number(&it.file)?, it))));
            (bytes_left, base.unverified) = (bytes_left.saturating_sub(section.bytes), base.unverified + 1);
        }
        if base.unverified as usize >= base.sections.len() {
            base.unverified = 0;
        }
        damaged
    }

    fn name_files(&mut self, files: &[FileRef]) -> Result<(), StoreError> {
        for file in files {
            let name = names::chunk_file(file.number);
            let named = self.disk.rename(&names::temporary(&name), &name);
            named.map_err(|e| StoreError::io(&name, "naming", e))?;
        }
        if files.is_empty() { Ok(()) } else { segment::sync_directory(&mut self.disk) }
    }

    fn write_table(&mut self, slot: u64, bytes: &[u8]) -> Result<(), StoreError> {
        let name = names::checkpoint(slot);
        let made = names::temporary(&name);
        let written = self.disk.create(&made, 0).map_err(|e| StoreError::io(&made, "making", e));
        let written = written.and_then(|()| {
            let written = self.disk.write(&made, 0, bytes);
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
