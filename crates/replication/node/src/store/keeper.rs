//! Passes records and snapshots to the writing threads, and reports their progress to the event loop.

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Record, Written};
use smr_replica::{Event, Snapshot};
use smr_store::{ChunkName, Chunks, Placer, Store, StoreError};
use smr_wire::Slot;
use tokio::sync::watch;
use tracing::warn;

use super::files::Files;
use super::recovery::note_older;
use super::writer::{Report, Writer};
use super::{leftovers, paging};
use crate::alarm::{Alarm, Ended};
use crate::dir::damages::Damages;
use crate::metrics::waits::DiskWait;
use crate::net::inbox::Results;

/// The disk of a running replica. Dropping this writes everything in the queues; then `durable` closes.
#[derive(Debug)]
pub(crate) struct Keeper {
    writer: Writer,
    /// That of the store.
    dir: PathBuf,
    is_urgent: Arc<AtomicBool>,
    pub(crate) log_wait: DiskWait,
    pub(crate) checkpoint_wait: DiskWait,
}

impl Keeper {
    /// Starts the threads. `durable` shows the highest ticket whose records are on disk, and `results` gets
    /// an event for each snapshot. After an error, nothing more is written, and `alarm` ends the replica.
    pub(crate) fn start(
        store: Store<Files>,
        durable: watch::Sender<u64>,
        results: Results,
        alarm: Alarm,
    ) -> io::Result<Keeper> {
        let disk = store.disk().clone();
        let replica = disk.parent().to_owned();
        let on_report = move |report| match report {
            Report::Durable(ticket) => drop(durable.send_replace(ticket)),
            Report::Kept(kept) => {
                if let Some(damage) = &kept.repaired {
                    warn!(%damage, "a chunk of a checkpoint was damaged on disk; writing it again");
                    Damages::note(&replica, damage);
                }
                results.put(Event::Kept(Slot(kept.slot)));
            }
            Report::NotKept { error: StoreError::Damaged(damage), .. } => note_older(&replica, &damage),
            Report::Pruned(_) => {}
            Report::NotKept { slot, error: error @ StoreError::Unsound { .. } } => {
                results.put(Event::NotKept { slot: Slot(slot), why: error.to_string() });
            }
            Report::NotKept { error, .. } | Report::Failed(error) => alarm.raise(Ended::Disk(error)),
            Report::Panicked(what) => alarm.raise(Ended::Panicked(what)),
        };
        let (log_wait, checkpoint_wait) = (store.disk().wait(), disk.wait());
        let dir = disk.dir().to_owned();
        let writer = Writer::start(store, disk, Arc::new(on_report))?;
        Ok(Keeper { writer, dir, is_urgent: Arc::default(), log_wait, checkpoint_wait })
    }

    /// Queues a record. If later effects have to wait for it, returns the ticket that `durable` must reach.
    pub(crate) fn append(&mut self, written: &Written) -> Option<u64> {
        let (slot, record) = (written.record.slot().unwrap_or_default().0, smr_wire::encode(written));
        if written.record.is_promise() {
            Some(self.writer.append(slot, record))
        } else if matches!(written.record, Record::Executed(_)) {
            Some(self.writer.append_unsynced(slot, record))
        } else {
            self.writer.append_soon(slot, record);
            None
        }
    }

    /// Deletes records up to `slot`.
    pub(crate) fn prune(&mut self, slot: Slot, standing: &[Written]) {
        self.writer.prune(slot.0, standing.iter().map(smr_wire::encode).collect());
    }

    pub(crate) fn keep(&self, certificate: &CheckpointCertificate, image: Arc<Snapshot>) {
        let state = State::new(certificate, image, self.is_urgent.clone());
        let state = State { home: Some(self.dir.clone()), ..state };
        self.writer.keep(certificate.checkpoint.slot.0, state.image.header(certificate), Box::new(state));
    }

    /// Performs [`smr_replica::Effect::Erase`] for the replica in `dir`.
    pub(crate) fn erase(&self, slot: Slot, dir: PathBuf, results: Results) {
        let on_erased = move |files_left| {
            results.put(match files_left {
                0 => leftovers::erase(&dir, leftovers::BESIDE_STORE, slot),
                _ => Event::Erased { files_left: Some(files_left) },
            });
        };
        self.writer.erase(slot.0, Box::new(on_erased));
    }

