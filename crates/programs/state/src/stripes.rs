//! The encoded entries of a table, distributed over locks. All tables share this code, whatever their types.
//!
//! A lock guards a *stripe*: the entries whose keys have the same hash modulo the number of stripes. So
//! commands on neighbouring keys rarely contend, and an entry needs no lock of its own. A command that holds
//! all stripes excludes phantoms. Atomic commands lock keys instead; see [`super::transaction`].

mod indexed;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use smr_scheduler::{Condvar, Mutex, MutexGuard};

pub(super) use self::indexed::{IndexEntry, Indexed, exclusive_fields, rows_with, split};
use crate::chunk::{Chunk, RestoreError};
use crate::frame::Frame;
use crate::journal::Journal;
use crate::page::{Fits, Page, Stamp};
use crate::row::Row;
use crate::shown::entry_name;
use crate::tree::Tree;

/// Maximum bytes of an encoded key.
pub const KEY_BYTES_MAX: usize = 1 << 16;

/// Maximum bytes of an encoded value. An entry is never split, and a chunk of a checkpoint must fit into a
/// message.
pub const VALUE_BYTES_MAX: usize = 1 << 20;

/// Maximum number of stripes of a table.
pub const STRIPES_MAX: u32 = 1 << 10;

/// The value of an entry on which too few replicas agree.
pub(super) const DIFFERS: &[u8] = b"\xffSMRCLOUD: replicas have different values here\xff";

pub(super) struct Stripes {
    pub(super) name: Arc<str>,
    stripes: Box<[Stripe]>,
    pub(super) fits: Fits,
    /// False if it takes any entries because the program does not declare it.
    pub(super) is_declared: bool,
    /// Set before the first command of an atomic application, and never in another one.
    indexes: OnceLock<Vec<Arc<Indexed>>>,
}

pub(super) struct Stripe {
    pub(super) tree: Mutex<Tree>,
    /// Notified when a command reports a changed entry of the stripe.
    pub(super) changed: Condvar,
    /// Bytes of the pages of the tree.
    gauge: Arc<AtomicU64>,
    outside: std::sync::Mutex<()>,
}

impl Stripe {
    /// Looks at the entries, while no command runs.
    pub(super) fn at_rest<R>(&self, look: impl FnOnce(&Tree) -> R) -> R {
        let _outside = self.outside();
        self.tree.at_rest(|tree| look(tree)).expect(AT_REST)
    }

    /// Excludes other threads that use the tree outside of commands, such as for a checkpoint and a status.
    pub(super) fn outside(&self) -> std::sync::MutexGuard<'_, ()> {
        self.outside.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl Stripes {
    pub(super) fn new(name: &str, count: u32, fits: Fits) -> Stripes {
        assert!((1..=STRIPES_MAX).contains(&count), "table {name} has {count} stripes; 1..={STRIPES_MAX}");
        let stripe = |place| {
            let gauge = Arc::default();
            Stripe {
                tree: Mutex::new(Tree::of_stripe(Arc::clone(&gauge), Stamp::of(fits, place, count as usize))),
                changed: Condvar::new(),
                gauge,
                outside: std::sync::Mutex::default(),
            }
        };
        Stripes {
            name: Arc::from(name),
            stripes: (0..count as usize).map(stripe).collect(),
            fits,
            is_declared: true,
            indexes: OnceLock::new(),
        }
    }

    pub(super) fn make_atomic(&self, indexes: Vec<Arc<Indexed>>) {
        self.indexes.get_or_init(|| indexes);
    }

    pub(super) fn is_atomic(&self) -> bool {
        self.indexes.get().is_some()
    }

    pub(super) fn indexes(&self) -> &[Arc<Indexed>] {
        self.indexes.get().map_or(&[], Vec::as_slice)
    }

    pub(super) fn of(&self, key: &[u8]) -> &Stripe {
        &self.stripes[self.place_of(key)]
    }

    pub(super) fn at(&self, place: usize) -> &Stripe {
        &self.stripes[place]
    }

    pub(super) fn place_of(&self, key: &[u8]) -> usize {
        stripe_of(key, self.stripes.len())
    }

    /// Locks all stripes in their order, so that no deadlock is possible.
    pub(super) async fn lock_all(&self) -> Vec<MutexGuard<'_, Tree>> {
        let mut all = Vec::with_capacity(self.stripes.len());
        for stripe in &self.stripes {
            all.push(stripe.tree.lock().await);
        }
        all
    }

