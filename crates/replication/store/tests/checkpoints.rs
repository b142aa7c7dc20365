//! Checkpoints of a state that changes in part, over several restarts: which chunks
//! are written, shared and repaired.

use std::cell::Cell;

use smr_store::{
    CheckpointWriter, Damage, Disk as _, Found, FoundCheckpoint, GivenChunk, Kept, Name, OpenError, Sections,
    Store, StoreConfig, StoreError, StoredSection,
};

use crate::common::Memory;

const OWNER: [u8; 32] = [7; 32];

/// Bytes of each chunk in these tests.
const CHUNK_BYTES: usize = 1000;

/// Of its entry in a list.
const ENTRY_BYTES: usize = 68;

const SECTION_CHUNKS: usize = 5;

type State = Vec<Vec<(Name, Vec<u8>)>>;

fn config() -> StoreConfig {
    StoreConfig {
        segment_bytes: 8 << 10,
        record_bytes_max: 1000,
        chunk_bytes_max: 4 << 20,
        chunk_file_bytes: 20_000,
        chunk_files_max: 64,
        ..StoreConfig::with_salt(0x5a17)
    }
}

/// A chunk with a name of its own.
fn chunk(number: u64) -> (Name, Vec<u8>) {
    let mut name = [0; 32];
    name[..8].copy_from_slice(&number.to_le_bytes());
    (name, number.to_le_bytes().repeat(CHUNK_BYTES / 8))
}

fn state(numbers: impl IntoIterator<Item = u64>) -> State {
    Vec::from_iter(numbers.into_iter().map(chunk)).chunks(SECTION_CHUNKS).map(<[_]>::to_vec).collect()
}

fn verify(disk: &Memory, found: &FoundCheckpoint) -> Result<Vec<()>, Damage> {
    found.read(disk, |_| ())
}

/// Older checkpoints that the writer finds damaged count as skipped.
fn open(disk: &Memory) -> (CheckpointWriter<Memory>, Found) {
    let (store, mut found) = Store::open(disk.clone(), config(), &OWNER).unwrap();
    let mut writer = store.checkpoint_writer(disk.clone());
    let damaged = writer.verify_older();
    found.checkpoints.retain(|checkpoint| !damaged.contains_key(&checkpoint.slot));
    found.skipped.extend(damaged.into_values());
    (writer, found)
}

/// An empty disk and its writer.
fn begin() -> (Memory, CheckpointWriter<Memory>) {
    let disk = Memory::default();
    let (writer, _) = open(&disk);
    (disk, writer)
}

fn keep(writer: &mut CheckpointWriter<Memory>, slot: u64, state: &State) -> Kept {
    let kept = writer.keep(slot, &slot.to_le_bytes(), state).unwrap();
    assert_eq!(kept.repaired, None);
    kept
}

fn names(disk: &Memory, prefix: &str) -> Vec<String> {
    disk.0.borrow().keys().filter(|name| name.starts_with(prefix)).cloned().collect()
}

/// Flips a bit in the middle of a file.
fn damage(disk: &Memory, name: &str) {
    let mut files = disk.0.borrow_mut();
    let file = files.get_mut(name).unwrap();
    let middle = file.len() / 2;
    file[middle] ^= 1;
}

fn assert_is(found: &Found, disk: &Memory, at: usize, slot: u64, state: &State) {
    let kept = &found.checkpoints[at];
    assert_eq!((kept.slot, kept.header.as_slice()), (slot, &slot.to_le_bytes()[..]));
    let read = kept.read(disk, <[u8]>::to_vec).unwrap();
    assert!(
        read.iter().eq(state.iter().flatten().map(|(_, bytes)| bytes)),
        "the state of slot {slot} is another one"
    );
}

/// Damages every chunk file in turn. Each damage must cost one checkpoint and leave the other.
fn assert_share_nothing(disk: &Memory, newest: (u64, &State), before: (u64, &State)) {
    let image = disk.0.borrow().clone();
    for name in names(disk, "ck-") {
        disk.0.borrow_mut().get_mut(&name).unwrap().truncate(600);
        let (_, found) = open(disk);
        assert_eq!((found.checkpoints.len(), found.skipped.len()), (1, 1), "without {name}");
        let (slot, state) = if found.checkpoints[0].slot == newest.0 { newest } else { before };
        assert_is(&found, disk, 0, slot, state);
        disk.0.replace(image.clone());
    }
}

