//! Performs the steps of a planner on the model, and checks its rules on the way.

use std::cell::{Cell, RefCell, RefMut};
use std::fmt::Display;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use smr_crypto::IdentityKey;
use smr_machines::ProviderError;
use smr_machines::machine::{Location, Seen, Store};
use smr_machines::rehearsal::Rehearsal;
use smr_node::operator;
use smr_node::serve::PublicFile;
use smr_records::Wanted;
use smr_records::blueprint::{counts_on_cores, finished_needed, is_away};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record_store::{Lock, RecordStore};
use smr_records::service::ServiceError;
use smr_replica::{Incarnations, Order};
use smr_wire::{ReplicaId, Slot, Timestamp};

use super::faults::{HARMFUL_PROGRAM, HARMFUL_SETTING};
use super::world::{Machine, Proposal, World};
use crate::inventory::collection::exit_report;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::inventory::{Detail, Inventory};
use crate::planner::Now;
use crate::planner::method::Fitness;
use crate::planner::step::{Action, Outcome, Step};
use crate::reconciler::Executor;

pub(super) const UNREACHABLE: &str = "a replica at a place cannot reach one on the loopback address";

/// The world as one planner sees it.
#[derive(Clone)]
pub(super) struct Model {
    world: Rc<RefCell<World>>,
    home: usize,
    /// Whether the last step was a deposit that guards the next one.
    is_guarded: bool,
    /// Names the planner in a trace.
    began_ms: u64,
    /// The number of faults when it last observed.
    faults: Cell<u32>,
}

impl Model {
    pub(super) fn new(world: &Rc<RefCell<World>>, home: usize) -> Model {
        let began_ms = world.borrow().now_ms;
        Model { world: world.clone(), home, is_guarded: false, began_ms, faults: Cell::new(0) }
    }

    /// The world with the files of this planner's machine.
    pub(super) fn world(&self) -> RefMut<'_, World> {
        let mut world = self.world.borrow_mut();
        world.enter(self.home);
        world
    }

    fn is_killed_before(&self, step: impl Display) -> bool {
        self.world().kills.as_mut().is_some_and(|kills| kills.reach(step.to_string()))
    }

    /// The process may be killed here.
    pub(super) async fn before(&self, step: impl Display) {
        self.is_killed_before(step);
        yield_turn().await;
    }

    pub(super) fn trace(&self, text: impl FnOnce() -> String) {
        let world = self.world();
        if world.is_traced {
            eprintln!(
                "planner {:03} at {}, configuration {}: {}",
                self.began_ms % 1000,
                self.home,
                world.log.configuration,
                text()
            );
        }
    }
}

/// Lets other planners and faults have their turn.
async fn yield_turn() {
    let mut has_yielded = false;
    poll_fn(|_| if std::mem::replace(&mut has_yielded, true) { Poll::Ready(()) } else { Poll::Pending })
        .await;
}

impl RecordStore for Model {
    fn record(&self) -> Result<Option<Record>, ServiceError> {
        let world = self.world();
        Ok((!world.recovery.is_vacant).then(|| world.record.clone()))
    }

    fn keep(&self, record: &Record) -> Result<(), ServiceError> {
        let mut world = self.world();
        assert_eq!(Arc::strong_count(&world.lock), 2, "the record is written without the lock");
        assert!(
            record.suspected.keys().all(|replica| world.liars.contains(replica)),
            "a correct replica is suspected"
        );
        assert!(record.blueprint.faults > 0, "the record has a group that only a liar reports");
        world.record = record.clone();
        Ok(())
    }

    fn lock(&self) -> Result<Lock, ServiceError> {
        let world = self.world();
        match Arc::strong_count(&world.lock) {
            1 => Ok(Box::new(world.lock.clone())),
            _ => Err(ServiceError::Busy { name: world.record.blueprint.name.clone(), holder: None }),
        }
    }
}

impl Executor for Model {
    fn now(&self) -> Now {
        let now_ms = self.world().now_ms;
        Now { clock: Timestamp(now_ms), elapsed: Duration::from_millis(now_ms - self.began_ms) }
    }

    async fn pause(&self, _: Duration) {
        yield_turn().await;
    }

    fn wanted(&self, record: Record) -> Result<Wanted, DeployError> {
        let world = self.world();
        Ok(Wanted {
            record,
            genesis: Some(world.genesis.clone()),
            runs: Some(world.runs.clone()),
            last_order: world.last_order.clone(),
            signer: Some(IdentityKey::from_seed(&[1; 32])),
            next_signer: None,
        })
    }

