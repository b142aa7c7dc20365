//! Deterministic multithreading: every lock is granted in the same order on every replica.
//!
//! Requests become *tasks*, admitted in an agreed order. The tasks run on all cores, and still each lock is
//! acquired in one order. The order depends only on the order of admission and on the actions of the tasks.
//! The number of threads and the timing of the operating system have no influence.
//!
//! ```
//! use smr_scheduler::{Mutex, Scheduler, Seeded, TaskEnd, preset};
//! use std::sync::Arc;
//!
//! let scheduler = Scheduler::new(preset::sequential()).unwrap();
//! let counter = Arc::new(Mutex::new(0));
//! for _ in 0..3 {
//!     let counter = counter.clone();
//!     let task = async move {
//!         let mut counter = counter.lock().await;
//!         *counter += 1;
//!         *counter
//!     };
//!     scheduler.admit(task, |end| assert!(matches!(end, TaskEnd::Done(1..=3)))).unwrap();
//! }
//! Seeded::new(7).run(&scheduler);
//! assert_eq!(counter.at_rest(|counter| *counter), Ok(3));
//! ```
//!
//! Layout:
//! - [`core`]: the scheduler as a pure value: requests, unlocks and ends of tasks go in, grants come out;
//! - [`config`], [`preset`]: its settings, and named combinations of them;
//! - [`sync`]: the locks that tasks use;
//! - [`executor`]: polls the tasks, on worker threads or on one thread that picks by a seed;
//! - [`task`]: how a task ends.
//!
//! Source: UDS (Hauck, Habiger, Domaschka, *UDS: a novel and flexible scheduling algorithm for deterministic
//! multithreading*, SRDS 2016), with the round rules restated and repaired; see [`core`].

// Only a test and a benchmark use these, and Cargo would report them as unused.
#[cfg(feature = "criterion")]
use criterion as _;
#[cfg(feature = "loom")]
use loom as _;

pub mod config;
pub mod core;
pub mod executor;
pub mod preset;
mod primitives;
pub mod sync;
pub mod task;

pub use config::{BadConfig, Blocked, Config, Order, Start};
pub use core::{Access, KeyRequest, Resume, Span, WaitQuota};
pub use executor::{Scheduler, Seeded, Suspension, Workers};
pub use sync::{
    Barrier, BarrierWaitResult, Condvar, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard,
    Semaphore, SemaphorePermit, Undone, advance, compute_elsewhere, lock_keys, on_fault, set_time,
    set_wait_quota, spawn, wake_due, yield_now,
};
pub use task::{Fault, Sink, TaskEnd, WokenBy};

/// Compiles and runs the example of the README as a test.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
