//! Runs that begin with a first start, a restore or a rescue.
//!
//! The command is killed whenever it comes to a step for the first time, and also at random. It is repeated
//! until it has finished. At an offer, each kill is a change of leader.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::task::{Context, Waker};

use smr_crypto::Digest;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::record::recovery::{Key, OpenRecovery};
use smr_records::record_store::RecordStore;

use super::executor::Model;
use super::world::World;
use super::{Actor, CALM_TURNS_MAX, reconcile};
use crate::planner::Goal;
use crate::planner::recovery::{Sequel, Source};
use crate::planner::startup::Startup;
use crate::reconciler::recovery::settle;

pub(super) const FIRST_SEED: u64 = 3_000_000;

const TURNS_WITH_FAULTS_MAX: usize = 200;

const REQUEST: Digest = Digest([7; 32]);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Beginning {
    FirstStart,
    Restore(Key),
    Rescue(Key),
}

impl Beginning {
    pub(super) fn of(seed: u64) -> Beginning {
        match seed % 5 {
            0 => Beginning::FirstStart,
            1 => Beginning::Restore(Key::Kept),
            2 => Beginning::Restore(Key::New),
            3 => Beginning::Rescue(Key::Kept),
            _ => Beginning::Rescue(Key::New),
        }
    }
}

#[derive(Default)]
pub(super) struct Kills {
    /// The steps before which the command was killed.
    steps: BTreeSet<String>,
    is_due: bool,
}

impl Kills {
    /// Returns whether the command is killed before this step.
    pub(super) fn reach(&mut self, step: String) -> bool {
        self.is_due = self.steps.insert(step);
        self.is_due
    }
}

/// Returns the service once it has begun.
pub(super) fn kill_before_every_step(seed: u64, is_traced: bool) -> Rc<RefCell<World>> {
    let (beginning, shared) = (Beginning::of(seed), Rc::new(RefCell::new(World::new(seed, is_traced))));
    shared.borrow_mut().suffer_loss(beginning);
    let start = || -> Actor {
        let model = Model::new(&shared, shared.borrow().newest());
        Box::pin(command(model, beginning))
    };
    shared.borrow_mut().kills = Some(Kills::default());
    let (mut actor, turns_with_faults) = (start(), shared.borrow_mut().random.below(TURNS_WITH_FAULTS_MAX));
    for turn in 0..CALM_TURNS_MAX as usize {
        let has_exited = actor.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        let mut world = shared.borrow_mut();
        world.tick();
        world.serve_clients();
        if has_exited && world.has_begun() {
            let kills = world.kills.take().unwrap().steps.len();
            assert!(kills > 4, "the command was killed before only {kills} steps");
            world.check_beginning(beginning);
            return shared.clone();
        }
        let is_killed = std::mem::take(&mut world.kills.as_mut().unwrap().is_due)
            || (!world.is_calm && world.random.below(20) == 0);
        if is_killed {
            world.kill_command();
        } else if turn >= turns_with_faults {
            world.calm_down();
        } else if !has_exited && !world.machines.is_empty() && world.random.below(12) == 0 {
            world.disturb();
        }
        world.check_copies();
        drop(world);
        if is_killed || has_exited {
            actor = start();
        }
    }
    panic!("the repeated command does not finish");
}

/// Stores the first record as the real commands do. The planner decides all before and after that.
async fn command(mut model: Model, beginning: Beginning) {
    let _lock = model.lock().expect("the earlier command has exited");
    model.trace(|| format!("{beginning:?} begins"));
    let Some(sequel) = settle_earlier(&mut model, beginning).await else { return };
    let mut options = DeployOptions::new("smrcloud".into(), ".".into());
    if sequel != Sequel::Continue {
        let mut recovery = OpenRecovery { request: REQUEST, rescue: None };
        if let Beginning::Rescue(key) = beginning {
            model.before("set the files aside").await;
            recovery.rescue = Some(model.world().set_aside(key));
        }
        model.before("store the first record").await;
        options.initial = model.world().store_first_record(beginning, recovery);
    }
    let record = model.world().record.clone();
    let startup = if record.descriptor.is_some() {
        model.before("make the rescue final").await;
        model.world().recovery.is_revocable = false;
        Startup::resuming(&record.blueprint, &DeployOptions { program: ProgramSource::Current, ..options })
    } else {
        Startup::creating(&record.blueprint, &options, "kv".to_owned())
    };
    reconcile(model, Goal::Up(Box::new(startup))).await;
}

/// `None` if the command fails, or has nothing left to do.
async fn settle_earlier(model: &mut Model, beginning: Beginning) -> Option<Sequel> {
    let source = {
        let mut world = model.world();
        match beginning {
            _ if world.has_begun() => return None,
            Beginning::Rescue(_) if world.recovery.is_vacant => world.put_back(),
            // As `remove_unfinished`.
            Beginning::FirstStart => world.erase_attempt(),
            _ => {}
        }
        match beginning {
            _ if world.recovery.is_vacant => return Some(Sequel::Begin),
            Beginning::Rescue(_) if world.recovery.is_revocable => Source::PreviousFiles,
            Beginning::Rescue(_) => Source::Stores,
            _ => Source::Backup,
        }
    };
    settle(&model.clone(), model, REQUEST, source).await.ok()
}
