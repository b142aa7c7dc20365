//! `smrcloud rollback`: releases the application of an earlier release again.

use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_cloud::{DeployError, DeployOptions, ServiceDir, releases};

use super::rehearsal::{self, ConsentFlags};
use super::up;
use crate::output::{Output, Trouble, fitted};
use crate::services;

#[derive(Args)]
pub(crate) struct Rollback {
    /// The service's name.
    pub(super) service: String,
    /// The number of the release, as `releases` lists it. The default is the previous one.
    #[arg(long, value_name = "N")]
    pub(super) to: Option<u32>,
    /// Let that release try a copy of the state, and change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Return at once, though the current program cannot finish. The earlier one executes the commands since
    /// the last checkpoint again, and may answer them differently from what clients received. It has no
    /// effect if a migration has to be reversed.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) replace_program: bool,
    #[command(flatten)]
    pub(super) consent: ConsentFlags,
}

impl Rollback {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        let options = DeployOptions {
            is_supervised: record.is_supervised,
            replaces_program: self.replace_program,
            consent: self.consent.into(),
            ..services::options(".")?
        };
        let name = service.name();
        let rollback = releases::Rollback::to(&service, &record, self.to, options).map_err(|error| match error {
            DeployError::NoRollback(_) => Trouble::new(error).help(format!(
                "`smrcloud releases {name}` lists those that it keeps; `smrcloud up` with a description releases \
                 any version"
            )),
            error => Trouble::new(error),
        })?;
        let releases::Rollback { from, to, blueprint, options, .. } = &rollback;
        if self.dry_run {
            return dry_run(&rollback, &service, output);
        }
        output.progress(&match rollback.is_current {
            true => format!("{name} has the application of release {to} already"),
            false => format!("{name} returns from release {from} to release {to}"),
        })?;
        services::runtime()?.block_on(up::run(blueprint, None, options, false, output))
    }
}

#[derive(Serialize)]
struct DryRun {
    from: u32,
    to: u32,
    #[serde(flatten)]
    rehearsed: releases::DryRun,
}

fn dry_run(rollback: &releases::Rollback, service: &ServiceDir, output: Output) -> Result<ExitCode, Trouble> {
    let (name, from, to, mut rehearsed) =
        (service.name(), rollback.from, rollback.to, releases::DryRun::default());
    if !rollback.is_current {
        rehearsed = rehearsal::dry_run(service, &rollback.blueprint, &rollback.options, output)?
            .map_err(|error| Trouble::new(format!("{name} cannot return to release {to}: {error}")))?;
    }
    output.result(&DryRun { from, to, rehearsed }, |run| {
        fitted(&match (rollback.is_current, run.rehearsed.tried) {
            (true, _) => format!("{name} has the application of release {to} already"),
            (false, true) => format!("{name} can return from release {from} to release {to}"),
            (false, false) => {
                format!("release {to} starts, but no replica in reach has a current state for it to try")
            }
        })
    })?;
    Ok(ExitCode::SUCCESS)
}
