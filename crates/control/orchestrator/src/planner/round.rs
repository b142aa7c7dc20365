//! One call of the planner, and what the planner remembers between calls.

mod transfers;

use std::collections::BTreeSet;
use std::time::Duration;

use smr_crypto::IdentityKey;
use smr_records::Wanted;
use smr_records::error::{DeployError, GivenUp};
use smr_records::record::Record;
use smr_replica::Order;
use smr_wire::{ReplicaId, ServiceId};
use transfers::Transfers;

use super::links::LinkWatch;
use super::news::News;
use super::restarts::Restarts;
use super::step::{Action, Step};
use super::wait::Wait;
use super::{Goal, Now, Plan};
use crate::inventory::Inventory;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::present::Present;
use crate::inventory::replica_health::{ReplicaHealth, statuses};
use crate::inventory::reports::Reports;

/// Mostly timers. A planner that starts without them acts later or sooner, but just as safely.
#[derive(Default)]
pub(super) struct Memory {
    /// The conditions that held in the last round, and since when.
    conditions: Vec<(Condition, Duration)>,
    pub(super) restarts: Restarts,
    pub(super) links: LinkWatch,
    pub(super) transfers: Transfers,
    pub(super) failed_deliveries: u32,
    /// Since when a restart waits for a replica that lags. Unlike a condition, it outlasts other waits.
    pub(super) trails_since: Option<Duration>,
    /// During a roll, the replicas that this planner has restarted.
    pub(super) rolled: Option<BTreeSet<ReplicaId>>,
    /// The steps of the last plan that a change does not depend on.
    pub(super) repairs: Vec<Step>,
}

/// A condition whose duration matters.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Condition {
    Waits(Wait),
    /// Enough replicas serve.
    Serves,
    ReplayDiffers,
    DirectoryLost(ReplicaId),
    Dissents(ReplicaId),
    LacksShares,
    /// Two replicas that answer have no link.
    LinkDown,
    Votes(ReplicaId),
    Silent {
        replica: ReplicaId,
        pid: u32,
    },
    PartnerExited,
    SuccessorFails,
    /// The successor has got this far.
    Inherited((u32, u32)),
}

/// Ends the planning of a round before the goal is reached. The steps so far are performed.
#[derive(Debug)]
pub(super) enum Halt {
    Wait(Wait),
    Fail(DeployError),
}

pub(super) type Planned<T = ()> = Result<T, Halt>;

