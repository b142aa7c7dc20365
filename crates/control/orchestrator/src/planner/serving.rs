//! The part of `up` that starts the replicas of an existing service, and waits until they serve.

use std::collections::BTreeSet;
use std::time::Duration;

use smr_machines::rehearsal::READ_BYTES_PER_SECOND;
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, Losses};
use smr_records::refusal::Refusal;
use smr_replica::restart::left_out;
use smr_wire::ReplicaId;

use super::candidate::Fallback;
use super::certificates::{Restart, size, standings};
use super::news::Progress;
use super::round::{Condition, Halt, Planned, Round};
use super::startup::{Phase, Startup};
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::diagnosis::{Diagnosis, forgotten, has_voters, lost_disks, unheard};
use crate::inventory::given_up;
use crate::inventory::replays::{Outlook, differing_replay, outlook};
use crate::inventory::replica_health::{ReplicaHealth, statuses};

/// Once enough replicas serve, how long to wait for the others.
const GRACE: Duration = Duration::from_secs(10);

impl Round<'_> {
    /// Starts all replicas that have exited, each with its own store and keys.
    pub(super) fn start_all(&mut self, up: &mut Startup) -> Planned {
        up.fallback = self.fallback_to_previous();
        if up.candidate.is_none() && up.fallback == Fallback::Fail {
            self.push(Step::DeletePrograms);
        }
        let exited = self.those(ReplicaHealth::has_ended);
        let bytes: u64 = self.inventory.stores.values().map(|store| store.bytes).sum();
        up.reading = up.reading.max(Duration::from_secs(bytes / READ_BYTES_PER_SECOND));
        // Only once, because clients wait during a release.
        if !up.is_checked {
            self.check_stores(exited.clone(), up)?;
            // A replica that was restored from a backup may have old addresses.
            self.push(Step::SendAddresses);
        }
        // Without its directory, a replica would make new keys and wait for a genesis that does not come.
        let mut startable = exited;
        startable.retain(|replica| self.inventory.machines[replica.index()].has_genesis);
        self.install(&startable, up)?;
        // The last supervisor may have missed the stop. It must not take this start for a release.
        if self.record.stopped {
            self.record.watcher = None;
        }
        (self.record.stopped, self.record.refused, up.not_started) = (false, None, None);
        startable.into_iter().for_each(|replica| self.act(replica, Action::Start));
        self.start_partner();
        up.enter(Phase::Serve)
    }

    /// Fails if the service, or the store of a replica that has `exited`, is a copy that may lack votes.
    pub(super) fn check_stores(&mut self, exited: BTreeSet<ReplicaId>, up: &Startup) -> Planned {
        self.push(Step::RefuseCopy(exited));
        let replicas = self.accept_copies(up.options.consent.trusts_copies)?;
        if !replicas.is_empty() {
            self.report(Progress::Copies { replicas });
        }
        Ok(())
    }

    /// Waits until the replicas serve. Up to f may exit or stay unready.
    pub(super) fn serve(&mut self, up: &mut Startup) -> Planned {
        up.fallback = self.fallback_to_previous();
        let diagnosis = self.observe();
        self.pair_again();
        // A corrected program takes over from the cancelled one like any other.
        if self.has_cancelled_upgrade() && up.candidate.is_none() {
            up.fallback = Fallback::Fail;
            return Err(DeployError::CancelledUpgrade.into());
        }
        if self.follow_cancellation() {
            self.note_return(&DeployError::Cancelled, up);
            return Err(Wait::Performed.into());
        }
        // The operator may have put the old code back for a replica whose replay differed earlier.
        let silent = &self.those(ReplicaHealth::replay_differs) - &up.started;
        for replica in &silent {
            [Action::CheckStart, Action::Stop, Action::Start]
                .into_iter()
                .for_each(|action| self.act(*replica, action));
        }
        if !silent.is_empty() {
            up.started.extend(silent);
            return Err(Wait::Performed.into());
        }
        let (of, faults, members) = (diagnosis.n, usize::from(diagnosis.f), &diagnosis.replicas);
        let (exited, running): (Vec<_>, Vec<_>) = members.iter().partition(|health| health.has_ended());
        let refusal = forgotten(&self.record.blueprint, members);
        if exited.len() > faults {
            return Err(match (refusal, up.not_started.take()) {
                (Some(refusal), _) => self.refuse(refusal),
                (None, Some(error)) => error.into(),
                (None, None) => self.report_exit(exited[0].replica),
            });
        }
        let is_overdue = self.outlasts(Condition::Waits(Wait::Ready), GRACE);
        self.judge_replay(members, &up.options)?;
        self.let_in(&diagnosis, up, is_overdue)?;
        if members.iter().any(ReplicaHealth::is_unreleased) {
            self.order_builds()?;
        }
        // A replica that lags first executes earlier slots with the program of that time.
        let lagging = exited.iter().filter_map(|health| Some((health.replica, health.needed_program()?)));
        // A new program that cannot restore the state exits in the same way, on one replica after the other.
        // With the old program these would serve, and the release would seem to have succeeded.
        let may_only_lag = up.fallback != Fallback::GoBack
            || statuses(members).any(|status| status.programs.last().is_some());
        for (replica, needs) in lagging.clone().filter(|_| may_only_lag) {
            if self
                .wanted
                .runs
                .iter()
                .flat_map(|runs| runs.versions())
                .any(|builds| builds.digests().contains(&needs))
            {
                self.act(replica, Action::Start);
            }
        }
        given_up::at_most(faults + lagging.count() - exited.len(), running)?;
        // Before that, the next configuration may be about to begin, and readmit some of them.
        if let Some(refusal) = refusal.filter(|_| is_overdue) {
            return Err(self.refuse(refusal));
        }
        let ready = members.iter().filter(|health| health.serves()).count();
        self.report(Progress::Returning { ready, of });
        let halted = statuses(members).filter(|status| status.halted.is_some()).count();
        if ready >= diagnosis.needed
            && (self.outlasts(Condition::Serves, GRACE) || ready + exited.len() + halted >= of)
        {
            // Rounds can be so slow that no earlier one saw a link down for long.
            self.watch_links();
            return self.served(up);
        }
        self.wait_in_time(Wait::Ready, up)
    }

    /// Reports replicas whose replay differs, and has them continue if the operator accepts that.
    fn judge_replay(&mut self, members: &[ReplicaHealth], options: &DeployOptions) -> Planned {
        let Some(differing) = differing_replay(members) else { return Ok(()) };
        let silent = self.lasts(Condition::ReplayDiffers);
        if silent.is_none() {
            self.report(Progress::ReplayDiffers { difference: differing.difference.clone() });
        }
        let outlook = outlook(self.record.blueprint.faults.into(), members, silent.unwrap_or_default());
        let accepts = options.consent.accepts_replay || options.consent.replaces_program;
        if !accepts && outlook == Outlook::Stopped {
            return Err(self.refuse(Refusal::Replay(differing)));
        }
        for status in statuses(members).filter(|_| accepts) {
            if let Some((difference, accepted)) = status.replay_differs.as_ref().zip(outlook.accepted()) {
                self.act(status.replica, Action::AcceptReplay(difference.slot, accepted));
            }
        }
        Ok(())
    }

    /// Readmits replicas, or restarts all trusted cores. Replicas that lost their disks will never report
    /// their last slot for that, and those that have exited will not before their next start. The others are
    /// waited for, or left out if the user allows a rescue.
    fn let_in(&mut self, diagnosis: &Diagnosis, up: &mut Startup, is_overdue: bool) -> Planned {
        let (blueprint, members) = (&self.wanted.record.blueprint, &diagnosis.replicas);
        let silent = match self.restart_cores(&up.shortfalls.left_out)? {
            Restart::Waits(silent) if !has_voters(blueprint, members) => silent,
            // A liar can claim a later configuration, for which the others seem to lag.
            Restart::Needless | Restart::Waits(_) => {
                self.readmit_all(diagnosis);
                return Ok(());
            }
            Restart::Proceeds => return Ok(()),
        };
        let (lost, losses) = (lost_disks(members), up.options.consent.losses);
        let (is_refused, rescues) = match losses {
            Losses::Refused => (!silent.is_disjoint(&lost), false),
            Losses::Allowed => (lost.len() > usize::from(blueprint.faults), is_overdue),
        };
        if is_refused {
            return Err(self.refuse(unheard(blueprint, lost)));
        }
        if let Some(replicas) = left_out(&standings(members), size(blueprint)).filter(|_| rescues) {
            self.record.left_out.clone_from(&replicas);
            up.shortfalls.left_out.clone_from(&replicas);
            self.report(Progress::Without { replicas });
            return Ok(());
        }
        match members.iter().find(|health| health.has_ended() && silent.contains(&health.replica)) {
            Some(health) if losses == Losses::Refused || rescues => Err(self.report_exit(health.replica)),
            _ => Ok(()),
        }
    }

    /// Waits for a reason, and fails if that lasts too long.
    pub(super) fn wait_in_time(&mut self, wait: Wait, up: &Startup) -> Planned {
        self.watch_links();
        let after = up.options.timeout + up.reading;
        let fetches = self.watch_transfers(&wait) < after;
        if !self.outlasts(Condition::Waits(wait.clone()), after) || fetches {
            return Err(wait.into());
        }
        let waiting =
            if wait == Wait::Ready { phases(self.replicas) } else { format!("it still waits until {wait}") };
        Err(DeployError::TooSlow { after, waiting: self.memory.links.explain(&waiting) }.into())
    }

    pub(super) fn report_exit(&mut self, replica: ReplicaId) -> Halt {
        self.act(replica, Action::ReportExit);
        Wait::Performed.into()
    }

    fn refuse(&self, refusal: Refusal) -> Halt {
        DeployError::Refused { refusal, blueprint: Box::new(self.record.blueprint.clone()) }.into()
    }
}

