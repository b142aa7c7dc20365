//! The disk behind the [cache of pages](smr_state::cache) of this process.
//!
//! ```text
//!   changed page or list, evicted --> spill file --next checkpoint--> chunk file of the store
//! ```
//!
//! A page keeps its file open. So the store removes files as if no page needed them, and the system frees
//! each when its last page has moved or was dropped. After a crash the log restores all spilled pages, so a
//! spill file has no name and is never synced.

mod open_file;
mod stored_lists;
mod waits;

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use std::{io, process};

use smr_state::cache::{Backing, Cache, Home};
use smr_store::FoundCheckpoint;
use smr_text::untrusted::one_line;
use tracing::warn;

pub use self::open_file::OnLoss;
use self::open_file::{ChunkFiles, OpenFile};
pub(crate) use self::stored_lists::{StoredLists, note};
use self::waits::Waits;
use crate::metrics::memory::Memory;

/// Length at which a spill file ends. Its last page keeps all of it on the disk.
const SPILL_FILE_BYTES: u64 = 64 << 20;

/// What a replica under full load needs for its log, its replies and its connections.
const BASE_BYTES: u64 = 320 << 20;

static INSTALLED: OnceLock<Arc<PageFiles>> = OnceLock::new();

/// The limit of a cache.
#[derive(Clone, Copy, Debug)]
pub enum Share {
    /// The setting `cache_bytes`.
    Stated(u64),
    /// A third of the memory that this process can get beyond the needs of its log, and at least an eighth
    /// of all. The rest is for the program, and for what is known of each block.
    Main,
    /// A quarter of that, for a process beside a replica.
    Helper,
}

impl Share {
    pub(crate) fn of_setting(cache_bytes: u64) -> Share {
        if cache_bytes == 0 { Share::Main } else { Share::Stated(cache_bytes) }
    }

    pub(crate) fn bytes(self) -> usize {
        let memory_bytes = Memory::of_process().map_or(u64::MAX, |memory| memory.limit_bytes);
        usize::try_from(self.bytes_within(memory_bytes)).unwrap_or(usize::MAX)
    }

    fn bytes_within(self, memory_bytes: u64) -> u64 {
        let main = (memory_bytes.saturating_sub(BASE_BYTES) / 3).max(memory_bytes / 8);
        match self {
            Share::Stated(bytes) => bytes,
            Share::Main => main,
            Share::Helper => main / 4,
        }
    }
}

/// Gives this process a cache that spills into `dir`, unless it has one.
pub fn install(dir: &Path, share: Share, on_loss: OnLoss) {
    let files = INSTALLED.get_or_init(|| Arc::new(PageFiles::new(dir, on_loss)));
    Cache::new(files.clone(), share.bytes()).install();
}

/// For a process that is no replica: prints the reason, and exits.
#[must_use]
pub fn exit_on_loss() -> OnLoss {
    Arc::new(|why| {
        eprintln!("error: {}", one_line(why));
        process::exit(1)
    })
}

/// Whether a page of this process is or was on disk. Only the next checkpoint then frees its file.
pub(crate) fn is_in_use() -> bool {
    INSTALLED.get().is_some_and(|files| files.is_in_use.load(Ordering::Relaxed))
}

/// The numbers of the chunk files that a read has found damaged.
pub(crate) fn damaged_files() -> Vec<u64> {
    INSTALLED.get().map_or_else(Vec::new, |files| files.chunk_files.damaged())
}

/// Opens the files of a checkpoint in `dir`. `None` if that fails, or if this process has no cache.
pub(crate) fn lists(dir: &Path, checkpoint: &FoundCheckpoint) -> Option<StoredLists> {
    INSTALLED.get()?.lists(dir, checkpoint).ok()
}

/// The files in which pages have their homes.
struct PageFiles {
    dir: PathBuf,
    is_in_use: AtomicBool,
    /// With its length.
    spill: Mutex<Option<(Arc<OpenFile>, u64)>>,
    has_warned: AtomicBool,
    chunk_files: Arc<ChunkFiles>,
    waits: Mutex<Waits>,
}

impl PageFiles {
    fn new(dir: &Path, on_loss: OnLoss) -> PageFiles {
        PageFiles {
            dir: dir.to_owned(),
            is_in_use: false.into(),
            spill: Mutex::default(),
            has_warned: false.into(),
            chunk_files: Arc::new(ChunkFiles { on_loss, open: Mutex::default() }),
            waits: Mutex::default(),
        }
    }

    /// Also ends the spill file, so that it goes with the pages that move now.
    fn lists(&self, dir: &Path, checkpoint: &FoundCheckpoint) -> io::Result<StoredLists> {
        self.is_in_use.store(true, Ordering::Relaxed);
        let _ended = lock(&self.spill).take();
        StoredLists::open(&self.chunk_files, dir, checkpoint)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<Home> {
        self.is_in_use.store(true, Ordering::Relaxed);
        let mut spill = lock(&self.spill);
        let (file, length) = match &mut *spill {
            Some(current @ (_, ..SPILL_FILE_BYTES)) => current,
            full => full.insert((OpenFile::for_spills(&self.dir, &self.chunk_files.on_loss)?, 0)),
        };
        let (offset, sealed) = (*length, file.sealed(*length, bytes));
        // Also a failed write uses its offset up.
        *length += sealed.len() as u64;
        file.file.write_all_at(&sealed, offset)?;
        Ok(Home { file: file.clone(), offset })
    }
}

impl Backing for PageFiles {
    fn spill(&self, bytes: &[u8]) -> Option<Home> {
        let report = |error: &io::Error| {
            if !self.has_warned.swap(true, Ordering::Relaxed) {
                warn!(%error, dir = %self.dir.display(), "cannot spill pages, so they stay in memory");
            }
        };
        self.append(bytes).inspect_err(report).ok()
    }

