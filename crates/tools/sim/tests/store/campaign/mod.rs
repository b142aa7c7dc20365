//! A seeded run of the store on a disk that crashes, loses and tears writes, fails, fills up and gets
//! damaged.
//!
//! ```text
//!   open -> append, sync, prune, keep ... -> crash of machine or process, or regular end -> open -> ...
//!              |                                                |
//!              one call of the disk may be the last             sometimes damage before the next opening
//! ```
//!
//! [`Failure`] lists the possible violations.

mod expected;

use smr_crypto::merkle;
use smr_store::{
    CheckpointWriter, Disk as _, Fault, Found, GivenChunk, Name, OpenError, Sections, Store, StoreConfig,
    StoreError, last_record, make_spare,
};

use smr_sim::disk::SimDisk;
use smr_sim::rng::Rng;

use self::expected::{Allowed, CHECKPOINTS_KEPT, CHUNK_FILES_MAX, Expected};

/// Maximum number of openings in a run.
const LIVES_MAX: u64 = 8;

/// Maximum number of operations between two openings.
const DEEDS_MAX: u64 = 40;

/// Maximum number of disk calls before a crash of the machine.
const CALLS_MAX: u64 = 150;

const CHUNKS_MAX: u32 = 24;

/// Probability of a memory error in a state before it is written, in 1/1000.
const FLIPS_OF_1000: u64 = 50;

/// The prime of FNV-1a, which computes the digest of a run.
const PRIME: u64 = 0x0100_0000_01b3;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Summary {
    /// Number of modifying disk calls.
    pub(crate) calls: u64,
    /// Number of records that the store confirmed as durable.
    pub(crate) durable: u64,
    pub(crate) crashes: u64,
    /// Number of torn ends that the store removed.
    pub(crate) torn: u64,
    pub(crate) damages: u64,
    /// Number of damages that the store reported.
    pub(crate) reported: u64,
    /// Number of damages that cost a checkpoint while another one existed.
    pub(crate) skipped: u64,
    /// Number of damages that removed a group without a remaining proof.
    pub(crate) unprovable: u64,
    pub(crate) kept: u64,
    /// Number of checkpoints that reused stored chunks.
    pub(crate) built_on: u64,
    /// Number of checkpoints that the store refused because of a memory error.
    pub(crate) unsound: u64,
    pub(crate) errors: u64,
    /// Digest of all contents found, to compare repeated runs.
    pub(crate) digest: u64,
}