#[test]
fn a_checkpoint_costs_what_is_new_since_the_one_before_the_last() {
    let (disk, mut writer) = begin();
    let bytes = |chunks: u64| chunks * CHUNK_BYTES as u64;
    assert_eq!(keep(&mut writer, 1, &state(0..100)).written_bytes, bytes(100));
    assert_eq!(
        keep(&mut writer, 2, &state(0..100)).written_bytes,
        bytes(100),
        "the other chain has none of it"
    );
    let moved = state((50..100).chain(0..50));
    assert_eq!(keep(&mut writer, 3, &moved).written_bytes, 0);
    let grown = state((0..100).chain([100, 100, 101]));
    assert_eq!(keep(&mut writer, 4, &grown).written_bytes, bytes(2), "twice the same is the same");
    let back = state((0..99).chain([101]));
    assert_eq!(keep(&mut writer, 5, &back).written_bytes, bytes(1));
    assert_eq!(keep(&mut writer, 6, &grown).written_bytes, 0);
    let (mut writer, found) = open(&disk);
    assert_is(&found, &disk, 0, 6, &grown);
    assert_is(&found, &disk, 1, 5, &back);
    assert_eq!(keep(&mut writer, 7, &grown).written_bytes, bytes(2), "another life builds on it as well");
}

#[test]
fn opening_reads_the_state_once() {
    let (disk, mut writer) = begin();
    keep(&mut writer, 1, &state(0..500));
    keep(&mut writer, 2, &state(1..501));
    let before = disk.read_bytes();
    let (_, found) = Store::open(disk.clone(), config(), &OWNER).unwrap();
    assert!(found.chunks.into_iter().eq((1..501).map(|number| chunk(number).1)));
    let read = disk.read_bytes() - before;
    assert!(read < 550 * (CHUNK_BYTES + ENTRY_BYTES), "{read} bytes");
}

#[test]
fn a_start_and_a_small_change_of_a_large_state_read_little_of_it() {
    let (disk, mut writer) = begin();
    (1..=2).for_each(|slot| drop(keep(&mut writer, slot, &state(0..5000))));
    let (before, config) = (disk.read_bytes(), StoreConfig { verified_bytes_max: 1 << 20, ..config() });
    let (store, _) = Store::reopen(disk.clone(), config, &OWNER, |_, _| Ok(vec![()])).unwrap();
    let next = state((0..5000).map(|number| if number == 77 { 9999 } else { number }));
    let kept = keep(&mut store.checkpoint_writer(disk.clone()), 3, &next);
    let read = disk.read_bytes() - before;
    // The three tables have 84 kB each.
    assert!(read < 300_000 && kept.written_bytes == CHUNK_BYTES as u64, "{read} bytes, {kept:?}");
    assert_is(&open(&disk).1, &disk, 0, 3, &next);
}

#[test]
fn a_damaged_list_of_the_base_is_replaced_with_all_else() {
    let (disk, mut writer) = begin();
    (1..=2).for_each(|slot| drop(keep(&mut writer, slot, &state(0..50))));
    let list = open(&disk).1.checkpoints[1].sections().unwrap()[9].list;
    let name = format!("ck-{:016}", list.file);
    disk.0.borrow_mut().get_mut(&name).unwrap()[usize::try_from(list.offset).unwrap() + 9] ^= 1;
    let kept = writer.keep(3, &3_u64.to_le_bytes(), &state(0..49)).unwrap();
    assert_eq!((kept.written_bytes, kept.repaired.unwrap().file), (49 * CHUNK_BYTES as u64, name));
    assert_share_nothing(&disk, (3, &state(0..49)), (2, &state(0..50)));
}

#[test]
fn the_first_checkpoint_after_a_start_inherits_no_damage_from_the_older_one() {
    let (disk, mut writer) = begin();
    let whole = state(0..100);
    keep(&mut writer, 1, &whole);
    keep(&mut writer, 2, &whole);
    let damaged = names(&disk, "ck-").remove(0);
    damage(&disk, &damaged);
    let (store, _) = Store::open(disk.clone(), config(), &OWNER).unwrap();
    let kept = store.checkpoint_writer(disk.clone()).keep(3, &3_u64.to_le_bytes(), &whole).unwrap();
    assert_eq!(kept.repaired.unwrap().file, damaged);
    assert_share_nothing(&disk, (3, &whole), (2, &whole));
}

#[test]
fn those_that_are_kept_share_no_file() {
    let (disk, mut writer) = begin();
    let at = |slot: u64| state((slot..80).chain(1000..1000 + slot));
    for slot in 1..=20 {
        keep(&mut writer, slot, &at(slot));
        if slot > 1 {
            assert_share_nothing(&disk, (slot, &at(slot)), (slot - 1, &at(slot - 1)));
        }
    }
}

