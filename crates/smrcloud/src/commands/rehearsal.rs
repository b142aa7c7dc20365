//! The flags and the output of the rehearsal, for `up`, `apply` and `rollback`.

use clap::Args;
use smr_cloud::releases::{self, Consent, DryRun};
use smr_cloud::{DeployError, DeployOptions, Progress, ServiceDir};
use smr_plan::Blueprint;

use crate::output::{Output, Trouble, fitted};
use crate::services;

#[derive(Args, Clone, Copy)]
pub(super) struct ConsentFlags {
    /// Accept a new migration that converts a collection whose name neither the state, the program nor an
    /// earlier migration has.
    #[arg(long)]
    pub(super) accept_unknown_collections: bool,
    /// If the next program does not take a timer, park all timers with its verb. `timers` retries them later.
    #[arg(long)]
    pub(super) park_timers: bool,
}

impl From<ConsentFlags> for Consent {
    fn from(flags: ConsentFlags) -> Consent {
        Consent {
            accepts_unknown_collections: flags.accept_unknown_collections,
            parks_timers: flags.park_timers,
        }
    }
}

/// Rehearses without a release, and prints the findings. The inner error would refuse the release.
pub(super) fn dry_run(
    service: &ServiceDir,
    asked: &Blueprint,
    options: &DeployOptions,
    output: Output,
) -> Result<Result<DryRun, DeployError>, Trouble> {
    let on_progress = |progress| match progress {
        Progress::Warning { text } => output.warning(&text),
        // The result reports a lost output.
        progress => drop(output.progress(&fitted(&progress.words()))),
    };
    let places = services::places()?;
    Ok(services::runtime()?.block_on(releases::rehearse(service, asked, options, &places, &on_progress)))
}