impl Summary {
    /// The sum of both.
    pub(crate) fn and(self, other: Summary) -> Summary {
        Summary {
            calls: self.calls + other.calls,
            durable: self.durable + other.durable,
            crashes: self.crashes + other.crashes,
            torn: self.torn + other.torn,
            damages: self.damages + other.damages,
            reported: self.reported + other.reported,
            skipped: self.skipped + other.skipped,
            unprovable: self.unprovable + other.unprovable,
            kept: self.kept + other.kept,
            built_on: self.built_on + other.built_on,
            unsound: self.unsound + other.unsound,
            errors: self.errors + other.errors,
            digest: self.digest.rotate_left(1) ^ other.digest,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("seed {seed:#x}: {what}")]
pub(crate) struct Failure {
    pub(crate) seed: u64,
    /// The violation. Durable records must survive in their order, and no unknown record may appear. The
    /// store must report real damage only, all of it, and must not modify the damaged data.
    pub(crate) what: String,
}

/// Executes the run with this seed.
///
/// # Errors
/// The first violation.
pub(crate) fn run(seed: u64) -> Result<Summary, Failure> {
    let mut run = Run::new(seed);
    run.run_all().map_err(|what| Failure { seed, what })?;
    Ok(run.summary())
}

/// Executes the first phase of a run, and repeats the second one for every disk call in it. The machine
/// crashes at this call, with `endings` different outcomes, or the call fails once.
///
/// # Errors
/// The first violation.
pub(crate) fn run_to_every_call(seed: u64, endings: u64) -> Result<Summary, Failure> {
    let mut begun = Run::new(seed);
    begun.live(None).map_err(|what| Failure { seed, what })?;
    begun.calls_before = begun.disk.calls();
    begun.summary = Summary::default();
    let image = begun.disk.image();
    let mut all = Summary::default();
    let every = (0..).flat_map(|calls| (0..endings).map(move |ending| (calls, ending)));
    for (calls, ending) in every {
        begun.disk.put_back(&image);
        let mut run = begun.clone();
        run.crashes_by = Rng::new(ending);
        run.live(Some(calls)).and_then(|_| run.look()).map_err(|what| Failure { seed, what })?;
        all = all.and(run.summary());
        if !run.stopped {
            break;
        }
        if ending == 0 {
            begun.disk.put_back(&image);
            let mut run = begun.clone();
            run.live_with_an_error(calls).map_err(|what| Failure { seed, what })?;
            all = all.and(run.summary());
        }
    }
    Ok(all)
}

#[derive(Clone)]
struct Run {
    rng: Rng,
    crashes_by: Rng,
    disk: SimDisk,
    calls_before: u64,
    config: StoreConfig,
    owner: [u8; 32],
    expected: Expected,
    slot: u64,
    /// The last slot that may be pruned.
    prune_to: Option<u64>,
    /// Number of records, which makes each record unique.
    written: u64,
    /// Probability that a checkpoint replaces an append, in 1/1000.
    keeps: u64,
    /// The next state. It is a modification of the previous one, so that chunks can be reused.
    state: Vec<Vec<u8>>,
    /// The usual length of a record. Equal lengths leave old records where the store looks for new ones.
    record_bytes: u64,
    /// Whether disk errors are expected.
    fails: bool,
    /// Whether the machine stopped at the selected call.
    stopped: bool,
    summary: Summary,
}

/// The end of a phase between two openings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    Closed,
    /// The process is killed.
    Process,
    /// The machine crashes.
    Machine,
}

/// The reason why a phase ends early.
enum Wrong {
    Disk,
    Found(String),
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut rng = Rng::new(seed);
        let config = StoreConfig {
            segment_bytes: 8 << 10,
            record_bytes_max: 1500,
            buffer_bytes_max: *rng.pick(&[1, 300, 4096]),
            segments_max: 16,
            spares_max: *rng.pick(&[0, 1, 2]),
            checkpoints_kept: CHECKPOINTS_KEPT,
            chunk_bytes_max: 1500,
            sections_max: CHUNKS_MAX,
            verified_bytes_max: u64::MAX,
            chunk_file_bytes: *rng.pick(&[1, 1000, 5000]),
            chunk_files_max: CHUNK_FILES_MAX,
            salt: 0,
        };
        let (crashes_by, owner, record_bytes) = (rng.fork(), rng.bytes32(), rng.within(8, 700));
        let keeps = *rng.pick(&[0, 0, 700]);
        Run {
            rng,
            crashes_by,
            disk: SimDisk::new(),
            calls_before: 0,
            config,
            owner,
            expected: Expected::default(),
            slot: 1,
            prune_to: None,
            written: 0,
            keeps,
            state: Vec::new(),
            record_bytes,
            fails: false,
            stopped: false,
            summary: Summary::default(),
        }
    }

    fn summary(&self) -> Summary {
        Summary { calls: self.disk.calls() - self.calls_before, ..self.summary }
    }

    fn run_all(&mut self) -> Result<(), String> {
        for _ in 0..self.rng.within(2, LIVES_MAX) {
            let calls = self.rng.chance(500).then(|| self.rng.within(0, CALLS_MAX));
            let end = self.live(calls)?;
            if self.rng.chance(600) {
                // Data that is only in the page cache cannot be damaged on the disk.
                self.crash();
                self.damage(end)?;
            }
        }
        self.look()
    }

    /// Opens the store and checks its contents.
    fn look(&mut self) -> Result<(), String> {
        match self.open() {
            Ok(_) => Ok(()),
            Err(Wrong::Found(what)) => Err(what),
            Err(Wrong::Disk) if self.fails => Ok(()),
            Err(Wrong::Disk) => Err("the disk fails without a reason".to_string()),
        }
    }

    /// Opens the store, executes operations and ends. The machine stops after `calls` disk calls, if given.
    fn live(&mut self, calls: Option<u64>) -> Result<End, String> {
        if let Some(calls) = calls {
            self.disk.stop_after(calls);
        }
        let end = match self.work() {
            Ok(end) => end,
            Err(Wrong::Found(what)) => return Err(what),
            Err(Wrong::Disk) => {
                self.summary.errors += 1;
                End::Process
            }
        };
        self.disk.make_room();
        self.disk.keep_running();
        self.stopped = self.disk.has_stopped();
        if self.stopped || end == End::Machine {
            self.crash();
        }
        Ok(end)
    }

