//! Gives the replicas another `smrcloud`, one at a time. The application and the format stay, so both
//! executables answer alike.
//!
//! ```text
//!   the log names both --> checkpoint --> select the new one --> restart each replica, the primary last
//!       --> the log names only the new one                  \--one fails--> the same way back
//! ```

use std::collections::BTreeSet;

use smr_crypto::Digest;
use smr_records::builds::{Builds, Runs};
use smr_records::error::DeployError;
use smr_replica::programs::Released;
use smr_wire::ReplicaId;

use super::candidate::Fallback;
use super::news::Progress;
use super::release_orders::beside;
use super::round::{Halt, Planned, Round};
use super::rules::Absence;
use super::startup::{Pending, Phase, Startup};
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::replica_health::{Part, ReplicaHealth};

impl Round<'_> {
    pub(super) fn begin_roll(&mut self, builds: Builds, kept: &Runs, up: &mut Startup) -> Planned {
        let last = self.reports().released().and_then(<[Released]>::last).ok_or(Wait::Reported)?;
        // An earlier planner may have signed the next number for fewer builds, so that has to be used up.
        if last.number <= *up.rolls_after.get_or_insert(last.number)
            || !self.named().is_superset(&builds.digests())
        {
            up.phase = Phase::Finish;
            self.order_release(beside(last, &builds.digests())?)?;
            return self.wait_in_time(Wait::Ordered, up);
        }
        // A restarted replica executes the slots above its last checkpoint, so that must name its build.
        self.push(Step::Checkpoint);
        self.push(Step::Select(Runs { earlier: Some(kept.program.clone()), ..Runs::only(builds) }));
        self.memory.rolled = None;
        up.enter(Phase::Roll)
    }

    pub(super) fn await_roll(&mut self, up: &mut Startup) -> Planned {
        up.fallback = Fallback::RollBack;
        let diagnosis = self.observe();
        if let Some(replica) = self.returning().filter(|it| self.replicas[it.index()].has_ended()) {
            return Err(up.not_started.take().map_or_else(|| self.report_exit(replica), Halt::from));
        }
        self.restart_exited(&diagnosis);
        // The order that drops the previous builds cannot be withdrawn.
        match self.roll().inspect(|()| up.rolls_after = None) {
            Ok(()) if self.order_builds()? => self.wait_in_time(Wait::Ordered, up),
            Ok(()) => up.enter(Phase::Serve),
            Err(Halt::Wait(wait)) if wait != Wait::Performed => self.wait_in_time(wait, up),
            halt => halt,
        }
    }

    /// Selects the previous builds, unless the log may drop them, or this was the way back already.
    pub(super) fn roll_back(&mut self, error: &DeployError, up: &mut Startup) -> Planned {
        let both = self.wanted.runs.as_ref().and_then(|runs| Some((runs.earlier.clone()?, &runs.program)));
        let candidate = up.candidate.take();
        let Some(((program, failed), _)) = both.zip(up.rolls_after.take()) else {
            if candidate
                .zip(self.wanted.runs.as_ref())
                .is_some_and(|(it, runs)| !it.builds.is_same(&runs.program))
            {
                up.shortfalls.unchanged = Some(error.to_string());
            }
            up.shortfalls.pending.push(Pending::Roll);
            return up.enter(Phase::Order);
        };
        self.push(Step::Select(Runs { earlier: Some(failed.clone()), ..Runs::only(program) }));
        // Other replicas may have failed meanwhile, so one that still votes has to wait for its turn.
        let useless = self.returning().filter(|it| {
            self.replicas[it.index()].part() == Part::None && !self.replicas[it.index()].has_ended()
        });
        useless.into_iter().for_each(|replica| self.act(replica, Action::Stop));
        self.memory.rolled = None;
        self.note_return(error, up);
        up.enter(Phase::Start)
    }

    /// Restarts the next replica that runs a previous build. Returns once there is none.
    pub(super) fn roll(&mut self) -> Planned {
        if self.surplus_builds().is_empty() && self.reports().released().is_some() {
            self.memory.rolled = None;
        }
        if let Some(replica) = self.returning() {
            return Err(Wait::CaughtUp { replica }.into());
        }
        let Some(replica) = self.primary_last(&self.unrolled()) else { return Ok(()) };
        self.take_away(replica, Absence::Restart)?;
        self.memory.rolled.get_or_insert_default();
        self.report(Progress::Rolling { replica });
        Err(Wait::Performed.into())
    }

    /// The replicas that still need a build which is no longer selected. A liar gets only one restart.
    pub(super) fn unrolled(&self) -> BTreeSet<ReplicaId> {
        let surplus = self.surplus_builds();
        let runs_one = |it: &ReplicaHealth| {
            it.status().and_then(|it| it.program).is_some_and(|it| surplus.contains(&it))
        };
        &self.those(runs_one) - &self.memory.rolled.clone().unwrap_or_default()
    }

    /// The builds that may execute the next slot.
    pub(super) fn named(&self) -> BTreeSet<Digest> {
        let last = self.reports().released().and_then(<[Released]>::last);
        last.into_iter().flat_map(|last| last.builds.iter().copied()).collect()
    }

    /// The next of these replicas to restart. So the role of the primary moves only once.
    pub(super) fn primary_last(&self, replicas: &BTreeSet<ReplicaId>) -> Option<ReplicaId> {
        replicas.iter().copied().min_by_key(|replica| self.reports().confirm(|it| it.primary == *replica))
    }

    /// Those that the log names beside the selected ones.
    fn surplus_builds(&self) -> BTreeSet<Digest> {
        let (named, runs) = (self.named(), self.wanted.runs.as_ref().filter(|runs| runs.staged.is_none()));
        let selected = runs.map(|runs| runs.program.digests()).filter(|it| it.is_subset(&named));
        selected.map(|selected| &named - &selected).unwrap_or_default()
    }

    /// A restarted replica that does not work yet.
    fn returning(&self) -> Option<ReplicaId> {
        let away = self.those(|health| !health.serves() || health.part() != Part::Full);
        self.memory.rolled.as_ref()?.intersection(&away).next().copied()
    }
}
