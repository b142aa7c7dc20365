//! The mutex around the state that threads share, and the sleep of threads without work.
//!
//! No wake-up is lost. Before a thread counts itself as asleep, it looks for work once more under the mutex.
//! A thread that adds work counts the sleepers under the same mutex.

use std::ops::{Deref, DerefMut};
use std::sync::atomic::Ordering;

use crate::primitives::{AtomicUsize, Condvar, Mutex, MutexGuard};

/// State that holds work for threads.
pub(crate) trait Chores {
    /// Number of threads for which there is work.
    fn count(&self) -> usize;
}

/// A mutex around `S` whose waiting threads sleep until there is work.
pub(crate) struct Gate<S> {
    room: Mutex<Room<S>>,
    /// A recent [`Chores::count`], for idle threads that look before they sleep.
    /// Only a hint; the mutex decides.
    chores: AtomicUsize,
    idle: Condvar,
}

/// The state, and the threads that wait for work.
pub(crate) struct Room<S> {
    state: S,
    /// Threads that sleep in [`Gate::wait`].
    asleep: usize,
    /// Sleeping threads that were woken and do not run yet.
    woken: usize,
}

/// Access to the state, until [`Gate::leave`].
pub(crate) type Inside<'a, S> = MutexGuard<'a, Room<S>>;

const UNBROKEN: &str = "nothing that can panic runs under the scheduler's mutex";

impl<S: Chores> Gate<S> {
    pub(crate) fn new(state: S) -> Gate<S> {
        let room = Room { state, asleep: 0, woken: 0 };
        Gate { room: Mutex::new(room), chores: AtomicUsize::new(0), idle: Condvar::new() }
    }

    pub(crate) fn enter(&self) -> Inside<'_, S> {
        self.room.lock().expect(UNBROKEN)
    }

    /// Releases the mutex, and wakes as many sleepers as there is work for.
    pub(crate) fn leave(&self, mut inside: Inside<'_, S>) {
        let chores = inside.state.count();
        let wake = chores.min(inside.asleep).saturating_sub(inside.woken);
        inside.woken += wake;
        self.chores.store(chores, Ordering::Relaxed);
        drop(inside);
        (0..wake).for_each(|_| self.idle.notify_one());
    }

    /// Sleeps until there is work or `gone` holds. A thread calls it after it found no work.
    pub(crate) fn wait(&self, gone: impl Fn() -> bool) {
        let mut inside = self.enter();
        while inside.state.count() == 0 && !gone() {
            inside.asleep += 1;
            inside = self.idle.wait(inside).expect(UNBROKEN);
            inside.asleep -= 1;
            inside.woken = inside.woken.saturating_sub(1);
        }
        if gone() {
            // The wake-up may have been for work, so it is passed on.
            self.leave(inside);
        }
    }

    /// Wakes all sleepers, so that they check whether they have to go.
    pub(crate) fn wake_all(&self) {
        // Under the mutex, so that no thread is between its check and its sleep.
        let mut inside = self.enter();
        inside.woken = inside.asleep;
        self.idle.notify_all();
    }

    /// Whether there was work a moment ago.
    pub(crate) fn looks_busy(&self) -> bool {
        self.chores.load(Ordering::Relaxed) > 0
    }

    /// The state, when no other thread can reach it.
    pub(crate) fn get_mut(&mut self) -> Option<&mut S> {
        self.room.get_mut().ok().map(|room| &mut room.state)
    }
}

impl<S> Deref for Room<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

impl<S> DerefMut for Room<S> {
    fn deref_mut(&mut self) -> &mut S {
        &mut self.state
    }
}
