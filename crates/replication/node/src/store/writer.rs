//! The threads that write to disk. One commits records in groups. The other writes checkpoints, and fills new
//! segments with zeros in advance.
//!
//! ```text
//!   append, prune -> queue -> [log]    everything in the queue -> one sync -> Durable(ticket)
//!   keep          -> queue -> [chores] a checkpoint -> Kept; a spare segment; older checkpoints verified
//! ```
//!
//! The next group gathers during a sync. So groups grow with load, and a lone record is written at once.
//! A record for which no effect waits gets no sync of its own if another record follows soon.
//! Neither does one that only has to survive the process: it is reported once it is written.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use smr_store::{
    CheckpointWriter, Disk, Kept, Scrubbed, Sections, Store, StoreConfig, StoreError, make_spare,
};

use crate::alarm::caught;

/// The name of the thread that writes the log.
pub(super) const LOG_THREAD: &str = "store log";

/// Maximum size of the queued records in bytes. Beyond it, `append` blocks: the disk is slower than the
/// network, and further records would only wait in the queue.
const QUEUED_BYTES_MAX: usize = 64 << 20;

/// How long the log thread waits after a group for a record that is urgent. A sync for the decision of one
/// slot would delay the vote for the next.
const LINGER: Duration = Duration::from_millis(5);

/// A busy log is marked ([`Store::mark`]) this often. Otherwise it is marked when it rests. So a backup that
/// is put back can pass for the newest log only if it was taken this shortly before a crash.
const MARK_EVERY: Duration = Duration::from_millis(20);

/// The chores thread verifies the older checkpoints once it has been idle for so long, or before it writes
/// the first new one. At once, that would compete with the start for the disk.
const VERIFY_AFTER: Duration = Duration::from_secs(30);

/// Each time the chores thread has been idle for that long, it also scrubs one of so many parts of the
/// checkpoints. So a day covers all.
const SCRUB_PARTS: usize = 24 * 60 * 2;

/// On a busy machine, the chores thread gets a third of the time of one that serves commands; see sched(7).
const CHORES_NICENESS: i32 = 5;

/// Progress of the threads. The reports of each thread are in order.
#[derive(Debug)]
pub enum Report {
    /// Records up to this ticket are durable. If it is one of [`Writer::append_unsynced`], only those of
    /// [`Writer::append`] must be, and the others are written.
    Durable(u64),
    /// Records up to this slot may be deleted, and the new head of the log is durable.
    Pruned(u64),
    Kept(Kept),
    /// A checkpoint was not written. With [`StoreError::Damaged`], an older one was found damaged, and is not
    /// used any more. The others stay, and the log continues.
    NotKept {
        slot: u64,
        error: StoreError,
    },
    /// The chores thread was idle, and has scrubbed a part of the checkpoints.
    Scrubbed(Vec<Scrubbed>),
    /// The log failed. Reported once; nothing becomes durable afterwards.
    Failed(StoreError),
    /// A thread panicked with this message.
    Panicked(String),
}

/// Receives the reports.
pub type OnReport = Arc<dyn Fn(Report) + Send + Sync>;

/// The chunks of a checkpoint, which may be shared with the replica.
pub type SharedChunks = Box<dyn Sections + Send>;

/// Writes to a store on threads of its own.
pub struct Writer {
    queue: Arc<Queue>,
    last_ticket: u64,
    /// The queue needs no limit: the replica has few checkpoints in progress at once, and there is one spare
    /// segment.
    chores: Sender<Chore>,
    threads: Vec<JoinHandle<()>>,
}

impl Writer {
    /// Starts the threads. `chores_disk` is a second handle to the directory of the store.
    ///
    /// # Errors
    /// The system starts no more threads.
    pub fn start<D>(store: Store<D>, chores_disk: D, on_report: OnReport) -> io::Result<Writer>
    where
        D: Disk + Clone + Send + 'static,
    {
        let (chores, waiting) = channel();
        let asked = Arc::new(AtomicBool::new(false));
        let checkpoints = store.checkpoint_writer(chores_disk.clone());
        let config = store.config().clone();
        let doer = Doer {
            checkpoints,
            disk: chores_disk,
            config,
            asked: asked.clone(),
            on_report: on_report.clone(),
        };
        let doer = start("store chores", on_report.clone(), move || doer.run(&waiting, VERIFY_AFTER))?;
        let queue = Arc::new(Queue::default());
        let log =
            Log { store, queue: queue.clone(), chores: chores.clone(), asked, on_report: on_report.clone() };
        let log = start(LOG_THREAD, on_report, move || log.run())?;
        Ok(Writer { queue, last_ticket: 0, chores, threads: vec![log, doer] })
    }