    /// Locks the stripes of these keys in their order. Each lock comes with the index of its stripe.
    pub(super) async fn lock_each(&self, keys: &[Vec<u8>]) -> Vec<(usize, MutexGuard<'_, Tree>)> {
        let mut places: Vec<usize> = keys.iter().map(|key| self.place_of(key)).collect();
        places.sort_unstable();
        places.dedup();
        let mut guards = Vec::with_capacity(places.len());
        for place in places {
            guards.push((place, self.at(place).tree.lock().await));
        }
        guards
    }

    /// Bytes of all pages. It takes no lock, so it depends on timing while commands run.
    pub(super) fn page_bytes(&self) -> u64 {
        self.stripes.iter().map(|stripe| stripe.gauge.load(Ordering::Relaxed)).sum()
    }

    /// The number of commands that wait for the lock of a stripe.
    pub(super) fn queued(&self) -> usize {
        self.stripes.iter().map(|stripe| stripe.tree.queued()).sum()
    }

    /// All entries at one moment.
    pub(super) async fn view(&self) -> Vec<Tree> {
        self.lock_all().await.iter().map(|tree| Tree::clone(tree)).collect()
    }

    /// The entries for a transaction. Only those that it has locked are equal on all replicas.
    pub(super) fn unordered(&self) -> Vec<Tree> {
        self.stripes.iter().map(|stripe| stripe.tree.unordered(|tree| tree.clone())).collect()
    }

    /// All entries, while no command runs.
    pub(super) fn at_rest(&self) -> Vec<Tree> {
        self.stripes.iter().map(|stripe| stripe.at_rest(Tree::clone)).collect()
    }

    /// Checks the pages of a checkpoint and builds the tree of each stripe. `blocks` has the number of pages
    /// of each block.
    pub(super) fn check(&self, pages: &[Chunk], blocks: &[Vec<u32>]) -> Result<Vec<Tree>, RestoreError> {
        let wrong = |what: &str| self.wrong(what);
        self.check_count(blocks.len())?;
        let (mut rest, mut trees) = (pages, Vec::with_capacity(blocks.len()));
        for ((place, blocks), before) in blocks.iter().enumerate().zip(self.at_rest()) {
            let count = blocks.iter().map(|count| *count as usize).sum();
            let (own, after) = rest.split_at_checked(count).ok_or_else(|| wrong("a chunk is missing"))?;
            let stamps = [Stamp::of(self.fits, place, self.stripes.len()), Stamp::UNREAD, Stamp::PLACED];
            let stamps = if self.is_declared { &stamps[..1] } else { &stamps };
            let tree = before.replaced(own, blocks, stamps, |frame| self.check_page(place, frame));
            let named = |what| self.misfit(own.iter().map(Chunk::page)).unwrap_or_else(|| wrong(what));
            trees.push(tree.map_err(named)?);
            rest = after;
        }
        if rest.is_empty() { Ok(trees) } else { Err(wrong("too many chunks")) }
    }

    /// Checks the pages of another table's stripes, and stamps them.
    pub(super) fn check_trees(&self, trees: &[Tree]) -> Result<(), RestoreError> {
        self.check_count(trees.len())?;
        for (place, tree) in trees.iter().enumerate() {
            let stamp = Stamp::of(self.fits, place, trees.len());
            for block in tree.shared_blocks().iter().filter(|block| !block.has(stamp)) {
                for page in block.each_page().filter(|page| !page.has(stamp)) {
                    let named = |what| self.misfit([page.clone()]).unwrap_or_else(|| self.wrong(what));
                    self.check_page(place, &page.peek()).map_err(named)?;
                }
                block.stamp(stamp);
            }
        }
        Ok(())
    }

