//! The primitives of the executor's sleep and wake protocol. `tests/memory_model.rs` replaces them by those
//! of loom, which tries all interleavings and all reorderings that the memory model allows.

pub(crate) use std::sync::atomic::AtomicUsize;
pub(crate) use std::sync::{Condvar, Mutex, MutexGuard};