#[test]
fn the_same_slot_again_takes_the_place_of_the_first() {
    let (disk, mut writer) = begin();
    keep(&mut writer, 1, &state(0..50));
    keep(&mut writer, 2, &state(0..50));
    let again = state(1..51);
    assert_eq!(keep(&mut writer, 2, &again).written_bytes, CHUNK_BYTES as u64);
    assert_share_nothing(&disk, (2, &again), (1, &state(0..50)));
    assert_eq!(keep(&mut writer, 3, &again).written_bytes, CHUNK_BYTES as u64, "on the first");
    assert_share_nothing(&disk, (3, &again), (2, &again));
}

#[test]
fn however_long_a_state_changes_its_files_are_bounded_and_so_is_what_is_written() {
    let (disk, mut writer) = begin();
    let mut numbers: Vec<u64> = (0..500).collect();
    let (mut drawn, mut written, mut changed) = (1_u64, 0, 0);
    for slot in 1..=600 {
        // The rate of change varies: none, one chunk, five, or up to a tenth of the state.
        for _ in 0..[0, 1, 5, 50][usize::try_from(slot / 50 % 4).unwrap()] {
            drawn = drawn.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let at = usize::try_from(drawn >> 33).unwrap() % numbers.len();
            (numbers[at], changed) = (1000 + drawn, changed + CHUNK_BYTES as u64);
        }
        let kept = keep(&mut writer, slot, &state(numbers.iter().copied()));
        // The first checkpoint of each chain is written in full.
        written += if slot > 2 { kept.written_bytes } else { 0 };
        let files = disk.list().unwrap().into_iter().filter(|file| file.name.starts_with("ck-"));
        let bytes: Vec<u64> = files.map(|file| file.bytes - 512).collect();
        let chains = slot.min(2) * numbers.len() as u64 * (CHUNK_BYTES + ENTRY_BYTES + 2) as u64;
        assert!(bytes.iter().sum::<u64>() <= 2 * chains, "slot {slot}: {bytes:?}");
        assert!(bytes.len() <= 2 * config().chunk_files_max, "slot {slot}: {} files", bytes.len());
    }
    println!("{:.2} times what changed was written", written as f64 / changed as f64);
    // Each change is written in both chains, and the live chunks of abandoned files once more.
    assert!(written > changed && written < 4 * changed, "{written} bytes for {changed}");
    let (_, found) = open(&disk);
    assert_is(&found, &disk, 0, 600, &state(numbers));
}

/// A state that becomes urgent once so many chunks are written.
struct Urgent(State, Cell<usize>);

impl Sections for Urgent {
    fn count(&self) -> usize {
        Sections::count(&self.0)
    }

    fn name(&self, section: usize) -> Name {
        self.0.name(section)
    }

    fn chunks(&self, section: usize) -> Vec<GivenChunk<'_>> {
        Sections::chunks(&self.0, section)
    }

    fn is_sound(&self, _: &Name, _: &[u8]) -> bool {
        self.1.set(self.1.get().saturating_sub(1));
        true
    }

    fn is_urgent(&self) -> bool {
        self.1.get() == 0
    }
}

#[test]
fn an_urgent_checkpoint_compacts_only_beyond_twice_the_bound() {
    // The first 20 chunks fill one file. One chunk is new.
    let chunks_written = |live: u64, urgent_after: usize| {
        let ((disk, mut writer), first) = (begin(), state(0..20));
        (1..=2).for_each(|slot| drop(keep(&mut writer, slot, &first)));
        let next = Urgent(state((0..live).chain([99])), Cell::new(urgent_after));
        let kept = writer.keep(3, &3_u64.to_le_bytes(), &next).unwrap();
        assert_is(&open(&disk).1, &disk, 0, 3, &next.0);
        assert_share_nothing(&disk, (3, &next.0), (2, &first));
        kept.written_bytes / CHUNK_BYTES as u64
    };
    assert_eq!([usize::MAX, 3, 0].map(|after| chunks_written(8, after)), [9, 4, 1]);
    assert_eq!(chunks_written(4, 0), 5);
}

