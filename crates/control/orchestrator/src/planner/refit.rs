//! Chooses the scheduler during and after a release, by the kinds of both programs.

use smr_plan::description::Scheduler;
use smr_plan::{Application, Atomicity, Blueprint};

/// What one `up` knows about the kinds of the programs, and what it has done to the scheduler.
#[derive(Default)]
pub(super) struct Refit {
    had_rounds: bool,
    /// `None` unless the replicas have served with the previous program.
    pub(super) previous: Option<Atomicity>,
    /// `None` unless a program of the user is being released.
    pub(super) next: Option<Atomicity>,
    /// The scheduler that `mat` has replaced, and whether it was planned.
    replaced: Option<(Scheduler, bool)>,
}

/// What a release is asked for by.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Description,
    Rollback,
}

impl Refit {
    /// For a service that has this scheduler.
    pub(super) fn under(scheduler: &Scheduler) -> Refit {
        Refit { had_rounds: scheduler.has_rounds(), ..Refit::default() }
    }

    /// Whether the previous program has to serve, so that the log can end the rounds.
    pub(super) fn leaves_rounds(&self, here: &Blueprint) -> bool {
        self.had_rounds && self.needs_no_rounds(here)
    }

    pub(super) fn needs_no_rounds(&self, here: &Blueprint) -> bool {
        self.next == Some(Atomicity::NotAtomic) && !here.scheduler.has_rounds()
    }

    /// Takes the scheduler for the time of the release into `here`.
    pub(super) fn begin(&mut self, here: &mut Blueprint, asked: &Blueprint, next: Atomicity, source: Source) {
        if self.next.is_some() || matches!(asked.application, Application::Builtin(_)) {
            return;
        }
        self.next = Some(next);
        // A rollback has no description. An `auto` in the record was named for a later program.
        let is_free = asked.is_scheduler_planned || matches!(source, Source::Rollback);
        if next == Atomicity::NotAtomic && is_free && here.scheduler.is_auto() {
            self.replaced = Some((here.scheduler.clone(), here.is_scheduler_planned));
            plan(here, self.previous, next);
        }
    }

    /// Takes the scheduler of the released program into `here`. Returns whether the release has changed it.
    pub(super) fn complete(self, here: &mut Blueprint, asked: &Blueprint) -> bool {
        let before = here.scheduler.clone();
        if let Some(next) = self.next.filter(|_| asked.is_scheduler_planned) {
            plan(here, self.previous, next);
        }
        self.replaced.is_some() || here.scheduler != before
    }

    /// The service keeps its program.
    pub(super) fn cancel(self, here: &mut Blueprint) {
        if let Some(replaced) = self.replaced {
            (here.scheduler, here.is_scheduler_planned) = replaced;
        }
    }
}

fn plan(here: &mut Blueprint, previous: Option<Atomicity>, next: Atomicity) {
    let mut planned = here.clone();
    planned.is_scheduler_planned = true;
    let scheduler = planned.for_release(previous, next).scheduler;
    if scheduler != here.scheduler {
        (here.scheduler, here.is_scheduler_planned) = (scheduler, true);
    }
}