    /// Makes the disk call after `calls` fail once. Then restarts the process, and after that the machine.
    fn live_with_an_error(&mut self, calls: u64) -> Result<(), String> {
        self.fails = true;
        self.disk.fail_after(calls);
        self.live(None)?;
        self.look()?;
        self.crash();
        self.look()
    }

    fn crash(&mut self) {
        self.disk.crash(&mut self.crashes_by);
        self.fails = false;
        self.summary.crashes += 1;
    }

    fn work(&mut self) -> Result<End, Wrong> {
        let mut store = self.open()?;
        let mut checkpoints = store.checkpoint_writer(self.disk.clone());
        for _ in 0..self.rng.within(0, DEEDS_MAX) {
            match self.rng.within(0, 999) {
                0..450 if self.rng.chance(self.keeps) => self.keep(&mut checkpoints)?,
                0..450 => self.append(&mut store)?,
                450..650 => self.sync(&mut store)?,
                650..760 => self.keep(&mut checkpoints)?,
                760..870 => self.prune(&mut store)?,
                870..920 => {
                    let made = make_spare(&mut self.disk.clone(), &self.config);
                    self.judge(made)?;
                }
                920..935 => {
                    self.fails = true;
                    self.disk.fail_a_sync();
                }
                935..950 => {
                    self.fails = true;
                    self.disk.fill_up();
                }
                950..960 => return Ok(End::Process),
                960..980 => return Ok(End::Machine),
                _ => self.slot += 1,
            }
        }
        if self.rng.chance(400) {
            return Ok(End::Process);
        }
        let closed = store.close();
        self.judge(closed)?.ok_or(Wrong::Disk)?;
        self.expected.closed();
        Ok(End::Closed)
    }

    fn open(&mut self) -> Result<Store<SimDisk>, Wrong> {
        let marked = self.disk.marked();
        if let Ok(last) = last_record(self.disk.clone())
            && last < marked
        {
            return Err(Wrong::Found(format!("a mark of record {marked} on a log that ends with {last}")));
        }
        self.config.salt = self.rng.draw();
        match self.open_and_verify() {
            Ok((store, found)) => {
                self.expected.check(&found, &self.disk, Allowed::Nothing).map_err(Wrong::Found)?;
                if let Some(damage) = found.skipped.first() {
                    return Err(Wrong::Found(format!("skipped what nothing had damaged: {damage}")));
                }
                self.summary.torn += u64::from(found.torn.is_some());
                self.digest(&found);
                Ok(store)
            }
            Err(OpenError::Store(error)) => self.judge(Err(error))?.ok_or(Wrong::Disk),
            Err(error) => Err(Wrong::Found(error.to_string())),
        }
    }

    /// Opens the store, and counts the older checkpoints that its writer finds damaged as skipped.
    fn open_and_verify(&self) -> Result<(Store<SimDisk>, Found), OpenError> {
        let (store, mut found) = Store::open(self.disk.clone(), self.config.clone(), &self.owner)?;
        let damaged = store.checkpoint_writer(self.disk.clone()).verify_older();
        found.checkpoints.retain(|checkpoint| !damaged.contains_key(&checkpoint.slot));
        found.skipped.extend(damaged.into_values());
        Ok((store, found))
    }

    /// Returns `None` for an expected error of a running disk. Any other error ends the phase.
    fn judge<T>(&mut self, result: Result<T, StoreError>) -> Result<Option<T>, Wrong> {
        match result {
            Ok(done) => Ok(Some(done)),
            Err(_) if self.disk.has_stopped() => Err(Wrong::Disk),
            Err(_) if self.fails => {
                self.summary.errors += 1;
                Ok(None)
            }
            Err(error) => Err(Wrong::Found(format!("without a reason: {error}"))),
        }
    }

    fn append(&mut self, store: &mut Store<SimDisk>) -> Result<(), Wrong> {
        let bytes = self.record();
        let slot = self.slot + self.rng.within(0, 3);
        self.expected.appended(slot, bytes.clone());
        match store.append(slot, &bytes) {
            Err(StoreError::LogTooLong { .. }) => {
                self.expected.refused();
                Ok(())
            }
            appended => self.judge(appended)?.map(|_| ()).ok_or(Wrong::Disk),
        }
    }