#[test]
fn what_rots_between_starts_is_found_and_written_again() {
    let (disk, mut writer) = begin();
    let mut slot = 0;
    let mut next = |writer: &mut CheckpointWriter<Memory>| {
        slot += 1;
        let state = state((0..60).map(|number| if number == slot % 60 { 1000 + slot } else { number }));
        (slot, writer.keep(slot, &slot.to_le_bytes(), &state).unwrap(), state)
    };
    for _ in 0..8 {
        next(&mut writer);
    }
    for _ in 0..20 {
        // The oldest chunk that the newest checkpoint needs.
        let newest = smr_store::checkpoints(disk.clone()).unwrap().remove(0);
        let entries = |section: &StoredSection| section.read_list(&disk).unwrap();
        let spot = newest.sections().unwrap().iter().flat_map(entries).map(|it| it.spot).min().unwrap();
        let rotten = format!("ck-{:016}", spot.file);
        disk.0.borrow_mut().get_mut(&rotten).unwrap()[usize::try_from(spot.offset).unwrap()] ^= 1;
        // One pass over the twelve sections of one of the two chains.
        let mut rounds = 2 * 12;
        let is_damaged = |found: FoundCheckpoint| found.verify(&disk).is_err();
        while smr_store::checkpoints(disk.clone()).unwrap().into_iter().any(is_damaged) {
            let (_, kept, _) = next(&mut writer);
            let is_named = kept.repaired.is_none_or(|damage| damage.file == rotten);
            assert!(is_named && rounds > 0, "{rotten} is still there");
            rounds -= 1;
        }
    }
    let (slot, kept, state) = next(&mut writer);
    assert_eq!(kept.repaired, None);
    let (_, found) = open(&disk);
    assert_eq!(found.skipped, []);
    assert_is(&found, &disk, 0, slot, &state);
}

#[test]
fn a_scrub_repairs_each_chain_from_the_other_and_leaves_the_rest_to_the_next_checkpoint() {
    let (disk, mut writer) = begin();
    let states = [state(0..50), state((0..49).chain([99]))];
    (1..).zip(&states).for_each(|(slot, state)| drop(keep(&mut writer, slot, state)));
    let spoil = |found: &FoundCheckpoint, chunk: usize| {
        let list = found.sections().unwrap()[chunk / SECTION_CHUNKS].read_list(&disk).unwrap();
        let spot = list[chunk % SECTION_CHUNKS].spot;
        disk.clone().write(&format!("ck-{:016}", spot.file), spot.offset, b"rot").unwrap();
    };
    let [newer, older] = &open(&disk).1.checkpoints[..] else { panic!("two checkpoints") };
    (0..40).for_each(|chunk| spoil([newer, older][chunk % 2], chunk));
    spoil(older, 49);
    let found = Vec::from_iter((7..10).flat_map(|part| writer.scrub(part, 3)).map(|it| it.is_repaired));
    assert_eq!((found.len(), found.iter().filter(|is_repaired| !**is_repaired).count()), (17, 1));
    assert!(newer.verify(&disk).is_ok() && older.verify(&disk).is_err());
    keep(&mut writer, 3, &states[0]);
    assert_share_nothing(&disk, (3, &states[0]), (2, &states[1]));
    let (table, file) = (names(&disk, "cp-").remove(0), names(&disk, "ck-").pop().unwrap());
    for name in [&table, &file] {
        disk.clone().write(name, 0, b"rot").unwrap();
    }
    assert_eq!(Vec::from_iter(writer.scrub(0, 3).into_iter().map(|it| it.damage.file)), [table, file]);
}

#[test]
fn a_chunk_that_was_not_needed_any_more_is_not_believed_when_it_comes_back() {
    let (disk, mut writer) = begin();
    keep(&mut writer, 1, &state(0..50));
    for slot in 2..=4 {
        keep(&mut writer, slot, &state((0..50).filter(|number| *number != 7)));
    }
    let (_, dead) = chunk(7);
    for name in names(&disk, "ck-") {
        let mut files = disk.0.borrow_mut();
        let file = files.get_mut(&name).unwrap();
        let at = file.windows(dead.len()).position(|bytes| bytes == dead);
        at.into_iter().for_each(|at| file[at] ^= 1);
    }
    let (mut writer, found) = open(&disk);
    assert_eq!(found.skipped, [], "nothing needs it");
    let again = state(0..50);
    writer.keep(5, &5_u64.to_le_bytes(), &again).unwrap();
    let (_, found) = open(&disk);
    assert_eq!(found.skipped, []);
    assert_is(&found, &disk, 0, 5, &again);
}

