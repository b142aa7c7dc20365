//! A host with threads, which reports its progress on standard output.

use std::cell::Cell;
use std::ffi::OsStr;
use std::fmt;
use std::io::{Write, stdout};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_exec::host::release::driver::Driver;
use smr_exec::host::release::{Driven, Rehearsal};
use smr_exec::host::swap;
use smr_exec::{AnyHost, HostEvent};
use smr_replica::scheduling::Scheduling;
use smr_state::Chunk;
use smr_wire::{Slot, Timestamp};

use super::offline::drive;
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
    pub(super) slot: Slot,
    pub(super) chunks: Vec<Chunk>,
    pub(super) time: Timestamp,
    pub(super) seed: Digest,
    /// The oldest migration to reverse.
    pub(super) reverses: Option<String>,
}

impl Task {
    pub(super) fn rehearsal(&self) -> Rehearsal {
        let Task { slot, time, seed, .. } = *self;
        Rehearsal { slot, chunks: self.chunks.clone(), time, seed }
    }
}

pub(super) struct Tried {
    driver: Driver,
    progress: Progress,
}

impl Tried {
    pub(super) fn start(applications: &Applications, task: &Task) -> Result<Tried, String> {
        let genesis = read_genesis(&Path::new(OsStr::from_bytes(&task.dir)).join(GENESIS_FILE));
        let genesis = genesis.map_err(|error| error.to_string())?.ok_or("the replica was erased")?;
        let driver = drive(applications, &genesis.application, genesis.host_config_for(&task.scheduling))?;
        let (read, reported) = (Cell::new(0), Cell::new(Instant::now()));
        Ok(Tried { driver, progress: Progress { ordinal: "first", converted: 0, read, reported } })
    }

    /// Another process has run the migrations before.
    pub(super) fn again(mut self, ordinal: &'static str) -> Tried {
        let _ = writeln!(stdout(), "\n{MIGRATING}");
        self.progress.ordinal = ordinal;
        self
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
            self.progress.report_converted(converted.replace(converted.get() + rows));
            Ok(())
        })
    }
}

impl Driven for Tried {
    fn host(&self) -> &dyn AnyHost {
        self.driver.host()
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        let starves = |host: &dyn AnyHost| {
            self.progress.on_converted(host.observe().migration_progress().rows);
            host.scheduler().is_starving().then_some(())
        };
        Ok(self.driver.wait(LOOK, starves).ok())
    }

    fn on_read(&self, count: u64) {
        self.progress.on_read(count);
    }
}

struct Progress {
    /// Which of the processes the host has.
    ordinal: &'static str,
    /// Rows, at the last look.
    converted: u64,
    read: Cell<u64>,
    reported: Cell<Instant>,
}

impl Progress {
    fn on_converted(&mut self, rows: u64) {
        if std::mem::replace(&mut self.converted, rows) < rows {
            self.report_converted(rows);
        }
    }

    fn on_read(&self, count: u64) {
        self.read.set(self.read.get() + count);
        self.report(format_args!("the program has read {} rows, timers and events", self.read.get()));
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
