//! Chooses how a running service gets another program.

use smr_plan::{Application, Blueprint};
use smr_records::blueprint::counts_on_cores;
use smr_records::builds::Builds;
use smr_replica::staging::Process;

/// What the files of the next program and its rehearsal show.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Fitness {
    /// See [`smr_exec::host::release::Report::pause_ms`].
    pub(crate) pause_ms: Option<u64>,
    /// The rows that its conversions get.
    pub(crate) rows: u64,
    /// The current packs with the `smrcloud` of the next ones, if that is another one.
    pub(crate) repacked: Option<Builds>,
    /// Whether the executable of an earlier release is missing, so that it cannot finish.
    pub(crate) lacks_current: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Method {
    /// See [`super::staging`].
    Stage(Process),
    /// To these builds, which answer as the current ones do; see [`super::roll`].
    Roll(Builds),
    /// See [`super::release`].
    Stop,
}

pub(super) struct Change<'a> {
    pub(super) current: (&'a Blueprint, &'a Builds),
    pub(super) next: (&'a Blueprint, &'a Builds),
    pub(super) fitness: &'a Fitness,
    pub(super) reverses: bool,
    /// Whether the service can spare a replica.
    pub(super) may_roll: bool,
}

impl Change<'_> {
    pub(super) fn method(&self) -> Method {
        let Change { current: (current, runs), next: (next, builds), fitness, .. } = self;
        // A replica finds only copies, and gets its limits only at a start.
        if runs.all().chain(builds.all()).any(|it| it.original.is_some())
            || current.is_confined != next.is_confined
        {
            return Method::Stop;
        }
        let roll = |builds: &Builds| if self.may_roll { Method::Roll(builds.clone()) } else { Method::Stop };
        match (&current.application, &next.application) {
            (Application::Builtin(_), Application::Builtin(_)) => roll(builds),
            _ if fitness.pause_ms.is_none() => Method::Stop,
            // The next process has neither the trusted core of this one, nor the code of its reverses.
            (Application::Program(_), Application::Program(_))
                if !counts_on_cores(current) && !self.reverses =>
            {
                Method::Stage(Process::IsReplaced)
            }
            (current, next) if current.is_separate() && next.is_separate() => fitness
                .repacked
                .as_ref()
                .filter(|it| !it.is_same(runs))
                .map_or(Method::Stage(Process::Stays), roll),
            _ => Method::Stop,
        }
    }
}
