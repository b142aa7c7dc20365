use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::*;
use crate::frame::PAGE_BYTES_MAX;
use crate::page_list::{Listed, PageList, Summary};
use crate::tree::Tree;
use crate::{Chunk, Section, State, Table};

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
    let chunks = Section::flat(&state.cut().sections().unwrap());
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
        chunk.page().move_to(Home { file: Arc::new(file.to_vec()), offset: 2 });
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

#[test]
fn the_records_of_pages_are_evicted_too() {
    let cache = Cache::new(Arc::new(InMemory), LIMIT);
    let _entered = cache.enter();
    let tree = filled(10_000);
    let pages = tree.blocks().iter().sum::<u32>() as usize;
    assert!(
        pages * size_of::<crate::page::Page>() > 2 * LIMIT && cache.bytes() <= LIMIT,
        "{pages}, {cache:?}"
    );
    assert!((0..10_000_u32).step_by(37).all(|row| *tree.get(&row.to_be_bytes()).unwrap() == [1; 500]));
}

/// A list in memory. It counts how often it is read.
#[derive(Debug)]
struct Counted(Vec<Listed>, Arc<AtomicUsize>);

impl PageList for Counted {
    fn read(&self) -> io::Result<Vec<Listed>> {
        self.1.fetch_add(1, Relaxed);
        Ok(self.0.clone())
    }

    fn abandon(&self, error: &io::Error) -> ! {
        panic!("a list is lost: {error}")
    }
}

/// A section as a start finds it. `change` gets its list.
fn unread(section: &Section, reads: &Arc<AtomicUsize>, change: fn(&mut Vec<Listed>)) -> Section {
    let listed = |chunk: &Chunk| chunk.page().listed(&InMemory).ok().unwrap();
    let mut list = Vec::from_iter(section.chunks().iter().map(listed));
    let (first_key, load) = (list[0].first_key.clone(), list.iter().map(|page| page.load).sum());
    let summary =
        Summary { digest: section.digest(), count: list.len(), bytes: section.bytes(), first_key, load };
    change(&mut list);
    Section::unread(summary, Arc::new(Counted(list, reads.clone())))
}

#[test]
fn a_start_reads_only_the_head_unless_another_program_may_get_the_state() {
    let _entered = Cache::new(Arc::new(InMemory), LIMIT).enter();
    let (mut written, tree) = (State::new(), filled(3000));
    written.table_in_stripes::<u32, [u8; 500]>("t", 1).stripes().replace(vec![tree.clone()]);
    let (sections, reads) = (written.cut().sections().unwrap(), Arc::default());
    let start = || Section::flat(&Vec::from_iter(sections.iter().map(|it| unread(it, &reads, |_| {}))));

    let (mut same, chunks) = (State::new(), start());
    let table = same.table_in_stripes::<u32, [u8; 500]>("t", 1);
    same.trust_unread(&chunks);
    same.restore(&chunks).unwrap();
    assert_eq!((table.view_at_rest().load(), same.page_bytes()), (tree.load(), tree.page_bytes()));
    assert_eq!((crate::state_bytes(&chunks), reads.load(Relaxed)), (tree.page_bytes(), 1));
    let last = table.stripes().at(0).at_rest(|tree| tree.get(&2999_u32.to_be_bytes())).unwrap();
    assert_eq!((&last[..], reads.load(Relaxed)), (&[1; 500][..], 2));

    let mut other = State::new();
    other.table_in_stripes::<u32, u64>("t", 1);
    let distrusted = start();
    Chunk::distrust(&distrusted);
    for chunks in [chunks, distrusted] {
        other.trust_unread(&chunks);
        assert!(other.restore(&chunks).unwrap_err().to_string().contains("not of the declared types"));
    }
}

#[test]
fn a_list_that_names_other_pages_is_never_used() {
    let section = Section::new(&[b"one", b"two"].map(|bytes| Chunk::new(bytes.to_vec())));
    assert_eq!(unread(&section, &Arc::default(), |_| {}), section);
    let swapped = unread(&section, &Arc::default(), |list| list.swap(0, 1));
    assert!(catch_unwind(AssertUnwindSafe(|| swapped.chunks())).is_err());
}
