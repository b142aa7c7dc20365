//! `smrcloud archiver`: writes the archive of a service.

use std::process::ExitCode;

use clap::Args;
use smr_recovery::archiver;

use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Archiver {
    /// The service's name.
    service: String,
}

impl Archiver {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        archiver::run_supervised(service, &record, services::places()?).map_err(Trouble::new)?;
        Ok(ExitCode::SUCCESS)
    }
}