    /// See [`State::trust_unread`](crate::State::trust_unread).
    pub(super) fn trust_unread(&self, trees: &[Tree]) {
        for (place, tree) in trees.iter().enumerate() {
            let stamp = Stamp::of(self.fits, place, trees.len());
            tree.shared_blocks().iter().for_each(|block| block.restamp_unread(stamp));
        }
    }

    fn check_count(&self, stripes: usize) -> Result<(), RestoreError> {
        let own = self.stripes.len();
        if stripes == own { Ok(()) } else { Err(self.wrong(&format!("{stripes} stripes, not {own}"))) }
    }

    fn wrong(&self, what: &str) -> RestoreError {
        RestoreError::new(format!("table {}: {what}", self.name))
    }

    /// Copies the stripes that no command holds into `trees`. Returns whether these are all.
    pub(super) fn glance(&self, trees: &mut [Tree]) -> bool {
        let mut is_whole = true;
        for (stripe, seen) in self.stripes.iter().zip(trees) {
            let _outside = stripe.outside();
            is_whole &= stripe.tree.at_rest(|tree| tree.clone()).map(|tree| *seen = tree).is_ok();
        }
        is_whole
    }

    /// Names the first entry of these pages that is not of the table's types.
    fn misfit(&self, pages: impl IntoIterator<Item = Arc<Page>>) -> Option<RestoreError> {
        let frames = pages.into_iter().map(|page| page.peek()).filter(|frame| frame.is_well_formed());
        let row = frames.flat_map(Row::all).find(|row| !(self.fits)(row.key(), row.value()))?;
        Some(RestoreError::new(format!("{} is not of the declared types", entry_name(&self.name, row.key()))))
    }

    fn check_page(&self, place: usize, page: &Frame) -> Result<(), &'static str> {
        if !page.is_well_formed() {
            return Err("a chunk is no page");
        }
        for (key, value) in page.rows() {
            if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
                return Err("an entry is too long");
            }
            if self.place_of(key) != place {
                return Err("a key is not where it belongs");
            }
            if !(self.fits)(key, value) {
                return Err("an entry is not of its types");
            }
        }
        Ok(())
    }

    /// Replaces the trees of all stripes, while no command runs.
    pub(super) fn replace(&self, trees: Vec<Tree>) {
        for (stripe, new) in self.stripes.iter().zip(trees) {
            let _outside = stripe.outside();
            stripe.tree.at_rest(|tree| tree.assign(new)).expect(AT_REST);
        }
    }

    pub(super) fn set_journals(&self, journal: Journal) {
        for stripe in &self.stripes {
            let _outside = stripe.outside();
            stripe.tree.at_rest(|tree| tree.journal = journal).expect(AT_REST);
        }
    }

    /// For tests: flips a bit of a page. Returns false if there is no page, or if a command holds the locks.
    pub(super) fn flip_bit(&self, draw: usize) -> bool {
        let (first, page, bit) = (draw % self.stripes.len(), draw / 11, draw / 13);
        let stripes = self.stripes.iter().cycle().skip(first).take(self.stripes.len());
        stripes.into_iter().any(|stripe| {
            let _outside = stripe.outside();
            stripe.tree.at_rest(|tree| tree.flip(page, bit)) == Ok(true)
        })
    }

    pub(super) fn empty(&self) -> Vec<Tree> {
        vec![Tree::default(); self.stripes.len()]
    }
}

/// The stripe of a key, by FNV-1a. This hash is short and equal on all machines. It does not resist
/// collisions, but a client that crowds one stripe slows down only commands on the same stripe.
#[inline]
pub(super) fn stripe_of(key: &[u8], stripes: usize) -> usize {
    let hash = key.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    usize::try_from((hash ^ (hash >> 32)) % stripes as u64).expect("fewer than stripes")
}

const AT_REST: &str = "no command runs meanwhile, and none leaks its guard";

impl std::fmt::Debug for Stripes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stripes").field("name", &self.name).finish_non_exhaustive()
    }
}
