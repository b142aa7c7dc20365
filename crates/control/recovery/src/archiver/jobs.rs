//! Performs the planner's jobs. Each has a thread, because a store may block for any time.

mod base;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, TryRecvError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_archive::{Archive, Piece, Point, Reuse, Span};
use smr_crypto::Digest;
use smr_node::clock;
use smr_os::files::FileError;
use smr_plan::Application;
use smr_records::archive::StoredBase;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::ended::EndedSlot;
use smr_wire::Slot;
use zeroize::Zeroizing;

use super::planner::job::{Catalog, Job, Outcome, replay_us};
use super::stored::Header;
use super::target::{Target, passphrase};
use super::{ArchiverError, Context};
use crate::backup::program::Build;

/// For a guess at the commands in a piece of which only the size is known.
const COMMAND_BYTES: u64 = 200;

pub(super) struct Jobs {
    pub(super) context: Arc<Context>,
    /// At the beginning of the session.
    first: Record,
    opened: Mutex<Option<Opened>>,
    is_cancelled: AtomicBool,
}

#[derive(Clone)]
pub(super) struct Opened {
    pub(super) archive: Archive,
    /// The keys in a base need the one that opens the archive, also if its file has changed since.
    pub(super) passphrase: Zeroizing<String>,
}

pub(super) struct Running(mpsc::Receiver<Result<Outcome, String>>);

impl Running {
    /// `None` while the job runs.
    pub(super) fn outcome(&self) -> Option<Result<Outcome, String>> {
        match self.0.try_recv() {
            Ok(outcome) => Some(outcome),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => Some(Err("its thread panicked, or did not start".to_owned())),
        }
    }
}

impl Jobs {
    pub(super) fn new(context: Arc<Context>, first: Record) -> Arc<Jobs> {
        Arc::new(Jobs { context, first, opened: Mutex::new(None), is_cancelled: AtomicBool::new(false) })
    }

    pub(super) fn start(self: &Arc<Jobs>, job: Job) -> Running {
        let (jobs, (sender, outcome)) = (self.clone(), mpsc::channel());
        let perform = move || drop(sender.send(jobs.perform(job).map_err(|error| error.to_string())));
        // A thread that does not start drops its sender.
        let _ = std::thread::Builder::new().name("archive-job".to_owned()).spawn(perform);
        Running(outcome)
    }

    /// Lets a base fail at its next section.
    pub(super) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub(super) fn check_wanted(&self) -> Result<(), ArchiverError> {
        if self.is_cancelled.load(Ordering::Relaxed) { Err(ArchiverError::Stopped) } else { Ok(()) }
    }

    /// The current record, unless it is that of another service by now.
    pub(super) fn record(&self) -> Result<Record, ArchiverError> {
        self.context.running().filter(|it| it.service == self.first.service).ok_or(ArchiverError::Stopped)
    }

    fn perform(&self, job: Job) -> Result<Outcome, ArchiverError> {
        let opened = || self.opened().clone().expect("the planner opens the archive first");
        let archive = || opened().archive;
        match job {
            Job::Open => self.open(),
            Job::Log(slots) => log(&archive(), &slots),
            Job::Survey(expected) => survey(&archive(), expected),
            Job::Watch(slot) => watch(&archive(), slot),
            Job::Program(digest, reuse) => self.program(&archive(), digest, reuse),
            Job::Base(job) => base::take(self, &opened(), job),
            Job::Expire => {
                Ok(archive().expire(self.context.policy.keep_for_ms, clock()).map(|_| Outcome::Expired)?)
            }
            Job::Check => Ok(Outcome::Checked { damage: archive().verify(|_, _| {})?.damage }),
        }
    }

    fn opened(&self) -> MutexGuard<'_, Option<Opened>> {
        self.opened.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open(&self) -> Result<Outcome, ArchiverError> {
        let earlier = self.opened().clone();
        // An emptied store gets the same key again. The next request reports a store that fails.
        let _ = earlier.map(|earlier| earlier.archive.keep_key());
        let target = Target::of(&self.context.service, &self.first, &self.context.policy)?;
        let passphrase = passphrase(&target.passphrase_file)?;
        let archive = Archive::open_or_create(target.store()?, &passphrase)?;
        *self.opened() = Some(Opened { archive, passphrase });
        Ok(Outcome::Opened)
    }

    fn program(&self, archive: &Archive, digest: Digest, reuse: Reuse) -> Result<Outcome, ArchiverError> {
        let service = &self.context.service;
        let path = programs(service, &self.record()?).remove(&digest);
        let path = path.unwrap_or_else(|| Programs::of(service).path(digest));
        let build = Build::open(&path, digest).map_err(|error| FileError::io(&path, error))?;
        Ok(Outcome::Program { digest, bytes: archive.store_program(digest, &build.file, reuse, clock())? })
    }
}

/// The files of the current and the staged builds, and of their engines. A built-in application is in every
/// `smrcloud`.
pub(super) fn programs(service: &ServiceDir, record: &Record) -> BTreeMap<Digest, PathBuf> {
    let (copies, is_builtin) =
        (Programs::of(service), matches!(record.blueprint.application, Application::Builtin(_)));
    let Some(runs) = copies.runs().ok().flatten().filter(|_| !is_builtin) else { return BTreeMap::new() };
    let builds = runs.program.all().chain(runs.staged.iter().flat_map(|staged| staged.program.all()));
    let engines = builds.clone().filter_map(|it| copies.engine_of(it.digest)).map(|it| (it, copies.path(it)));
    let files = builds.map(|it| (it.digest, it.original.clone().unwrap_or_else(|| copies.path(it.digest))));
    files.chain(engines).collect()
}

fn log(archive: &Archive, slots: &[EndedSlot]) -> Result<Outcome, ArchiverError> {
    let [from, to] = [&slots[0], &slots[slots.len() - 1]].map(|it| Point { slot: it.slot, time: it.time });
    let bytes = archive.append_log(from, to, &EndedSlot::encode_all(slots))?.bytes;
    let steps = slots.iter().map(|ended| 1 + ended.results.len() as u64).sum();
    Ok(Outcome::Logged { span: Span { from, to }, bytes, replay_us: replay_us(steps, bytes) })
}

fn survey(archive: &Archive, expected: Option<Slot>) -> Result<Outcome, ArchiverError> {
    let spans = archive.timeline()?.spans().into_iter().map(Into::into).collect();
    let (base, mut catalog) = (archive.bases()?.pop(), Catalog::default());
    if let Some(base) = &base {
        catalog.era = match archive.header(base) {
            Err(error) if error.is_damage() => None,
            header => Header::decode(&header?).ok().map(|header| header.era),
        };
        let cost = |piece: &Piece| replay_us(piece.bytes / COMMAND_BYTES, piece.bytes);
        catalog.replay_us = archive.log_after(base.point.slot)?.iter().map(cost).fold(0, u64::saturating_add);
    }
    let base = base.map(|base| StoredBase { slot: base.point.slot, made: base.made });
    Ok(Outcome::Surveyed { expected, spans, base, catalog })
}

fn watch(archive: &Archive, slot: Slot) -> Result<Outcome, ArchiverError> {
    archive.keep_key()?;
    Ok(Outcome::Watched { is_there: archive.bases()?.iter().any(|base| base.point.slot == slot) })
}
