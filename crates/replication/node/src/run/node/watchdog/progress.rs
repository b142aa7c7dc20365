//! Follows the host on its own threads. The event loop would be too late for a slot that kills the process.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use borsh::BorshDeserialize;
use smr_exec::host::tentative::Root;
use smr_exec::host::{Failed, Measured, Meter};
use smr_os::files;
use smr_state::Place;
use smr_state::call::Call;
use smr_wire::{ClientId, Slot};

use super::exits::{Attempt, Exits};

/// In the directory of a replica. It is never synced: its loss costs further exits, and no more.
pub(in crate::run::node) const FILE: &str = "executing.bin";

const BYTES_MAX: usize = 1 << 12;

#[derive(Debug)]
pub(in crate::run::node) struct Progress {
    metrics: Arc<dyn Meter>,
    ended: AtomicU64,
    slots: Mutex<Slots>,
}

/// A tentative slot that the host has not reported.
#[derive(Clone, Copy, Debug)]
pub(super) struct Given {
    pub(super) slot: Slot,
    pub(super) is_migration: bool,
    /// Unless the application has a process of its own.
    pub(super) attempt: Option<Attempt>,
}

#[derive(Debug)]
struct Slots {
    given: VecDeque<Given>,
    exits: Exits,
    path: PathBuf,
    file: Option<File>,
}

impl Progress {
    pub(super) fn open(dir: &Path, metrics: Arc<dyn Meter>) -> Progress {
        let path = dir.join(FILE);
        let bytes = files::read(&path, BYTES_MAX).ok().flatten().unwrap_or_default();
        // The rest of a longer value may follow.
        let mut exits = Exits::deserialize(&mut &bytes[..]).unwrap_or_default();
        exits.restart();
        let slots = Slots { given: VecDeque::new(), exits, path, file: None };
        Progress { metrics, ended: AtomicU64::new(0), slots: Mutex::new(slots) }
    }

    pub(super) fn current(&self) -> Option<Given> {
        self.slots().given.front().copied()
    }

    pub(super) fn commands_ended(&self) -> u64 {
        self.ended.load(Ordering::Relaxed)
    }

    /// See [`Exits::judge`].
    pub(super) fn judge(&self, next: Attempt) -> Option<(u32, Option<Root>)> {
        self.slots().exits.judge(next)
    }

    pub(super) fn give(&self, given: Given) {
        let mut slots = self.slots();
        slots.given.push_back(given);
        slots.note_current();
    }

    /// The host reports a slot before it begins the next tentative one.
    pub(in crate::run::node) fn executed(&self, slot: Slot) {
        let mut slots = self.slots();
        if slots.given.front().is_some_and(|given| given.slot == slot) {
            slots.given.pop_front();
            slots.exits.executed(slot);
            slots.note_current();
        }
    }

    pub(super) fn clear(&self) {
        let mut slots = self.slots();
        slots.given.clear();
        slots.note_current();
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Meter for Progress {
    fn now_us(&self) -> u64 {
        self.metrics.now_us()
    }

    fn ended(&self, command: Measured<'_>) {
        self.ended.fetch_add(1, Ordering::Relaxed);
        self.metrics.ended(command);
    }

    fn started(&self, place: &Place, caller: ClientId, command: &[u8]) {
        self.metrics.started(place, caller, command);
        let (mut slots, timer) =
            (self.slots(), || Root { place: place.clone(), call: Call::of(caller, command) });
        if place.path.len() == 1 && slots.exits.note_timer(place.slot, timer) {
            slots.write();
        }
    }

    fn failed(&self, command: Failed<'_>) {
        self.metrics.failed(command);
    }

    fn refused(&self, command: Failed<'_>) {
        self.metrics.refused(command);
    }
}

impl Slots {
    fn note_current(&mut self) {
        let current = self.given.front().and_then(|given| given.attempt);
        let before = std::mem::replace(&mut self.exits.executing, current);
        if before.map(|it| it.slot) != current.map(|it| it.slot) {
            self.write();
        }
    }

    /// The store reports a disk that fails.
    fn write(&mut self) {
        if self.file.is_none() {
            self.file =
                File::options().write(true).create(true).truncate(false).mode(0o600).open(&self.path).ok();
        }
        if let Some(file) = &self.file {
            let _ = file.write_all_at(&smr_wire::encode(&self.exits), 0);
        }
    }
}
