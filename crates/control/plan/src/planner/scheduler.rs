//! Chooses the scheduler if the description names none. Rounds are safe only for an atomic program, so the
//! choice follows the kind of the program: for a new service, and for a release that changes the kind.

use smr_replica::scheduling::AUTO;

use super::choice;
use crate::blueprint::{Blueprint, Choice};
use crate::description::{Application, Description, Scheduler};

/// Whether the commands of a program are transactions. Only the program knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Atomicity {
    Atomic,
    #[default]
    NotAtomic,
}

/// The preset that suits every program.
const MAT: &str = "mat";

/// The preset for new services of `kv` and `bank`.
const FOR_BUILTINS: &str = MAT;

/// The name of the choice.
const WHAT: &str = "scheduler";

impl Blueprint {
    /// This plan for a new service, once its program has declared whether it is atomic.
    #[must_use]
    pub fn for_new_service(&self, program: Atomicity) -> Blueprint {
        if !self.is_scheduler_planned {
            return self.clone();
        }
        self.with_scheduler(first(&self.application, program))
    }

    /// This plan for the service that exists as `here`. Without a scheduler in the description, the service
    /// keeps the one that the planner chose for it. It returns to `mat` from one that a description named.
    #[must_use]
    pub fn for_existing_service(&self, here: &Blueprint) -> Blueprint {
        if self.is_scheduler_planned { self.with_scheduler(kept(here)) } else { self.clone() }
    }

    /// This plan of an existing service, once it runs the `next` program. The kind of the `previous` one may
    /// be unknown.
    #[must_use]
    pub fn for_release(&self, previous: Option<Atomicity>, next: Atomicity) -> Blueprint {
        let stays_atomic = (previous, next) == (Some(Atomicity::Atomic), Atomicity::Atomic);
        if stays_atomic || matches!(self.application, Application::Builtin(_)) {
            return self.clone();
        }
        self.for_new_service(next)
    }

    /// The scheduler, and the reason for it.
    #[must_use]
    pub fn scheduler_choice(&self) -> Choice {
        reason(self)
    }

    /// Whether a program that is not atomic needs a warning. The built-in applications lock correctly.
    #[must_use]
    pub fn relies_on_atomicity(&self) -> bool {
        self.scheduler.has_rounds() && !matches!(self.application, Application::Builtin(_))
    }

    /// A warning if the scheduler can expose mistakes of the program.
    #[must_use]
    pub fn scheduler_warning(&self, program: Atomicity) -> Option<String> {
        (self.relies_on_atomicity() && program == Atomicity::NotAtomic).then(|| {
            format!(
                "The program is not atomic, and the scheduler `{}` runs commands in rounds: lost updates and \
                 deadlocks that `mat` hides can show. Make the program atomic, or write preset = \"mat\" below \
                 [scheduler].",
                self.scheduler.preset
            )
        })
    }

    fn with_scheduler(&self, scheduler: Scheduler) -> Blueprint {
        let mut blueprint = Blueprint { scheduler, ..self.clone() };
        let reason = reason(&blueprint);
        if let Some(choice) = blueprint.choices.iter_mut().find(|choice| choice.what == WHAT) {
            *choice = reason;
        }
        blueprint
    }
}

/// The scheduler of a new service whose description names none.
pub(super) fn first(application: &Application, program: Atomicity) -> Scheduler {
    Scheduler::named(match (application, program) {
        (Application::Builtin(_), _) => FOR_BUILTINS,
        (_, Atomicity::Atomic) => AUTO,
        (_, Atomicity::NotAtomic) => MAT,
    })
}

/// Whether the planner may choose rounds to carry a load. The built-in applications lock correctly.
pub(super) fn may_get_rounds(description: &Description, program: Atomicity) -> bool {
    description.scheduler.is_none()
        && (program == Atomicity::Atomic || matches!(description.application, Application::Builtin(_)))
}

/// The scheduler of an existing service whose description names none.
pub(super) fn kept(here: &Blueprint) -> Scheduler {
    if here.is_scheduler_planned { here.scheduler.clone() } else { Scheduler::named(MAT) }
}