    fn sync(&mut self, store: &mut Store<SimDisk>) -> Result<(), Wrong> {
        let mut synced = store.sync();
        let failed = synced.is_err() && !self.disk.has_stopped();
        if failed {
            // A repeated call must not report success.
            synced = store.sync();
        }
        self.judge(synced)?.ok_or(Wrong::Disk)?;
        self.summary.durable += self.expected.synced();
        Ok(())
    }

    fn keep(&mut self, checkpoints: &mut CheckpointWriter<SimDisk>) -> Result<(), Wrong> {
        self.slot += 1;
        let header = self.record();
        self.change_state();
        self.expected.keeps(self.slot, &header, &self.state);
        let mut state = Memory(named(&self.state));
        if self.rng.chance(FLIPS_OF_1000) {
            state.flip(&mut self.rng);
        }
        let kept = checkpoints.keep(self.slot, &header, &state);
        if matches!(kept, Err(StoreError::Unsound { .. })) {
            self.summary.unsound += 1;
            return Ok(());
        }
        // The log continues if a checkpoint cannot be stored.
        if let Some(kept) = self.judge(kept)? {
            self.expected.kept(kept.slot);
            self.prune_to = kept.prune_to.or(self.prune_to);
            self.summary.kept += 1;
            let given = self.state.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
            self.summary.built_on += u64::from(kept.written_bytes < given);
            if let Some(damage) = kept.repaired {
                return Err(Wrong::Found(format!("repaired what nothing had damaged: {damage}")));
            }
            // A checkpoint may exist although its call failed, so its size is unknown.
            if !self.fails {
                let files = self.disk.list().map_err(|_| Wrong::Disk)?;
                self.expected.check_room(&files).map_err(Wrong::Found)?;
            }
        }
        Ok(())
    }

    /// Modifies the state: changes, adds, removes, moves or repeats some chunks.
    fn change_state(&mut self) {
        let changes = if self.rng.chance(100) { 2 * u64::from(CHUNKS_MAX) } else { self.rng.within(0, 6) };
        for _ in 0..changes {
            let (chunk, chunks) = (self.chunk(), self.state.len());
            let at = usize::try_from(self.rng.within(0, chunks as u64)).expect("small");
            match self.rng.within(0, 9) {
                0..6 if at < chunks => self.state[at] = chunk,
                6 if at < chunks => drop(self.state.remove(at)),
                7 if at < chunks => self.state.swap(0, at),
                _ if chunks < CHUNKS_MAX as usize => self.state.insert(at, chunk),
                _ => {}
            }
        }
    }

    /// A new chunk, or one of a few recurring ones, which include an empty one.
    fn chunk(&mut self) -> Vec<u8> {
        if self.rng.chance(800) {
            return self.record();
        }
        let which = self.rng.within(0, 3);
        vec![which.to_le_bytes()[0]; usize::try_from(which * 100).expect("small")]
    }

    fn prune(&mut self, store: &mut Store<SimDisk>) -> Result<(), Wrong> {
        let Some(slot) = self.prune_to else { return Ok(()) };
        let head: Vec<Vec<u8>> = (0..self.rng.within(0, 3)).map(|_| self.record()).collect();
        self.expected.prunes(slot, &head);
        let pruned = store.prune(slot, &head);
        self.judge(pruned)?.ok_or(Wrong::Disk)?;
        self.expected.pruned();
        Ok(())
    }

    fn record(&mut self) -> Vec<u8> {
        self.written += 1;
        let bytes = if self.rng.chance(800) { self.record_bytes } else { self.rng.within(8, 1500) };
        let mut record = self.written.to_le_bytes().to_vec();
        record.extend((8..bytes).map(|at| (at + self.written).to_le_bytes()[0]));
        record
    }

