//! Searches all orders of events of small cases, and random ones of larger cases: each case has one outcome.

#![expect(clippy::disallowed_types, reason = "a set of visited states is not iterated")]

use std::collections::HashSet;

use smr_wire_fuzz::Dice;

use super::world::{Act, Case, Event, Item, Outcome, World};
use super::*;
use crate::config::Blocked;
use crate::preset::{blocks, kendo, mat, rounds, sat};

/// All outcomes of a case, over all orders of events. `None` if the case has more than `states` states.
fn outcomes(case: &Case, states: usize) -> Option<HashSet<Outcome>> {
    let mut seen = HashSet::new();
    let mut found = HashSet::new();
    let mut open = vec![World::new(case)];
    while let Some(world) = open.pop() {
        let events = world.events(case);
        if events.is_empty() {
            found.insert(world.outcome());
        }
        for event in events {
            let mut next = world.clone();
            next.happen(case, event);
            if seen.insert(next.clone()) {
                open.push(next);
            }
        }
        if seen.len() > states {
            return None;
        }
    }
    Some(found)
}

/// The outcome of a random order of events.
fn drawn(case: &Case, dice: &mut Dice) -> Outcome {
    let mut world = World::new(case);
    for _ in 0..20_000 {
        let events = world.events(case);
        if events.is_empty() {
            return world.outcome();
        }
        let event: Event = events[dice.below(events.len())];
        world.happen(case, event);
    }
    panic!("no end in sight: {case:?}");
}

fn config(dice: &mut Dice) -> Config {
    let mut n = |bound| u32::try_from(1 + dice.below(bound)).unwrap();
    let (n, s, tasks) = (n(3), n(3), n(4));
    let preset = match dice.below(6) {
        0 => blocks(n, s),
        1 => kendo(n),
        2 => mat(),
        3 => sat(),
        4 => Config { blocked: Blocked::YieldsPlace, ..rounds(n, s) },
        _ => rounds(n, s),
    };
    Config { tasks_max: n + tasks, waiting_max: 1 + tasks, spawned_max: 2, ..preset }
}

/// A random program of up to `length` acts. With `full`, it uses acts of all kinds.
fn program(dice: &mut Dice, locks: usize, length: usize, full: bool, programs: usize) -> Vec<Act> {
    let mut acts = Vec::new();
    for _ in 0..=dice.below(length) {
        let lock = dice.below(locks);
        let act = match dice.below(if full { 13 } else { 3 }) {
            0 | 1 | 11 => Act::Lock(lock),
            2 => Act::Unlock(dice.below(locks + usize::from(full))),
            3 => Act::Read(lock),
            4 => {
                acts.push(Act::Lock(lock));
                Act::Wait(lock)
            }
            5 => Act::NotifyOne,
            6 => Act::NotifyAll,
            7 => Act::Permit,
            8 => Act::Arrive,
            9 => Act::Yield,
            10 => Act::Spawn(programs),
            _ => Act::Tick(dice.below(5) as u64),
        };
        acts.push(act);
    }
    acts
}

fn case(seed: u64, tasks: usize, length: usize, full: bool) -> Case {
    let mut dice = Dice::new(seed);
    let locks = 1 + dice.below(3);
    let count = 1 + dice.below(tasks);
    let mut programs: Vec<Vec<Act>> =
        (0..count).map(|_| program(&mut dice, locks, length, full, count)).collect();
    // The program of a child spawns no further tasks.
    programs.push(vec![Act::Lock(0), Act::Yield]);
    let mut items = Vec::new();
    for task in 0..count {
        if full {
            match dice.below(8) {
                0 => items.push(Item::Fill),
                1 => items.push(Item::Config(config(&mut dice))),
                2 => items.push(Item::Recall),
                _ => {}
            }
        }
        items.push(if full && dice.below(3) == 0 { Item::Restartable(task) } else { Item::Task(task) });
    }
    items.push(Item::Fill);
    let config = config(&mut dice);
    let permits = u32::try_from(1 + dice.below(2)).unwrap();
    Case { config, programs, items, locks, permits }
}

fn confluent(seeds: std::ops::Range<u64>, tasks: usize, length: usize, states: usize) -> usize {
    let mut searched = 0;
    for seed in seeds {
        let case = case(seed, tasks, length, seed % 4 != 0);
        if let Some(found) = outcomes(&case, states) {
            assert_eq!(found.len(), 1, "seed {seed}: {case:?}");
            searched += 1;
        }
    }
    searched
}

#[test]
fn every_order_of_events_of_a_small_case_has_one_outcome() {
    let searched = confluent(0..1500, 3, 3, 3000);
    assert!(searched > 1000, "only {searched} cases were small enough");
}

#[test]
#[ignore = "30,000 cases of up to 4 tasks take minutes; .ci/full runs it"]
fn extended_every_order_of_events_of_a_larger_case_has_one_outcome() {
    let searched = confluent(100_000..130_000, 4, 3, 100_000);
    assert!(searched > 20_000, "only {searched} cases were small enough");
}

#[test]
fn random_orders_of_events_of_larger_cases_have_one_outcome() {
    for seed in 0..20_000 {
        let case = case(seed, 7, 7, seed % 4 != 0);
        let mut dice = Dice::new(seed);
        let first = drawn(&case, &mut dice);
        for _ in 0..4 {
            assert_eq!(drawn(&case, &mut dice), first, "seed {seed}: {case:?}");
        }
    }
}
