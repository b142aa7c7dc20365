//! Changes the program of a service. A replica executes the commands above its last checkpoint again, and
//! another program might answer them differently. So another program begins only where no command lies above
//! a checkpoint.
//!
//! ```text
//!   the described program is the current one --> start
//!   another program --> rehearse --> serve with the current one --> finish --> stop all replicas
//!       n-f replicas have finished after the same slot --> start the new one, and go back if it fails
//!       otherwise --> start the current one
//! ```
//!
//! If the rehearsal finds that the new program is an earlier version, the current one also reverses its later
//! migrations when it finishes. Most running services need no stop; see [`super::method`].
//!
//! An upgrade from an earlier format always stops the service, and each new replica converts the last
//! checkpoint; see [`smr_migrate`]. Once they have taken a checkpoint, the old program cannot return.

use std::collections::BTreeSet;

use smr_machines::rehearsal::Rehearsal;
use smr_records::blueprint::finished_needed;
use smr_records::builds::{Before, Builds, Runs};
use smr_records::error::DeployError;
use smr_records::options::Losses;
use smr_wire::{ReplicaId, Slot};

use super::candidate::{Candidate, Fallback};
use super::news::Progress;
use super::release_orders::both;
use super::round::{Planned, Round};
use super::startup::{Phase, Startup};
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::replica_health::out_of_reach;

impl Startup {
    /// # Errors
    /// There is no program to fall back to.
    pub(super) fn fall_back(&mut self, error: DeployError) -> Result<(), DeployError> {
        self.selection = None;
        self.phase = match self.fallback {
            Fallback::Fail if self.candidate.is_some() => return Err(error.under_the_old_program()),
            Fallback::Fail => return Err(error),
            Fallback::GoBack => Phase::Abort(error),
            Fallback::RollBack => Phase::RollBack(error),
            Fallback::Stay => {
                (self.shortfalls.unchanged, self.candidate) = (Some(error.to_string()), None);
                Phase::Start
            }
        };
        Ok(())
    }
}

