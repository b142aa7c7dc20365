//! Guarantees of every protocol, with the real program and real processes: clients work while replicas are
//! killed, or stopped and continued.

mod access;
mod addresses;
mod advice;
mod agents;
mod answers;
mod archive;
mod backups;
mod bench;
mod bookings;
mod calibrate;
mod careless;
mod clients;
mod commands;
mod crowd;
mod deadlines;
mod deployed;
mod dev;
mod disk;
mod endings;
mod footprint;
mod frozen;
mod full_disk;
mod fuzzing;
mod gateway;
mod handover;
mod homes;
mod images;
mod inspect;
mod installed;
mod keys;
mod kill;
mod kubernetes;
pub(crate) mod languages;
mod members;
mod memory;
mod mishaps;
mod monitoring;
mod moves;
mod offer;
mod paging;
mod places;
pub(crate) mod project;
mod rescues;
mod restores;
mod returns;
mod rolls;
mod rust_trials;
mod scattered;
mod schedules;
mod scripts;
mod settings;
mod strangers;
mod unattended;
mod web;
mod wishes;
mod zones;

use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Far more than any of these steps takes on a slow machine.
const DEADLINE: Duration = Duration::from_secs(180);

const POLL: Duration = Duration::from_millis(20);

const POLL_MAX: Duration = Duration::from_millis(400);

/// Waits until `done` returns true. A check often starts a process, so the pauses grow with the wait.
pub(crate) async fn until(what: &str, mut done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !done() {
        assert!(began.elapsed() < DEADLINE, "{what}: not after {DEADLINE:?}");
        tokio::time::sleep((began.elapsed() / 8).clamp(POLL, POLL_MAX)).await;
    }
}

/// As [`until`], for a condition that `child` brings about. Fails at once if that process exits earlier.
async fn until_by(child: &mut std::process::Child, what: &str, mut done: impl FnMut() -> bool) {
    until(what, || {
        let (exit, is_done) = (child.try_wait().expect("a child"), done());
        assert!(is_done || exit.is_none(), "{what}: the process has exited with {exit:?}");
        is_done
    })
    .await;
}

/// A program of `crates/smr/examples`. Cargo builds it with the tests.
fn example(name: &str) -> PathBuf {
    let program = PathBuf::from(env!("CARGO_BIN_EXE_smrcloud")).with_file_name("examples").join(name);
    assert!(program.exists(), "{} is missing: `cargo build --workspace --examples`", program.display());
    program
}
