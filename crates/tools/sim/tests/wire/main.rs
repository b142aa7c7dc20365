//! Fuzzes all code that reads untrusted bytes, with changed messages of simulated runs.
//! `crates/tools/wire-fuzz/README.md` lists the fuzzer of each entrance. For a longer run:
//! `SMRCLOUD_FUZZ_TIMES=100 cargo test --release -p smr-sim --test wire -- --nocapture`.

mod applications;
mod corpus;
mod decoders;
mod handlers;
mod invocations;
mod kinds;
mod rare;

use std::sync::{Mutex, MutexGuard, PoisonError};

use peak_alloc::PeakAlloc;

/// Measures the current and the maximum memory.
#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// The memory counter covers the whole process, so these tests must not run concurrently.
fn alone() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Calls `run`, and returns its result with the maximum additional memory in bytes.
fn measured<T>(run: impl FnOnce() -> T) -> (T, usize) {
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let result = run();
    (result, MEMORY.peak_usage().saturating_sub(before))
}
