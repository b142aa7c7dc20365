//! `smrcloud refresh`: the replicas deal new shares of the service key.

use std::process::ExitCode;

use clap::Args;
use smr_cloud::apply::Renewal;

use super::replace::renew;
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
        renew(&service, Renewal::Shares, output)
    }
}
