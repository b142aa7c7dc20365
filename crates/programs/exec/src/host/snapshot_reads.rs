//! Runs the commands of an atomic application that only read against a snapshot, outside of the scheduler.
//!
//! The end of a tentative slot has the roots of all tables, and later writes copy the pages that they change.
//! So a read takes no lock, sees whole commands only, and delays no write.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::Poll;

use smr_crypto::Digest;
use smr_scheduler::executor::without_task;
use smr_state::hosting::{ReadRanges, Stored, Transaction};
use smr_state::{Place, ReadRange, State};
use smr_wire::{Slot, Timestamp};

use super::activity::{Activity, May, watched};
use super::pending::PendingCommand;
use super::tentative::SlotEnd;
use super::{CommandFault, CommandOutcome, Host, HostCommand, Meter};
pub use crate::application::reading::{Abandoned, Reading};
use crate::application::{Application, Context, declared};

/// The place of reads in the history.
#[derive(Clone, Debug)]
pub struct ReadPoint {
    /// They see the state after this slot.
    pub slot: Slot,
    /// That state. Without it, the host has to be at rest after the slot.
    pub end: Option<SlotEnd>,
    /// Their [`Context::now`].
    pub time: Timestamp,
    /// The source of their random numbers.
    pub seed: Digest,
}

/// Whether a read records its [ranges](ReadResult::ranges), which copies each of its keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ranges {
    /// It records none.
    Ignored,
    /// It records all.
    Recorded,
}

/// Any thread may poll it.
pub type Read = Pin<Box<dyn Future<Output = ReadResult> + Send>>;

/// All that a [`Read`] yields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadResult {
    /// Its answer.
    pub outcome: ReadOutcome,
    /// The keys on which that answer depends, if they were [recorded](Ranges::Recorded).
    pub ranges: Option<Vec<ReadRange>>,
}

/// The answer of a [`Read`], or why it has none.
pub type ReadOutcome = Result<CommandOutcome, Abandoned>;

/// Runs a read of an application in this process. Only the log judges one that awaits something else.
#[must_use]
pub fn run_here(mut read: Read) -> ReadResult {
    match read.as_mut().poll(&mut std::task::Context::from_waker(std::task::Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => ReadResult { outcome: Err(Abandoned::NeedsLog), ranges: None },
    }
}

impl<A: Application> Host<A> {
    pub(super) fn begin_reads(
        &self,
        point: &ReadPoint,
        commands: Vec<HostCommand>,
        ranges: Ranges,
        meter: Option<Arc<dyn Meter>>,
    ) -> Vec<Read> {
        let ReadPoint { slot, time, seed, .. } = *point;
        let source = Arc::new(Source {
            application: Arc::clone(&self.0.application),
            tables: point.end.as_ref().map_or_else(|| self.tables_at_rest(slot), SlotEnd::tables),
            ranges,
            meter,
            reply_bytes_max: self.0.config.reply_bytes_max,
            time,
        });
        let read = |(command, position)| -> Read {
            let place = Place { slot, position, path: Vec::new(), history: seed };
            Box::pin(Arc::clone(&source).read(PendingCommand::of_client(place, command)))
        };
        commands.into_iter().zip(0..).map(read).collect()
    }

    fn tables_at_rest(&self, slot: Slot) -> Option<Arc<Stored>> {
        let queue = self.0.queue();
        let is_usable = queue.rests_after(slot) && queue.dormant_state().is_none();
        drop(queue);
        self.0.application.state().filter(|_| is_usable).map(State::stored).map(Arc::new)
    }
}

/// What the reads at one point share.
struct Source<A> {
    application: Arc<A>,
    tables: Option<Arc<Stored>>,
    ranges: Ranges,
    meter: Option<Arc<dyn Meter>>,
    reply_bytes_max: u32,
    time: Timestamp,
}

impl<A: Application> Source<A> {
    async fn read(self: Arc<Self>, pending: PendingCommand) -> ReadResult {
        let ranges = (self.ranges == Ranges::Recorded).then(ReadRanges::default);
        let reading = Arc::new(Reading { abandoned: OnceLock::new() });
        let context = pending.context(self.time, reading.clone());
        let activity = Activity::new(pending.place.slot, Arc::new(pending), May::Unlimited, None);
        self.meter.iter().for_each(|meter| activity.note_start(&**meter));
        let outcome = caught(self.attempt(&context, &activity, ranges.clone())).await;
        let outcome = reading.abandoned.get().copied().map_or(outcome, Err).map(|it| activity.conclude(it));
        if let (Some(meter), Ok(outcome)) = (&self.meter, &outcome) {
            activity.report(&**meter, outcome);
            activity.report_failure(&**meter);
        }
        ReadResult { outcome, ranges: ranges.map(|ranges| ranges.take()) }
    }

    async fn attempt(
        &self,
        context: &Context,
        activity: &Activity,
        ranges: Option<ReadRanges>,
    ) -> ReadOutcome {
        let command = &activity.pending().command;
        if declared::is_undeclared(&*self.application, context, command) {
            return Ok(CommandOutcome::Answer(declared::UNDECLARED.to_vec()));
        }
        let tables = self.tables.clone().ok_or(Abandoned::NeedsLog)?;
        let run = declared::execute(&*self.application, context, command);
        let ran =
            watched(activity, async { Transaction::on_snapshot(tables, ranges, self.time, run).await.ok() });
        match ran.await {
            Some((reply, effects)) if !effects.has_changes() && effects.notified.is_empty() => {
                Ok(CommandOutcome::Answer(super::atomic::within_limit(reply, self.reply_bytes_max)))
            }
            _ => Err(Abandoned::NeedsLog),
        }
    }
}

/// Turns a panic into a fault, unless its cause is that the read has no scheduler.
async fn caught(read: impl Future<Output = ReadOutcome>) -> ReadOutcome {
    let mut read = std::pin::pin!(read);
    poll_fn(|cx| match without_task(|| catch_unwind(AssertUnwindSafe(|| read.as_mut().poll(cx)))) {
        Some(Ok(polled)) => polled,
        Some(Err(_)) => {
            Poll::Ready(Ok(CommandOutcome::Fault(CommandFault::from(smr_scheduler::Fault::Panicked))))
        }
        None => Poll::Ready(Err(Abandoned::NeedsLog)),
    })
    .await
}