    /// Damages durable data, checks the report of the store, and restores the data.
    fn damage(&mut self, end: End) -> Result<(), String> {
        let image = self.disk.image();
        let mut expected = self.expected.clone();
        let mut allowed = Allowed::Nothing;
        let files = self.disk.durable_files();
        if files.is_empty() {
            return Ok(());
        }
        let file = self.rng.pick(&files).clone();
        let done = match self.rng.within(0, 9) {
            0 | 1 => {
                self.disk.lose(&file.name, None);
                expected.lost(&file.name);
                format!("without {}", file.name)
            }
            2 => {
                self.disk.make_unreadable(&file.name);
                format!("with {} that cannot be read", file.name)
            }
            3 if file.bytes > 0 => {
                let left = self.rng.within(0, file.bytes - 1);
                self.disk.lose(&file.name, Some(usize::try_from(left).expect("small")));
                format!("with {left} of {} bytes of {}", file.bytes, file.name)
            }
            _ => {
                if end != End::Closed {
                    allowed = Allowed::TheLastGroup;
                }
                format!("with {:?}", self.disk.flip(&mut self.rng))
            }
        };
        self.summary.damages += 1;
        let damaged = self.disk.image();
        self.config.salt = self.rng.draw();
        match self.open_and_verify() {
            Ok((store, found)) => {
                self.summary.skipped += u64::from(!found.skipped.is_empty());
                let strict = expected.clone().check(&found, &self.disk, Allowed::Nothing);
                self.summary.unprovable += u64::from(strict.is_err());
                expected.check(&found, &self.disk, allowed).map_err(|what| format!("{done}: {what}"))?;
                if !found.skipped.is_empty() {
                    self.heal(&store, expected).map_err(|what| format!("{done}, and two kept: {what}"))?;
                }
            }
            Err(OpenError::Damaged(damage)) if !matches!(damage.fault, Fault::NoCheckpoint { .. }) => {
                self.summary.reported += 1;
                if self.disk.image() != damaged {
                    return Err(format!("{done}: what was damaged was changed"));
                }
            }
            // The disk itself may report the error.
            Err(OpenError::Store(StoreError::Io { doing: "reading", .. })) => self.summary.reported += 1,
            Err(error) => return Err(format!("{done}: {error}")),
        }
        self.disk.put_back(&image);
        Ok(())
    }

    /// Checks that the damage is gone after all kept checkpoints have been replaced.
    fn heal(&mut self, store: &Store<SimDisk>, mut expected: Expected) -> Result<(), String> {
        let mut checkpoints = store.checkpoint_writer(self.disk.clone());
        for after in 1..=CHECKPOINTS_KEPT as u64 {
            let (slot, header) = (self.slot + after, self.record());
            self.change_state();
            expected.keeps(slot, &header, &self.state);
            let kept = checkpoints.keep(slot, &header, &named(&self.state)).map_err(|e| e.to_string())?;
            expected.kept(kept.slot);
        }
        self.config.salt = self.rng.draw();
        let opened = self.open_and_verify();
        let (_, found) = opened.map_err(|error| error.to_string())?;
        expected.check(&found, &self.disk, Allowed::Nothing)?;
        expected.check_room(&self.disk.list().expect("it runs"))?;
        match found.skipped.first() {
            Some(damage) => Err(format!("{damage} is still there")),
            None => Ok(()),
        }
    }

    fn digest(&mut self, found: &Found) {
        let bytes = found.records.iter().flatten();
        let of_records =
            bytes.fold(self.summary.digest, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(PRIME));
        self.summary.digest =
            found.checkpoints.iter().fold(of_records, |sum, found| (sum ^ found.slot).wrapping_mul(PRIME));
    }
}

/// A state in memory, with the digests of its chunks.
struct Memory(Vec<Vec<(Name, Vec<u8>)>>);

impl Memory {
    /// Flips a bit of a chunk after its digest was computed.
    fn flip(&mut self, rng: &mut Rng) {
        let mut all = Vec::from_iter(self.0.iter_mut().flatten().filter(|(_, bytes)| !bytes.is_empty()));
        if !all.is_empty() {
            let at = *rng.pick(&Vec::from_iter(0..all.len()));
            all[at].1[0] ^= 1;
        }
    }
}

impl Sections for Memory {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn name(&self, section: usize) -> Name {
        self.0.name(section)
    }

    fn chunks(&self, section: usize) -> Vec<GivenChunk<'_>> {
        Sections::chunks(&self.0, section)
    }

    fn is_sound(&self, name: &Name, bytes: &[u8]) -> bool {
        merkle::leaf(bytes).0 == *name
    }
}

/// One chunk in three begins a section, so that an insertion leaves the other sections as they are.
fn named(state: &[Vec<u8>]) -> Vec<Vec<(Name, Vec<u8>)>> {
    let chunks = Vec::from_iter(state.iter().map(|chunk| (merkle::leaf(chunk).0, chunk.clone())));
    chunks.chunk_by(|_, (next, _)| !next[0].is_multiple_of(3)).map(<[_]>::to_vec).collect()
}
