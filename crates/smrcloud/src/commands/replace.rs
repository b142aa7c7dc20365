//! `smrcloud replace`: a new replica takes the place of another one.

use std::process::ExitCode;

use clap::Args;
use smr_cloud::{ServiceDir, Wish, apply};
use smr_wire::ReplicaId;

use crate::output::{Log, Output, Trouble};
use crate::services;
use crate::stop::stopped;

#[derive(Args)]
pub(crate) struct Replace {
    /// The service's name.
    pub(super) service: String,
    /// Numbers of replicas, as `status` shows them.
    #[arg(required = true)]
    pub(super) replicas: Vec<u16>,
}

impl Replace {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, _) = services::service(&self.service)?;
        fulfil(&service, Wish::Replicas(self.replicas.into_iter().map(ReplicaId).collect()), output)
    }
}

pub(super) fn fulfil(service: &ServiceDir, wish: Wish, output: Output) -> Result<ExitCode, Trouble> {
    let (provider, mut log) = (services::places()?, Log::new(output));
    let options = services::options(".")?;
    let (has, done) = match &wish {
        Wish::Replicas(_) => {
            ("new replicas, and the same service key".to_owned(), "the replicas are replaced")
        }
        Wish::Group(_) | Wish::Withdrawal => ("no change under way".to_owned(), "the change is withdrawn"),
        Wish::Shares => ("new shares of the same service key".to_owned(), "the replicas have new shares"),
        Wish::Drain(place) => (format!("no replica at {place}"), "the place is drained"),
        Wish::Undrain(place) => (format!("the place {place} in use again"), "the place is in use again"),
    };
    let erases = wish == Wish::Shares;
    let on_progress = |progress: smr_cloud::Progress| log.news(&progress.words());
    let renewing = apply::fulfil(service, wish, &options, &provider, on_progress, stopped());
    let renewed = services::runtime()?.block_on(renewing).map_err(Trouble::new)?;
    let written = output.result(&renewed, |renewed| format!("{} has {has}", renewed.name));
    renewed.warnings().iter().for_each(|warning| output.warning(warning));
    if erases && !renewed.unerased.is_empty() {
        let replicas = smr_cloud::words::listed(&renewed.unerased);
        return Err(Trouble::new(format!("these replicas have not erased their earlier shares: {replicas}"))
            .help("repeat the command when all replicas work"));
    }
    written.and(log.finish()).map_err(|lost| lost.but(done))?;
    Ok(ExitCode::SUCCESS)
}
