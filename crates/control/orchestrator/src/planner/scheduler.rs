//! Gives a release the scheduler that fits the kind of its program. Rounds are safe only for an atomic
//! program, so they end before another kind begins, and begin after it has ended.
//!
//! ```text
//!   to a program that is not atomic:  order `mat` --> release, or else order the previous scheduler again
//!   to an atomic program:             release --> order `auto`
//! ```
//!
//! So an interrupted command leaves `mat`, which suits both kinds.

use smr_plan::Atomicity;
use smr_records::options::ProgramSource;

use super::news::Progress;
use super::refit::Source;
use super::round::{Planned, Round};
use super::settings::{Standing, scheduler_standing};
use super::startup::{Phase, Startup};
use super::wait::Wait;

impl Round<'_> {
    /// Begins once the described program has passed its rehearsal.
    pub(super) fn note_next_kind(&mut self, up: &mut Startup) {
        let Some(candidate) = &up.candidate else { return };
        let source = match up.options.program {
            ProgramSource::Release { .. } => Source::Rollback,
            _ => Source::Description,
        };
        up.refit.begin(&mut self.record.blueprint, &up.asked, candidate.atomicity, source);
    }

    /// Returns once the next program may begin under the scheduler of the log. The previous one serves.
    pub(super) fn leave_rounds(&mut self, up: &mut Startup) -> Planned {
        let is_atomic = self.reports().confirm(|status| status.atomic);
        up.refit.previous = Some(if is_atomic { Atomicity::Atomic } else { Atomicity::NotAtomic });
        if up.refit.needs_no_rounds(&self.record.blueprint)
            && let Standing::Due(due) =
                scheduler_standing(self.wanted.genesis.as_ref(), &self.record, self.replicas)
        {
            up.phase = Phase::Finish;
            self.order_setting(due)?;
            return self.wait_in_time(Wait::Ordered, up);
        }
        Ok(())
    }

    /// Notes the scheduler of the program that the service has in the end.
    pub(super) fn refit_scheduler(&mut self, up: &mut Startup) {
        let (refit, here) = (std::mem::take(&mut up.refit), &mut self.record.blueprint);
        if up.shortfalls.unchanged.is_some() {
            refit.cancel(here);
        } else if refit.complete(here, &up.asked) {
            self.report(Progress::Chosen(self.record.blueprint.scheduler_choice()));
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_plan::Atomicity::{Atomic, NotAtomic};
    use smr_plan::description::Scheduler;
    use smr_plan::{Application, Blueprint};

    use super::*;
    use crate::planner::refit::Refit;

    fn planned(preset: &str) -> Blueprint {
        let mut planned = blueprint("kv", 1);
        planned.application = Application::Program("bank".to_owned());
        planned.scheduler = Scheduler::named(preset);
        planned
    }

    fn named(preset: &str) -> Blueprint {
        let mut named = planned(preset);
        named.is_scheduler_planned = false;
        named
    }

    /// The presets during and after a release to a program of the `next` kind.
    fn presets(mut here: Blueprint, asked: &Blueprint, next: Atomicity, source: Source) -> [String; 2] {
        let mut refit = Refit::under(&here.scheduler);
        refit.begin(&mut here, asked, next, source);
        let during = here.scheduler.preset.clone();
        refit.complete(&mut here, asked);
        [during, here.scheduler.preset]
    }

    #[test]
    fn rounds_end_before_a_release_and_begin_after_it() {
        let silent = planned("mat");
        assert_eq!(presets(planned("auto"), &silent, NotAtomic, Source::Description), ["mat", "mat"]);
        assert_eq!(presets(planned("mat"), &silent, Atomic, Source::Description), ["mat", "auto"]);
        assert_eq!(presets(named("mat"), &silent, Atomic, Source::Description), ["mat", "auto"]);
    }

    #[test]
    fn a_named_scheduler_stays_unless_a_rollback_would_bring_another_kind_under_auto() {
        let kept = |preset, next, source| presets(named(preset), &named(preset), next, source);
        assert_eq!(kept("auto", NotAtomic, Source::Description), ["auto", "auto"]);
        assert_eq!(kept("auto", NotAtomic, Source::Rollback), ["mat", "mat"]);
        assert_eq!(kept("sat", NotAtomic, Source::Rollback), ["sat", "sat"]);
        assert_eq!(kept("sat", Atomic, Source::Rollback), ["sat", "sat"]);
    }

    #[test]
    fn a_failed_release_leaves_the_previous_scheduler() {
        let mut here = named("auto");
        let mut refit = Refit::under(&here.scheduler);
        refit.begin(&mut here, &named("auto"), NotAtomic, Source::Rollback);
        assert!(refit.leaves_rounds(&here));
        refit.cancel(&mut here);
        assert_eq!((here.scheduler.preset.as_str(), here.is_scheduler_planned), ("auto", false));
    }
}
