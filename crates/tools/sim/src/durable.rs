//! The disk of a simulated machine, with the store of production, and the effects that wait for a disk sync.

use std::collections::VecDeque;

use smr_consensus::Written;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_replica::{Effect, Found, Gate, Snapshot};
use smr_state::Chunk;
use smr_store::{
    CheckpointWriter, Disk, GivenChunk, Name, Note, OpenError, Sections, Store, StoreConfig, StoreError,
};
use smr_wire::Slot;

use crate::disk::SimDisk;
use crate::rng::Rng;

/// Small enough that a run fills several segments, large enough for its longest record.
const SEGMENT_BYTES: u64 = 128 << 10;

/// The owner in all simulated stores.
const OWNER: [u8; 32] = [1; 32];

/// A disk, and the gate that holds effects back until their records are on it.
pub(crate) struct Durable {
    disk: SimDisk,
    /// How often the store was opened.
    incarnation: u64,
    store: Store<SimDisk>,
    states: CheckpointWriter<SimDisk>,
    gate: Gate,
    /// The number of the last record.
    written: u64,
    /// Records that may not be on the disk yet.
    under_way: VecDeque<(u64, Written)>,
    /// Whether a sync is in progress.
    syncs: bool,
    /// Whether a memory error damages a state before it is written.
    flips: Flips,
}

/// A memory error in a state that waits for the disk. It happens only once, because a replica with repeated
/// errors may report broken memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Flips {
    NotYet,
    /// The next state is damaged. The number selects the bit.
    Next(u64),
    Done,
}

/// A state that is being written.
struct State<'a> {
    image: &'a Snapshot,
    /// Selects a section, one of its chunks, and the bit that has flipped in it.
    flip: Option<usize>,
}

impl Sections for State<'_> {
    fn count(&self) -> usize {
        self.image.sections().len()
    }

    fn name(&self, section: usize) -> Name {
        self.image.sections()[section].digest().0
    }

    fn chunks(&self, section: usize) -> Vec<GivenChunk<'_>> {
        let mut chunks = self.image.sections()[section].chunks();
        if let Some(draw) = self.flip.filter(|draw| draw % self.count() == section) {
            let place = draw / 3 % chunks.len();
            chunks[place] = chunks[place].flipped(draw / 7);
        }
        let given = |chunk: Chunk| GivenChunk {
            name: chunk.digest().0,
            size: chunk.size(),
            read: Box::new(move || (chunk.bytes().to_vec().into(), Note::default())),
        };
        chunks.into_iter().map(given).collect()
    }

    fn is_sound(&self, name: &Name, bytes: &[u8]) -> bool {
        Chunk::digest_of(bytes).0 == *name
    }
}

/// The result of a restart.
pub(crate) struct Back {
    pub(crate) disk: Durable,
    pub(crate) found: Found,
    /// Records that are on the disk although no sync had confirmed them.
    pub(crate) fresh: Vec<Written>,
}

/// The settings of a store, with a different salt for each opening.
fn config(incarnation: u64) -> StoreConfig {
    StoreConfig {
        segment_bytes: SEGMENT_BYTES,
        record_bytes_max: usize::try_from(SEGMENT_BYTES * 3 / 4).expect("small"),
        ..StoreConfig::with_salt(incarnation)
    }
}

fn open(disk: SimDisk, incarnation: u64) -> Result<(Durable, smr_store::Found), OpenError> {
    let (store, found) = match incarnation {
        1 => Store::open(disk.clone(), config(incarnation), &OWNER)?,
        _ => Store::reopen(disk.clone(), config(incarnation), &OWNER, |disk, found| {
            found.read(disk, <[u8]>::to_vec)
        })?,
    };
    let states = store.checkpoint_writer(disk.clone());
    let gate = Gate::default();
    let under_way = VecDeque::new();
    let opened = Durable {
        disk,
        incarnation,
        store,
        states,
        gate,
        written: 0,
        under_way,
        syncs: false,
        flips: Flips::NotYet,
    };
    Ok((opened, found))
}

impl Durable {
    pub(crate) fn new() -> Durable {
        open(SimDisk::new(), 1).expect("an empty disk is in order").0
    }

    /// Appends a record. Returns true if the caller must start a sync.
    pub(crate) fn write(&mut self, written: Written) -> bool {
        self.written += 1;
        let is_promise = written.record.is_promise();
        let starts = is_promise && !self.syncs;
        if is_promise {
            self.gate.written(self.written);
        }
        let slot = written.record.slot().unwrap_or_default().0;
        self.store.append(slot, &smr_wire::encode(&written)).expect("there is room");
        self.under_way.push_back((self.written, written));
        self.syncs |= starts;
        starts
    }

    /// The last record that a sync started now will include.
    pub(crate) fn begin_sync(&self) -> u64 {
        self.written
    }

    /// Completes a sync up to this record. Returns true if the caller must start another one.
    pub(crate) fn ends_sync(&mut self, up_to: u64) -> bool {
        self.store.sync().expect("the disk works");
        self.syncs = self.gate.waits_beyond(up_to);
        self.syncs
    }