    async fn observe(&self, record: &Record, detail: Detail) -> Result<Inventory, DeployError> {
        let (mut world, mut inventory) =
            (self.world(), Inventory { watch: Watch::Kept, ..Inventory::default() });
        self.faults.set(world.faults);
        for replica in record.replica_ids() {
            let (health, seen) = world.look(replica, record, detail);
            if !seen.location.runs() && detail != Detail::Reports {
                let machine = &world.machines[replica.index()];
                let (is_copy, finished) =
                    (machine.has_directory.then_some(false), machine.has_finished.then_some(Slot(0)));
                inventory.stores.insert(replica, Store { is_copy, finished, bytes: 0 });
            }
            inventory.replicas.push(health);
            inventory.machines.push(seen);
        }
        if record.descriptor.is_none() && inventory.replicas.iter().all(ReplicaHealth::serves) {
            inventory.statements = record.replica_ids().map(|replica| world.statement(replica)).collect();
        }
        inventory.partner = world.look_at_partner(record, detail);
        inventory.deposits = world.deposits(record);
        inventory.behind = inventory.find_behind(record, world.last_order.as_deref());
        assert!(
            inventory.behind.is_none() || self.home != world.newest(),
            "a current record counts as behind"
        );
        Ok(inventory)
    }

    async fn perform(&mut self, step: &Step, record: &mut Record) -> Result<Outcome, DeployError> {
        let is_guarded =
            std::mem::replace(&mut self.is_guarded, matches!(step, Step::Deposit { needed: 1.., .. }));
        if self.is_killed_before(step) || !is_guarded {
            yield_turn().await;
        }
        if let Step::Replica(replica, Action::Install) = step {
            self.world().clear_place(*replica);
            self.before(format!("the second half of: {step}")).await;
        }
        let is_informed = self.faults.get() == self.world().faults;
        let outcome = self.world().perform(step, record, is_informed);
        self.trace(|| format!("{step}{}", if outcome.is_err() { ", which fails" } else { "" }));
        self.keep(record)?;
        outcome
    }
}

pub(super) fn out_of_reach() -> DeployError {
    ProviderError::NotHere.into()
}

impl World {
    pub(super) fn look(&self, replica: ReplicaId, record: &Record, detail: Detail) -> (ReplicaHealth, Seen) {
        let Some(machine) = self.machines.get(replica.index()).filter(|_| self.is_known(replica, record))
        else {
            let state = ReplicaState::Down { reason: String::new(), is_away: true };
            return (ReplicaHealth::new(replica, state), Seen::out_of_reach());
        };
        let key = machine.public.incarnation;
        let file = PublicFile {
            replica: machine.public.clone(),
            incarnations: Some(Incarnations { core: key, store: key }),
            pid: machine.pid,
            metrics: None,
            begins: smr_replica::FORMAT,
        };
        let seen = match machine.is_cut_off {
            true => Seen::out_of_reach(),
            false => Seen {
                location: if machine.runs { Location::Here } else { Location::Ended },
                public: machine.has_directory.then_some(file),
                is_current: true,
                process: (self.has_agents && !World::is_uninstalled(replica, record))
                    .then(|| machine.process()),
                has_genesis: machine.has_genesis,
                ..Seen::out_of_reach()
            },
        };
        let state = match self.status(replica).filter(|_| detail != Detail::Stores) {
            Some(mut status) => {
                // A liar that hides its lost trusted core during a replacement makes a rescue necessary.
                let may_lie = self.liars.contains(&replica)
                    && (self.votes(replica.index()) || !counts_on_cores(&record.blueprint));
                self.lie.iter().filter(|_| may_lie).for_each(|lie| lie(&mut status));
                ReplicaState::answered(replica, status)
            }
            None if seen.location.runs() => {
                ReplicaState::Down { reason: String::new(), is_away: machine.is_cut_off }
            }
            None => ReplicaState::Ended { last: exit_report(record, replica, &seen) },
        };
        let mut health = ReplicaHealth::new(replica, state);
        if health.status().is_some() {
            (health.vitals.pairing, health.vitals.inherited) = machine.handover();
            health.vitals.web = machine.known.as_ref().map(|log| log.web.clone()).unwrap_or_default();
            health.vitals.staging = machine.known.as_ref().and_then(|log| log.staging_vitals());
        }
        (health, seen)
    }