/// Describes the replicas that are waited for.
fn phases(replicas: &[ReplicaHealth]) -> String {
    let phase = |health: &ReplicaHealth| match health.status() {
        Some(status) => format!(" replica {} is {};", health.replica, status.phase),
        None => format!(" replica {} does not answer;", health.replica),
    };
    format!(
        "not all replicas are ready:{} is the machine very busy?",
        replicas.iter().map(phase).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::no_process;
    use smr_records::Wanted;
    use smr_records::record::{Record, ReplicaRecord};
    use smr_wire::Timestamp;

    use super::*;
    use crate::inventory::Inventory;
    use crate::inventory::diagnosis::tests::four_with;
    use crate::inventory::replica_health::ReplicaState;
    use crate::planner::news::News;
    use crate::planner::repair::tests::{machine, public};
    use crate::planner::{Goal, Now, Planner};

    #[test]
    fn a_replica_that_is_not_waited_for_any_longer_is_named_however_slow_the_rounds_are() {
        let options = DeployOptions::new("smrcloud".into(), ".".into());
        let mut up = Startup::resuming(&blueprint("kv", 1), &options);
        up.phase = Phase::Serve;
        let mut planner = Planner::new(Goal::Up(Box::new(up)));
        let member = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let record = Record { replicas: vec![member; 4], ..Record::new(blueprint("kv", 1)) };
        let wanted =
            Wanted { record, genesis: None, runs: None, last_order: None, signer: None, next_signer: None };
        let mut replicas = four_with(|_| {});
        replicas[2].state = ReplicaState::Down { reason: "no answer".to_owned(), is_away: true };
        replicas[2].address = Some("rome:7".to_owned());
        let inventory = Inventory { replicas, machines: vec![machine(0, None); 4], ..Inventory::default() };
        let names_it = |elapsed| {
            let news = planner.plan(&wanted, &inventory, Now { clock: Timestamp(0), elapsed }).news;
            news.iter().any(|news| {
                matches!(news, News::Progress(Progress::LinksDown { report }) if report.contains("(rome:7)"))
            })
        };
        assert_eq!([Duration::ZERO, GRACE].map(names_it), [false, true]);
    }
}
