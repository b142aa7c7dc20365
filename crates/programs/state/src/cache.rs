//! The cache of pages. It bounds the memory of their bytes and of their records in a block, whichever tree,
//! snapshot or transfer has them.
//!
//! ```text
//!   new or read --> clock: [page, page, ...] --over the limit--> read since its last turn: another round
//!                                                                it has a home:            evicted
//!                                                                it has none:              spilled, evicted
//! ```
//!
//! A process has one cache, as it has one allocator. Without one, all pages stay in memory. No result depends
//! on it, so replicas need not agree on its limit. A miss blocks its thread: a command cannot return
//! `Pending` for it, because all replicas count polls alike.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;
use std::{fmt, io};

use smr_crypto::Digest;

/// Most bytes that a thread evicts at once, so that a lower limit causes no long pause. It exceeds the
/// longest page.
const TRIM_BYTES_MAX: usize = 4 << 20;

static INSTALLED: OnceLock<Arc<Cache>> = OnceLock::new();

thread_local! {
    static ENTERED: RefCell<Option<Arc<Cache>>> = const { RefCell::new(None) };
}

/// Evicts pages by the clock algorithm while their bytes exceed its limit.
pub struct Cache {
    backing: Arc<dyn Backing>,
    bytes_max: AtomicUsize,
    bytes: AtomicUsize,
    misses: AtomicU64,
    /// The resident pages and blocks, and some that no longer exist. The first one has the next turn.
    clock: Mutex<VecDeque<Weak<dyn Resident>>>,
}

/// What a cache needs of its runtime: a disk and a clock.
pub trait Backing: Send + Sync {
    /// Writes the bytes of a page that no file has. `None` if that fails; the page then stays in memory.
    fn spill(&self, bytes: &[u8]) -> Option<Home>;

    /// A thread begins to wait for the disk.
    fn begin_wait(&self) {}

    /// One of those threads continues.
    fn end_wait(&self) {}

    /// The time so far in which at least one thread has waited.
    fn waited(&self) -> Duration {
        Duration::ZERO
    }
}

/// A file with pages. It keeps their bytes until it is dropped, even if it has lost its name.
pub trait PageFile: fmt::Debug + Send + Sync {
    /// Reads exactly `len` bytes.
    ///
    /// # Errors
    /// That of the operating system.
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>>;

    /// Another copy of a page of this file that is damaged. The caller verifies it.
    fn other_copy(&self, _digest: Digest, _first_key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Ends the process, because the page at `offset` is lost. A panic would become the fault of a command,
    /// and a client might believe it.
    fn abandon(&self, offset: u64, error: &io::Error) -> !;
}

/// The place of a page on disk.
#[derive(Clone, Debug)]
pub struct Home {
    /// The page keeps it open.
    pub file: Arc<dyn PageFile>,
    /// Of its first byte.
    pub offset: u64,
}

/// A page or a block, as the clock sees it.
pub(super) trait Resident: Send + Sync {
    fn take_turn(&self, backing: &dyn Backing) -> Turn;
}

/// The result of a page's turn in the clock.
pub(super) enum Turn {
    Stays,
    Leaves,
    /// It stays, because the disk has refused it.
    NoRoom,
}

impl Cache {
    /// An empty cache for so many bytes.
    pub fn new(backing: Arc<dyn Backing>, bytes_max: usize) -> Arc<Cache> {
        let (bytes_max, bytes, misses) = (bytes_max.into(), 0.into(), 0.into());
        Arc::new(Cache { backing, bytes_max, bytes, misses, clock: Mutex::default() })
    }

    /// Makes it the cache of this process, unless that has one.
    pub fn install(self: &Arc<Cache>) {
        INSTALLED.get_or_init(|| Arc::clone(self));
    }

    /// Makes it the cache of this thread, until the result is dropped. So a simulator has one for each
    /// replica.
    #[must_use]
    pub fn enter(self: &Arc<Cache>) -> Entered {
        Entered(ENTERED.replace(Some(Arc::clone(self))))
    }

    /// The memory of the resident pages, and of the evicted ones that a thread still reads.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// The limit.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max.load(Relaxed)
    }

    /// Changes the limit. A lower one takes effect as further pages come.
    pub fn limit(&self, bytes_max: usize) {
        self.bytes_max.store(bytes_max, Relaxed);
    }

    /// The number of pages that commands have had to read from the disk.
    pub fn misses(&self) -> u64 {
        self.misses.load(Relaxed)
    }

