//! The one planner: the wanted state and the inventory in, steps out. It names no socket, file or clock.
//!
//! ```text
//!   Wanted + Inventory + Now --> Planner::plan --> steps --> an executor performs them
//!                                       ^                           |
//!                                       +--- succeeded, failed -----+
//! ```
//!
//! Commands and supervisors differ only in their [`Goal`]. Each plan starts from the stored state, so another
//! planner continues the work of one that was interrupted. [`rules`] states what all plans keep to.
//!
//! The model is the reconfigurator of Oxide's control plane.

mod agents;
mod cancellation;
mod candidate;
mod certificates;
mod creation;
pub(crate) mod crossing;
mod deposits;
pub(crate) mod drain;
mod handover;
mod links;
mod members;
pub(crate) mod memory;
pub(crate) mod method;
pub(crate) mod news;
mod orders;
mod policy;
pub(crate) mod preparation;
pub(crate) mod recovery;
mod refit;
mod release;
mod release_orders;
mod renewal;
pub(crate) mod repair;
mod restarts;
mod rights;
mod roll;
mod round;
mod rules;
mod scheduler;
mod sentences;
mod serving;
mod settings;
pub(crate) mod stages;
mod staging;
pub(crate) mod startup;
pub(crate) mod step;
pub(crate) mod wait;
pub(crate) mod wish;

use std::time::Duration;

use smr_records::Wanted;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::service::ServiceError;
use smr_wire::Timestamp;

use crate::inventory::{Detail, Inventory};
use news::{News, Progress, Repair};
pub(crate) use orders::are_orders_due;
use round::{Halt, Memory, Round};
use startup::{Shortfalls, Startup};
use step::{Action, Outcome, Step};
use wait::Wait;

/// How often `up` repeats a failed delivery of a program, before it continues without that machine.
const REDELIVERIES_MAX: u32 = 2;

/// What a planner works towards.
pub(crate) enum Goal {
    /// The service runs with the described program, clients and settings.
    Up(Box<Startup>),
    /// The earlier attempt of a restore or rescue is gone, or can continue.
    Recover(recovery::Attempt),
    /// The change in the record is complete. This is the record when the command began.
    Change(Box<Record>),
    /// The replicas accept the administrator's next key.
    Rekey,
    /// The log has the API keys, the revoked users and the gateways of the record.
    Policy,
    /// The service stays as it is wanted. This goal is never reached.
    Supervise,
    /// The same, with the steps that need no key of the administrator.
    Zone,
}

pub(crate) struct Planner {
    pub(crate) goal: Goal,
    memory: Memory,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Now {
    /// For times that the record stores.
    pub(crate) clock: Timestamp,
    /// Monotonic, for timeouts.
    pub(crate) elapsed: Duration,
}

#[derive(Debug)]
pub(crate) struct Plan {
    /// The record to store before any step, if it has changed.
    pub(crate) record: Option<Record>,
    /// To report once the record is stored.
    pub(crate) news: Vec<News>,
    /// In this order. If a step of one replica fails, its later steps are skipped.
    pub(crate) steps: Vec<Step>,
    /// After the steps, the goal is reached, has to be waited for, or is out of reach.
    pub(crate) outlook: Result<Option<Wait>, DeployError>,
}

/// How a plan continues after a step has failed.
pub(crate) enum Recovery {
    Continue(Option<News>),
    /// The remaining steps are void.
    Replan,
}

impl Planner {
    pub(crate) fn new(goal: Goal) -> Planner {
        Planner { goal, memory: Memory::default() }
    }

    /// The parts of a description that `up` has not brought into force.
    pub(crate) fn into_shortfalls(self) -> Shortfalls {
        if let Goal::Up(startup) = self.goal { startup.shortfalls } else { Shortfalls::default() }
    }

    /// The facts that the next plan needs.
    pub(crate) fn detail(&self) -> Detail {
        match &self.goal {
            Goal::Up(startup) => startup.detail(),
            Goal::Recover(_) => Detail::Stores,
            _ => Detail::All,
        }
    }

    /// The plan of a supervisor may be dropped: the next one then has the same steps.
    pub(crate) fn plan(&mut self, wanted: &Wanted, inventory: &Inventory, now: Now) -> Plan {
        if let Some(behind) = &inventory.behind {
            let outlook = Err(ServiceError::from(behind.clone()).into());
            return Plan { record: None, news: Vec::new(), steps: Vec::new(), outlook };
        }
        let mut round = Round::new(wanted, inventory, now, &mut self.memory, &self.goal);
        let outlook = round.follow_handover().and_then(|()| match &mut self.goal {
            Goal::Up(startup) => round.start_up(startup),
            Goal::Change(before) => round.change(before),
            Goal::Recover(attempt) => round.settle_attempt(attempt),
            Goal::Rekey => round.rekey(),
            Goal::Policy => round.await_policy(),
            Goal::Supervise | Goal::Zone => round.supervise(),
        });
        // The user has yet to confirm a rescue.
        if !matches!(self.goal, Goal::Recover(_)) {
            round.add_deposits();
        }
        round.into_plan(match outlook {
            Ok(()) => Ok(None),
            Err(Halt::Wait(wait)) => Ok(Some(wait)),
            Err(Halt::Fail(error)) => Err(error),
        })
    }