    /// `is_informed`: no fault has occurred since the planner observed.
    fn perform(
        &mut self,
        step: &Step,
        record: &mut Record,
        is_informed: bool,
    ) -> Result<Outcome, DeployError> {
        if self.home != self.newest() {
            assert!(!step.needs_sole_administrator(), "an old record leads to a step that cannot be undone");
            // The planners of the newest machine cannot know of this step.
            self.faults += 1;
        }
        match step {
            Step::Deposit { deposit, needed } => self.deposit(deposit, *needed)?,
            Step::Replica(replica, _) if !self.is_known(*replica, record) => return Err(out_of_reach()),
            Step::Replica(replica, Action::Install) => {
                self.act(*replica, &Action::Install, record, is_informed)?;
                return Ok(Outcome::Installed("kv".into()));
            }
            Step::Replica(replica, action) => self.act(*replica, action, record, is_informed)?,
            Step::Partner(replica, action) => self.act_on_partner(*replica, action, record, is_informed)?,
            Step::Send { order, to, .. } => {
                self.check_order(order, record);
                self.receive(Proposal::Order(order.clone()), to);
            }
            Step::RestartCores { order, to, .. } => {
                if let operator::Order::Restart(certificate) = order {
                    assert!(
                        record.restart_certificates.contains(certificate),
                        "a certificate is sent before it is stored"
                    );
                    let first = self
                        .restarts
                        .entry(certificate.configuration)
                        .or_insert_with(|| certificate.cores.clone());
                    assert_eq!(*first, certificate.cores, "a configuration has two restart certificates");
                }
                self.receive(Proposal::Direct(order.clone()), to);
            }
            Step::Reconfigure { order, joining, to } => {
                for replica in joining {
                    let machine = &mut self.machines[replica.index()];
                    machine.has_genesis =
                        (!machine.is_cut_off).then_some(machine.has_directory).ok_or_else(out_of_reach)?;
                }
                self.last_order = Some(order.clone());
                self.receive(Proposal::Order(Order::Reconfigure(order.clone())), to);
            }
            Step::Configure(replicas) => {
                let is_reached = |replica: &ReplicaId| {
                    replicas.contains(replica)
                        && self.machines.get(replica.index()).is_some_and(Machine::answers)
                };
                record.unconfigured.retain(|replica| !is_reached(replica));
                record.lacks_addresses.retain(|replica| !is_reached(replica));
                return Ok(Outcome::Configured(Vec::new()));
            }
            Step::SendAddresses => {
                record
                    .lacks_addresses
                    .retain(|replica| self.machines.get(replica.index()).is_none_or(|it| it.is_cut_off));
            }
            Step::Retire(count) => {
                assert!(self.log.voters.keys.len() <= *count, "a member is retired");
                let adds = |proposal: &Proposal| self.log.next_size(proposal) > Some(*count);
                assert!(!self.proposals.iter().any(adds), "a replica is retired that the log may still add");
                self.machines.truncate(*count);
                record.truncate(*count);
            }
            Step::EraseUnrecorded(replica, _) => {
                assert!(replica.index() >= self.log.voters.keys.len(), "a member is erased as unrecorded");
                self.machines.truncate(replica.index());
                record.change.iter_mut().for_each(|change| drop(change.unrecorded.remove(replica)));
            }
            Step::Checkpoint | Step::Convert(_) => {}
            Step::CopyProgram(_) => {
                return Ok(Outcome::Copied(self.described.clone(), smr_plan::Atomicity::NotAtomic));
            }
            Step::Rehearse { .. } if self.random.below(4) == 0 => {
                return Err(DeployError::Rehearsal { why: String::new() });
            }
            Step::Rehearse { .. } => {
                return Ok(Outcome::Rehearsed {
                    rehearsal: Rehearsal::Passed,
                    took: std::time::Duration::ZERO,
                    fitness: Fitness { pause_ms: Some(0), ..Fitness::default() },
                });
            }
            Step::Finish | Step::Reverse { .. } if self.voting() < finished_needed(&record.blueprint) => {
                return Err(DeployError::Unfinished);
            }
            Step::Finish | Step::Reverse { .. } => (0..self.machines.len())
                .for_each(|index| self.machines[index].has_finished = self.votes(index)),
            Step::StopAllBut(spared) => {
                let stopped = self
                    .machines
                    .iter_mut()
                    .enumerate()
                    .filter(|(index, _)| !spared.contains(&ReplicaId::at(*index)));
                let mut stopped = stopped.map(|(_, machine)| machine).collect::<Vec<_>>();
                stopped.iter_mut().for_each(|machine| machine.runs &= machine.is_cut_off);
                stopped.iter().all(|machine| !machine.is_cut_off).then_some(()).ok_or_else(out_of_reach)?;
            }
            Step::Select(runs) => {
                let finished =
                    self.machines.iter().filter(|machine| machine.has_finished && !machine.runs).count();
                let is_safe = finished >= finished_needed(&record.blueprint)
                    || runs.program.digests().iter().all(|build| self.log.names(*build));
                assert!(
                    is_safe || runs.program == self.runs.program,
                    "another program would execute commands again"
                );
                self.check_forgotten(runs);
                self.runs = runs.clone();
            }
            Step::DeleteReplaced | Step::DeletePrograms | Step::RefuseCopy(_) => {}
            Step::Begin(genesis) => self.begin(genesis, record)?,
            Step::EraseAttempt => self.erase_attempt(),
            Step::PutBack => {
                self.put_back();
                record.clone_from(&self.record);
            }
            Step::SignSuccession => self.recovery.is_signed = record.descriptor.is_some(),
            Step::EndRecovery => {
                self.recovery.is_revocable = false;
                record.end_recovery();
            }
            Step::EraseAbandoned(_) | Step::AddKey | Step::ReplaceKey => {
                unreachable!("no command of a run leads to this")
            }
        }
        Ok(Outcome::Done)
    }

