//! `smrcloud inspect`: shows the collections, entries, timers and waiting commands of a certified state.

use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::inspect;
use smr_admin::{Mode, Request};

use super::stored_state::StoredState;
use crate::administration::{Administration, Anywhere, show};
use crate::output::{Output, Trouble};
use crate::services;

/// The request of an offer has released the name `container`, and its comment is part of that API.
const COLLECTION: &str = "List the entries of this collection, sorted by the bytes of their keys";

#[derive(Args)]
#[command(mut_arg("container", |arg| arg.value_name("COLLECTION").help(COLLECTION)))]
pub(crate) struct Inspect {
    /// The service's name, the file of a backup, or an archive: s3://BUCKET/PREFIX or its folder. `-` is
    /// standard input.
    service: String,
    #[command(flatten)]
    request: inspect::Inspect,
    #[command(flatten)]
    stored: StoredState,
}

impl Anywhere for Inspect {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        self.request.check()?;
        services::no_description(&self.service)?;
        if administration.offer().is_some() {
            self.stored.check_at_offer(&self.service)?;
        }
        match self.stored.open(&self.service, output)? {
            Some(mut backup) => show(&self.request.of_backup(&mut backup)?, Mode::View, output),
            None => administration.run(&self.service, &self.request, output),
        }
    }
}
