//! Compares a stripe with a `BTreeMap` under the same operations.

use std::ops::Bound;
use std::sync::atomic::Ordering;

use super::*;
use crate::frame::PAGE_BYTES_MAX;
use crate::row::Row;
use crate::tree::{BLOCK_PAGES_MAX, Tree};

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// A table of one stripe whose tree is changed directly, and its model.
struct Pair {
    state: State,
    table: Table<Vec<u8>, Vec<u8>>,
    model: Model,
}

impl Pair {
    fn new() -> Pair {
        let mut state = State::new();
        let table = state.table_in_stripes("t", 1);
        Pair { state, table, model: Model::new() }
    }

    fn tree<R>(&self, change: impl FnOnce(&mut Tree) -> R) -> R {
        self.table.stripes().at(0).tree.at_rest(change).unwrap()
    }

    fn set(&mut self, key: &[u8], value: &[u8]) {
        let value = borsh::to_vec(value).unwrap();
        self.tree(|tree| tree.set(key, &value));
        self.model.insert(key.to_vec(), value);
    }

    fn remove(&mut self, key: &[u8]) {
        assert_eq!(self.tree(|tree| tree.remove(key)), self.model.remove(key).is_some());
    }

    /// A random change. Long values are rare, and some exceed a page.
    fn change(&mut self, chance: &mut Rng, keys: u64) {
        let key = format!("{:0width$}", chance.below(keys), width = 1 + usize::try_from(keys % 7).unwrap());
        let len = match chance.below(50) {
            0 => 3 * PAGE_BYTES_MAX,
            1 => PAGE_BYTES_MAX - 100,
            2..10 => 300,
            _ => 20,
        };
        let len = usize::try_from(chance.below(len as u64 + 1)).unwrap();
        match chance.below(5) {
            0 | 1 => self.remove(key.as_bytes()),
            _ => self.set(key.as_bytes(), &vec![u8::try_from(chance.below(3)).unwrap(); len]),
        }
    }

    fn compare(&self, chance: &mut Rng) {
        let mut from = |bound: Bound<&[u8]>| {
            let count = usize::try_from(1 + chance.below(60)).unwrap();
            self.tree(|tree| {
                let own: Vec<_> = tree.from(bound).take(count).collect();
                let theirs = self.model.range::<[u8], _>((bound, Bound::Unbounded)).take(count);
                assert!(
                    own.iter()
                        .map(Row::pair)
                        .eq(theirs.map(|(key, value)| (key.as_slice(), value.as_slice())))
                );
            });
        };
        from(Bound::Unbounded);
        for key in self.model.keys().step_by(7) {
            from(Bound::Included(key));
            from(Bound::Excluded(key));
            from(Bound::Included(&key[..key.len() - 1]));
        }
        let load = self.tree(|tree| tree.load());
        assert_eq!(load.entries, self.model.len() as u64);
        let bytes: usize = self.model.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert_eq!(load.bytes, bytes as u64);
        for (key, value) in &self.model {
            self.tree(|tree| assert_eq!(tree.get(key).as_deref(), Some(value.as_slice())));
        }
        self.tree(|tree| {
            assert!(tree.pages().all(|page| page.peek().is_well_formed()));
            let bytes = tree.pages().map(|page| page.len() as u64).sum();
            assert_eq!((tree.page_bytes(), self.state.page_bytes()), (bytes, bytes));
            assert!(tree.blocks().iter().all(|pages| (1..=BLOCK_PAGES_MAX).contains(&(*pages as usize))));
        });
    }
}

fn chunks(state: &State) -> Vec<Chunk> {
    Section::flat(&state.cut().sections().unwrap())
}

#[test]
fn a_stripe_is_an_ordered_map_through_splits_merges_and_long_values() {
    for seed in 0..40 {
        let (mut pair, mut chance) = (Pair::new(), chance(seed));
        for _ in 0..6 {
            let keys = [3, 40, 700, 6000][usize::try_from(chance.below(4)).unwrap()];
            for _ in 0..300 {
                pair.change(&mut chance, keys);
            }
            pair.compare(&mut chance);
        }
        for key in pair.model.keys().cloned().collect::<Vec<_>>() {
            pair.remove(&key);
        }
        pair.compare(&mut chance);
        assert_eq!(chunks(&pair.state).len(), 1, "nothing but the head is left");
    }
}

#[test]
fn keys_that_ascend_leave_full_pages_and_many_of_them_several_blocks() {
    let mut pair = Pair::new();
    for number in 0..120_000_u32 {
        pair.set(&number.to_be_bytes(), &[7; 4]);
    }
    let (bytes, blocks) = pair.tree(|tree| (tree.load().bytes, tree.blocks()));
    assert!(blocks.len() > 1, "{blocks:?}");
    let pages: u32 = blocks.iter().sum();
    assert!(u64::from(pages) * (PAGE_BYTES_MAX as u64) < bytes * 3 / 2, "{pages} pages for {bytes} bytes");
    pair.compare(&mut chance(1));
}