    /// Queues a record, and blocks while the queue is full. The record is durable once [`Report::Durable`]
    /// contains the returned ticket or a higher one.
    pub fn append(&mut self, slot: u64, record: Vec<u8>) -> u64 {
        self.put(slot, record, Due::Now)
    }

    /// Like [`Writer::append`], but the record may wait a few milliseconds to share the sync of a later one.
    pub fn append_soon(&mut self, slot: u64, record: Vec<u8>) -> u64 {
        self.put(slot, record, Due::Soon)
    }

    /// Like [`Writer::append_soon`], but the record is written at once, and [`Report::Durable`] may come
    /// before its sync.
    pub fn append_unsynced(&mut self, slot: u64, record: Vec<u8>) -> u64 {
        self.put(slot, record, Due::Write)
    }

    fn put(&mut self, slot: u64, record: Vec<u8>, due: Due) -> u64 {
        self.last_ticket += 1;
        self.queue.put(Job::Append { ticket: self.last_ticket, slot, record, due }, due);
        self.last_ticket
    }

    /// Deletes old records as [`Store::prune`] does, after all queued records are written.
    pub fn prune(&mut self, slot: u64, head: Vec<Vec<u8>>) {
        self.queue.put(Job::Prune { slot, head }, Due::Now);
    }

    /// Queues a checkpoint. It is written in parallel to the log.
    pub fn keep(&self, slot: u64, header: Vec<u8>, chunks: SharedChunks) {
        // Fails only after a panic of the thread, which was reported.
        let _ = self.chores.send(Chore::Keep { slot, header, chunks });
    }

    /// Begins or continues an erasure, after all queued work. The chores thread calls `on_erased` with the
    /// result of [`CheckpointWriter::erase`].
    pub(super) fn erase(&self, slot: u64, on_erased: OnErased) {
        self.queue.put(Job::Erase { slot, on_erased }, Due::Now);
    }

    /// Writes everything in the queues, closes the log, and ends the threads.
    pub fn stop(mut self) {
        let threads = std::mem::take(&mut self.threads);
        drop(self);
        for thread in threads {
            // A panic was reported already.
            let _ = thread.join();
        }
    }
}

/// Starts a thread that reports a panic.
fn start(
    name: &str,
    on_report: OnReport,
    work: impl FnOnce() + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let guarded = move || caught(work).unwrap_or_else(|what| on_report(Report::Panicked(what)));
    thread::Builder::new().name(name.to_owned()).spawn(guarded)
}

/// The threads write everything in their queues and end.
impl Drop for Writer {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").field("last_ticket", &self.last_ticket).finish_non_exhaustive()
    }
}

type OnErased = Box<dyn FnOnce(usize) + Send>;

enum Job {
    Append { ticket: u64, slot: u64, record: Vec<u8>, due: Due },
    Prune { slot: u64, head: Vec<Vec<u8>> },
    Erase { slot: u64, on_erased: OnErased },
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Soon,
    /// The write is urgent, and the sync is not.
    Write,
    Now,
}

enum Chore {
    Keep { slot: u64, header: Vec<u8>, chunks: SharedChunks },
    Erase { slot: u64, segments: usize, on_erased: OnErased },
    Spare,
}

/// The queue of the log thread.
#[derive(Default)]
struct Queue {
    inner: Mutex<Waiting>,
    came: Condvar,
    went: Condvar,
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    bytes: usize,
    /// Of the most urgent job.
    due: Option<Due>,
    /// Set while the log thread sleeps: how urgent a job must be to wake it.
    wakes_for: Option<Due>,
    /// Either no more jobs come, or the log thread has ended.
    closed: bool,
}

