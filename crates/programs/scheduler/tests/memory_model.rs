//! The sleep and wake protocol of the workers, and the hand-over of locks outside of the scheduler's mutex,
//! with the primitives of loom. It tries all interleavings and all reorderings that the memory model allows.
#![allow(clippy::unwrap_used, reason = "tests")]

#[allow(dead_code, reason = "the rest of the executor uses the rest")]
#[path = "../src/executor/gate.rs"]
mod gate;
#[path = "../src/executor/returned.rs"]
mod returned;

/// Replaces the module of the same name in the crate.
mod primitives {
    pub(crate) use loom::sync::atomic::AtomicUsize;
    pub(crate) use loom::sync::{Condvar, Mutex, MutexGuard};
}

/// Replaces the module of the same name in the crate.
mod core {
    #[derive(Clone, Copy, PartialEq, Eq, Debug)]
    pub(crate) struct LockId(usize);

    impl LockId {
        pub(crate) const fn place(self) -> usize {
            self.0
        }

        pub(crate) const fn at(place: usize) -> LockId {
            LockId(place)
        }
    }
}

use std::sync::atomic::Ordering;

use core::LockId;
use gate::{Chores, Gate};
use loom::sync::atomic::AtomicBool;
use loom::sync::{Arc, Mutex};
use loom::thread;
use returned::Returned;

/// A number of pieces of work that wait for a worker.
struct Pieces(usize);

impl Chores for Pieces {
    fn count(&self) -> usize {
        self.0
    }
}

/// A worker that takes pieces until it is asked to stop, like `workers::work`.
/// Returns the number of its pieces.
fn work(gate: &Gate<Pieces>, stopping: &AtomicBool) -> usize {
    let gone = || stopping.load(Ordering::Relaxed);
    let mut got = 0;
    while !gone() {
        let mut inside = gate.enter();
        let found = inside.0 > 0;
        inside.0 -= usize::from(found);
        gate.leave(inside);
        got += usize::from(found);
        if !found {
            gate.wait(gone);
        }
    }
    got
}

fn bring(gate: &Gate<Pieces>, pieces: usize) {
    let mut inside = gate.enter();
    inside.0 += pieces;
    gate.leave(inside);
}

/// Waits until no piece is left. If all workers sleep, this lasts for ever, which loom reports.
fn all_taken(gate: &Gate<Pieces>) {
    while gate.enter().0 > 0 {
        thread::yield_now();
    }
}

#[test]
fn work_wakes_a_sleeper_and_so_does_the_end() {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = Some(3);
    builder.check(|| {
        let gate = Arc::new(Gate::new(Pieces(0)));
        let stopping = Arc::new(AtomicBool::new(false));
        let workers = [(); 2].map(|()| {
            let (gate, stopping) = (gate.clone(), stopping.clone());
            thread::spawn(move || work(&gate, &stopping))
        });
        bring(&gate, 1);
        bring(&gate, 1);
        all_taken(&gate);
        stopping.store(true, Ordering::Relaxed);
        gate.wake_all();
        let got: usize = workers.map(|worker| worker.join().unwrap()).into_iter().sum();
        assert_eq!(got, 2);
    });
}

#[test]
fn a_worker_that_goes_passes_its_call_on() {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = Some(3);
    builder.check(|| {
        let gate = Arc::new(Gate::new(Pieces(0)));
        let stopping = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
        let [first, second] = stopping.clone().map(|stopping| {
            let gate = gate.clone();
            thread::spawn(move || work(&gate, &stopping))
        });
        stopping[0].store(true, Ordering::Relaxed);
        gate.wake_all();
        bring(&gate, 1);
        let got = first.join().unwrap();
        all_taken(&gate);
        stopping[1].store(true, Ordering::Relaxed);
        gate.wake_all();
        assert_eq!(got + second.join().unwrap(), 1);
    });
}

#[test]
fn the_owner_of_a_wanted_lock_is_notified_once() {
    loom::model(|| {
        // Protected by the mutex: how often the core has learnt of the unlock.
        let heard = Arc::new(Mutex::new(0));
        let returned = Returned::new();
        let lock = LockId::at(7);
        let wanter = {
            let (heard, returned) = (heard.clone(), returned.clone());
            thread::spawn(move || {
                let mut heard = heard.lock().unwrap();
                *heard += usize::from(returned.want() == Some(lock));
            })
        };
        if !returned.leave(lock) {
            *heard.lock().unwrap() += 1;
        }
        wanter.join().unwrap();
        // The core has learnt of the unlock, although the task made no further call.
        assert_eq!(*heard.lock().unwrap(), 1);
        assert_eq!(returned.settle(true), None);
        assert!(returned.leave(lock));
    });
}