/// Takes snapshots of a changing state and restores some of them. A snapshot must contain the entries of its
/// moment, although later writes precede its conversion to chunks. A restored state must continue with the
/// same chunks as the original.
fn cuts_hold_their_moment(seed: u64) {
    let (mut pair, mut chance) = (Pair::new(), chance(seed));
    let mut other: Option<Pair> = None;
    for _ in 0..12 {
        let before = chance.clone();
        for _ in 0..chance.below(400) {
            pair.change(&mut chance, 900);
        }
        if let Some(other) = &mut other {
            let mut same = before;
            let count = same.below(400);
            (0..count).for_each(|_| other.change(&mut same, 900));
        }
        let (expected, cut) = (pair.model.clone(), pair.state.cut());
        let changes = chance.clone();
        for _ in 0..50 {
            pair.change(&mut chance, 900);
        }
        let made = Section::flat(&cut.sections().unwrap());
        for chunk in &made {
            assert_eq!(
                chunk.digest(),
                Chunk::new(chunk.bytes().to_vec()).digest(),
                "the digest does not match the bytes"
            );
        }
        if let Some(other) = &mut other {
            assert_eq!(chunks(&other.state), made, "the restored state has other chunks");
            let mut same = changes;
            (0..50).for_each(|_| other.change(&mut same, 900));
        }
        let restored = Pair::new();
        restored.state.restore(&made).unwrap();
        let view: Model = restored
            .table
            .view_at_rest()
            .iter()
            .map(|(key, value)| (key, borsh::to_vec(&value).unwrap()))
            .collect();
        assert!(view == expected, "the checkpoint contains entries of another moment");
        if chance.below(3) == 0 {
            let copy = Pair::new();
            copy.state.restore(&chunks(&pair.state)).unwrap();
            other = Some(Pair { model: pair.model.clone(), ..copy });
        }
    }
}

#[test]
fn each_cut_holds_its_moment_and_a_restored_table_continues_with_the_same_chunks() {
    (0..30).for_each(cuts_hold_their_moment);
}

#[test]
fn the_chunks_do_not_depend_on_the_size_of_the_cache() {
    let after_changes = |seed| {
        let (mut pair, mut chance) = (Pair::new(), chance(seed));
        (0..2000).for_each(|_| pair.change(&mut chance, 900));
        pair.compare(&mut chance);
        chunks(&pair.state)
    };
    for (seed, pages) in (0..).zip([0, 1, 3, 20]) {
        let resident = after_changes(seed);
        let _cache = cache::Cache::new(Arc::new(cache::InMemory), pages * PAGE_BYTES_MAX).enter();
        assert_eq!(after_changes(seed), resident);
        cuts_hold_their_moment(seed);
    }
}

#[test]
fn unchanged_chunks_share_memory_and_few_changes_make_few_chunks() {
    let mut pair = Pair::new();
    for number in 0..20_000_u32 {
        pair.set(&number.to_be_bytes(), &[1; 20]);
    }
    let first = chunks(&pair.state);
    pair.set(&5_u32.to_be_bytes(), &[2; 20]);
    pair.set(&5_u32.to_be_bytes(), &[3; 20]);
    pair.set(&19_000_u32.to_be_bytes(), &[2; 20]);
    pair.set(&7_000_u32.to_be_bytes(), &[1; 20]);
    let second = chunks(&pair.state);
    assert_eq!(first.len(), second.len());
    let changed = first.iter().zip(&second).skip(1).filter(|(one, other)| !one.is(other)).count();
    assert_eq!(changed, 2, "a value that stays what it is changes nothing");
}

/// Whether a flipped bit is found within [`SOUND_WITHIN_CUTS`] snapshots.
fn flips_and_shows(seed: u64) -> bool {
    let (mut pair, mut chance) = (Pair::new(), chance(seed));
    for number in 0..3_000_u32 {
        pair.set(&number.to_be_bytes(), &[1; 20]);
    }
    let last = chunks(&pair.state);
    let page = usize::try_from(chance.below(last.len() as u64 - 2)).unwrap();
    let bits = last[page + 1].bytes().len() * 8;
    let bit = usize::try_from(chance.below(bits as u64)).unwrap();
    pair.tree(|tree| assert!(tree.flip(page, bit)));
    let damaged = (1..=SOUND_WITHIN_CUTS).find_map(|cut| pair.state.cut().sections().err().map(|e| (cut, e)));
    damaged.inspect(|(cut, error)| assert_eq!(error.table, "t", "at cut {cut}")).is_some()
}