    /// See [`Chunks::is_urgent`].
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.is_urgent.store(is_urgent, Ordering::Relaxed);
    }
}

/// A snapshot in the format of the store. The digests of its chunks are their names.
pub(super) struct State {
    pub(super) image: Arc<Snapshot>,
    is_urgent: Arc<AtomicBool>,
    /// The store, if this process reads its pages from there.
    home: Option<PathBuf>,
}

impl State {
    pub(super) fn new(
        certificate: &CheckpointCertificate,
        image: Arc<Snapshot>,
        is_urgent: Arc<AtomicBool>,
    ) -> State {
        // A converted snapshot would replace its stored form, and no later start would accept it.
        let checkpoint = &certificate.checkpoint;
        assert_eq!(
            image.digest(),
            checkpoint.digest,
            "the snapshot after slot {} is certified",
            checkpoint.slot
        );
        State { image, is_urgent, home: None }
    }
}

impl Chunks for State {
    fn count(&self) -> usize {
        self.image.chunk_count()
    }

    fn name(&self, index: usize) -> ChunkName {
        self.image.nth_chunk(index).digest().0
    }

    fn bytes(&self, index: usize) -> Cow<'_, [u8]> {
        self.image.nth_chunk(index).bytes().to_vec().into()
    }

    fn size(&self, index: usize) -> usize {
        self.image.nth_chunk(index).size()
    }

    fn placer(&self) -> Option<Placer<'_>> {
        let mut homes = paging::homes(self.home.as_ref()?)?;
        Some(Box::new(move |index, place| homes.give(self.image.nth_chunk(index), place)))
    }

    fn is_sound(&self, index: usize, bytes: &[u8]) -> bool {
        self.image.nth_chunk(index).matches(bytes)
    }

    fn is_urgent(&self) -> bool {
        self.is_urgent.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::inbox::Inbox;
    use crate::net::limits::Limits;
    use smr_consensus::checkpoint::Checkpoint;
    use smr_state::{Chunk, Section};
    use smr_store::StoreConfig;
    use std::time::Duration;
    use tokio::time::timeout;

    const OWNER: [u8; 32] = [7; 32];

    fn state(slot: u64, chunks: &[Chunk]) -> (CheckpointCertificate, Arc<Snapshot>) {
        let image = Snapshot::of_sections(Section::of_all(chunks));
        let checkpoint = Checkpoint { slot: Slot(slot), digest: image.digest() };
        (CheckpointCertificate { checkpoint, votes: Vec::new() }, Arc::new(image))
    }

    #[tokio::test]
    async fn a_state_whose_memory_has_failed_is_not_written_and_the_replica_hears_of_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let open = || Store::open(Files::open(&path).unwrap(), StoreConfig::with_salt(1), &OWNER).unwrap();
        let (mut inbox, sources) = Inbox::new(1, &Limits::for_config(&smr_replica::Config::default(), 4));
        let (durable, mut ended) = watch::channel(0);
        let (alarm, mut raised) = Alarm::new();
        let keeper = Keeper::start(open().0, durable, sources.results.clone(), alarm).unwrap();
        let chunk = |number: u8| Chunk::new(vec![number; 100]);
        let sound = chunk(2);
        let (certificate, image) = state(4, &[chunk(1), sound.clone()]);
        keeper.keep(&certificate, image);
        // This chunk was hashed for the first snapshot.
        let (certificate, image) = state(8, &[chunk(1), sound.flipped(5)]);
        keeper.keep(&certificate, image);
        let mut reported = Vec::new();
        while reported.len() < 2 {
            timeout(Duration::from_secs(60), inbox.turn(&mut reported)).await.unwrap();
        }
        let reported: Vec<Event> = reported.into_iter().map(|waiting| waiting.event).collect();
        let [Event::Kept(Slot(4)), Event::NotKept { slot: Slot(8), why }] = &reported[..] else {
            panic!("{reported:?}")
        };
        assert!(why.contains("memory has failed"), "{why}");
        drop(keeper);
        while ended.changed().await.is_ok() {}
        assert!(raised.try_recv().is_err(), "nothing is wrong with the disk");
        let (_, found) = open();
        assert_eq!(found.checkpoints.iter().map(|found| found.slot).collect::<Vec<_>>(), [4]);
    }
}