impl Waiting {
    fn may_linger(&self) -> bool {
        self.due < Some(Due::Write) && !self.closed
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        // No panic can leave the queue in an inconsistent state.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn put(&self, job: Job, due: Due) {
        let bytes = match &job {
            Job::Append { record, .. } => record.len(),
            Job::Erase { .. } => 0,
            Job::Prune { head, .. } => head.iter().map(Vec::len).sum(),
        };
        let mut waiting = self.lock();
        while waiting.bytes >= QUEUED_BYTES_MAX && !waiting.closed {
            waiting = self.went.wait(waiting).unwrap_or_else(PoisonError::into_inner);
        }
        // After a failure nothing becomes durable, so the job is dropped.
        if !waiting.closed {
            waiting.bytes += bytes;
            waiting.jobs.push_back(job);
            waiting.due = waiting.due.max(Some(due));
            if waiting.wakes_for.take_if(|least| due >= *least).is_some() {
                drop(waiting);
                self.came.notify_one();
            }
        }
    }

    /// Waits for jobs and takes all of them; empty once the queue is closed. Calls `rests` if no urgent job
    /// comes soon, and returns its error.
    fn take(&self, rests: impl FnOnce() -> Result<(), StoreError>) -> Result<VecDeque<Job>, StoreError> {
        let mut waiting = self.linger(self.lock());
        if waiting.may_linger() {
            drop(waiting);
            rests()?;
            waiting = self.lock();
        }
        if waiting.jobs.is_empty() {
            waiting.wakes_for = Some(Due::Soon);
            let sleeps = |waiting: &mut Waiting| waiting.jobs.is_empty() && !waiting.closed;
            // The results of a slot follow its decision, and replies would wait for a sync in between.
            waiting =
                self.linger(self.came.wait_while(waiting, sleeps).unwrap_or_else(PoisonError::into_inner));
        }
        (waiting.due, waiting.wakes_for) = (None, None);
        if std::mem::take(&mut waiting.bytes) >= QUEUED_BYTES_MAX {
            self.went.notify_all();
        }
        Ok(std::mem::take(&mut waiting.jobs))
    }

    /// Waits for an urgent job, for at most [`LINGER`].
    fn linger<'a>(&self, mut waiting: MutexGuard<'a, Waiting>) -> MutexGuard<'a, Waiting> {
        waiting.wakes_for = Some(Due::Write);
        let waited = self.came.wait_timeout_while(waiting, LINGER, |waiting| waiting.may_linger());
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    fn close(&self) {
        self.lock().closed = true;
        self.came.notify_all();
        self.went.notify_all();
    }
}