    /// Takes the result of a step, and returns what to report. `record` is the record after the step.
    pub(crate) fn succeeded(&mut self, step: &Step, outcome: Outcome, record: &Record) -> Vec<News> {
        if let Step::Replica(replica, Action::Start) = step {
            self.memory.restarts.attempted(*replica);
        }
        self.memory.restarts.performed(step);
        if let (Step::Replica(replica, Action::Stop), Some(rolled)) = (step, &mut self.memory.rolled) {
            rolled.insert(*replica);
            return Vec::new();
        }
        if let Outcome::DiskGivenUp(disk) = &outcome {
            return vec![News::Failed(disk.given_up())];
        }
        let repairs = match (&mut self.goal, step) {
            (Goal::Up(startup), _) => return startup.succeeded(step, outcome, record),
            (_, &Step::Replica(replica, Action::Start)) => vec![Repair::Restart { replica }],
            (_, &Step::Replica(replica, Action::Stop)) if record.change.is_none() => {
                vec![Repair::Renew { replica }]
            }
            (_, Step::Configure(replicas)) => {
                let configured = replicas - &record.uninformed();
                configured.into_iter().map(|replica| Repair::Configure { replica }).collect()
            }
            (_, Step::Reconfigure { .. }) => vec![Repair::Regroup],
            (_, Step::EraseAbandoned(away)) if away.is_inherited() => {
                vec![Repair::StopInherited { replica: away.replica }]
            }
            (_, Step::EraseAbandoned(away)) => vec![Repair::EraseAbandoned { replica: away.replica }],
            _ => Vec::new(),
        };
        repairs.into_iter().map(News::Repaired).collect()
    }

    /// Takes the error of a step.
    ///
    /// # Errors
    /// The goal is out of reach.
    pub(crate) fn failed(&mut self, step: &Step, error: DeployError) -> Result<Recovery, DeployError> {
        if let Step::Replica(replica, Action::Wake | Action::Start) = step {
            self.memory.restarts.attempted(*replica);
        }
        self.memory.restarts.performed(step);
        let news = match (&mut self.goal, step) {
            (_, Step::Deposit { .. }) => return Err(error),
            // The diagnosis names the replica for as long as it stays.
            (_, Step::EraseAbandoned(_)) => None,
            (_, Step::EraseUnrecorded(replica, Some(place))) => {
                let (replica, place, why) = (*replica, place.name.clone(), error.to_string());
                Some(Progress::MayBeLeft { replica, place, why }.into())
            }
            // A replica without the file would vote against the release, so its order waits.
            (Goal::Up(_), Step::Replica(_, Action::Deliver))
                if self.memory.failed_deliveries < REDELIVERIES_MAX =>
            {
                self.memory.failed_deliveries += 1;
                return Ok(Recovery::Replan);
            }
            (Goal::Supervise | Goal::Zone, _) => Some(News::Failed(error.to_string())),
            // A later round, or the next command, repeats these.
            (_, Step::Replica(_, Action::Readmit(_)))
            | (Goal::Up(_), Step::ReplaceKey | Step::Partner(..)) => None,
            (Goal::Change(_), step) if self.memory.repairs.contains(step) => None,
            (_, Step::Replica(replica, Action::Wake | Action::Deliver)) => {
                Some(Progress::NotStarted { replica: replica.index(), why: error.to_string() }.into())
            }
            (Goal::Up(startup), _) => return startup.failed(step, error),
            (Goal::Recover(_) | Goal::Change(_) | Goal::Rekey | Goal::Policy, _) => return Err(error),
        };
        Ok(Recovery::Continue(news))
    }
}

impl Goal {
    pub(crate) fn supervises(&self) -> bool {
        matches!(self, Goal::Supervise | Goal::Zone)
    }

    /// Whether the command holds the lock of the service from its first round to its last. Other planners
    /// take it for one round, so that a wish can be changed while they wait.
    pub(crate) fn holds_lock(&self) -> bool {
        matches!(self, Goal::Up(_) | Goal::Recover(_) | Goal::Rekey)
    }
}
