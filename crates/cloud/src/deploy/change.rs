//! Decides which program a service continues with. A replica executes the commands above its last checkpoint
//! again, and another program might answer them differently. So another program may begin only where no
//! command lies above a checkpoint.
//!
//! ```text
//!   the described program is the current one --> continue
//!   another program --> continue with the current one, finish, stop all replicas
//!       n-f replicas have finished after the same slot --> continue with the new one, or go back if it fails
//!       otherwise --> continue with the current program
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use smr_node::local::Local;
use smr_plan::Blueprint;
use smr_wire::{Descriptor, ReplicaId, Slot};

use super::Pending;
use super::deployment::Deployment;
use crate::blueprint::is_on_disk;
use crate::builds::{Before, Builds, Runs};
use crate::described::is_another;
use crate::error::{DeployError, NotTold};
use crate::finish::{finish, finished_needed};
use crate::local::{change, local, tell};
use crate::look::{exit_report, out_of_reach, places, running};
use crate::machine::Request;
use crate::options::Losses;
use crate::progress::Progress;
use crate::provider::stop_all;
use crate::rehearsal::Rehearsal;
use crate::releases::needs;

/// How long a service may take to finish before a change of program.
const FINISH_PATIENCE: Duration = Duration::from_secs(30);

/// How long its replicas may then take to end.
const END_PATIENCE: Duration = Duration::from_secs(10);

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

