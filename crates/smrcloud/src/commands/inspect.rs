//! `smrcloud inspect`: shows the collections, entries, timers and waiting commands of a certified state.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use indicatif::ProgressFinish;
use smr_admin::operations::inspect;
use smr_admin::{Mode, Request};
use smr_recovery::export::IndexedBackup;

use crate::administration::{Administration, Anywhere, show};
use crate::output::{Output, Trouble};
use crate::passphrase::backup_with_passphrase;
use crate::services;

/// The request of an offer has released the name `container`, and its comment is part of that API.
const COLLECTION: &str = "List the entries of this collection, sorted by the bytes of their keys";

#[derive(Args)]
#[command(mut_arg("container", |arg| arg.value_name("COLLECTION").help(COLLECTION)))]
pub(crate) struct Inspect {
    /// The service's name, or the file of a backup; `-` is standard input.
    service: String,
    #[command(flatten)]
    request: inspect::Inspect,
    /// For an encrypted backup: read its passphrase from this file instead of the terminal.
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
}

impl Anywhere for Inspect {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        self.request.check()?;
        services::no_description(&self.service)?;
        if !services::is_file(&self.service) {
            return administration.run(&self.service, &self.request, output);
        }
        let mut backup = open_backup(&self.service, self.passphrase_file.as_deref(), output)?;
        show(&self.request.of_backup(&mut backup)?, Mode::View, output)
    }
}

pub(super) fn open_backup(
    path: &str,
    passphrase_file: Option<&Path>,
    output: Output,
) -> Result<IndexedBackup, Trouble> {
    let (backup, passphrase) = backup_with_passphrase(Path::new(path), passphrase_file)?;
    let bar =
        output.bar(None, "{spinner} {bytes} of the backup verified").with_finish(ProgressFinish::AndClear);
    IndexedBackup::open(backup, passphrase.as_deref(), &|bytes| bar.set_position(bytes)).map_err(Trouble::new)
}
