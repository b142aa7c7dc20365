//! `smrcloud refresh`: the replicas deal new shares of the service key.

use std::process::ExitCode;

use clap::Args;
use smr_cloud::Wish;

use super::replace::fulfil;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Refresh {
    /// The service's name.
    service: String,
}

impl Refresh {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, _) = services::service(&self.service)?;
        fulfil(&service, Wish::Shares, output)
    }
}