    fn act(
        &mut self,
        replica: ReplicaId,
        action: &Action,
        record: &mut Record,
        is_informed: bool,
    ) -> Result<(), DeployError> {
        let (index, is_broken) = (replica.index(), self.broken_places.contains(&replica));
        let is_cut_off = self.machines.get(index).is_some_and(|machine| machine.is_cut_off);
        match action {
            Action::CheckStart | Action::CheckCreate | Action::Install | Action::Start | Action::Create
                if is_broken =>
            {
                return Err(out_of_reach());
            }
            Action::CheckStart | Action::CheckCreate => {}
            // A replica that is erased while it is out of reach is no member any more when it returns.
            Action::Stop | Action::Erase if !is_cut_off || *action == Action::Erase => {
                // The planner has to believe that a liar works, as long as it says so.
                let works = |other: &usize| {
                    self.votes(*other)
                        || (self.liars.contains(&ReplicaId::at(*other)) && self.machines[*other].answers())
                };
                let others =
                    (0..self.log.voters.keys.len()).filter(|other| *other != index).filter(works).count();
                assert!(
                    !is_informed || others >= self.needed(),
                    "more replicas are away than the service survives"
                );
                assert!(
                    !is_informed || !is_broken,
                    "replica {replica} is taken away, though none can start there"
                );
                let machine = &mut self.machines[index];
                machine.runs = false;
                if *action == Action::Erase {
                    (machine.has_directory, machine.has_genesis, machine.is_cut_off) = (false, false, false);
                }
            }
            Action::Create => {
                let handle = self.create(replica);
                if record.service.is_none() {
                    self.make_keys(replica);
                }
                record.place(replica);
                self.listen(replica, &record.blueprint);
                assert!(!is_informed || self.can_all_meet(replica, record), "{UNREACHABLE}");
                record.created(replica, handle);
                record.unconfigured.remove(&replica);
            }
            _ if is_cut_off => return Err(out_of_reach()),
            Action::Start if !is_informed && !self.machines[index].has_directory => {
                return Err(out_of_reach());
            }
            Action::Start if !is_informed && self.has_agents && self.machines[index].runs => {}
            Action::Install => record.replicas[index].handle = self.machines[index].process(),
            Action::Deliver => self.deliver(index),
            Action::Start => {
                if self.runs.is_changing() {
                    self.deliver(index);
                }
                record.replicas[index].restarted(self.start(replica), None);
                self.listen(replica, &record.blueprint);
                record.unconfigured.remove(&replica);
            }
            Action::Readmit(certificate) => {
                assert!(
                    !is_informed || certificate.incarnation == self.machines[index].public.incarnation,
                    "an unknown incarnation"
                );
                self.receive(Proposal::Readmission(*certificate), &[replica].into());
            }
            Action::ReportExit => {
                return Err(DeployError::ReplicaEnded { replica: index, why: String::new() });
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether a new replica and the members reach each other.
    pub(super) fn can_all_meet(&self, new: ReplicaId, placed: &Record) -> bool {
        let mut members = (0..self.machines.len()).filter(|other| self.votes(*other));
        let has_remote =
            (0..self.machines.len()).any(|other| is_away(&placed.blueprint, ReplicaId::at(other)));
        let is_new_closed = placed.blueprint.place_of(new.index()).is_none_or(|it| it.address.is_loopback());
        !(has_remote && (is_new_closed || members.any(|other| self.is_closed(other))))
    }

    /// The administrator signs nothing that only a liar has reported.
    fn check_order(&self, order: &Order, record: &Record) {
        match order {
            Order::Settings(order) => {
                assert!(
                    !order.agreed.settings.contains_key(HARMFUL_SETTING),
                    "the settings of a liar are signed"
                );
                assert!(order.agreed.order <= self.log.agreed.order + 1, "a liar has chosen the number");
            }
            Order::Rights(order) => {
                assert_eq!(order.rights.clients, record.rights());
                assert!(order.rights.order <= self.log.rights.order + 1, "a liar has chosen the number");
            }
            Order::Policy(order) => assert_eq!(order.policy, record.policy()),
            Order::Release(order) => {
                assert!(!order.builds.contains(&HARMFUL_PROGRAM), "the program of a liar is signed");
                assert!(order.number <= self.log.programs.next_number(), "a liar has chosen the number");
            }
            _ => {}
        }
    }
}
