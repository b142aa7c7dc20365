//! A host with threads, which reports its progress on standard output.

use std::cell::Cell;
use std::ffi::OsStr;
use std::fmt;
use std::io::{Write, stdout};
use std::num::NonZeroUsize;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_app::host::release::{Driven, Rehearsal, StateCopy};
use smr_app::host::swap;
use smr_app::state::Chunk;
use smr_app::{AnyHost, Behaviour, HostEvent};
use smr_crypto::Digest;
use smr_replica::scheduling::Scheduling;
use smr_uds::Workers;
use smr_wire::{Slot, Timestamp};

use crate::process::serve::{GENESIS_FILE, read_genesis};
use crate::run::applications::Applications;

/// A line on standard output, whenever the rehearsal has made progress.
pub const MIGRATING: &str = "smrcloud: migrating";

/// Begins a line that describes this progress.
pub const PROGRESS: &str = "smrcloud: progress ";

/// Pause between looks whether the commands wait for a fill marker.
const LOOK: Duration = Duration::from_millis(5);

/// Least time between two reports of progress.
const REPORT_PAUSE: Duration = Duration::from_millis(100);

/// A copy of the state, and all that a host needs to migrate it.
#[derive(Clone, BorshSerialize, BorshDeserialize)]
pub(super) struct Task {
    /// The path of the replica.
    pub(super) dir: Vec<u8>,
    pub(super) scheduling: Scheduling,
    pub(super) behaviour: Behaviour,
    pub(super) slot: Slot,
    pub(super) chunks: Vec<Chunk>,
    pub(super) time: Timestamp,
    pub(super) seed: Digest,
    /// The oldest migration to reverse.
    pub(super) reverses: Option<String>,
}

impl Task {
    pub(super) fn rehearsal(&self) -> Rehearsal {
        let Task { behaviour, slot, time, seed, .. } = *self;
        let (chunks, json_numbers) = (self.chunks.clone(), behaviour.json_numbers());
        Rehearsal::new(StateCopy { slot, chunks, time, seed, json_numbers }, behaviour)
    }
}

pub(super) struct Tried {
    _workers: Workers,
    host: Box<dyn AnyHost>,
    events: Receiver<HostEvent>,
    /// Which of the processes it has.
    ordinal: &'static str,
    /// Rows, at the last look.
    converted: u64,
    read: Cell<u64>,
    reported: Cell<Instant>,
}

impl Tried {
    pub(super) fn start(applications: &Applications, task: &Task) -> Result<Tried, String> {
        let genesis = read_genesis(&Path::new(OsStr::from_bytes(&task.dir)).join(GENESIS_FILE));
        let genesis = genesis.map_err(|error| error.to_string())?.ok_or("the replica was erased")?;
        let (sender, events) = channel();
        let sink = Arc::new(move |event| drop(sender.send(event)));
        let host = applications.start(&genesis.application, genesis.host_config_for(&task.scheduling), sink);
        let host = host.ok_or_else(|| format!("it has no application `{}`", genesis.application))?;
        let host = host.map_err(|error| error.to_string())?;
        let cores = available_parallelism().unwrap_or(NonZeroUsize::MIN);
        let workers = Workers::start(host.scheduler(), cores).map_err(|error| error.to_string())?;
        let (read, reported) = (Cell::new(0), Cell::new(Instant::now()));
        Ok(Tried { _workers: workers, host, events, ordinal: "first", converted: 0, read, reported })
    }

    /// Another process has run the migrations before.
    pub(super) fn again(self, ordinal: &'static str) -> Tried {
        let _ = writeln!(stdout(), "\n{MIGRATING}");
        Tried { ordinal, ..self }
    }

    /// Runs the migrations of `task`. Returns the state after a reversal.
    pub(super) fn migrate(&mut self, task: &Task) -> Result<Option<Vec<Chunk>>, String> {
        match &task.reverses {
            Some(first) => task.rehearsal().reverse(self, first).map(Some),
            None => task.rehearsal().migrate(self).map(|()| None),
        }
    }

    /// See [`swap::try_online`].
    pub(super) fn migrate_online(self, task: &Task) -> Result<Digest, String> {
        let converted = Cell::new(0);
        swap::try_online(self.host(), &task.chunks, task.reverses.as_deref(), &|_, rows| {
            self.report_converted(converted.replace(converted.get() + rows));
            Ok(())
        })
    }

    fn report_converted(&self, rows: u64) {
        self.report(format_args!("the {} process has run {rows} conversions of a row", self.ordinal));
    }

    fn report(&self, progress: fmt::Arguments<'_>) {
        if self.reported.get().elapsed() >= REPORT_PAUSE {
            self.reported.set(Instant::now());
            let _ = writeln!(stdout(), "\n{MIGRATING}\n{PROGRESS}{progress}");
        }
    }
}

impl Driven for Tried {
    fn host(&self) -> &dyn AnyHost {
        &*self.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        loop {
            match self.events.recv_timeout(LOOK) {
                Ok(event) => return Ok(Some(event)),
                Err(RecvTimeoutError::Timeout) if self.host.scheduler().is_starving() => return Ok(None),
                Err(RecvTimeoutError::Timeout) => {}
                Err(error) => return Err(error.to_string()),
            }
            let rows = self.host.migration_progress().rows;
            if std::mem::replace(&mut self.converted, rows) < rows {
                self.report_converted(rows);
            }
        }
    }

    fn on_read(&self, count: u64) {
        self.read.set(self.read.get() + count);
        self.report(format_args!("the program has read {} rows, timers and events", self.read.get()));
    }
}
