//! What a host shows to proposers, monitoring, the watchdog and rehearsals.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use smr_state::{Place, State};
use smr_wire::Timestamp;

use super::activity::{Activity, Computing};
use super::meter::Meter;
use super::migrations::MigrationProgress;
use super::tentative::{Root, end};
use super::{Host, streams};
use crate::application::Application;
use crate::timers::TimerSummary;

/// A view of a host. No call changes the result of a slot, and each computes only its own answer.
pub trait Observation {
    /// The agreed time of the last slot that has begun a task.
    fn time(&self) -> Timestamp;

    /// The time of the earliest delayed command or end of a wait, as a hint for proposers. A delayed command
    /// starts only in a slot with [`SlotWork::timers`](super::SlotWork::timers), and a wait ends there.
    fn due(&self) -> Option<Timestamp>;

    /// How many timers are scheduled, wait for room, or are parked. The cost does not grow with their number.
    fn timers(&self) -> TimerSummary;

    /// The commands that threads execute at this moment. They differ between replicas.
    fn computing(&self) -> Vec<Computing>;

    /// The root of a command that is running.
    fn root_of(&self, place: &Place) -> Option<Root>;

    /// Bytes by which the state has grown since the last snapshot or restore. It depends on timing, so it is
    /// only a hint. `None` for an application without [`Application::state`].
    fn growth(&self) -> Option<i64>;

    /// Reports each command of a client to `meter` from now on.
    fn measure(&self, meter: Arc<dyn Meter>);

    /// The tables for whose locks commands wait at this moment, each with their number.
    fn contention(&self) -> Vec<(Arc<str>, usize)>;

    /// Whether the application is [atomic](Application::atomic).
    fn is_atomic(&self) -> bool;

    /// The application's [containers](Application::state).
    fn containers(&self) -> Option<&State>;

    /// How far migrations have come.
    fn migration_progress(&self) -> MigrationProgress;
}

impl<A: Application> Observation for Host<A> {
    fn time(&self) -> Timestamp {
        self.0.queue().time
    }

    fn due(&self) -> Option<Timestamp> {
        let queue = self.0.queue();
        let (carried, is_state_full) =
            (queue.has_carried_times().then_some(Timestamp(0)), queue.is_state_full);
        let pauses = queue.pauses.clone();
        drop(queue);
        let waits = self.0.scheduler.due().map(Timestamp);
        let timers = self.0.timers.due(&pauses, &|stream, bytes| {
            stream.map_or(!is_state_full, |it| streams::has_room(&*self.0.application, it, bytes))
        });
        let events = self.0.application.state().and_then(State::next_expiry);
        carried.into_iter().chain(waits).chain(timers).chain(events).min()
    }

    fn timers(&self) -> TimerSummary {
        self.0.timers.summary()
    }

    fn computing(&self) -> Vec<Computing> {
        self.0.queue().computing(Activity::operations_while_polled)
    }

    fn root_of(&self, place: &Place) -> Option<Root> {
        let root = self.0.queue().root_of(place)?;
        Some(end::root(root.pending()))
    }

    fn growth(&self) -> Option<i64> {
        let bytes = self.0.application.state()?.page_bytes() + self.0.timers.page_bytes();
        bytes.checked_signed_diff(self.0.snapshot_bytes.load(Ordering::Relaxed))
    }

    fn measure(&self, meter: Arc<dyn Meter>) {
        self.0.queue().meter = Some(meter);
    }

    fn contention(&self) -> Vec<(Arc<str>, usize)> {
        let state = self.0.application.state();
        state.map(|state| state.contention(&self.0.scheduler.queued_keys())).unwrap_or_default()
    }

    fn is_atomic(&self) -> bool {
        self.0.atomic.is_some()
    }

    fn containers(&self) -> Option<&State> {
        self.0.application.state()
    }

    fn migration_progress(&self) -> MigrationProgress {
        self.0.progress().clone()
    }
}
