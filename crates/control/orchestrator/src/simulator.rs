//! The control plane in a simulator. The real loop and planner run against a model of machines, replicas and
//! their log, and a seed decides all that happens.
//!
//! Two supervisors run all the time, and commands come and go. Each of them yields before every step, so they
//! interleave and can be killed there. Machines crash, go out of reach and lose their disks, orders get lost,
//! and f replicas report anything. [`executor`] checks the [rules](crate::planner) at each step. Once the
//! faults end, the service has to reach the wanted state.
//!
//! In some runs the replicas have agents, and other machines [adopt](homes) the service while the planners of
//! the earlier ones continue. Others [begin](beginnings) with a first start, a restore or a rescue, and in
//! some of these an offer changes its [leader](leaders).
//!
//! A failed run prints the line that repeats it with a trace of its steps.

mod beginnings;
mod executor;
mod faults;
mod handover;
mod homes;
mod leaders;
mod recovery;
mod staging;
mod world;

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Waker};

use smr_plan::Blueprint;
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::record_store::RecordStore;
use smr_wire::ReplicaId;

use crate::planner::crossing::{open, remote_places};
use crate::planner::news::Progress;
use crate::planner::startup::Startup;
use crate::planner::wish::Wish;
use crate::planner::{Goal, Planner};
use crate::reconciler::Reconciler;
use executor::Model;
use world::World;

/// Turns of planners in which faults and commands occur.
const TURNS_WITH_FAULTS: u32 = 200;

/// Turns after that, in which the wanted state has to be reached.
const CALM_TURNS_MAX: u32 = 3000;

/// From this seed on, commands drain places, and move a service between them and one machine.
const FIRST_SEED_WITH_PLACES: u64 = 1_000_000;

const FAILURES_MAX: usize = 40;

/// A command or a supervisor. Dropping it kills its process.
type Actor = Pin<Box<dyn Future<Output = ()>>>;

/// The operation of a command, once that has chosen it. The next leader of an offer repeats it.
type Open = Rc<RefCell<Option<Operation>>>;

#[derive(Clone)]
enum Operation {
    Up(Box<Blueprint>),
    Change(Wish),
}

fn run(seed: u64, is_traced: bool) {
    let world = match seed {
        beginnings::FIRST_SEED.. => beginnings::kill_before_every_step(seed, is_traced),
        _ => Rc::new(RefCell::new(World::new(seed, is_traced))),
    };
    // An ordinary run takes longer than a beginning. Seven shares no factor with the periods of the kinds.
    if seed >= beginnings::FIRST_SEED && !seed.is_multiple_of(7) {
        return;
    }
    world.borrow_mut().is_calm = false;
    world.borrow_mut().store_in_ledger();
    let (is_offer, open) = (world.borrow().is_offer, Open::default());
    let newest = || world.borrow().newest();
    let supervisor = || -> Actor { Box::pin(reconcile(Model::new(&world, newest()), Goal::Supervise)) };
    let (mut supervisors, mut commands) = (vec![supervisor(), supervisor()], Vec::<Actor>::new());
    let below = |count: usize| world.borrow_mut().random.below(count);
    for turn in 0..TURNS_WITH_FAULTS + CALM_TURNS_MAX {
        let home = newest();
        world.borrow_mut().enter(home);
        if turn < TURNS_WITH_FAULTS {
            match below(60) {
                0..3 if is_offer && commands.is_empty() => {
                    open.take();
                    commands.push(command(Model::new(&world, home), open.clone()));
                }
                3 | 10 if is_offer && world.borrow_mut().change_leader() => {
                    supervisors.fill_with(supervisor);
                    commands.fill_with(|| command(Model::new(&world, newest()), open.clone()));
                }
                0..4 | 10 if is_offer => {}
                0..3 if commands.len() < 2 => {
                    let home = if home > 0 { home - below(3) / 2 } else { 0 };
                    commands.push(command(Model::new(&world, home), Open::default()));
                }
                3 if !commands.is_empty() => drop(commands.remove(below(commands.len()))),
                4 => supervisors[below(2)] = supervisor(),
                5..10 => world.borrow_mut().disturb(),
                10 if world.borrow_mut().adopt() => supervisors[below(2)] = supervisor(),
                _ => {}
            }
        } else if turn == TURNS_WITH_FAULTS {
            world.borrow_mut().calm_down();
        } else if commands.is_empty() && world.borrow().shortfall().is_none() {
            return;
        }
        world.borrow_mut().tick();
        // Commands pause less than supervisors.
        let actors = if commands.is_empty() || below(4) == 0 { &mut supervisors } else { &mut commands };
        let next = below(actors.len());
        if actors[next].as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
            drop(actors.remove(next));
            assert_eq!(supervisors.len(), 2, "a supervisor has exited");
        }
    }
    let home = newest();
    world.borrow_mut().enter(home);
    panic!("the wanted state is not reached: {}", world.borrow().shortfall().unwrap_or("a command hangs"));
}

