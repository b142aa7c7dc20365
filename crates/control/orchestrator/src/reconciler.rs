//! The one loop of the control plane. Supervisors run it, and so do the commands that start or change a
//! service. Each has its own [`Goal`](crate::planner::Goal).
//!
//! ```text
//!   lock --> read the record --> observe --> plan --> store the record --> perform the steps --> pause
//! ```
//!
//! A supervisor first plans without the lock, and takes it only if there is work. It then observes again, so
//! no step follows from facts that another planner has changed meanwhile.

pub(crate) mod abandoned;
pub(crate) mod administrator;
pub(crate) mod asking;
mod budgets;
mod candidate;
mod configuration;
mod conversion;
pub(crate) mod delivery;
pub(crate) mod deposit;
pub(crate) mod described;
mod differing;
pub(crate) mod dump;
pub mod finish;
pub(crate) mod fuzzing;
mod handover;
pub mod numbered;
mod ports;
pub(crate) mod recovery;
pub(crate) mod rehearsal;
pub(crate) mod release_list;
mod reversal;
pub(crate) mod source;
mod staging;
pub(crate) mod start;
pub mod timers;

use std::collections::BTreeSet;
use std::time::Duration;

use smr_records::Wanted;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceError;

use crate::inventory::{Detail, Inventory};
use crate::planner::news::{News, Progress};
use crate::planner::step::{Action, Outcome, Step};
use crate::planner::wait::Wait;
use crate::planner::{Goal, Now, Plan, Planner, Recovery};

/// How long a command waits for the lock.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// Observes and changes the machines and replicas of one service.
pub(crate) trait Executor {
    fn now(&self) -> Now;

    async fn pause(&self, time: Duration);

    /// The record, with all other stored facts.
    fn wanted(&self, record: Record) -> Result<Wanted, DeployError>;

    async fn observe(&self, record: &Record, detail: Detail) -> Result<Inventory, DeployError>;

    /// Checks that no replica of a service runs whose record is gone. `last` is its last one.
    async fn check_erased(&self, _last: &Record) -> Result<(), DeployError> {
        Ok(())
    }

    /// Makes one attempt at a step. If that changes the record, it is stored.
    async fn perform(&mut self, step: &Step, record: &mut Record) -> Result<Outcome, DeployError>;
}

/// Follows the work of the loop.
pub(crate) trait Observer {
    fn report(&mut self, news: News);

    /// Whether a supervisor is still responsible for the service.
    fn continues(&mut self, _record: &Record) -> bool {
        true
    }

    /// Takes the facts with which a supervisor begins a round.
    fn observed(&mut self, _record: &Record, _inventory: &Inventory) {}

    fn round_ended(&mut self) {}

    /// The least pause before the next round.
    fn rest(&self) -> Duration {
        Duration::ZERO
    }
}

impl<F: FnMut(Progress)> Observer for F {
    fn report(&mut self, news: News) {
        if let News::Progress(progress) = news {
            self(progress);
        }
    }
}

pub(crate) struct Reconciler<'a, E> {
    planner: &'a mut Planner,
    store: &'a dyn RecordStore,
    executor: &'a mut E,
    observer: &'a mut dyn Observer,
    last: Option<Record>,
}

impl<'a, E: Executor> Reconciler<'a, E> {
    pub(crate) fn new(
        planner: &'a mut Planner,
        store: &'a dyn RecordStore,
        executor: &'a mut E,
        observer: &'a mut dyn Observer,
    ) -> Self {
        Reconciler { planner, store, executor, observer, last: None }
    }