    /// Marks all records up to this one as durable. Returns the newly durable records, and the effects that
    /// waited for them.
    pub(crate) fn synced(&mut self, up_to: u64) -> (Vec<Written>, Vec<Effect>) {
        let fresh = self.under_way.iter().take_while(|(number, _)| *number <= up_to).count();
        let fresh = self.under_way.drain(..fresh).map(|(_, record)| record).collect();
        (fresh, self.gate.durable(up_to))
    }

    /// Returns the effect if it need not wait for the disk.
    pub(crate) fn pass(&mut self, effect: Effect) -> Option<Effect> {
        self.gate.pass(effect)
    }

    /// Whether all promises are on the disk.
    pub(crate) fn is_settled(&self) -> bool {
        self.gate.is_open()
    }

    /// Whether all promises are on the disk and no sync is in progress.
    pub(crate) fn rests(&self) -> bool {
        self.gate.is_open() && !self.syncs
    }

    /// Damages the next state in memory before it is written.
    pub(crate) fn flip_next(&mut self, draw: u64) {
        if self.flips == Flips::NotYet {
            self.flips = Flips::Next(draw);
        }
    }

    /// Writes a state to the disk.
    ///
    /// # Errors
    /// The description of a memory error.
    pub(crate) fn keep(
        &mut self,
        certificate: &CheckpointCertificate,
        image: &Snapshot,
    ) -> Result<(), String> {
        let flip = if let Flips::Next(draw) = self.flips {
            self.flips = Flips::Done;
            Some(usize::try_from(draw >> 8).expect("fewer than 64 bits"))
        } else {
            None
        };
        let (slot, header) = (certificate.checkpoint.slot.0, image.header(certificate));
        match self.states.keep(slot, &header, &State { image, flip }) {
            Err(error @ StoreError::Unsound { .. }) => Err(error.to_string()),
            kept => {
                kept.expect("there is room");
                Ok(())
            }
        }
    }

    /// Deletes records up to `slot`, and replaces those without a slot by `standing`. All records are durable
    /// afterwards.
    pub(crate) fn prune(&mut self, slot: Slot, standing: &[Written]) {
        let standing: Vec<Vec<u8>> = standing.iter().map(smr_wire::encode).collect();
        self.store.prune(slot.0, &standing).expect("there is room");
    }

    /// Begins or continues an erasure. Returns the number of files that are left.
    pub(crate) fn erase(&mut self, slot: Slot) -> usize {
        self.store
            .erase(slot.0)
            .and_then(|segments| self.states.erase(slot.0, segments))
            .expect("the disk works")
    }

    /// The names of the files that contain `text`.
    pub(crate) fn files_with(&self, text: &str) -> Vec<String> {
        let has_text = |name: &String| {
            String::from_utf8_lossy(&self.disk.read(name, 0, usize::MAX).expect("it is listed"))
                .contains(text)
        };
        self.disk.list().expect("the disk works").into_iter().map(|file| file.name).filter(has_text).collect()
    }

    /// Writes all records, including those that are no promises.
    pub(crate) fn settle(&mut self) {
        self.store.sync().expect("the disk works");
    }

    /// A copy of the disk of a paused machine.
    pub(crate) fn again(&self) -> Durable {
        assert!(self.rests(), "a prepared service has no pending disk operations");
        let disk = SimDisk::new();
        disk.put_back(&self.disk.image());
        open(disk, self.incarnation + 1).expect("it was in order").0
    }

    /// Crashes the machine: any part of the unsynced data may be lost. With `rots`, the machine stops
    /// regularly, and then a stored bit flips. Both faults together could remove the proof that the last
    /// group was durable.
    ///
    /// # Errors
    /// If the store found damage. The replica must not continue then.
    pub(crate) fn crash(self, rng: &mut Rng, rots: bool) -> Result<Back, OpenError> {
        let Durable { disk, incarnation, store, states, under_way, .. } = self;
        drop(states);
        if rots {
            store.close().expect("the disk works");
        }
        disk.crash(rng);
        if rots {
            disk.flip(rng);
        }
        let (opened, found) = open(disk, incarnation + 1)?;
        let is_there = |count: &usize| {
            let last = under_way.iter().take(*count).map(|(_, record)| smr_wire::encode(record));
            last.rev().eq(found.records.iter().rev().take(*count).cloned())
        };
        // A store that was closed has all records, except a damaged one that its checkpoint replaces.
        let survived = (0..=under_way.len()).rev().find(|count| rots || is_there(count));
        let survived = survived.unwrap_or_default();
        let fresh = under_way.into_iter().take(survived).map(|(_, record)| record).collect();
        let read = |bytes: &Vec<u8>| smr_wire::decode(bytes, bytes.len()).expect("it was written here");
        let records = found.records.iter().map(read).collect();
        let state = |kept: &smr_store::FoundCheckpoint| {
            Snapshot::of_kept(&kept.header, &Vec::from_iter(found.chunks.into_iter().map(Chunk::new)))
                .expect("it was certified")
        };
        let checkpoint = found.checkpoints.first().map(state);
        Ok(Back { disk: opened, found: Found { checkpoint, records, ..Found::default() }, fresh })
    }
}
