//! Repairs of a running service: restarts replicas that have exited, readmits those that lost their votes,
//! and asks for the replacement of those that cannot return.

use std::time::Duration;

use smr_machines::back_off::WELL_AFTER;
use smr_node::{Cause, NodeStatus};
use smr_records::blueprint::needed;
use smr_records::change::Rejuvenation;
use smr_records::error::DeployError;
use smr_records::record::handover::Role;
use smr_replica::Order;
use smr_wire::{ReplicaId, Timestamp};

use super::certificates::Restart;
use super::news::{News, Repair};
use super::round::{Condition, Planned, Round};
use super::rules::Absence;
use super::step::{Action, Step};
use super::wait::Wait;
use super::wish::Wish;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::links::BrokenLinks;
use crate::inventory::problem::{Problem, Verdict, replace_after};
use crate::inventory::replica_health::{ReplicaHealth, statuses};
use crate::inventory::risks::VitalReports;

/// A replica that reports another history than the others for this time has not healed by itself.
const SUSPECT_AFTER: Duration = Duration::from_secs(60);

/// A replica that is suspected again within this time is not replaced again: the fault is in its machine.
pub(super) const SUSPECT_AGAIN_MS: u64 = 24 * 3_600_000;

/// A member that lacks its share, or keeps an earlier one, gets a new share after this time.
const REFRESH_AFTER: Duration = Duration::from_secs(60);

/// Pause between two refreshes. A faulty member could ask for them without end.
const REFRESH_AGAIN_MS: u64 = 3_600_000;

/// Pause before the addresses are sent again, while a link is down. A machine that does not answer may delay
/// repairs by some seconds each time.
const ADDRESSES_PAUSE: Duration = Duration::from_secs(20);