    /// Runs until the goal is reached. A supervisor reports errors and continues, because replicas may exit
    /// with its process. It runs until the service is stopped, or is no longer its own.
    pub(crate) async fn run(mut self) -> Result<(), DeployError> {
        let (supervises, mut unblocked) = (self.planner.goal.supervises(), self.executor.now().elapsed);
        loop {
            let (round, now) = (self.round().await, self.executor.now().elapsed);
            let is_busy = matches!(round, Err(DeployError::Service(ServiceError::Busy { .. })));
            unblocked = if is_busy { unblocked } else { now };
            let wait = match round {
                Ok(None) => return Ok(()),
                Ok(wait) => wait,
                Err(_) if is_busy && (supervises || now < unblocked + LOCK_TIMEOUT) => None,
                // The health of the service says so.
                Err(DeployError::Service(ServiceError::Behind(_))) if supervises => None,
                Err(error) if supervises => {
                    self.observer.report(News::Failed(error.to_string()));
                    None
                }
                Err(error) => return Err(error),
            };
            self.observer.round_ended();
            let pause_ms = match self.planner.goal {
                // Clients may wait for the next steps.
                Goal::Up(_) if wait == Some(Wait::Performed) => continue,
                Goal::Up(_) if wait == Some(Wait::Staged) => 200,
                Goal::Up(_) | Goal::Recover(_) => 20,
                Goal::Change(_) | Goal::Rekey | Goal::Policy => 100,
                Goal::Supervise | Goal::Zone => 1000,
            };
            self.executor.pause(Duration::from_millis(pause_ms).max(self.observer.rest())).await;
        }
    }

    /// Returns what the next round waits for. `None` ends the loop.
    async fn round(&mut self) -> Result<Option<Wait>, DeployError> {
        if self.planner.goal.supervises() {
            let Some(record) = self.record().await? else { return Ok(None) };
            let inventory = self.executor.observe(&record, Detail::Reports).await?;
            self.observer.observed(&record, &inventory);
            let plan = self.planner.plan(&self.executor.wanted(record)?, &inventory, self.executor.now());
            if plan.record.is_none() && plan.steps.is_empty() {
                plan.news.into_iter().for_each(|news| self.observer.report(news));
                return plan.outlook;
            }
        }
        let _lock = (!self.planner.goal.holds_lock()).then(|| self.store.lock()).transpose()?;
        let Some(record) = self.record().await? else { return Ok(None) };
        let inventory = self.executor.observe(&record, self.planner.detail()).await?;
        let wanted = self.executor.wanted(record)?;
        let plan = self.planner.plan(&wanted, &inventory, self.executor.now());
        self.carry_out(plan, wanted.record).await
    }

    async fn carry_out(&mut self, mut plan: Plan, record: Record) -> Result<Option<Wait>, DeployError> {
        if let Err(error) = plan.record.iter().try_for_each(|record| self.store.keep(record)) {
            // Agents restart the replicas of a zone without its record.
            if !matches!(self.planner.goal, Goal::Zone) {
                return Err(error.into());
            }
            plan.steps.retain(|step| matches!(step, Step::Replica(_, Action::Start)));
            plan.news = vec![News::Failed(error.to_string())];
        }
        let record = self.last.insert(plan.record.unwrap_or(record));
        plan.news.into_iter().for_each(|news| self.observer.report(news));
        let mut failed = BTreeSet::new();
        for step in &plan.steps {
            if step.replica().is_some_and(|replica| failed.contains(&replica)) {
                continue;
            }
            let news = match self.executor.perform(step, record).await {
                Ok(outcome) => self.planner.succeeded(step, outcome, record),
                Err(error) => {
                    failed.extend(step.replica());
                    match self.planner.failed(step, error)? {
                        Recovery::Continue(news) => news.into_iter().collect(),
                        Recovery::Replan => return Ok(Some(Wait::Performed)),
                    }
                }
            };
            news.into_iter().for_each(|news| self.observer.report(news));
        }
        plan.outlook
    }

    /// The record. `None` if a supervisor has no service left.
    async fn record(&mut self) -> Result<Option<Record>, DeployError> {
        let goal = &self.planner.goal;
        let Some(record) = self.store.record()? else {
            return match &self.last {
                _ if !goal.supervises() => Err(DeployError::Erased),
                Some(last) => self.executor.check_erased(last).await.map(|()| None),
                None => Ok(None),
            };
        };
        match goal {
            Goal::Supervise | Goal::Zone if record.stopped || !self.observer.continues(&record) => Ok(None),
            Goal::Change(_) if record.stopped => Err(DeployError::Stopped { name: record.blueprint.name }),
            _ => Ok(Some(self.last.insert(record).clone())),
        }
    }
}