#[test]
fn a_flipped_bit_in_an_unchanged_page_is_found_within_the_promised_number_of_cuts() {
    assert_eq!((0..60).find(|seed| !flips_and_shows(*seed)), None);
}

#[test]
fn chunks_that_are_spoiled_are_refused_or_hold_a_state_and_never_panic() {
    let (mut pair, mut chance) = (Pair::new(), chance(9));
    (0..500).for_each(|_| pair.change(&mut chance, 900));
    let good = chunks(&pair.state);
    let mut refused = 0;
    for _ in 0..3_000 {
        let mut bad = good.clone();
        let at = usize::try_from(chance.below(bad.len() as u64)).unwrap();
        let mut bytes = bad[at].bytes().to_vec();
        let place = usize::try_from(chance.below(bytes.len() as u64)).unwrap();
        match chance.below(5) {
            0 => bytes.truncate(place),
            1 => bytes[place] ^= 1 << chance.below(8),
            2 => bytes.extend_from_slice(&good[0].bytes()[..1]),
            3 => bad.swap(at, place % good.len()),
            _ => drop(bad.remove(at)),
        }
        if at < bad.len() {
            bad[at] = Chunk::new(bytes);
        }
        let mut copy = Pair::new();
        match copy.state.restore(&bad) {
            Err(_) => {
                refused += 1;
                assert_eq!(chunks(&copy.state).len(), 1, "nothing has changed");
            }
            Ok(()) => {
                copy.model =
                    copy.table.view_at_rest().iter().map(|(k, v)| (k, borsh::to_vec(&v).unwrap())).collect();
                copy.compare(&mut chance);
                (0..20).for_each(|_| copy.change(&mut chance, 900));
                copy.compare(&mut chance);
            }
        }
    }
    assert!(refused > 1_000, "{refused}");
}

#[test]
fn a_state_is_restored_into_containers_of_its_form_and_carries_the_others() {
    let make = |names: &[&str], stripes| {
        let mut state = State::new();
        names.iter().for_each(|name| drop(state.table_in_stripes::<u32, u64>(name, stripes)));
        state
    };
    let chunks = chunks(&make(&["a", "b"], 4));
    assert_eq!(make(&["a", "b"], 4).restore(&chunks), Ok(()));
    assert_eq!(make(&["a", "b", "new"], 4).restore(&chunks), Ok(()), "a container more is empty");
    let earlier = make(&["a"], 4);
    assert_eq!(earlier.restore(&chunks), Ok(()));
    assert_eq!(self::chunks(&earlier), chunks);
    assert!(make(&["a", "b"], 5).restore(&chunks).is_err());
    assert!(make(&["a", "b"], 4).restore(&[]).is_err());
}

#[test]
fn a_state_goes_back_to_a_cut_with_the_pages_that_it_still_has() {
    for seed in 0..40 {
        let (mut pair, mut chance) = (Pair::new(), chance(seed));
        (0..chance.below(900)).for_each(|_| pair.change(&mut chance, 900));
        let (then, chunks) = (pair.model.clone(), chunks(&pair.state));
        (0..chance.below(200)).for_each(|_| pair.change(&mut chance, 900));
        pair.state.restore(&chunks).unwrap();
        pair.model = then;
        pair.compare(&mut chance);
        (0..200).for_each(|_| pair.change(&mut chance, 900));
        pair.compare(&mut chance);
    }
}

#[derive(borsh::BorshSerialize)]
struct Counted([u8; 100]);

static DECODED: AtomicU64 = AtomicU64::new(0);

impl borsh::BorshDeserialize for Counted {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Counted> {
        DECODED.fetch_add(1, Ordering::Relaxed);
        <[u8; 100]>::deserialize_reader(reader).map(Counted)
    }
}

#[test]
fn a_restore_looks_into_those_pages_only_that_the_state_does_not_have() {
    let mut state = State::new();
    let table: Table<u32, Counted> = state.table("counted");
    let set = |number: u32, byte: u8| {
        let (key, value) = (number.to_be_bytes(), [byte; 100]);
        table.stripes().of(&key).tree.at_rest(|tree| tree.set(&key, &value)).unwrap();
    };
    (0..10_000).for_each(|number| set(number, 1));
    let chunks = chunks(&state);
    (0..5).for_each(|number| set(number, 2));
    DECODED.store(0, Ordering::Relaxed);
    state.restore(&chunks).unwrap();
    let entries_of_a_page = PAGE_BYTES_MAX as u64 / 100;
    let decoded = DECODED.load(Ordering::Relaxed);
    assert!((5..=5 * entries_of_a_page).contains(&decoded), "{decoded}");
}