impl Deployment<'_> {
    /// Continues as it is `asked` for, with those clients and settings.
    pub(super) async fn go_on_for(&mut self, asked: &Blueprint) -> Result<Descriptor, DeployError> {
        let listed = self.record.blueprint.rights().map(|rights| rights.len());
        if let Some(listed) = listed.filter(|_| asked.clients.is_none()) {
            self.tell(Progress::KeepsClients { listed });
        }
        let settings = self.record.blueprint.settings.clone().unwrap_or_default();
        match &asked.settings {
            Some(asked) => {
                let genesis = self.service.genesis();
                genesis.map_or(Ok(()), |genesis| genesis.config.with_all(asked).map(drop))?;
            }
            None if !settings.is_empty() => self.tell(Progress::KeepsSettings { settings }),
            None => {}
        }
        let before = self.record.clone();
        change(&mut self.record, asked);
        let auto = self.hold_back_auto(&before.blueprint);
        if self.record != before {
            self.service.keep(&self.record)?;
        }
        // The rest may take minutes, and a revoked key must not be let in for as long.
        let untold = self.record.untold.clone();
        if !untold.is_empty() {
            tell(self.service, &mut self.record, self.provider, &untold).await?;
        }
        let descriptor = match &self.record.descriptor {
            // A replica that ended for another program would lose what it knows.
            Some(descriptor) if !is_on_disk(&self.record.blueprint) => {
                let why = "its state is in memory only, and would be lost with the replicas that run";
                self.unchanged = is_another(self.service, asked, self.options).await.then(|| why.to_owned());
                descriptor.clone()
            }
            _ => self.go_on_as(asked).await?,
        };
        match auto {
            Some(_) if self.unchanged.is_some() => self.pending.push(Pending::Scheduler),
            Some(Blueprint { scheduler, is_scheduler_planned, .. }) => {
                self.record.blueprint.scheduler = scheduler;
                self.record.blueprint.is_scheduler_planned = is_scheduler_planned;
                self.service.keep(&self.record)?;
            }
            None => {}
        }
        self.not_told = self.tell_all().await?;
        self.agree().await?;
        self.admit().await?;
        Ok(descriptor)
    }

    /// Takes a change to `auto` out of the record, and returns the blueprint with it. A supervisor orders
    /// what the record says, also after a failed or interrupted release, whose old program may not be atomic.
    fn hold_back_auto(&mut self, before: &Blueprint) -> Option<Blueprint> {
        let blueprint = &mut self.record.blueprint;
        let is_new = blueprint.scheduler.is_auto() && !before.scheduler.has_rounds();
        let asked = (is_new && blueprint.relies_on_atomicity()).then(|| blueprint.clone())?;
        blueprint.scheduler.clone_from(&before.scheduler);
        blueprint.is_scheduler_planned = before.is_scheduler_planned;
        Some(asked)
    }

    /// Tells replicas that do not know the clients and settings, and finds those whose program cannot follow
    /// them.
    pub(super) async fn tell_all(&mut self) -> Result<Vec<NotTold>, DeployError> {
        let replicas = if local(&self.record) == Local::default() {
            self.record.uninformed()
        } else {
            (0..self.record.replicas.len()).map(ReplicaId::at).collect()
        };
        Ok(tell(self.service, &mut self.record, self.provider, &replicas).await?)
    }

    /// Continues with the program that `asked` names, if possible.
    async fn go_on_as(&mut self, asked: &Blueprint) -> Result<Descriptor, DeployError> {
        self.wake().await;
        let kept = self.programs.runs()?;
        if kept.is_some() && self.options.keeps_program {
            return self.go_on_or_back().await;
        }
        let described = match self.described(asked).await {
            Ok(described) => described,
            // The service continues even if the new program is not built yet, or does not fit on the disk.
            Err(
                error @ (DeployError::File(_)
                | DeployError::Pack(_)
                | DeployError::NotStarted { .. }
                | DeployError::NotAnApplication { .. }
                | DeployError::AtomicWithOwnSnapshot { .. }
                | DeployError::NotABuild { .. }),
            ) if kept.is_some() => return self.stay(&error).await,
            Err(error) => return Err(error),
        };
        self.record.blueprint.application = asked.application.clone();
        self.record.blueprint.programs.clone_from(&asked.programs);
        let Some(kept) = kept else {
            self.replace(described).await?;
            self.tell(Progress::FirstKept);
            return self.go_on().await;
        };
        if kept.program.is_same(&described) {
            // The same program may have another path now.
            if kept.program != described {
                self.programs.run(&Runs { program: described, ..kept })?;
            }
            return self.go_on_or_back().await;
        }
        if self.options.replaces_program {
            let replaced = self.replace(described).await;
            return self.begin_with(replaced, Progress::Replacing).await;
        }
        let rehearsed = match self.rehearse(&kept, &described).await {
            Ok(rehearsed) => rehearsed,
            Err(error) => return self.stay(&error).await,
        };
        // Builds that stay would execute commands before the log names the others, so the old program has to
        // order that.
        let new = described.new_since(&kept.program).count();
        let shares = (1..described.all().count()).contains(&new);
        // A replica that lags may still catch up, and then keeps its store.
        if shares || self.rest().await?.is_none_or(|rest| !rest.behind.is_empty()) {
            let went_on = self.go_on_or_back().await.map_err(DeployError::under_the_old_program)?;
            if self.programs.runs()?.is_some_and(|runs| runs.program.is_same(&described)) {
                self.unchanged = None;
                return Ok(went_on);
            }
            if let Err(error) = self.name_both(&described).await {
                return self.stay(&error).await;
            }
            self.tell(Progress::Finishing);
            if !finish(self.service, &self.record, self.provider, FINISH_PATIENCE).await {
                return self.stay(&DeployError::Unfinished).await;
            }
            // A service that is younger than its first checkpoint has one only now.
            if rehearsed == Rehearsal::NoState
                && let Err(error) = self.rehearse(&kept, &described).await
            {
                return self.stay(&error).await;
            }
        }
        let changed = self.change(described).await;
        self.begin_with(changed, Progress::Changing).await
    }

    /// Continues with the new program, or with the previous one if it could not be `changed`.
    async fn begin_with(
        &mut self,
        changed: Result<(), DeployError>,
        how: Progress,
    ) -> Result<Descriptor, DeployError> {
        if let Err(error) = changed {
            return self.stay(&error).await;
        }
        self.unchanged = None;
        self.tell(how);
        self.go_on_or_back().await
    }

    /// Stops all replicas, and selects the described program for the next start.
    async fn change(&mut self, described: Builds) -> Result<(), DeployError> {
        self.end().await?;
        let Rest { slot, behind } = self.rest().await?.ok_or(DeployError::Unfinished)?;
        for replica in behind {
            let handle = &self.record.replicas[replica.index()].handle;
            if self.provider.examine(handle).await.unwrap_or_default().is_copy.is_some() {
                let begins = self.provider.tell(handle, Request::BeginAnew).await;
                begins.map_err(|error| DeployError::unclear(replica, error))?;
            }
        }
        let before = self.programs.runs()?.map(|kept| before(&kept, slot));
        let is_there = |before: &Before| before.program.all().all(|build| self.programs.file(build).is_ok());
        let before = before.filter(|before| !before.program.is_same(&described) && is_there(before));
        // The others are deleted once the service runs again.
        Ok(self.programs.select(&Runs { before, ..Runs::only(described) })?)
    }

    /// As [`Deployment::change`], but without waiting for the previous program to finish.
    async fn replace(&mut self, described: Builds) -> Result<(), DeployError> {
        // Replicas with different programs would answer the same command differently.
        self.end().await?;
        Ok(self.programs.run(&Runs { replaces: true, ..Runs::only(described) })?)
    }

    /// Continues with the current program, and reports why.
    async fn stay(&mut self, why: &DeployError) -> Result<Descriptor, DeployError> {
        self.unchanged = Some(why.to_string());
        if let Some(runs) = self.programs.runs()? {
            // If this fails, the unused copy only takes up space.
            let _ = self.programs.remove_others(&runs);
        }
        self.go_on_or_back().await
    }

    /// Continues with the selected program. If it is new and fails, goes back to the previous one.
    async fn go_on_or_back(&mut self) -> Result<Descriptor, DeployError> {
        let went_on = self.go_on().await;
        let Some(runs @ Runs { before: Some(_), .. }) = self.programs.runs()? else { return went_on };
        let Runs { program, before: Some(before), .. } = runs else { return went_on };
        let Err(error) = went_on else {
            self.programs.run(&Runs { earlier: Some(before.program), ..Runs::only(program) })?;
            return went_on;
        };
        self.end().await?;
        // If the new program has answered a command, only it can give the same answer again.
        let may_have_answered = self.rest().await?.is_none_or(|rest| rest.slot != before.slot);
        if may_have_answered && !self.needs(&before.program).await? {
            return Err(error);
        }
        self.programs.run(&Runs::only(before.program))?;
        self.unchanged = Some(error.to_string());
        self.tell(Progress::GoingBack);
        self.go_on().await
    }

    /// Whether replicas ended because the log still names this program. So the next one has executed nothing.
    /// Up to f replicas may only have lagged.
    async fn needs(&self, program: &Builds) -> Result<bool, DeployError> {
        let (mut ended, builds) = (0, program.digests());
        for kept in &self.record.replicas {
            let report = exit_report(&self.record, &self.provider.look(&kept.handle).await?);
            ended += usize::from(needs(report.as_ref()).is_some_and(|needs| builds.contains(&needs)));
        }
        Ok(ended > usize::from(self.record.blueprint.faults))
    }

    /// Stops all replicas, and restarts the time limit for the next start.
    async fn end(&mut self) -> Result<(), DeployError> {
        let seen = places(self.service, &self.record, self.provider).await?;
        // A replica that goes on there learns from the log that it needs another program.
        let lost = out_of_reach(&self.record, &seen, Losses::Refused);
        let handles = self.record.handles_without(&lost);
        // From here on, an interrupt would leave a service stopped that was running.
        if !running(self.provider, &self.record).await.is_empty() {
            self.is_changing.set(true);
        }
        stop_all(self.provider, &handles, END_PATIENCE).await?;
        self.begin_again();
        Ok(())
    }

    /// Where another program may begin now. A replica that still runs counts as not finished.
    async fn rest(&self) -> Result<Option<Rest>, DeployError> {
        let mut finished = Vec::new();
        for kept in &self.record.replicas {
            finished.push(self.provider.examine(&kept.handle).await.unwrap_or_default().finished);
        }
        Ok(rest(&finished, finished_needed(&self.record.blueprint)))
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;

    use super::*;
    use crate::builds::Program;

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
