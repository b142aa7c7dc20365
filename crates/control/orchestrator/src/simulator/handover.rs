//! Planned replacements in the model, and one other failure at each of their steps.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Waker};

use smr_machines::machine::{Location, Seen};
use smr_machines::process::no_process;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record::handover::Handover;
use smr_replica::{Inherited, Order, Pairing};
use smr_wire::{ReplicaId, Slot};

use super::executor::{Model, UNREACHABLE, out_of_reach};
use super::world::{Machine, Proposal, World};
use super::{CALM_TURNS_MAX, FIRST_SEED_WITH_PLACES, reconcile};
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::inventory::{Detail, Partner};
use crate::planner::Goal;
use crate::planner::step::PartnerAction;
use crate::planner::wish::Wish;

impl World {
    pub(super) fn with_number(&self, index: usize) -> impl Iterator<Item = &Machine> {
        let partner = self.partner.iter().filter(move |(number, _)| *number == index);
        self.machines.get(index).into_iter().chain(partner.map(|(_, machine)| machine))
    }

    /// Lists the machine that the record lists.
    pub(super) fn align(&mut self) {
        let Some((index, partner)) = &self.partner else { return };
        if self.record.identity(ReplicaId::at(*index)) == Some(partner.public.identity) {
            self.swap();
        }
    }

    fn swap(&mut self) {
        let (index, partner) = self.partner.as_mut().expect("there is one");
        std::mem::swap(&mut self.machines[*index], partner);
    }

    /// Runs `work` with the partner of `record` in the list. `None` if there is no such machine.
    fn at_partner<T>(&mut self, record: &Record, work: impl FnOnce(&mut World) -> T) -> Option<T> {
        let (handover, (index, machine)) = record.handover.as_ref().zip(self.partner.as_ref())?;
        let is_it = handover.partner.public.as_ref().is_none_or(|it| it.identity == machine.public.identity);
        (is_it && *index == handover.replica.index() && *index < self.machines.len()).then(|| {
            self.swap();
            let result = work(self);
            self.swap();
            result
        })
    }

    pub(super) fn look_at_partner(&mut self, record: &Record, detail: Detail) -> Option<Partner> {
        let Handover { replica, ref partner, .. } = *record.handover.as_ref()?;
        let seen = self.at_partner(record, |world| world.look(replica, &record.swapped(), detail));
        let (health, machine) = seen.unwrap_or_else(|| {
            // A place reports that an erased replica has ended. No place is asked about an unfinished start.
            let erased = Seen { location: Location::Ended, has_genesis: false, ..Seen::out_of_reach() };
            let (state, machine) = match partner.public {
                Some(_) => (ReplicaState::Ended { last: None }, erased),
                None => (ReplicaState::Down { reason: String::new(), is_away: true }, Seen::out_of_reach()),
            };
            (ReplicaHealth::new(replica, state), machine)
        });
        Some(Partner { health, machine })
    }

    pub(super) fn act_on_partner(
        &mut self,
        replica: ReplicaId,
        action: &PartnerAction,
        record: &mut Record,
        is_informed: bool,
    ) -> Result<(), DeployError> {
        let index = replica.index();
        match action {
            PartnerAction::Create(_) | PartnerAction::Start if self.broken_places.contains(&replica) => {
                return Err(out_of_reach());
            }
            PartnerAction::Create(successor) => {
                assert_eq!(record.handover, None);
                self.erase_partner();
                record.begin_handover(replica, no_process(), *successor);
                if !self.is_calm && self.random.below(8) == 0 {
                    record.change.iter_mut().for_each(|it| it.crowded.extend([(replica, String::new())]));
                    return Ok(());
                }
                assert!(!is_informed || self.can_all_meet(replica, &record.swapped()), "{UNREACHABLE}");
                self.partner = Some((index, self.machines[index].clone()));
                record.partner_started(self.create(replica));
                self.listen(replica, &record.swapped().blueprint);
                self.swap();
            }
            PartnerAction::Start => {
                let start = |world: &mut World| {
                    let machine = &world.machines[index];
                    (!machine.runs && !machine.is_cut_off).then(|| world.start(replica))
                };
                let handle = self.at_partner(record, start).flatten().ok_or_else(out_of_reach)?;
                record.partner_started(handle);
            }
            PartnerAction::Pair(pairing, _) => {
                let (_, successor) = self.partner.as_mut().ok_or_else(out_of_reach)?;
                successor.has_genesis |= !successor.is_cut_off;
                for machine in [successor, &mut self.machines[index]].into_iter().filter(|it| it.answers()) {
                    machine.pairing = Some((**pairing).clone());
                }
            }
            PartnerAction::Erase => {
                self.erase_partner();
                record.handover = None;
            }
        }
        Ok(())
    }