/// Runs the loop. A command may fail while there are faults.
async fn reconcile(mut model: Model, goal: Goal) {
    let (store, mut planner) = (model.clone(), Planner::new(goal));
    let mut on_progress = |progress: Progress| {
        if let Progress::Prepared { .. } = progress {
            store.world().store_in_ledger();
        }
    };
    let result = Reconciler::new(&mut planner, &store, &mut model, &mut on_progress).run().await;
    store.trace(|| format!("exits: {result:?}"));
}

/// A command of the administrator, as far as it gets the lock.
fn command(model: Model, open_operation: Open) -> Actor {
    Box::pin(async move {
        let Ok(lock) = model.lock() else { return };
        let mut record = model.world().record.clone();
        let operation = open_operation.borrow_mut().get_or_insert_with(|| choose(&mut model.world())).clone();
        let wish = match operation {
            Operation::Change(wish) => wish,
            Operation::Up(asked) => {
                let options = DeployOptions::new("smrcloud".into(), ".".into());
                return reconcile(model, Goal::Up(Box::new(Startup::resuming(&asked, &options)))).await;
            }
        };
        model.trace(|| format!("wishes {:.60}", format!("{wish:?}")));
        let erased = record
            .replica_ids()
            .filter(|replica| model.world().machines.get(replica.index()).is_none_or(|it| !it.has_directory));
        let opens = matches!(&wish, Wish::Group(asked) if !remote_places(&record.blueprint, asked).unwrap().is_empty());
        match wish.note_after(&mut record, &erased.collect()) {
            Err(DeployError::NoRoom { .. } | DeployError::NoPlace { .. }) => return,
            noted => noted.expect("a valid wish"),
        }
        if opens {
            open(&mut record, &"administrator".parse().unwrap());
        }
        model.keep(&record).expect("the model has room");
        drop(lock);
        reconcile(model, Goal::Change(Box::new(record))).await;
    })
}

fn choose(world: &mut World) -> Operation {
    let choice = world.random.below(10);
    Operation::Change(match if world.log.staging.is_some() { 3 * choice } else { choice } {
        3 | 4 | 7 if world.has_places => world.drain(),
        0..3 => Wish::Group(Box::new(world.other_group())),
        3 => Wish::Replicas([ReplicaId::at(world.random.below(3))].into()),
        4 => Wish::Shares,
        5 | 6 => Wish::Withdrawal,
        _ => return Operation::Up(Box::new(world.other_description())),
    })
}

fn run_all(seeds: impl Iterator<Item = u64>) {
    if let Ok(seed) = std::env::var("SEED") {
        return run(seed.parse().expect("SEED is a number"), true);
    }
    let failing = seeds.filter(|seed| std::panic::catch_unwind(|| run(*seed, false)).is_err());
    let failed = Vec::from_iter(failing.take(FAILURES_MAX).inspect(|seed| eprintln!("seed {seed} fails")));
    let tests = "--lib simulator:: -- --include-ignored --skip extended_ --nocapture";
    assert!(
        failed.is_empty(),
        "{failed:?} fail; repeat one: SEED={} cargo test --workspace {tests}",
        failed[0]
    );
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn the_rules_hold_under_faults_and_the_wanted_state_is_reached_after_them() {
    run_all(0..300);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn the_rules_hold_while_replicas_move_between_places() {
    run_all(FIRST_SEED_WITH_PLACES..FIRST_SEED_WITH_PLACES + 100);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn an_old_record_does_no_harm_after_another_machine_has_adopted_the_service() {
    run_all((300..400).step_by(2));
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_replica_that_only_the_administrator_reaches_does_not_count_as_working() {
    run_all(world::LINK_SEEDS_FROM..world::LINK_SEEDS_FROM + 100);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_release_without_a_stop_ends_wherever_its_command_is_killed() {
    run_all(staging::FIRST_SEED..staging::FIRST_SEED + 80);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_first_start_a_restore_and_a_rescue_finish_after_a_kill_before_every_step() {
    run_all(beginnings::FIRST_SEED..beginnings::FIRST_SEED + 200);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn seeds_with_rare_interleavings_reach_the_wanted_state() {
    run_all([3402, 6314, 6780, FIRST_SEED_WITH_PLACES + 1230].into_iter());
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_ten_thousand_seeds_with_a_kill_before_every_step() {
    std::thread::scope(|scope| {
        let half = |from| run_all((from..from + 5000).map(|seed| beginnings::FIRST_SEED + seed));
        scope.spawn(move || half(0));
        half(5000);
    });
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_further_seeds_of_releases_without_a_stop() {
    run_all(staging::FIRST_SEED + 80..staging::FIRST_SEED + 1000);
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_ten_thousand_seeds_of_the_control_plane() {
    std::thread::scope(|scope| {
        let with_places = |seed| FIRST_SEED_WITH_PLACES + seed;
        scope.spawn(move || run_all((0..4000).chain((0..1000).map(with_places))));
        run_all((4000..8000).chain((1000..2000).map(with_places)));
    });
}