    /// See [`Backing::waited`].
    pub fn waited(&self) -> Duration {
        self.backing.waited()
    }

    pub(super) fn note_miss(&self) {
        self.misses.fetch_add(1, Relaxed);
    }

    pub(super) fn charge(self: &Arc<Cache>, bytes: usize) -> Charge {
        self.bytes.fetch_add(bytes, Relaxed);
        Charge(Some((Arc::clone(self), bytes)))
    }

    pub(super) fn waiting(&self) -> impl Drop {
        struct Waiting<'a>(&'a dyn Backing);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.end_wait();
            }
        }
        self.backing.begin_wait();
        Waiting(&*self.backing)
    }

    /// Adds a page or block that has become resident. The caller holds the lock of none.
    pub(super) fn admit(&self, page: &Arc<impl Resident + 'static>) {
        let mut clock = self.clock();
        // A cache that evicts nothing would otherwise list all pages that it ever had.
        for _ in 0..if self.bytes() <= self.bytes_max() { 2 } else { 0 } {
            let alive = clock.pop_front().filter(|page| page.strong_count() > 0);
            clock.extend(alive);
        }
        clock.push_back(Arc::downgrade(page) as _);
        drop(clock);
        self.trim();
    }

    /// Evicts pages and blocks. The caller holds the lock of none.
    pub(super) fn trim(&self) {
        let goal = self.bytes_max().max(self.bytes().saturating_sub(TRIM_BYTES_MAX));
        if self.bytes() <= goal {
            return;
        }
        let (_waiting, turns) = (self.waiting(), 2 * self.clock().len());
        for _ in (0..turns).take_while(|_| self.bytes() > goal) {
            let Some(next) = self.clock().pop_front() else { return };
            match next.upgrade().map_or(Turn::Leaves, |page| page.take_turn(&*self.backing)) {
                Turn::Leaves => {}
                Turn::Stays => self.clock().push_back(next),
                Turn::NoRoom => return self.clock().push_back(next),
            }
        }
    }

    fn clock(&self) -> MutexGuard<'_, VecDeque<Weak<dyn Resident>>> {
        self.clock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cache({} of {} bytes)", self.bytes(), self.bytes_max())
    }
}

/// Gives the thread its previous cache back when it is dropped.
#[derive(Debug)]
pub struct Entered(Option<Arc<Cache>>);

impl Drop for Entered {
    fn drop(&mut self) {
        ENTERED.set(self.0.take());
    }
}

/// The bytes that a frame or a record counts for in a cache, until it is dropped.
#[derive(Debug, Default)]
pub(super) struct Charge(Option<(Arc<Cache>, usize)>);

impl Charge {
    /// Returns the cache if the frame has grown.
    pub(super) fn set(&mut self, new: usize) -> Option<Arc<Cache>> {
        let (cache, bytes) = self.0.as_mut().filter(|(_, bytes)| *bytes != new)?;
        let old = std::mem::replace(bytes, new);
        cache.bytes.fetch_add(new.wrapping_sub(old), Relaxed);
        (new > old).then(|| Arc::clone(cache))
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.0.as_ref().inspect(|(cache, bytes)| _ = cache.bytes.fetch_sub(*bytes, Relaxed));
    }
}

/// The cache of this thread.
#[must_use]
pub fn current() -> Option<Arc<Cache>> {
    ENTERED.with_borrow(Clone::clone).or_else(|| INSTALLED.get().cloned())
}

/// The time so far that counts for no command: 99 % of this process's wait for pages. The rest lets a replica
/// find a command that reads without end.
#[must_use]
pub fn excused() -> Duration {
    current().map_or(Duration::ZERO, |cache| cache.waited() * 99 / 100)
}

/// A disk in memory, for tests and the simulator. Each page gets a file of its own.
#[derive(Debug)]
pub struct InMemory;

impl Backing for InMemory {
    fn spill(&self, bytes: &[u8]) -> Option<Home> {
        Some(Home { file: Arc::new(bytes.to_vec()), offset: 0 })
    }
}

impl PageFile for Vec<u8> {
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let bytes = usize::try_from(offset).ok().and_then(|offset| self.get(offset..)?.get(..len));
        bytes.map(Vec::from).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    fn abandon(&self, _: u64, error: &io::Error) -> ! {
        panic!("a page is lost: {error}")
    }
}

#[cfg(test)]
mod tests;
