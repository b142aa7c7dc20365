//! The orders that the report of a rehearsal calls for.

use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection};
use smr_records::record::Record;
use smr_state::{MigrationKind, MigrationReport};
use smr_text::untrusted::one_line;

use crate::planner::news::Progress;
use crate::reconciler::administrator::Administrator;
use crate::reconciler::reversal::is_reversed;
use crate::reconciler::timers::{order, submit};

impl Administrator<'_> {
    /// Conversions get the time of the last slot with a task, which is old in an idle service.
    pub(crate) async fn advance_time(&self, record: &Record) {
        let converts = |migration: &MigrationReport| migration.kind == MigrationKind::Convert;
        if self.report.as_ref().is_some_and(|report| report.migrations.iter().any(converts)) {
            // Commands that hang may precede the task. The replicas finish only after it.
            let _ = submit(self.service, record, empty_task()).await;
        }
    }

    /// After an interrupted rollback, checkpoints have a reversed state until the next task. A rehearsal with
    /// that state would not find the migrations to reverse.
    pub(crate) async fn end_reversal(&self, record: &Record) {
        if is_reversed(self.service, record).await == Some(true) {
            let _ = order(self.service, record, empty_task(), drop).await;
        }
    }

    /// Call it once the next program runs: a release that fails must park nothing, and the previous program
    /// sets timers until its end. A host parks one that is due meanwhile by itself.
    pub(crate) async fn park_stranded(&mut self, record: &Record) {
        let stranded = self.report.iter().flat_map(|report| &report.stranded_timers);
        for verb in stranded.filter(|_| self.options.consent.parks_timers).map(|stranded| &stranded.verb) {
            let selection = TimerSelection { verbs: vec![verb.clone()], ..TimerSelection::default() };
            let verb = one_line(verb);
            match order(self.service, record, parking(selection), drop).await {
                Ok(()) => (self.on_progress)(Progress::Parked { verb }),
                Err(error) => self.program_warnings.push(format!(
                    "the timers of `{verb}` are not parked yet: {error}. `smrcloud timers` can park them"
                )),
            }
        }
    }
}

/// An order for no timer is a task that changes nothing. A release is safe without it, and earlier format
/// versions have no such order.
fn empty_task() -> TimerChange {
    parking(TimerSelection { name: Some("a".into()), prefix: "b".into(), ..TimerSelection::default() })
}

fn parking(selection: TimerSelection) -> TimerChange {
    TimerChange { action: TimerAction::Park, selection }
}
