//! The disk behind the [cache of pages](smr_state::cache) of this process.
//!
//! ```text
//!   changed page, evicted --> spill file --next checkpoint--> chunk file of the store
//! ```
//!
//! A page keeps its file open. So the store removes files as if no page needed them, and the system frees
//! each when its last page has moved or was dropped. After a crash the log restores all spilled pages, so a
//! spill file has no name and is never synced.

mod open_file;
mod waits;

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};
use std::{io, process};

use smr_state::Chunk;
use smr_state::cache::{self, Backing, Cache, Home};
use smr_store::ChunkPlace;
use smr_text::untrusted::one_line;
use tracing::warn;

pub use self::open_file::OnLoss;
use self::open_file::OpenFile;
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
    /// of all. The rest is for the program, and for what is known of each page.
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

/// Makes the chunks of a checkpoint that is read from the store in `dir`.
pub(crate) fn loader(dir: &Path) -> impl FnMut(ChunkPlace<'_>, &[u8]) -> Chunk + use<> {
    let is_large = |cache: Arc<Cache>| super::bytes_in(dir) > cache.bytes_max() as u64;
    let files = INSTALLED.get().filter(|_| cache::current().is_some_and(is_large));
    let mut homes = files.map(|files| files.homes(dir));
    move |place, bytes| {
        let chunk = Chunk::new(bytes.to_vec());
        homes.iter_mut().for_each(|homes| homes.give(&chunk, place));
        chunk
    }
}

/// For the chunks of a new checkpoint in `dir`. `None` while all pages fit into the cache.
pub(crate) fn homes(dir: &Path) -> Option<Homes<'static>> {
    INSTALLED.get().filter(|files| files.is_in_use.load(Ordering::Relaxed)).map(|files| files.homes(dir))
}

/// The files in which pages have their homes.
struct PageFiles {
    dir: PathBuf,
    on_loss: OnLoss,
    /// Whether a page has ever had a home. Only the next checkpoint then frees its file.
    is_in_use: AtomicBool,
    /// With its length.
    spill: Mutex<Option<(Arc<OpenFile>, u64)>>,
    has_warned: AtomicBool,
    /// By device and inode, because a name may return.
    chunk_files: Mutex<BTreeMap<(u64, u64), Weak<OpenFile>>>,
    waits: Mutex<Waits>,
}

impl PageFiles {
    fn new(dir: &Path, on_loss: OnLoss) -> PageFiles {
        PageFiles {
            dir: dir.to_owned(),
            on_loss,
            is_in_use: false.into(),
            spill: Mutex::default(),
            has_warned: false.into(),
            chunk_files: Mutex::default(),
            waits: Mutex::default(),
        }
    }

    /// Also ends the spill file, so that it goes with the pages that move now.
    fn homes(&self, dir: &Path) -> Homes<'_> {
        self.is_in_use.store(true, Ordering::Relaxed);
        let _ended = lock(&self.spill).take();
        Homes { files: self, dir: dir.to_owned(), last: None }
    }

    fn open(&self, path: &Path) -> io::Result<Arc<OpenFile>> {
        let file = File::open(path)?;
        let (found, mut open) = (file.metadata()?, lock(&self.chunk_files));
        open.retain(|_, file| file.strong_count() > 0);
        let known = open.entry((found.dev(), found.ino())).or_default();
        let file = known.upgrade().unwrap_or_else(|| OpenFile::of_store(file, path, &self.on_loss));
        *known = Arc::downgrade(&file);
        Ok(file)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<Home> {
        self.is_in_use.store(true, Ordering::Relaxed);
        let mut spill = lock(&self.spill);
        let (file, length) = match &mut *spill {
            Some(current @ (_, ..SPILL_FILE_BYTES)) => current,
            full => full.insert((OpenFile::for_spills(&self.dir, &self.on_loss)?, 0)),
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

/// Gives chunks their homes in the files of a store. It expects them file by file.
pub(crate) struct Homes<'a> {
    files: &'a PageFiles,
    dir: PathBuf,
    last: Option<(String, Option<Arc<OpenFile>>)>,
}

impl Homes<'_> {
    /// If the file cannot be opened, the chunk stays where it is.
    pub(crate) fn give(&mut self, chunk: &Chunk, ChunkPlace { file, offset }: ChunkPlace<'_>) {
        let (_, open) = match &mut self.last {
            Some(last) if last.0 == file => last,
            other => other.insert((file.to_owned(), self.files.open(&self.dir.join(file)).ok())),
        };
        open.iter().for_each(|file| chunk.move_to(Home { file: file.clone(), offset }));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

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

        fs::write(dir.path().join("ck"), b"Ann".repeat(9)).unwrap();
        let [first, second, dropped] = chunks;
        for chunk in [&first, &second] {
            files.homes(dir.path()).give(chunk, ChunkPlace { file: "ck", offset: 0 });
        }
        assert_eq!((spill.strong_count(), lock(&files.chunk_files).len()), (1, 1));
        drop(dropped);
        assert_eq!(spill.strong_count(), 0);
    }

    #[test]
    fn a_page_outlasts_the_removal_of_its_file_and_another_file_of_that_name() {
        let dir = tempfile::tempdir().unwrap();
        let (files, path) = (files(dir.path()), dir.path().join("ck"));
        let _cache = Cache::new(files.clone(), 0).enter();
        let chunks = [b"one", b"two"].map(|bytes| {
            let chunk = Chunk::new(bytes.to_vec());
            fs::write(&path, bytes).unwrap();
            files.homes(dir.path()).give(&chunk, ChunkPlace { file: "ck", offset: 0 });
            fs::remove_file(&path).unwrap();
            chunk
        });
        assert_eq!(chunks.map(|chunk| chunk.bytes().to_vec()), [b"one", b"two"]);
    }
}
