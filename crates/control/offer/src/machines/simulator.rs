//! An offer in a simulator: the real ledger, detector, decision to move and placement, with a model of the
//! machines and of two servers. The simulator of `orchestrator` has the steps within one change of members.

mod world;

use smr_offer_state::commands::are_moves_held;
use smr_offer_state::{Health, State};
use world::{GRACE_S, MACHINES, Reach, World};

const SEEDS: u64 = 12;

const RECOVERY_S: u64 = 180;

/// Each world has the ledger, six services that run, and one that is stopped.
fn for_seeds(seeds: u64, scenario: fn(&mut World)) {
    let chosen = std::env::var("SEED").ok().map(|seed| seed.parse().expect("SEED is a number"));
    for seed in chosen.map_or(0..seeds, |seed| seed..seed + 1) {
        println!("SEED={seed} cargo test --workspace --lib machines::simulator");
        let mut world = World::new(seed);
        for state in [State::Running; 6].into_iter().chain([State::Stopped]) {
            world.create(state, 1);
        }
        scenario(&mut world);
    }
}

fn one_machine_dies(world: &mut World) {
    let victim = world.dice.below(MACHINES);
    world.switch(victim);
    world.run(10);
    world.create(State::Running, 1);
    world.run(GRACE_S);
    let lost_after = world.dice.below(20) as u64;
    world.run(lost_after);
    world.servers[0].reach = Reach::Nothing;
    world.run(RECOVERY_S - lost_after - 10);
    assert_eq!((world.degraded(), world.places()[victim].taken.replicas), (0, 0));
    assert_ne!(world.leftovers(), 0);
    world.switch(victim);
    world.run(10);
    assert_eq!((world.leftovers(), world.places()[victim].place.condition.health), (0, Health::Healthy));
}

fn the_leader_is_cut_off(world: &mut World) {
    let reach = *world.dice.pick(&[Reach::Nothing, Reach::Ledger, Reach::Replicas]).unwrap();
    world.servers[0].reach = reach;
    world.run(3 * GRACE_S);
    assert_eq!(are_moves_held(&world.places()), reach != Reach::Nothing);
    world.servers[0].reach = Reach::All;
    world.run(GRACE_S);
    assert_eq!((world.moves, world.degraded(), are_moves_held(&world.places())), (0, 0, false));
}

fn anything_fails(world: &mut World) {
    for _ in 0..25 {
        let [machine, server, seconds] = [MACHINES, 2, 90].map(|end| world.dice.below(end));
        match world.dice.below(10) {
            0..4 => world.switch(machine),
            4 => {
                world.servers[server].reach =
                    *world.dice.pick(&[Reach::Nothing, Reach::Ledger, Reach::Replicas]).unwrap();
            }
            5 => world.erase_one(),
            _ => world.repair(),
        }
        world.run(seconds as u64);
    }
    world.repair();
    world.run(RECOVERY_S);
    assert_eq!((world.degraded(), world.leftovers()), (0, 0));
}

#[test]
fn all_services_leave_a_dead_machine_in_time_and_it_is_cleaned_when_it_returns() {
    for_seeds(SEEDS, one_machine_dies);
}

#[test]
fn a_leader_that_is_cut_off_moves_and_removes_nothing() {
    for_seeds(SEEDS, the_leader_is_cut_off);
}

#[test]
fn after_any_faults_the_machines_have_all_members_and_no_leftover() {
    for_seeds(SEEDS, anything_fails);
}

#[test]
fn a_service_without_tolerance_stays_on_its_dead_machine() {
    let mut world = World::new(0);
    let victim = world.create(State::Running, 0)[0];
    world.switch(victim);
    world.run(GRACE_S + RECOVERY_S);
    let dead = world.places().remove(victim);
    assert_eq!((dead.place.condition.health, dead.taken.replicas), (Health::Dead, 1));
}

#[test]
#[ignore = "takes a minute; .ci/full runs it"]
fn extended_further_seeds_of_an_offer_and_its_machines() {
    [one_machine_dies, the_leader_is_cut_off, anything_fails].into_iter().for_each(|it| for_seeds(100, it));
}