pub(super) struct Round<'a> {
    pub(super) wanted: &'a Wanted,
    pub(super) inventory: &'a Inventory,
    pub(super) replicas: &'a [ReplicaHealth],
    pub(super) now: Now,
    pub(super) memory: &'a mut Memory,
    /// The record as this round stores it.
    pub(super) record: Record,
    /// The members according to the replicas, while they are being changed.
    pub(super) present: Option<Present>,
    pub(super) is_zone: bool,
    pub(super) steps: Vec<Step>,
    news: Vec<News>,
    earlier: Vec<(Condition, Duration)>,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        wanted: &'a Wanted,
        inventory: &'a Inventory,
        now: Now,
        memory: &'a mut Memory,
        goal: &Goal,
    ) -> Round<'a> {
        Round {
            wanted,
            inventory,
            replicas: &inventory.replicas,
            now,
            earlier: std::mem::take(&mut memory.conditions),
            memory,
            record: wanted.record.clone(),
            present: None,
            is_zone: matches!(goal, Goal::Zone),
            steps: Vec::new(),
            news: Vec::new(),
        }
    }

    pub(super) fn into_plan(self, outlook: Result<Option<Wait>, DeployError>) -> Plan {
        let record = Some(self.record).filter(|record| *record != self.wanted.record);
        Plan { record, news: self.news, steps: self.steps, outlook }
    }

    pub(super) fn push(&mut self, step: Step) {
        if (!self.is_zone || step.is_for_zones()) && !self.steps.contains(&step) {
            self.steps.push(step);
        }
    }

    pub(super) fn act(&mut self, replica: ReplicaId, action: Action) {
        self.push(Step::Replica(replica, action));
    }

    /// Sends an order to all replicas that answer.
    pub(super) fn send(&mut self, what: &'static str, order: impl Into<Order>) {
        self.push(Step::Send { what, order: order.into(), to: self.answering() });
    }

    pub(super) fn report(&mut self, news: impl Into<News>) {
        self.news.push(news.into());
    }

    /// Reports a failure, so that the rest of the round can continue.
    pub(super) fn tolerate(&mut self, planned: Planned) {
        if let Err(Halt::Fail(error)) = planned {
            self.report(News::Failed(error.to_string()));
        }
    }

    /// Notes that a condition holds in this round. Returns for how long it has held in all rounds, or `None`
    /// if it is new.
    pub(super) fn lasts(&mut self, condition: Condition) -> Option<Duration> {
        let since = self.earlier.iter().find(|(earlier, _)| *earlier == condition).map(|(_, since)| *since);
        self.memory.conditions.push((condition, since.unwrap_or(self.now.elapsed)));
        Some(self.now.elapsed.saturating_sub(since?))
    }

    pub(super) fn outlasts(&mut self, condition: Condition, timeout: Duration) -> bool {
        self.lasts(condition) >= Some(timeout)
    }

    /// Returns true after each `pause` for which a condition has held.
    pub(super) fn recurs(&mut self, condition: &Condition, pause: Duration) -> bool {
        let is_due = self.outlasts(condition.clone(), pause);
        if is_due {
            self.memory.conditions.retain(|(noted, _)| noted != condition);
        }
        is_due
    }

    pub(super) fn signer(&self) -> Planned<(&'a IdentityKey, ServiceId)> {
        // No replica reports to an administrator without a key, so no order is due then.
        self.wanted.signer.as_ref().zip(self.record.service).ok_or(Halt::Wait(Wait::Reported))
    }

    pub(super) fn reports(&self) -> Reports<'a> {
        Reports::of(self.replicas, self.record.blueprint.faults)
    }

    pub(super) fn answering(&self) -> BTreeSet<ReplicaId> {
        self.those(|replica| replica.status().is_some())
    }

    pub(super) fn those(&self, which: impl Fn(&ReplicaHealth) -> bool) -> BTreeSet<ReplicaId> {
        self.replicas.iter().filter(|health| which(health)).map(|health| health.replica).collect()
    }

    /// Brings the record up to date with the inventory, and returns the diagnosis.
    pub(super) fn observe(&mut self) -> Diagnosis {
        let before = self.record.clone();
        self.record.follow(&self.inventory.machines);
        if self.record.addresses() != before.addresses() {
            self.record.lacks_addresses = self.record.replica_ids().collect();
        }
        if self.record != before {
            self.push(Step::SendAddresses);
        }
        // The last order may have come into force while no planner ran.
        if self.record.change.is_some() {
            self.adopt_members();
        }
        for status in statuses(self.replicas).filter(|status| status.votes) {
            self.note_vote(status);
        }
        Diagnosis::of(&self.record, self.inventory.watch, self.replicas.to_vec())
    }

    /// Names the links that stay down.
    pub(super) fn watch_links(&mut self) {
        let down = self.memory.links.step(self.record.wanted_blueprint(), self.replicas, self.now.elapsed);
        self.news.extend(down.map(News::from));
    }
}

impl From<Wait> for Halt {
    fn from(wait: Wait) -> Halt {
        Halt::Wait(wait)
    }
}

impl From<DeployError> for Halt {
    fn from(error: DeployError) -> Halt {
        Halt::Fail(error)
    }
}

impl From<GivenUp> for Halt {
    fn from(given_up: GivenUp) -> Halt {
        Halt::Fail(given_up.into())
    }
}
