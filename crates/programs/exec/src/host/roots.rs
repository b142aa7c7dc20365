//! The whole state of a host by reference, and how it leaves one host and enters another.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use smr_state::hosting::{Stored, WrittenBatch};
use smr_state::{Batch, Chunk, Converted, Converter, RestoreError, Section, State};
use smr_wire::{Slot, Timestamp};

use super::migrations::unless_panicking;
use super::pending::PendingCommand;
use super::report::{Report, read_pending};
use super::tentative::SlotEnd;
use super::{Host, HostState, Inner};
use crate::application::Application;

/// Rows, timers and waiting commands.
#[derive(Debug)]
pub struct Roots {
    pub(super) host: HostState,
    pub(super) application: Part,
}

#[derive(Debug)]
pub(super) enum Part {
    Tables(Stored),
    /// An own snapshot, or a state from disk.
    Chunks(Vec<Chunk>),
}

pub(super) type Exported = Sender<Result<Roots, String>>;

impl Roots {
    /// # Errors
    /// The chunks are no checkpoint of a host.
    pub fn read(chunks: &[Chunk]) -> Result<Roots, RestoreError> {
        HostState::read(chunks)
            .map(|(host, chunks)| Roots { host, application: Part::Chunks(chunks.to_vec()) })
    }

    /// The containers. `None` if the application has a snapshot of its own.
    #[must_use]
    pub fn into_tables(self) -> Option<Stored> {
        match self.application {
            Part::Tables(stored) => Some(stored),
            Part::Chunks(chunks) => Stored::read(&chunks).ok(),
        }
    }
}

/// The operations of a host in a swap, and in its rehearsal. None of them causes an event.
pub trait Swappable {
    /// Checks for a rehearsal that the application can continue with the state in `chunks`. Call it once they
    /// are restored, before any slot. The report lists the timers that the application would refuse, and the
    /// stored fields that it does not know. `on_read` gets the number of items read since its last call.
    ///
    /// # Errors
    /// The application would refuse a waiting command, or cannot read a row or a waiting event.
    fn read_all(&self, chunks: &[Chunk], on_read: &dyn Fn(u64)) -> Result<Report, String>;

    /// Decodes rows at the agreed `time`, if the types of the program may refuse more than its containers do.
    /// It calls `on_batch` after each batch.
    ///
    /// # Errors
    /// The program cannot read a row, or `on_batch` fails.
    fn read_rows(
        &self,
        rows: &mut dyn Iterator<Item = WrittenBatch<'_>>,
        time: Timestamp,
        on_batch: &dyn Fn() -> Result<(), String>,
    ) -> Result<(), String> {
        let _ = (rows, time, on_batch);
        Ok(())
    }

    /// Sends the state. Only idle slots may have followed the last checkpoint or restore, so that this pause
    /// changes no schedule.
    fn export(&self, to: Sender<Result<Roots, String>>);

    /// Converts a batch in a new host.
    fn convert(&self, converter: Converter, batch: Batch, to: Sender<Converted>);

    /// Gives a new host a state that has all its migrations.
    ///
    /// # Errors
    /// The application cannot read it.
    fn import(&self, roots: Roots) -> Result<SlotEnd, String>;

    /// Declares the imported state to be that after `slot`. A checkpoint must follow, which resets the rounds
    /// of the scheduler.
    fn continue_after(&self, slot: Slot);
}

impl<A: Application> Swappable for Host<A> {
    fn read_all(&self, chunks: &[Chunk], on_read: &dyn Fn(u64)) -> Result<Report, String> {
        read_pending(&*self.0.application, chunks, on_read)
    }

    fn export(&self, to: Exported) {
        self.0.queue().export(to);
        self.0.pump();
    }

    fn convert(&self, converter: Converter, batch: Batch, to: Sender<Converted>) {
        self.0.admit_batch(converter, batch, move |converted| drop(to.send(converted)));
    }

    fn import(&self, Roots { host, application: part }: Roots) -> Result<SlotEnd, String> {
        let Inner { application, timers, .. } = &*self.0;
        let restore = || match (part, application.state()) {
            (Part::Tables(stored), Some(state)) => {
                state.check(&stored).and_then(|()| state.take(stored)).and_then(|()| application.restored())
            }
            (Part::Tables(stored), None) => application.restore_chunks(&stored.chunks()),
            (Part::Chunks(chunks), _) => application.restore_chunks(&chunks),
        };
        unless_panicking(|| {
            restore().map_err(|error| format!("it cannot read the state: {}", error.reason()))
        })?;
        let end = SlotEnd::of_state(host.with_waiting([].iter()), application.state().map(State::stored));
        let (time, waiting) = (host.time, host.take_over(timers));
        self.0.queue().import(time, waiting);
        Ok(end)
    }

    fn continue_after(&self, slot: Slot) {
        self.0.queue().continue_after(slot);
    }
}

impl<A: Application> Inner<A> {
    pub(super) fn export(&self, waiting: Vec<Arc<PendingCommand>>, restores: u64, to: &Exported) {
        let host = HostState::new(waiting, &self.timers).at(self.queue().time);
        let dormant = self.queue().dormant_state();
        let application = unless_panicking(|| {
            // A replica that has restarted passes on this state, too.
            if let Some(stored) = dormant {
                return Ok(Part::Tables(stored));
            }
            let cut = self.application.cut();
            Ok(match cut.tables() {
                Some(stored) => Part::Tables(stored.clone()),
                None => Part::Chunks(Section::flat(&cut.sections().map_err(|error| error.to_string())?)),
            })
        });
        self.queue().rested(restores, None, Vec::new());
        drop(to.send(application.map(|application| Roots { host, application })));
    }
}
