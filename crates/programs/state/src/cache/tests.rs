use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::*;
use crate::frame::PAGE_BYTES_MAX;
use crate::tree::Tree;
use crate::{Chunk, State, Table};

const LIMIT: usize = 16 * PAGE_BYTES_MAX;

fn filled(rows: u32) -> Tree {
    let mut tree = Tree::default();
    (0..rows).for_each(|row| tree.set(&(row * 7919 % rows).to_be_bytes(), &[1; 500]));
    tree
}

#[test]
fn writes_reads_and_scans_stay_within_the_limit_and_dropped_pages_count_no_more() {
    let cache = Cache::new(Arc::new(InMemory), LIMIT);
    let _entered = cache.enter();
    let mut tree = filled(3000);
    let snapshot = tree.clone();
    for row in 0..3000_u32 {
        tree.set(&row.to_be_bytes(), &vec![2; row as usize % 9000]);
        assert!(cache.bytes() <= LIMIT, "{cache:?}");
    }
    assert_eq!(snapshot.from(Bound::Unbounded).filter(|row| row.value() == [1; 500]).count(), 3000);
    assert!(cache.bytes() <= LIMIT && cache.misses() > 500, "{cache:?}");
    drop((tree, snapshot));
    assert_eq!(cache.bytes(), 0);
}

#[test]
fn pages_that_grow_in_place_are_evicted_too() {
    let cache = Cache::new(Arc::new(InMemory), LIMIT);
    let _entered = cache.enter();
    let mut trees = vec![Tree::default(); 20];
    for len in [1, LIMIT / 2] {
        trees.iter_mut().for_each(|tree| tree.set(b"k", &vec![1; len]));
    }
    assert!(cache.bytes() <= LIMIT, "{cache:?}");
}

#[test]
fn a_state_that_fits_is_never_read_again_and_its_clock_forgets_replaced_pages() {
    let cache = Cache::new(Arc::new(InMemory), LIMIT);
    let _entered = cache.enter();
    let mut tree = filled(20);
    for round in 0..5000_u32 {
        let _snapshot = tree.clone();
        tree.set(&(round % 20).to_be_bytes(), &round.to_be_bytes().repeat(125));
    }
    assert_eq!(cache.misses(), 0);
    assert!(cache.clock().len() < 30, "{}", cache.clock().len());
}

#[test]
fn a_page_in_use_outlasts_a_scan() {
    let cache = Cache::new(Arc::new(InMemory), LIMIT);
    let _entered = cache.enter();
    let (hot, cold) = (filled(1), filled(3000));
    hot.get(&[0; 4]).unwrap();
    let before = cache.misses();
    cold.from(Bound::Unbounded).for_each(|_| drop(hot.get(&[0; 4])));
    assert!(cache.misses() - before <= cold.blocks().iter().sum::<u32>().into());
}

#[test]
fn a_checkpoint_and_a_return_to_it_read_no_page() {
    /// Its files cannot be read.
    struct WriteOnly;
    impl Backing for WriteOnly {
        fn spill(&self, _: &[u8]) -> Option<Home> {
            InMemory.spill(&[])
        }
    }
    let mut state = State::new();
    let table: Table<u32, [u8; 500]> = state.table_in_stripes("t", 1);
    let cache = Cache::new(Arc::new(WriteOnly), usize::MAX);
    let entered = cache.enter();
    let tree = filled(3000);
    cache.limit(0);
    cache.trim();
    assert_eq!(cache.bytes(), 0);
    drop(entered);
    table.stripes().replace(vec![tree.clone()]);
    let stored = state.stored();
    stored.stamp_pages();
    let chunks = crate::Section::flat(&state.cut().sections().unwrap());
    state.clear();
    state.restore(&chunks).unwrap();
    assert_eq!((table.view_at_rest().load(), state.page_bytes()), (tree.load(), tree.page_bytes()));
}

#[test]
fn the_bytes_of_another_page_or_too_few_are_never_returned() {
    let cache = Cache::new(Arc::new(InMemory), 0);
    let _entered = cache.enter();
    for (file, is_read) in [(&b"..one"[..], true), (b"..two", false), (b"..on", false)] {
        let chunk = Chunk::new(b"one".to_vec());
        chunk.move_to(Home { file: Arc::new(file.to_vec()), offset: 2 });
        let read = catch_unwind(AssertUnwindSafe(|| chunk.bytes().to_vec()));
        assert_eq!(read.ok(), is_read.then(|| b"one".to_vec()));
    }
}

#[test]
fn a_page_that_is_damaged_or_finds_no_room_stays_in_memory() {
    struct Full;
    impl Backing for Full {
        fn spill(&self, _: &[u8]) -> Option<Home> {
            None
        }
    }
    let _entered = Cache::new(Arc::new(InMemory), 0).enter();
    assert!(!Chunk::new(b"one".to_vec()).flipped(3).is_sound());
    let _entered = Cache::new(Arc::new(Full), 0).enter();
    assert_eq!(filled(300).from(Bound::Unbounded).count(), 300);
}

#[test]
fn threads_that_evict_the_pages_of_each_other_lose_no_write() {
    let cache = Cache::new(Arc::new(InMemory), 3 * PAGE_BYTES_MAX);
    let work = || {
        let _entered = cache.enter();
        let (mut tree, key) = (filled(50), |step: u32| (step * 7 % 50).to_be_bytes());
        for step in 0..4000_u32 {
            tree.set(&key(step), &step.to_be_bytes().repeat(100));
            let earlier = step.saturating_sub(49);
            assert_eq!(tree.get(&key(earlier)).unwrap()[..4], earlier.to_be_bytes());
        }
    };
    std::thread::scope(|threads| (0..3).for_each(|_| drop(threads.spawn(work))));
}