#[test]
fn on_a_damaged_table_nothing_is_built() {
    let (disk, mut writer) = begin();
    let whole = state(0..50);
    keep(&mut writer, 1, &whole);
    keep(&mut writer, 2, &whole);
    let [first, _] = &names(&disk, "cp-")[..] else { panic!("two tables") };
    damage(&disk, first);
    let kept = writer.keep(3, &3_u64.to_le_bytes(), &whole).unwrap();
    assert_eq!((kept.written_bytes, kept.repaired.unwrap().file), (50 * CHUNK_BYTES as u64, first.clone()));
    let (_, found) = open(&disk);
    assert_is(&found, &disk, 0, 3, &whole);
    assert_is(&found, &disk, 1, 2, &whole);
}

#[test]
fn after_a_damaged_one_was_skipped_the_next_shares_nothing_with_the_one_that_is_left() {
    let (disk, mut writer) = begin();
    keep(&mut writer, 1, &state(0..50));
    keep(&mut writer, 2, &state(1..51));
    damage(&disk, &names(&disk, "cp-")[1]);
    let (mut writer, found) = open(&disk);
    assert_eq!((found.checkpoints.len(), found.skipped.len()), (1, 1));
    let next = state(2..52);
    assert_eq!(keep(&mut writer, 3, &next).written_bytes, 50 * CHUNK_BYTES as u64);
    assert_share_nothing(&disk, (3, &next), (1, &state(0..50)));
}

#[test]
fn on_one_that_was_rejected_nothing_is_built_and_it_goes_with_the_next() {
    let (disk, mut writer) = begin();
    keep(&mut writer, 1, &state(0..50));
    keep(&mut writer, 2, &state(1..51));
    let (mut store, found) = Store::open(disk.clone(), config(), &OWNER).unwrap();
    assert_eq!(found.checkpoints[0].slot, 2);
    store.reject(2);
    let mut writer = store.checkpoint_writer(disk.clone());
    for slot in [3, 4] {
        let written = keep(&mut writer, slot, &state(1..51)).written_bytes;
        assert_eq!(written, if slot == 3 { 50 } else { 1 } * CHUNK_BYTES as u64, "slot {slot}");
    }
    let (_, found) = open(&disk);
    assert_eq!(found.checkpoints.iter().map(|found| found.slot).collect::<Vec<_>>(), [4, 3]);
}

#[test]
fn chunks_of_any_size_are_read_as_they_were() {
    let (disk, mut writer) = begin();
    let sizes = [0, 1, 3 << 20, 5, 1 << 20, (1 << 20) - 1, 0, 4 << 20];
    let any = |first: u8| -> State {
        let sized = |number: u8| vec![number; sizes[usize::from(number) % sizes.len()]];
        vec![(first..).take(sizes.len()).map(|number| ([number; 32], sized(number))).collect()]
    };
    keep(&mut writer, 1, &State::new());
    keep(&mut writer, 2, &any(0));
    keep(&mut writer, 3, &any(1));
    keep(&mut writer, 4, &any(2));
    let (_, found) = open(&disk);
    assert_is(&found, &disk, 0, 4, &any(2));
    assert_is(&found, &disk, 1, 3, &any(1));
}

#[test]
fn what_cannot_be_read_for_a_moment_is_not_lost() {
    let (disk, mut writer) = begin();
    keep(&mut writer, 1, &state(0..50));
    let pruned = keep(&mut writer, 2, &state(1..51)).prune_to.unwrap();
    Store::open(disk.clone(), config(), &OWNER).unwrap().0.prune(pruned, &[b"head"]).unwrap();
    for prefix in ["cp-", "ck-"] {
        disk.fails_to_read(Some(prefix));
        let refused = Store::reopen(disk.clone(), config(), &OWNER, verify).err().unwrap();
        assert!(matches!(refused, OpenError::Store(StoreError::Io { .. })), "{refused}");
    }
    disk.fails_to_read(None);
    assert_eq!(open(&disk).1.checkpoints.len(), 2);
}

#[test]
fn where_a_log_has_to_be_none_is_begun() {
    let disk = Memory::default();
    let reopen =
        || Store::reopen(disk.clone(), config(), &OWNER, verify).map(|(_, found)| found.checkpoints.len());
    assert!(matches!(reopen(), Err(OpenError::Damaged(_))));
    assert!(disk.0.borrow().is_empty());
    let (mut writer, _) = open(&disk);
    keep(&mut writer, 1, &state(0..5));
    assert_eq!(reopen().unwrap(), 1);
    // A directory is not removed at once: a part of its files may remain.
    disk.0.borrow_mut().retain(|name, _| name.starts_with("ck-"));
    assert!(matches!(reopen(), Err(OpenError::Damaged(_))));
}
