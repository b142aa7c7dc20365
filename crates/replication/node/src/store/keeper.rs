//! Passes records and snapshots to the writing threads, and reports their progress to the event loop.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Record, Written};
use smr_replica::{Event, Snapshot};
use smr_state::Chunk;
use smr_store::{FoundCheckpoint, GivenChunk, Name, Scrubbed, Sections, Store, StoreError};
use smr_wire::Slot;
use tokio::sync::watch;
use tracing::warn;

use super::files::Files;
use super::pace::Pace;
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
    pace: Arc<Pace>,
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
        pace: Arc<Pace>,
    ) -> io::Result<Keeper> {
        let disk = store.disk().clone();
        let replica = disk.parent().to_owned();
        let measure = {
            let (replica, results) = (replica.clone(), results.clone());
            move || {
                super::disk_bytes(&replica).into_iter().for_each(|bytes| results.put(Event::Disk { bytes }));
            }
        };
        measure();
        let of_reports = pace.clone();
        let on_report = move |report| match report {
            Report::Durable(ticket) => drop(durable.send_replace(ticket)),
            Report::Kept(kept) => {
                if let Some(damage) = &kept.repaired {
                    warn!(%damage, "a chunk of a checkpoint was damaged on disk; writing it again");
                    Damages::note(&replica, damage);
                }
                of_reports.end();
                results.put(Event::Kept(Slot(kept.slot)));
                measure();
            }
            Report::Scrubbed(found) => {
                for Scrubbed { damage, is_repaired } in found {
                    warn!(%damage, is_repaired, "a checkpoint on disk is damaged");
                    Damages::note(&replica, &damage);
                }
                measure();
            }
            Report::NotKept { error: StoreError::Damaged(damage), .. } => note_older(&replica, &damage),
            Report::Pruned(_) => {}
            Report::NotKept { slot, error: error @ StoreError::Unsound { .. } } => {
                of_reports.end();
                results.put(Event::NotKept { slot: Slot(slot), why: error.to_string() });
            }
            Report::NotKept { error, .. } | Report::Failed(error) => alarm.raise(Ended::Disk(error)),
            Report::Panicked(what) => alarm.raise(Ended::Panicked(what)),
        };
        let (log_wait, checkpoint_wait) = (store.disk().wait(), disk.wait());
        let dir = disk.dir().to_owned();
        let writer = Writer::start(store, disk, Arc::new(on_report))?;
        Ok(Keeper { writer, dir, is_urgent: Arc::default(), pace, log_wait, checkpoint_wait })
    }

    /// Queues a record. If later effects have to wait for it, returns the ticket that `durable` must reach.
    pub(crate) fn append(&mut self, written: &Written) -> Option<u64> {
        let (slot, record) = (written.record.slot().unwrap_or_default().0, smr_wire::encode(written));
        self.pace.note_logged(record.len());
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

    /// `checkpoint_bytes` is the setting.
    pub(crate) fn keep(
        &self,
        certificate: &CheckpointCertificate,
        image: Arc<Snapshot>,
        checkpoint_bytes: u64,
    ) {
        self.pace.begin(checkpoint_bytes);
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

    /// See [`Sections::is_urgent`].
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.is_urgent.store(is_urgent, Ordering::Relaxed);
    }
}

/// A snapshot in the format of the store. The digests of its sections and chunks are their names.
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

impl Sections for State {
    fn count(&self) -> usize {
        self.image.sections().len()
    }

    fn name(&self, section: usize) -> Name {
        self.image.sections()[section].digest().0
    }

    fn chunks(&self, section: usize) -> Vec<GivenChunk<'_>> {
        let given = |chunk: Chunk| GivenChunk {
            name: chunk.digest().0,
            size: chunk.size(),
            read: Box::new(move || {
                let bytes = chunk.bytes();
                (bytes.to_vec().into(), bytes.of_page().map(paging::note).unwrap_or_default())
            }),
        };
        self.image.sections()[section].chunks().into_iter().map(given).collect()
    }

    fn is_sound(&self, name: &Name, bytes: &[u8]) -> bool {
        Chunk::digest_of(bytes).0 == *name
    }

    fn damaged_files(&self) -> Vec<u64> {
        paging::damaged_files()
    }

    fn on_kept(&self, kept: &FoundCheckpoint) {
        let home = self.home.as_ref().filter(|_| paging::is_in_use());
        let Some(lists) = home.and_then(|dir| paging::lists(dir, kept)) else { return };
        for (section, stored) in self.image.sections().iter().zip(kept.sections().unwrap_or_default()) {
            section.move_to(lists.list(stored));
        }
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
    use smr_state::Section;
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
        let keeper =
            Keeper::start(open().0, durable, sources.results.clone(), alarm, Arc::default()).unwrap();
        let chunk = |number: u8| Chunk::new(vec![number; 100]);
        let sound = chunk(2);
        let (certificate, image) = state(4, &[chunk(1), sound.clone()]);
        keeper.keep(&certificate, image, 1);
        // This chunk was hashed for the first snapshot.
        let (certificate, image) = state(8, &[chunk(1), sound.flipped(5)]);
        keeper.keep(&certificate, image, 1);
        let mut reported = Vec::new();
        while reported.len() < 2 {
            timeout(Duration::from_secs(60), inbox.turn(&mut reported)).await.unwrap();
            reported.retain(|waiting| !matches!(waiting.event, Event::Disk { .. }));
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
