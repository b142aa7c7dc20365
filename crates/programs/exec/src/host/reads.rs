//! Reads without a slot: from the current state while no command runs, or from a snapshot.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use smr_wire::{Slot, delivery, stream};

use super::meter::Meter;
use super::snapshot_reads::{Ranges, Read, ReadPoint};
use super::work::HostCommand;
use super::{Host, Inner};
use crate::application::{Application, declared};

/// The part of a host that reads. None of its calls causes an event.
pub trait Reads {
    /// Whether the application can answer `command` [at rest](crate::Application::read_at_rest).
    fn fits_at_rest(&self, command: &[u8]) -> bool;

    /// Answers such commands from the state after `slot`, on this thread. Gives no answer unless that is the
    /// present state and no command runs. Stops at the first command that fails, is a visitor's, or has too
    /// long a reply, and when the replies are as long as those of a slot may be.
    fn at_rest(&self, slot: Slot, commands: &[HostCommand]) -> Vec<Vec<u8>>;

    /// Whether any command can run on a [snapshot](super::snapshot_reads).
    fn has_snapshots(&self) -> bool;

    /// Whether it has snapshots, and a client's `command`, without its visitor, is declared to only read.
    fn fits_snapshot(&self, command: &[u8]) -> bool;

    /// One read for each command, in a host that has snapshots. Each keeps the snapshot in memory until it is
    /// dropped.
    fn on_snapshot(
        &self,
        point: &ReadPoint,
        commands: Vec<HostCommand>,
        ranges: Ranges,
        meter: Option<Arc<dyn Meter>>,
    ) -> Vec<Read>;
}

impl<A: Application> Reads for Host<A> {
    fn fits_at_rest(&self, command: &[u8]) -> bool {
        let application = &self.0.application;
        let reads = || application.read_at_rest(command).is_some() && application.only_reads(command);
        !command.starts_with(declared::MARK) && catch_unwind(AssertUnwindSafe(reads)).unwrap_or(false)
    }

    fn at_rest(&self, slot: Slot, commands: &[HostCommand]) -> Vec<Vec<u8>> {
        // It stays at rest, because operations come from one thread at a time.
        if !self.0.queue().rests_after(slot) {
            return Vec::new();
        }
        let Inner { application, config, .. } = &*self.0;
        let mut room = config.slot_reply_bytes_max as usize;
        let answer = |given: &HostCommand| {
            // This path knows no declarations, so the log has to judge a visitor.
            let (None, command) = given.split() else { return None };
            let read = || application.read_at_rest(command).map(|read| read(given.caller));
            let reply = catch_unwind(AssertUnwindSafe(read)).ok()??;
            room = room.checked_sub(reply.len())?;
            (reply.len() <= config.reply_bytes_max as usize).then_some(reply)
        };
        commands.iter().map_while(answer).collect()
    }

    fn has_snapshots(&self) -> bool {
        // A read that takes a plain lock panics.
        self.0.atomic.is_some() && cfg!(panic = "unwind")
    }

    fn fits_snapshot(&self, command: &[u8]) -> bool {
        let application = &self.0.application;
        let reads = || match application.commands() {
            Some(all) => all.has_reading_verb(command),
            None => !command.starts_with(declared::MARK) && application.only_reads(command),
        };
        self.has_snapshots()
            && stream::Request::of(command).is_none()
            && delivery::Request::of(command).is_none()
            && catch_unwind(AssertUnwindSafe(reads)).unwrap_or(false)
    }

    fn on_snapshot(
        &self,
        point: &ReadPoint,
        commands: Vec<HostCommand>,
        ranges: Ranges,
        meter: Option<Arc<dyn Meter>>,
    ) -> Vec<Read> {
        self.begin_reads(point, commands, ranges, meter)
    }
}