    fn begin_wait(&self) {
        lock(&self.waits).begin(Instant::now());
    }

    fn end_wait(&self) {
        lock(&self.waits).end(Instant::now());
    }

    fn waited(&self) -> Duration {
        lock(&self.waits).total(Instant::now())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use smr_state::{Chunk, Section};
    use smr_store::{Disk as _, Store, StoreConfig};

    use super::*;
    use crate::store::files::Files;

    /// Stores a section with equal chunks in a new store, lets `section` move there, and removes the store.
    fn move_to_a_store(files: &PageFiles, section: &Section, dir: &Path) {
        let (path, chunks) = (dir.join("store"), section.chunks());
        let (store, _) =
            Store::open(Files::open(&path).unwrap(), StoreConfig::with_salt(1), &[1; 32]).unwrap();
        let state = vec![Vec::from_iter(chunks.iter().map(|chunk| (chunk.digest().0, chunk.bytes())))];
        store.checkpoint_writer(store.disk().clone()).keep(1, b"", &state).unwrap();
        let found = smr_store::checkpoints(store.disk().clone()).unwrap().remove(0);
        section.move_to(files.lists(&path, &found).unwrap().list(&found.sections().unwrap()[0]));
        fs::remove_dir_all(path).unwrap();
    }

    fn files(dir: &Path) -> Arc<PageFiles> {
        Arc::new(PageFiles::new(dir, Arc::new(|why| panic!("{why}"))))
    }

    #[test]
    fn the_cache_leaves_a_small_replica_room_for_its_log() {
        let cache_mib = |memory_mib: u64| Share::Main.bytes_within(memory_mib << 20) >> 20;
        assert_eq!([64, 512, 3392].map(cache_mib), [8, 64, 1024]);
    }

    #[test]
    fn a_spill_file_has_no_name_and_no_plain_text_and_goes_with_its_last_page() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(dir.path());
        let _cache = Cache::new(files.clone(), 0).enter();
        let chunks = [b"Ann", b"Ann", b"Bob"].map(|name| Chunk::new(name.repeat(9)));
        assert_eq!(*chunks[2].bytes(), b"Bob".repeat(9));
        let (spill, mut stored) = (Arc::downgrade(&lock(&files.spill).as_ref().unwrap().0), [0; 70]);
        spill.upgrade().unwrap().file.read_exact_at(&mut stored, 0).unwrap();
        assert!(stored[..27] != b"Ann".repeat(9) && stored[..27] != stored[43..]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);

        let [first, second, dropped] = chunks;
        let section = Section::new(&[first, second]);
        move_to_a_store(&files, &section, dir.path());
        assert_eq!((spill.strong_count(), lock(&files.chunk_files.open).len()), (1, 1));
        drop(dropped);
        assert_eq!(spill.strong_count(), 0);
    }

    #[test]
    fn a_damaged_page_or_list_is_read_from_the_other_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let (files, disk) = (files(dir.path()), Files::open(&dir.path().join("store")).unwrap());
        let (store, _) = Store::open(disk.clone(), StoreConfig::with_salt(1), &[1; 32]).unwrap();
        let sections = [b"one", b"two"].map(|bytes| Section::new(&[Chunk::new(bytes.to_vec())]));
        let named = |chunk: &Chunk| (chunk.digest().0, chunk.bytes());
        let state = Vec::from_iter(sections.iter().map(|it| Vec::from_iter(it.chunks().iter().map(named))));
        let mut writer = store.checkpoint_writer(disk.clone());
        (1..=2).for_each(|slot| drop(writer.keep(slot, b"", &state).unwrap()));
        let newest = smr_store::checkpoints(disk.clone()).unwrap().remove(0);
        let (lists, stored) = (files.lists(disk.dir(), &newest).unwrap(), newest.sections().unwrap());
        let (_, name) = newest.files().next().unwrap();
        for spot in [stored[0].read_list(&disk).unwrap()[0].spot, stored[1].list] {
            disk.clone().write(&name, spot.offset, b"rot").unwrap();
        }
        let _cache = Cache::new(files.clone(), 0).enter();
        for (stored, written) in stored.iter().zip(&sections) {
            let summary = smr_state::page_list::Summary {
                digest: written.digest(),
                count: 1,
                bytes: 3,
                first_key: Box::default(),
                load: smr_state::Load::default(),
            };
            assert_eq!(Section::unread(summary, lists.list(stored)), *written);
        }
        assert_eq!(files.chunk_files.damaged(), [2]);
    }

    #[test]
    fn a_page_outlasts_the_removal_of_its_file_and_another_file_of_that_name() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(dir.path());
        let _cache = Cache::new(files.clone(), 0).enter();
        let sections = [b"one", b"two"].map(|bytes| {
            let section = Section::new(&[Chunk::new(bytes.to_vec())]);
            move_to_a_store(&files, &section, dir.path());
            section
        });
        assert_eq!(sections.map(|section| section.chunks()[0].bytes().to_vec()), [b"one", b"two"]);
    }
}