impl Round<'_> {
    pub(super) fn fallback_to_current(&self) -> Fallback {
        if self.wanted.runs.is_some() { Fallback::Stay } else { Fallback::Fail }
    }

    pub(super) fn fallback_to_previous(&self) -> Fallback {
        if self.wanted.runs.as_ref().is_some_and(|runs| runs.before.is_some()) {
            Fallback::GoBack
        } else {
            Fallback::Fail
        }
    }

    /// Plans the phases in which the program changes.
    pub(super) fn release(&mut self, up: &mut Startup) -> Planned {
        let phase = match std::mem::replace(&mut up.phase, Phase::Start) {
            Phase::Abort(error) => {
                self.stop_all();
                return up.enter(Phase::GoBack(error));
            }
            Phase::GoBack(error) => return self.go_back(error, up),
            Phase::RollBack(error) => return self.roll_back(&error, up),
            phase => phase,
        };
        up.fallback = self.fallback_to_current();
        if matches!(phase, Phase::Rehearsed | Phase::Finish) {
            self.note_next_kind(up);
        }
        let candidate @ Candidate { builds, rehearsal, has_retried, .. } =
            up.candidate.as_ref().expect("the program was copied");
        let (builds, retries) = (builds.clone(), *rehearsal == Some(Rehearsal::NoState) && !has_retried);
        let reverses = candidate.reverses();
        let Some(kept) = &self.wanted.runs else {
            return self.replace_program(builds, Progress::Upgrading, up);
        };
        let files = up.asked.builds().to_vec();
        let rehearse = Step::Rehearse { builds: builds.clone(), current: kept.program.clone(), files };
        match phase {
            // Only running replicas show how a staged release has ended.
            Phase::Compare
                if kept.staged.is_some()
                    && (!up.options.consent.replaces_program || kept.program.is_same(&builds)) =>
            {
                self.start_all(up)
            }
            Phase::Compare if kept.program.is_same(&builds) => {
                // The same program may have another path now.
                if kept.program != builds {
                    self.push(Step::Select(Runs { program: builds, ..kept.clone() }));
                }
                self.name_program(up);
                self.start_all(up)
            }
            Phase::Compare => {
                self.report(Progress::Rehearsing);
                self.push(rehearse);
                up.enter(Phase::Rehearsed)
            }
            Phase::Rehearsed if candidate.fitness.lacks_current && !self.can_finish() => {
                up.fallback = Fallback::Fail;
                self.replace_program(builds, Progress::Upgrading, up)
            }
            // An earlier version could not start with migrations that the current one has not reversed.
            Phase::Rehearsed if up.options.consent.replaces_program && reverses.is_none() => {
                self.replace_program(builds, Progress::Replacing, up)
            }
            Phase::Rehearsed => {
                // Builds that stay would execute commands before the log names the others, so the old program
                // has to order that. A replica that lags may still catch up, and then keeps its store.
                let keeps_some = (1..builds.all().count()).contains(&builds.new_since(&kept.program).count());
                // Only running replicas show whether the log has cancelled an interrupted release.
                let is_clear = |rest: Rest| {
                    rest.behind.is_empty()
                        && kept.before.as_ref().is_none_or(|before| before.slot == rest.slot)
                };
                if keeps_some
                    || kept.program.is_outdated()
                    || reverses.is_some()
                    || up.refit.leaves_rounds(&self.record.blueprint)
                    || !self.rest().is_some_and(is_clear)
                {
                    return self.start_all(up);
                }
                self.stop_all();
                up.enter(Phase::Select)
            }
            Phase::Finish if retries => {
                up.candidate.iter_mut().for_each(|candidate| candidate.has_retried = true);
                self.push(rehearse);
                up.enter(Phase::Finish)
            }
            Phase::Finish => {
                self.leave_rounds(up)?;
                if kept.program.is_outdated() {
                    self.report(Progress::Upgrading);
                    // No order may lie above the last checkpoint, since it has another effect after a
                    // conversion.
                    self.push(Step::Checkpoint);
                } else {
                    self.release_in_service(kept, up)?;
                }
                if let Some(due) = both(self.record.blueprint.faults, self.replicas, &builds.digests())? {
                    up.phase = Phase::Finish;
                    self.order_release(due)?;
                    return self.wait_in_time(Wait::Ordered, up);
                }
                self.report(Progress::Finishing);
                match reverses {
                    Some(migration) => {
                        self.report(Progress::Reversing { migration: migration.clone() });
                        self.push(Step::Reverse { migration, extra: up.reading });
                    }
                    None => self.push(Step::Finish),
                }
                self.stop_all();
                up.enter(Phase::Select)
            }
            _ => self.select(builds, kept, up),
        }
    }

    /// Continues once the replicas serve with the selected program.
    pub(super) fn served(&mut self, up: &mut Startup) -> Planned {
        let Some(runs) = &self.wanted.runs else { return self.await_orders(up) };
        if runs.staged.is_some() {
            return up.enter(Phase::Staged);
        }
        if runs.before.is_none() && !self.unrolled().is_empty() {
            return up.enter(Phase::Roll);
        }
        if let Some(before) = &runs.before {
            up.fallback = Fallback::Fail;
            self.push(Step::Select(Runs {
                earlier: Some(before.program.clone()),
                ..Runs::only(runs.program.clone())
            }));
        }
        match &up.candidate {
            Some(candidate) if !candidate.builds.is_same(&runs.program) => {
                self.order_builds()?;
                return up.enter(Phase::Finish);
            }
            // The service has gone back to the described program.
            Some(_) => self.name_program(up),
            None => {}
        }
        if runs.before.is_some() {
            self.push(Step::DeletePrograms);
        }
        self.await_orders(up)
    }

    /// Selects the described program for replicas that have finished and stopped.
    fn select(&mut self, builds: Builds, kept: &Runs, up: &mut Startup) -> Planned {
        let Rest { slot, behind } = self.rest().ok_or(DeployError::Unfinished)?;
        let has_store = |replica: &ReplicaId| {
            self.inventory.stores.get(replica).is_some_and(|store| store.is_copy.is_some())
        };
        for replica in behind.into_iter().filter(has_store).collect::<Vec<_>>() {
            self.act(replica, Action::DiscardStore);
        }
        let before = Some(before(kept, slot)).filter(|before| !before.program.is_same(&builds));
        self.push(Step::Select(Runs { before, ..Runs::only(builds) }));
        self.name_program(up);
        up.selection = Some(Progress::Changing);
        up.enter(Phase::Start)
    }

    /// Selects the described program without waiting for the current one to finish.
    fn replace_program(&mut self, builds: Builds, how: Progress, up: &mut Startup) -> Planned {
        let is_outdated = self.wanted.runs.as_ref().map(|runs| runs.program.is_outdated());
        if is_outdated == Some(true) && self.record.agents().next().is_some() {
            let why = "they are on other machines, so the old program has to finish first. If it cannot, rescue \
                       the service with `--stalled`";
            let name = self.record.blueprint.name.clone();
            return Err(DeployError::Unconverted { name, why: why.to_owned() }.into());
        }
        // Replicas with different programs would answer the same command differently.
        self.stop_all();
        if is_outdated != Some(false) {
            self.check_stores(self.record.replica_ids().collect(), up)?;
        }
        self.push(Step::Convert(builds.clone()));
        self.push(Step::Select(Runs { replaces: true, ..Runs::only(builds) }));
        self.name_program(up);
        up.selection = Some(how);
        up.enter(Phase::Start)
    }

    /// Notes that the described program is the one of the service.
    fn name_program(&mut self, up: &mut Startup) {
        (up.candidate, up.shortfalls.unchanged) = (None, None);
        self.record.blueprint.clear_removed_modes();
        self.record.blueprint.application = up.asked.application.clone();
        self.record.blueprint.programs.clone_from(&up.asked.programs);
        up.was_confined.get_or_insert(self.record.blueprint.is_confined);
        self.record.blueprint.is_confined = up.asked.is_confined;
    }

    /// Selects the previous program, unless the new one may have answered a command: only that one can give
    /// the same answer again.
    fn go_back(&mut self, error: DeployError, up: &mut Startup) -> Planned {
        let Some(before) = self.wanted.runs.as_ref().and_then(|runs| runs.before.as_ref()) else {
            return Err(error.into());
        };
        // The log still names the previous program if f+1 replicas exited for it. Fewer may only have lagged.
        let builds = before.program.digests();
        let need_it =
            self.those(|health| health.needed_program().is_some_and(|needs| builds.contains(&needs)));
        // An earlier release needs stores that no conversion has changed.
        if self.rest().is_none_or(|rest| rest.slot != before.slot)
            && (need_it.len() <= self.record.blueprint.faults.into() || before.program.is_outdated())
        {
            return Err(error.into());
        }
        self.push(Step::Select(Runs::only(before.program.clone())));
        self.note_return(&error, up);
        up.enter(Phase::Start)
    }

    /// Notes that this round selects the previous program again.
    pub(super) fn note_return(&mut self, error: &DeployError, up: &mut Startup) {
        self.record.blueprint.is_confined = up.was_confined.unwrap_or(self.record.blueprint.is_confined);
        (up.shortfalls.unchanged, up.selection) = (Some(error.to_string()), Some(Progress::GoingBack));
    }

    /// A replica that is out of reach continues, and learns from the log that it needs another program.
    fn stop_all(&mut self) {
        self.push(Step::StopAllBut(out_of_reach(&self.record, &self.inventory.machines, Losses::Refused)));
    }

    /// Whether enough replicas run to finish, even if their program cannot be started again.
    fn can_finish(&self) -> bool {
        self.those(|health| !health.has_ended()).len() >= finished_needed(&self.record.blueprint)
    }

    /// Where another program may begin now. A replica that still runs has not finished.
    fn rest(&self) -> Option<Rest> {
        let finished = self.record.replica_ids().map(|replica| self.inventory.stores.get(&replica)?.finished);
        rest(&finished.collect::<Vec<_>>(), finished_needed(&self.record.blueprint))
    }
}