/// Closes the queue when the log thread ends, also by a panic. Otherwise `append` could block forever.
struct Closing(Arc<Queue>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

struct Log<D> {
    store: Store<D>,
    queue: Arc<Queue>,
    chores: Sender<Chore>,
    asked: Arc<AtomicBool>,
    on_report: OnReport,
}

impl<D: Disk> Log<D> {
    fn run(mut self) {
        let _closing = Closing(self.queue.clone());
        if let Err(error) = self.write_all().and_then(|()| self.store.close()) {
            (self.on_report)(Report::Failed(error));
        }
    }

    /// Writes groups until the queue is closed.
    fn write_all(&mut self) -> Result<(), StoreError> {
        self.ask_for_a_spare();
        let mut marked = Instant::now();
        loop {
            let jobs = self.queue.take(|| self.store.sync().map(drop))?;
            if jobs.is_empty() {
                return Ok(());
            }
            let segments = self.store.segments();
            self.write(jobs)?;
            if marked.elapsed() >= MARK_EVERY {
                self.store.mark();
                marked = Instant::now();
            }
            if self.store.segments() > segments {
                self.ask_for_a_spare();
            }
        }
    }

    /// Writes a group of records. A prune inside it splits the group in two.
    fn write(&mut self, jobs: VecDeque<Job>) -> Result<(), StoreError> {
        let (mut last, mut most_urgent) = (None, Due::Soon);
        for job in jobs {
            match job {
                Job::Append { ticket, slot, record, due } => {
                    self.store.append(slot, &record)?;
                    (last, most_urgent) = (Some(ticket), most_urgent.max(due));
                    // Replies need not wait for the sync of a later promise.
                    if due == Due::Write && most_urgent == Due::Write {
                        self.store.flush()?;
                        (self.on_report)(Report::Durable(ticket));
                    }
                }
                Job::Erase { slot, on_erased } => {
                    let segments = self.store.erase(slot)?;
                    // An erasure reuses no segment.
                    self.ask_for_a_spare();
                    let _ = self.chores.send(Chore::Erase { slot, segments, on_erased });
                }
                Job::Prune { slot, head } => {
                    self.store.prune(slot, &head)?;
                    last.take().into_iter().for_each(|ticket| (self.on_report)(Report::Durable(ticket)));
                    (self.on_report)(Report::Pruned(slot));
                }
            }
        }
        if let Some(ticket) = last.filter(|_| most_urgent != Due::Write) {
            self.store.sync_and_notify(|| (self.on_report)(Report::Durable(ticket)))?;
        }
        Ok(())
    }

    fn ask_for_a_spare(&self) {
        // Without a spare segment, the log fills the next one with zeros itself, which takes longer.
        if !self.asked.swap(true, Ordering::Relaxed) {
            let _ = self.chores.send(Chore::Spare);
        }
    }
}

struct Doer<D> {
    checkpoints: CheckpointWriter<D>,
    disk: D,
    config: StoreConfig,
    /// Whether a spare segment is requested.
    asked: Arc<AtomicBool>,
    on_report: OnReport,
}

impl<D: Disk> Doer<D> {
    fn run(mut self, waiting: &Receiver<Chore>, verify_after: Duration) {
        // On Linux, this affects only the calling thread. If it fails, checkpoints delay commands a bit more.
        let _ = rustix::process::nice(CHORES_NICENESS);
        // Another one after each start, so that restarts keep no part from its turn.
        let mut part = usize::try_from(self.config.salt % SCRUB_PARTS as u64).expect("it is small");
        loop {
            match waiting.recv_timeout(verify_after) {
                Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {
                    for (slot, damage) in self.checkpoints.verify_older() {
                        (self.on_report)(Report::NotKept { slot, error: StoreError::Damaged(damage) });
                    }
                    (self.on_report)(Report::Scrubbed(self.checkpoints.scrub(part, SCRUB_PARTS)));
                    part += 1;
                }
                Ok(Chore::Keep { slot, header, chunks }) => {
                    (self.on_report)(match self.checkpoints.keep(slot, &header, chunks.as_ref()) {
                        Ok(kept) => Report::Kept(kept),
                        Err(error) => Report::NotKept { slot, error },
                    });
                }
                Ok(Chore::Erase { slot, segments, on_erased }) => {
                    match self.checkpoints.erase(slot, segments) {
                        Ok(files_left) => on_erased(files_left),
                        Err(error) => (self.on_report)(Report::NotKept { slot, error }),
                    }
                }
                Ok(Chore::Spare) => {
                    self.asked.store(false, Ordering::Relaxed);
                    // If the disk is full, the log reports that when it needs the segment.
                    let _ = make_spare(&mut self.disk, &self.config);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::files::Files;
    use smr_store::FileEntry;
    use std::sync::mpsc;

    const OWNER: [u8; 32] = [7; 32];

    /// Limit for every wait in these tests.
    const TIMEOUT: Duration = Duration::from_secs(60);

    fn small() -> StoreConfig {
        StoreConfig { segment_bytes: 64 << 10, record_bytes_max: 2000, ..StoreConfig::with_salt(11) }
    }

    fn start<D: Disk + Clone + Send + 'static>(disk: &D) -> (Writer, Vec<Vec<u8>>, mpsc::Receiver<Report>) {
        let (store, found) = Store::open(disk.clone(), small(), &OWNER).unwrap();
        let (send, reports) = mpsc::channel();
        // The receiver may be gone when the threads end.
        let on_report = Arc::new(move |report| drop(send.send(report)));
        (Writer::start(store, disk.clone(), on_report).unwrap(), found.records, reports)
    }

    #[test]
    fn what_was_called_durable_is_found_again() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files::open(&dir.path().join("store")).unwrap();
        let (mut writer, found, reports) = start(&files);
        assert!(found.is_empty());
        let records: Vec<Vec<u8>> = (0..200_u8).map(|number| vec![number; 1000]).collect();
        let mut last = 0;
        for (slot, record) in (1..).zip(&records) {
            last = writer.append(slot, record.clone());
        }
        let mut durable = 0;
        while durable < last {
            match reports.recv_timeout(TIMEOUT).unwrap() {
                Report::Durable(ticket) => {
                    assert!(ticket > durable, "{ticket} after {durable}");
                    durable = ticket;
                }
                other => panic!("{other:?}"),
            }
        }
        writer.stop();
        let (writer, found, _reports) = start(&files);
        assert_eq!(found, records);
        writer.stop();
    }

    #[test]
    fn a_record_that_may_wait_becomes_durable_though_no_other_follows() {
        let dir = tempfile::tempdir().unwrap();
        let (mut writer, _, reports) = start(&Files::open(&dir.path().join("store")).unwrap());
        for slot in 1..=3 {
            let ticket = writer.append_soon(slot, vec![1]);
            assert!(
                matches!(reports.recv_timeout(TIMEOUT), Ok(Report::Durable(reported)) if reported == ticket)
            );
        }
        writer.stop();
    }

    #[test]
    fn a_record_without_a_sync_of_its_own_is_reported_once_another_process_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files::open(&dir.path().join("store")).unwrap();
        let (store, _) = Store::open(files.clone(), small(), &OWNER).unwrap();
        let (send, reports) = mpsc::channel();
        // The log thread reads, so it cannot write anything after its report.
        let reader = files.clone();
        let on_report =
            move |report| drop(send.send((report, smr_store::last_record(reader.clone()).unwrap())));
        let mut writer = Writer::start(store, files, Arc::new(on_report)).unwrap();
        writer.append_unsynced(1, vec![1]);
        let first = reports.recv_timeout(TIMEOUT).unwrap();
        assert!(matches!(first, (Report::Durable(1), 1)), "{first:?}");
        writer.stop();
    }

    #[test]
    fn a_log_that_rests_is_marked_with_its_last_record() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join("store");
        let (mut writer, _, reports) = start(&Files::open(&store).unwrap());
        for slot in 1..=9 {
            writer.append(slot, vec![1]);
            reports.recv_timeout(TIMEOUT).unwrap();
            let (began, end) = (Instant::now(), format!("-{slot}"));
            let is_it = |name: &str| name.starts_with("mark-") && name.ends_with(&end);
            let names = || std::fs::read_dir(&store).unwrap().map(|file| file.unwrap().file_name());
            while !names().any(|name| name.to_str().is_some_and(is_it)) {
                assert!(began.elapsed() < TIMEOUT, "no mark names record {slot}");
                thread::yield_now();
            }
        }
        writer.stop();
    }

    #[test]
    fn checkpoints_and_prunes_are_reported_and_last() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files::open(&dir.path().join("store")).unwrap();
        let (mut writer, _, reports) = start(&files);
        for slot in 1..=3 {
            writer.append(slot, vec![1; 100]);
            let state: Vec<_> = (0..3).map(|chunk| ([chunk; 32], vec![chunk; 500])).collect();
            writer.keep(slot, vec![9], Box::new(vec![state]));
        }
        let kept = |report| if let Report::Kept(kept) = report { Some(kept) } else { None };
        let kept: Vec<Kept> = reports.iter().filter_map(kept).take(3).collect();
        assert_eq!(kept.iter().map(|kept| kept.prune_to).collect::<Vec<_>>(), [None, Some(1), Some(2)]);
        writer.prune(2, vec![b"head".to_vec()]);
        let pruned =
            reports.iter().find_map(|r| if let Report::Pruned(slot) = r { Some(slot) } else { None });
        assert_eq!(pruned, Some(2));
        writer.stop();
        let (_, found) = Store::open(files, small(), &OWNER).unwrap();
        assert_eq!(found.checkpoints.iter().map(|found| found.slot).collect::<Vec<_>>(), [3, 2]);
        assert_eq!((found.records.last().unwrap().as_slice(), found.pruned), (&b"head"[..], 2));
    }

    #[test]
    fn damage_to_the_older_checkpoint_is_reported_though_no_checkpoint_follows() {
        let dir = tempfile::tempdir().unwrap();
        let disk = Files::open(&dir.path().join("store")).unwrap();
        let open = || Store::open(disk.clone(), small(), &OWNER).unwrap().0.checkpoint_writer(disk.clone());
        for slot in [1, 2] {
            open().keep(slot, b"", &vec![vec![([1; 32], b"chunk")]]).unwrap();
        }
        disk.clone().write("ck-0000000000000001", 512, b"other").unwrap();
        let ((_chores, waiting), (send, reports)) = (channel(), channel());
        let on_report = Arc::new(move |report| drop(send.send(report)));
        let doer = Doer { checkpoints: open(), disk, config: small(), asked: Arc::default(), on_report };
        thread::spawn(move || doer.run(&waiting, Duration::from_millis(1)));
        let report = reports.recv_timeout(TIMEOUT).unwrap();
        assert!(matches!(report, Report::NotKept { slot: 1, error: StoreError::Damaged(_) }), "{report:?}");
    }

    /// The result of the next sync. It applies once, because a file system may report success after a failed
    /// sync.
    #[derive(Clone, Copy, PartialEq, Eq)]
    enum Next {
        Works,
        IsFull,
        Panics,
    }

    /// A directory with one faulty sync.
    #[derive(Clone)]
    struct Failing(Files, Arc<Mutex<Next>>);

    impl Failing {
        fn set(&self, next: Next) {
            *self.1.lock().unwrap() = next;
        }
    }

    impl Disk for Failing {
        fn list(&self) -> io::Result<Vec<FileEntry>> {
            self.0.list()
        }
        fn read(&self, name: &str, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
            self.0.read(name, offset, bytes_max)
        }
        fn create(&mut self, name: &str, bytes: u64) -> io::Result<()> {
            self.0.create(name, bytes)
        }
        fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
            self.0.write(name, offset, bytes)
        }
        fn sync(&mut self, name: &str) -> io::Result<()> {
            let next = std::mem::replace(&mut *self.1.lock().unwrap(), Next::Works);
            match next {
                Next::Works => self.0.sync(name),
                Next::IsFull => Err(io::ErrorKind::StorageFull.into()),
                Next::Panics => panic!("this disk has gone mad"),
            }
        }
        fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
            self.0.rename(from, to)
        }
        fn remove(&mut self, name: &str) -> io::Result<()> {
            self.0.remove(name)
        }
        fn sync_directory(&mut self) -> io::Result<()> {
            self.0.sync_directory()
        }
    }

    /// A writer that has written one record, and whose disk fails at the next one.
    fn spoilt(next: Next) -> (tempfile::TempDir, Writer, mpsc::Receiver<Report>) {
        spoilt_by(next, Writer::append)
    }

    fn spoilt_by(
        next: Next,
        append: fn(&mut Writer, u64, Vec<u8>) -> u64,
    ) -> (tempfile::TempDir, Writer, mpsc::Receiver<Report>) {
        let dir = tempfile::tempdir().unwrap();
        let files =
            Failing(Files::open(&dir.path().join("store")).unwrap(), Arc::new(Mutex::new(Next::Works)));
        let (mut writer, _, reports) = start(&files);
        writer.append(1, vec![1; 10]);
        assert!(matches!(reports.recv_timeout(TIMEOUT), Ok(Report::Durable(1))));
        // The chores thread also syncs the spare segment, but the failure is meant for the log.
        while !files.list().unwrap().iter().any(|file| file.name == "spare-new") {
            thread::yield_now();
        }
        files.set(next);
        append(&mut writer, 2, vec![2; 10]);
        (dir, writer, reports)
    }

    /// Appends more than the queue holds. This must not block after the log thread has ended.
    fn write_on(mut writer: Writer) {
        for _ in 0..3 {
            writer.append(3, vec![3; QUEUED_BYTES_MAX]);
        }
        writer.stop();
    }

    #[test]
    fn a_failure_is_reported_once_and_nothing_is_durable_after_it() {
        let (_dir, writer, reports) = spoilt(Next::IsFull);
        let failed = reports.recv_timeout(TIMEOUT);
        assert!(matches!(failed, Ok(Report::Failed(StoreError::Full { .. }))), "{failed:?}");
        write_on(writer);
        assert!(reports.try_recv().is_err());
    }

    #[test]
    fn a_record_without_a_sync_of_its_own_is_reported_before_the_sync_that_follows_it() {
        let (_dir, writer, reports) = spoilt_by(Next::IsFull, Writer::append_unsynced);
        let reported: Vec<Report> = (0..2).map(|_| reports.recv_timeout(TIMEOUT).unwrap()).collect();
        assert!(matches!(reported[..], [Report::Durable(2), Report::Failed(_)]), "{reported:?}");
        writer.stop();
    }

    #[test]
    fn a_thread_that_panics_says_so_and_nobody_waits_for_it() {
        let (_dir, writer, reports) = spoilt(Next::Panics);
        let reported = reports.recv_timeout(TIMEOUT);
        let expected = "the thread `store log` panicked: \"this disk has gone mad\"";
        assert!(matches!(&reported, Ok(Report::Panicked(what)) if what == expected), "{reported:?}");
        write_on(writer);
        assert!(reports.try_recv().is_err());
    }
}
