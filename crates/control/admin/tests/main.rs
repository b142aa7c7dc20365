//! The integration tests of the control plane. The program also runs as the replicas of the services that it
//! tests, so it has its own `main`.
#![expect(clippy::unwrap_used, reason = "these are tests, though they have no attribute that says so")]

mod builds;
mod common;
mod deploy;
mod versions;

use std::process::ExitCode;

use libtest_mimic::Arguments;
use smr_node::Applications;

use crate::common::clinic;

fn main() -> ExitCode {
    match std::env::args().nth(1).as_deref() {
        Some("replica" | "name" | "prepare" | "rehearse" | "replay") if clinic::version().is_some() => {
            clinic::main()
        }
        Some("replica") => smr_node::entry::replica(std::env::args_os().skip(2), &Applications::builtin()),
        _ => {
            // Linux refuses to execute a copy of this program while a process that another test has just
            // forked holds it open for writing.
            let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
            let trials = [deploy::trials(), versions::trials(), builds::trials()];
            libtest_mimic::run(&arguments, trials.into_iter().flatten().collect()).exit_code()
        }
    }
}