/// Where another program may begin.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Rest {
    /// The last slot with a command.
    slot: Slot,
    /// Replicas that have not finished after this slot. They discard their store and fetch the state of the
    /// others.
    behind: BTreeSet<ReplicaId>,
}

/// Finds that place from the slots after which replicas have finished. At least `needed` replicas must have
/// finished after the same slot. Every decision needs one of their votes, so there is none above it.
fn rest(finished: &[Option<Slot>], needed: usize) -> Option<Rest> {
    let rest = |slot: Slot| {
        let others = finished.iter().enumerate().filter(|(_, other)| **other != Some(slot));
        Rest { slot, behind: others.map(|(replica, _)| ReplicaId::at(replica)).collect() }
    };
    let fewest = finished.iter().flatten().copied().map(rest).min_by_key(|rest| rest.behind.len());
    fewest.filter(|rest| finished.len() - rest.behind.len() >= needed)
}

/// The program to go back to if a new one begins after `slot` and fails: the last program that has answered a
/// command.
fn before(kept: &Runs, slot: Slot) -> Before {
    match &kept.before {
        Some(before) if before.slot == slot => before.clone(),
        _ => Before { program: kept.program.clone(), slot },
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;
    use smr_records::builds::Program;

    use super::*;

    const AT_8: Option<Slot> = Some(Slot(8));
    const AT_16: Option<Slot> = Some(Slot(16));

    #[test]
    fn another_program_begins_only_where_no_command_is_executed_again() {
        let at = |slot, behind: &[u16]| {
            Some(Rest { slot: Slot(slot), behind: behind.iter().copied().map(ReplicaId).collect() })
        };
        assert_eq!(rest(&[AT_8; 4], 3), at(8, &[]));
        assert_eq!(rest(&[AT_8, None, AT_8, AT_8], 3), at(8, &[1]));
        assert_eq!(rest(&[AT_16, AT_16, AT_8, AT_16], 3), at(16, &[2]));
        assert_eq!(rest(&[AT_8, AT_8, AT_16, AT_16], 3), None, "commands up to slot 16 may be answered");
        assert_eq!(rest(&[AT_8, AT_8, None, None], 3), None);
    }

    #[test]
    fn only_a_program_that_has_answered_is_one_to_go_back_to() {
        let build = |seed| Program { digest: Digest([seed; 32]), original: None };
        let program = |seed| Builds::new(build(seed), Vec::new());
        let at = |seed, slot| Before { program: program(seed), slot: Slot(slot) };
        let tried = Runs { before: Some(at(1, 8)), ..Runs::only(program(2)) };
        assert_eq!(before(&tried, Slot(8)), at(1, 8));
        assert_eq!(before(&tried, Slot(16)), at(2, 16));
        assert_eq!(before(&Runs::only(program(1)), Slot(8)), at(1, 8));
    }
}
