//! `smrcloud rollback`: releases the application of an earlier release again.

use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::rollback;
use smr_records::options::{Consent, DeployOptions};

use super::rehearsal::ConsentFlags;
use super::up;
use crate::administration::{Administration, Anywhere, Local, refuse_flags};
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Rollback {
    /// The service's name.
    service: String,
    /// The number of the release, as `releases` lists it. The default is the previous one.
    #[arg(long, value_name = "N")]
    to: Option<u32>,
    /// Let that release try a copy of the state, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Return at once, though the current program cannot finish. The earlier one executes the commands since
    /// the last checkpoint again, and may answer them differently from what clients received. It has no
    /// effect if a migration has to be reversed.
    #[arg(long, conflicts_with = "dry_run")]
    replace_program: bool,
    #[command(flatten)]
    consent: ConsentFlags,
}

impl Anywhere for Rollback {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        let Rollback { service, to, dry_run, replace_program, consent } = self;
        let ConsentFlags { accept_unknown_collections, park_timers, accept_data_loss } = consent;
        let request =
            rollback::Rollback { to, accept_unknown_collections, park_timers, accept_data_loss, dry_run };
        if dry_run || administration.offer().is_some() {
            refuse_flags([("--replace-program", replace_program)])?;
            return administration.run(&service, &request, output);
        }
        // On this machine, a deployment also stores variables and starts a supervisor.
        let (dir, record) = services::service(&service)?;
        let options = DeployOptions {
            is_supervised: record.is_supervised,
            consent: Consent { replaces_program: replace_program, ..Consent::default() },
            ..services::options(".")?
        };
        let begun = Local::on(&dir, &options, output, async |service| request.begin(service).await)??;
        services::runtime()?.block_on(up::run(&begun.blueprint, None, &begun.options, false, output))
    }
}