pub(super) fn reason(blueprint: &Blueprint) -> Choice {
    let because = match (blueprint.is_scheduler_planned, blueprint.scheduler.preset.as_str()) {
        (false, "sequential") => "you ask for it: commands run one after the other",
        (false, AUTO) if blueprint.wishes.load_per_s.is_some() => {
            "your load needs it, or you ask for it: the commands of each slot run in parallel"
        }
        (false, _) => {
            "you ask for it; commands run side by side, and every lock is granted in the same order everywhere"
        }
        (true, AUTO) => {
            "an atomic program gets it: the commands of each slot run in parallel, and their results are \
             those of a serial order"
        }
        (true, _) => {
            "commands compute side by side and take locks in the agreed order, the oldest first, so a lone command \
             never waits for others"
        }
    };
    choice(WHAT, blueprint.scheduler.title(), because)
}

#[cfg(test)]
mod tests {
    use super::Atomicity::{Atomic, NotAtomic};
    use super::*;
    use crate::planner::tests::all_protocols;
    use crate::{Description, plan};

    const PROGRAM: &str = "program = 'bank'";

    /// The plan of a description with this preset; without a scheduler if it is empty.
    fn planned(application: &str, preset: &str) -> Blueprint {
        let named = if preset.is_empty() { String::new() } else { format!("scheduler.preset = '{preset}'") };
        let text = format!(
            "name = 'a'\n{named}\n[application]\n{application}\n[wish]\nfaults = 1\nagainst = 'crash'\n\
             durability = 'disk'\n"
        );
        plan(&Description::parse(&text, "a.toml", &["kv"]).unwrap(), &all_protocols()).unwrap()
    }

    #[test]
    fn a_new_service_gets_auto_if_its_program_is_atomic_and_the_description_names_no_scheduler() {
        let new = |application, preset, program| planned(application, preset).for_new_service(program);
        let auto = new(PROGRAM, "", Atomic);
        assert_eq!(auto.scheduler.preset, "auto");
        assert!(
            auto.choices
                .iter()
                .any(|choice| choice.value == "auto" && choice.because.contains("atomic program"))
        );
        assert_eq!(new(PROGRAM, "", NotAtomic), planned(PROGRAM, ""));
        assert_eq!(new(PROGRAM, "", NotAtomic).scheduler.preset, "mat");
        assert_eq!(new(PROGRAM, "mat", Atomic).scheduler.preset, "mat");
        assert_eq!(new("builtin = 'kv'", "", Atomic).scheduler.preset, FOR_BUILTINS);
    }

    #[test]
    fn without_a_release_a_service_changes_its_scheduler_only_with_its_description() {
        let after = |here: &Blueprint, asked: &Blueprint| asked.for_existing_service(here).scheduler.preset;
        let mat = planned(PROGRAM, "");
        let auto = mat.for_new_service(Atomic);
        assert_eq!(after(&auto, &mat), "auto");
        assert_eq!(after(&mat, &auto), "mat");
        assert_eq!(after(&auto, &planned(PROGRAM, "sat")), "sat");
        assert_eq!(after(&planned(PROGRAM, "auto"), &mat), "mat", "the section was removed");
        let stated = Blueprint { is_scheduler_planned: false, ..mat };
        assert_eq!(after(&stated, &auto), "mat");
    }

    #[test]
    fn a_release_that_changes_the_kind_changes_a_planned_scheduler() {
        let after = |here: &Blueprint, previous, next| here.for_release(previous, next).scheduler.preset;
        let mat = planned(PROGRAM, "");
        let auto = mat.for_new_service(Atomic);
        assert_eq!(after(&mat, Some(NotAtomic), Atomic), "auto");
        assert_eq!(after(&mat, None, Atomic), "auto");
        assert_eq!(after(&auto, Some(Atomic), NotAtomic), "mat");
        assert_eq!(after(&mat, Some(Atomic), Atomic), "mat");
        assert_eq!(after(&planned(PROGRAM, "sat"), Some(NotAtomic), Atomic), "sat");
    }

    #[test]
    fn rounds_give_a_warning_for_a_program_that_is_not_atomic() {
        let warns =
            |application, preset, program| planned(application, preset).scheduler_warning(program).is_some();
        assert!(warns(PROGRAM, "auto", NotAtomic));
        assert!(!warns(PROGRAM, "auto", Atomic));
        assert!(!warns("builtin = 'kv'", "auto", NotAtomic));
        assert!(["", "sequential", "sat", "mat"].iter().all(|preset| !warns(PROGRAM, preset, NotAtomic)));
        let mut rounds = planned(PROGRAM, "");
        rounds.scheduler = Scheduler { preset: "pds1".to_owned(), primaries: 4, steps: 1 };
        assert!(rounds.scheduler_warning(NotAtomic).unwrap().contains("`pds1` runs commands in rounds"));
    }
}