impl Round<'_> {
    /// Plans for a supervisor. A failure of one part does not hold up the others.
    pub(super) fn supervise(&mut self) -> Planned {
        let diagnosis = self.observe();
        self.repair(&diagnosis);
        if !self.is_zone {
            if self.follow_cancellation() {
                self.report(News::Failed(format!(
                    "returning to the old program: {}",
                    DeployError::Cancelled
                )));
            }
            let planned = self.follow_staged().and_then(|()| self.roll());
            self.tolerate(planned);
            let planned = self.send_orders().and_then(|()| self.change_members());
            self.tolerate(planned);
        }
        // Last, and not in the middle of other work, because their machines may not answer.
        if self.steps.is_empty()
            && self.record.handover.is_none()
            && self.now.elapsed >= self.memory.restarts.next_erasure
        {
            for away in &self.wanted.record.abandoned {
                self.push(Step::EraseAbandoned(Box::new(away.clone())));
            }
        }
        Err(Wait::Performed.into())
    }

    pub(super) fn repair(&mut self, diagnosis: &Diagnosis) {
        self.memory.restarts.now = self.now.elapsed;
        self.memory.restarts.attempts.retain(|replica, _| replica.index() < diagnosis.n);
        for status in statuses(self.replicas).filter(|status| status.votes) {
            if self.outlasts(Condition::Votes(status.replica), WELL_AFTER) {
                self.memory.restarts.attempts.remove(&status.replica);
            }
        }
        // No restarted replica could get the state back.
        if diagnosis
            .problems
            .iter()
            .any(|problem| matches!(problem, Problem::StateLost { .. } | Problem::Dumped))
        {
            return;
        }
        if !self.is_zone {
            let wished = self.ask_for_renewals(diagnosis);
            self.tolerate(wished);
        }
        for problem in &diagnosis.problems {
            let planned = match *problem {
                Problem::Ended { replica, ref last } => {
                    self.restart(replica, last.as_ref().map(|it| it.cause))
                }
                Problem::Endless { replica } => self.end_computation(replica, diagnosis),
                Problem::CoresLost if self.is_zone => Err(DeployError::CoresLost.into()),
                _ => Ok(()),
            };
            self.tolerate(planned);
        }
        self.repair_handover();
        self.readmit_or_restart_cores(diagnosis);
        let uninformed = &self.record.uninformed() & &self.answering();
        if !uninformed.is_empty() {
            self.push(Step::Configure(uninformed));
        }
        self.introduce_members();
        self.repeat_addresses();
    }

    /// A replica that learns of new members late takes their addresses from the order, which may be outdated.
    fn repeat_addresses(&mut self) {
        let links = BrokenLinks::among(self.replicas.iter().filter(|health| health.status().is_some()));
        // The members may already use a successor, while the record has the address of the leaver.
        let may_be_outdated = self.record.handover.as_ref().is_some_and(|it| it.role == Role::Successor);
        if !may_be_outdated && !links.all().is_empty() && self.recurs(&Condition::LinkDown, ADDRESSES_PAUSE) {
            self.push(Step::SendAddresses);
        }
    }

    /// The repairs that a long release cannot do without.
    pub(super) fn restart_exited(&mut self, diagnosis: &Diagnosis) {
        self.memory.restarts.now = self.now.elapsed;
        for problem in &diagnosis.problems {
            if let Problem::Ended { replica, last } = problem {
                let planned = self.restart(*replica, last.as_ref().map(|it| it.cause));
                self.tolerate(planned);
            }
        }
        self.readmit_or_restart_cores(diagnosis);
    }

    fn readmit_or_restart_cores(&mut self, diagnosis: &Diagnosis) {
        match self.restart_cores(&[].into()) {
            Ok(Restart::Needless | Restart::Waits(_)) => self.readmit_all(diagnosis),
            planned => self.tolerate(planned.map(drop)),
        }
    }

    /// Restarts a replica that has exited, or lets it wait.
    fn restart(&mut self, replica: ReplicaId, cause: Option<Cause>) -> Planned {
        let (now, kept) = (self.now, &mut self.record.replicas[replica.index()]);
        // The change that created it starts it again.
        if kept.public.is_none() {
            return Ok(());
        }
        let next = self.memory.restarts.attempts.get(&replica).map(|back_off| back_off.next_after(cause));
        if let Some(next) = next.filter(|next| now.elapsed < *next) {
            if kept.again_at.is_none_or(|at| at < now.clock) {
                let pause_ms = u64::try_from((next - now.elapsed).as_millis()).unwrap_or(u64::MAX);
                kept.again_at = Some(now.clock.plus_ms(pause_ms));
                self.report(News::Repaired(Repair::Wait { replica, pause_ms }));
            }
            return Ok(());
        }
        self.act(replica, Action::Wake);
        // A replica whose store lacks votes begins a new incarnation, and fetches the state. That takes
        // enough others. Without them, only the user knows whether the service has run since the copy.
        if !self.is_zone && self.those(|health| !health.has_ended()).len() < needed(&self.record.blueprint) {
            let Some(store) = self.inventory.stores.get(&replica) else {
                self.inventory.errors.iter().for_each(|error| self.report(News::Failed(error.clone())));
                return Ok(());
            };
            if store.is_copy == Some(true) {
                self.accept_copies(false)?;
            }
        }
        self.act(replica, Action::Start);
        Ok(())
    }

    /// Accepts stores that are copies, for example from a backup, and returns their replicas. A copy lacks
    /// the later promises of its replica, which could then break them. If all stores are copies, the service
    /// would also use its later slots again. Only the user knows that it has not run since.
    pub(super) fn accept_copies(&mut self, are_trusted: bool) -> Planned<Vec<ReplicaId>> {
        let is_copy = |health: &ReplicaHealth| {
            if health.has_ended() { self.inventory.stores.get(&health.replica)?.is_copy } else { Some(false) }
        };
        let copies = self.those(|health| is_copy(health) == Some(true));
        let has_originals = self.replicas.iter().any(|health| is_copy(health) == Some(false));
        if let Some(&replica) = copies.first().filter(|_| !are_trusted) {
            let dir = self.inventory.machines[replica.index()].dir.clone();
            return Err(match has_originals {
                true => DeployError::Copies { replica, dir }.into(),
                false => DeployError::OnlyCopies { name: self.record.blueprint.name.clone() }.into(),
            });
        }
        // All at once. If some replicas did not start, the next round would refuse the other copies.
        copies.iter().for_each(|replica| self.act(*replica, Action::AcceptCopy));
        Ok(copies.into_iter().collect())
    }

    /// Restarts a replica in which a command computes without end: one at a time, while no other is away.
    fn end_computation(&mut self, replica: ReplicaId, diagnosis: &Diagnosis) -> Planned {
        // A further command may hang, and a restarted replica would have to replay up to it.
        let waited_ms = VitalReports::of(&diagnosis.replicas, diagnosis.f).reached(|it| it.execution_wait_ms);
        let is_calm =
            waited_ms == Some(0) && self.memory.restarts.attempts.is_empty() && self.record.change.is_none();
        if is_calm
            && !self.is_zone
            && diagnosis.replication == Verdict::Healthy
            && self.taken_away().is_empty()
        {
            self.take_away(replica, Absence::Restart)?;
        }
        Ok(())
    }

    /// Sends the last order for members to replicas that were away when it came into force. One report is
    /// enough here: the order is signed already, and the members that know it may be too few to continue.
    fn introduce_members(&mut self) {
        let newest = statuses(self.replicas).max_by_key(|status| status.configuration);
        let Some((newest, order)) = newest.zip(self.wanted.last_order.as_ref()) else { return };
        let is_behind = |status: &NodeStatus| {
            status.configuration < newest.configuration && status.members != newest.members
        };
        let to = self.those(|health| health.status().is_some_and(is_behind));
        if !to.is_empty() && order.next.voters().keys == newest.members {
            self.push(Step::Send {
                what: "the current members",
                order: Order::Reconfigure(order.clone()),
                to,
            });
        }
    }

    /// Stores the wishes of the supervisor itself: for new replicas, and for new shares.
    fn ask_for_renewals(&mut self, diagnosis: &Diagnosis) -> Planned {
        if diagnosis.do_states_differ() {
            return Ok(());
        }
        let (now, is_healthy) = (self.now.clock, diagnosis.replication == Verdict::Healthy);
        let is_older = |last: Option<&Timestamp>, age_ms| last.is_none_or(|last| now.since(*last) >= age_ms);
        for problem in &diagnosis.problems {
            if let Problem::Broken { replica, last } = problem
                && last.cause == Cause::DirectoryLost
                && self.outlasts(
                    Condition::DirectoryLost(*replica),
                    replace_after(&self.record.blueprint, *replica),
                )
                && diagnosis.f > 0
                && diagnosis.up >= diagnosis.needed
                && !self.is_replaced(*replica)
            {
                self.ask_for(Wish::Replicas([*replica].into()), Repair::Replace { replica: *replica })?;
            }
        }
        // The service has to continue without a suspect.
        if let Some(replica) =
            self.suspect(diagnosis).filter(|_| diagnosis.f > 0 && diagnosis.up > diagnosis.needed)
            && is_older(self.record.suspected.get(&replica), SUSPECT_AGAIN_MS)
        {
            self.record.suspected.insert(replica, now);
            self.ask_for(Wish::Replicas([replica].into()), Repair::ReplaceSuspect { replica })?;
        }
        if diagnosis
            .problems
            .iter()
            .any(|problem| matches!(problem, Problem::NoShare(_) | Problem::OldShares(_)))
            && self.outlasts(Condition::LacksShares, REFRESH_AFTER)
            && is_healthy
            && is_older(self.record.refreshed.as_ref(), REFRESH_AGAIN_MS)
        {
            self.record.refreshed = Some(now);
            self.ask_for(Wish::Shares, Repair::Refresh)?;
        }
        let is_idle = is_healthy && self.record.change.is_none();
        let wished = self.record.blueprint.wishes.rejuvenation_ms();
        if let Some(every_ms) = wished.filter(|_| is_idle && self.record.rejuvenation.is_none()) {
            self.record.rejuvenation =
                Some(Rejuvenation { every_ms, next: ReplicaId(0), at: now.plus_ms(every_ms) });
        }
        if let Some(plan) = self.record.rejuvenation.as_mut().filter(|plan| is_idle && plan.at <= now) {
            // The group may have shrunk since the last turn.
            let replica = ReplicaId::at(plan.next.index() % diagnosis.n);
            (plan.next, plan.at) =
                (ReplicaId::at((replica.index() + 1) % diagnosis.n), now.plus_ms(plan.every_ms));
            self.ask_for(Wish::Replicas([replica].into()), Repair::Replace { replica })?;
        }
        Ok(())
    }

    /// Whether the change in the record replaces this replica, or is about to let it join.
    fn is_replaced(&self, replica: ReplicaId) -> bool {
        self.record
            .change
            .as_ref()
            .is_some_and(|change| change.replaced.contains(&replica) || !self.is_member(replica))
    }

    fn ask_for(&mut self, wish: Wish, repair: Repair) -> Planned {
        wish.note(&mut self.record)?;
        self.report(News::Repaired(repair));
        Ok(())
    }

    /// A replica whose state is wrong again and again, or which lies.
    fn suspect(&mut self, diagnosis: &Diagnosis) -> Option<ReplicaId> {
        let mut suspects = Vec::new();
        for problem in &diagnosis.problems {
            match problem {
                Problem::StateOftenWrong { replica } | Problem::Accused { replica } => {
                    suspects.push(*replica);
                }
                Problem::Dissent { slot, replicas, is_survived: true }
                    if diagnosis.reports().confirm(|status| {
                        status.executed == *slot && !replicas.contains(&status.replica)
                    }) =>
                {
                    suspects.extend(
                        replicas
                            .iter()
                            .filter(|replica| self.outlasts(Condition::Dissents(**replica), SUSPECT_AFTER)),
                    );
                }
                _ => {}
            }
        }
        suspects.first().copied()
    }
}

#[cfg(test)]
pub(crate) mod tests;