    fn erase_partner(&mut self) {
        let Some((index, Machine { public, .. })) = self.partner.take() else { return };
        assert!(!self.log.voters.keys.contains(&public.identity), "a member is erased as surplus");
        let adds = |proposal: &Proposal| {
            matches!(proposal, Proposal::Order(Order::Reconfigure(order))
                if order.configuration == self.log.configuration && order.names(ReplicaId::at(index), &public.identity))
        };
        assert!(!self.proposals.iter().any(adds), "a successor is erased that the log may still add");
    }

    /// A successor copies from its leaver after a while, unless that one lies.
    pub(super) fn tick_handover(&mut self) {
        let Some((index, successor)) = &mut self.partner else { return };
        let Some(leaver) = self.machines.get(*index) else { return };
        let are_linked =
            [leaver, successor].iter().all(|it| it.runs && it.has_peers() && it.pairing.is_some());
        let withholds = self.lie.is_some() && self.liars.contains(&ReplicaId::at(*index));
        successor.has_inherited |= are_linked && !withholds && self.random.below(4) == 0;
    }

    /// The members that run with the state and a share. A quorum of them has each acknowledged write, and can
    /// deal the service key.
    fn good_copies(&self) -> usize {
        let is_good = |machine: &&Machine| {
            self.log.voters.keys.contains(&machine.public.identity)
                && machine.answers()
                && (machine.known.is_some() || machine.has_inherited)
        };
        (0..self.machines.len()).flat_map(|index| self.with_number(index)).filter(is_good).count()
    }
}

impl Machine {
    /// Its report on a planned replacement.
    pub(super) fn handover(&self) -> (Option<Pairing>, Inherited) {
        let all = Inherited { has_share: true, slot: Slot(u64::MAX), ..Inherited::default() };
        (self.pairing.clone(), if self.has_inherited { all } else { Inherited::default() })
    }
}

/// Replaces replica 0, while replica 1 fails in this turn. Returns whether that turn came.
fn replace_with_failure(seed: u64, fails_in: u32, fail: fn(&mut Machine)) -> bool {
    let mut world = World::new(seed, std::env::var_os("SEED").is_some());
    let (first, faults) = (world.log.voters.keys[0], usize::from(world.log.voters.faults));
    let wish = world.record.blueprint.spread.first().cloned().map(Wish::Drain);
    wish.unwrap_or(Wish::Replicas([ReplicaId(0)].into())).note(&mut world.record).unwrap();
    world.calm_down();
    let world = Rc::new(RefCell::new(world));
    let mut supervisor = Box::pin(reconcile(Model::new(&world, 0), Goal::Supervise));
    for turn in 0..CALM_TURNS_MAX {
        let _ = supervisor.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        let mut world = world.borrow_mut();
        if turn == fails_in {
            fail(&mut world.machines[1]);
            world.faults += 1;
        }
        // The model's replicas are slow by chance. None is overdue here, but a lost one is replaced soon.
        let now_ms = world.now_ms + if world.machines[1].has_directory { 1000 } else { 300_000 };
        world.tick();
        world.now_ms = now_ms;
        let needed = world.needed() + faults - usize::from(turn >= fails_in);
        assert!(world.good_copies() >= needed, "seed {seed}, failure in turn {fails_in}: a copy is given up");
        if world.shortfall().is_none() {
            assert!(!world.log.voters.keys.contains(&first));
            return turn >= fails_in;
        }
    }
    panic!("seed {seed}, failure in turn {fails_in}: {:?}", world.borrow().shortfall());
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_planned_replacement_survives_the_failure_of_another_machine_at_every_step() {
    let failures: [fn(&mut Machine); 2] =
        [|it| it.runs = false, |it| (it.runs, it.has_directory, it.has_genesis) = (false, false, false)];
    for protocol in ["paxos", "pbft", "minbft"] {
        let has_it = |seed: &u64| {
            let blueprint = World::new(*seed, false).record.blueprint;
            blueprint.protocol == protocol && blueprint.faults == 1
        };
        // On one machine, and in a drain.
        for seed in [0, FIRST_SEED_WITH_PLACES].map(|first| (first..).step_by(2).find(has_it).unwrap()) {
            for fail in failures {
                let steps = (0..).take_while(|turn| replace_with_failure(seed, *turn, fail)).count();
                assert!(steps > 5, "{steps}");
            }
        }
    }
}
