//! `smrcloud inspect`: shows the collections, entries, timers and waiting commands of a certified state.

use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use indicatif::ProgressFinish;
use smr_admin::operations::inspect;
use smr_admin::{Mode, Request};
use smr_cloud::export::IndexedBackup;

use crate::administration::{Administration, Anywhere, show};
use crate::output::{Output, Trouble};
use crate::{input, services};

/// The request of an offer has released the name `container`, and its comment is part of that API.
const COLLECTION: &str = "List the entries of this collection, sorted by the bytes of their keys";

#[derive(Args)]
#[command(mut_arg("container", |arg| arg.value_name("COLLECTION").help(COLLECTION)))]
pub(crate) struct Inspect {
    /// The service's name, or the file of a backup; `-` is standard input.
    service: String,
    #[command(flatten)]
    request: inspect::Inspect,
}

impl Anywhere for Inspect {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        self.request.check()?;
        services::no_description(&self.service)?;
        if !services::is_file(&self.service) {
            return administration.run(&self.service, &self.request, output);
        }
        show(
            &self.request.of_backup(&mut open_backup(Path::new(&self.service), output)?)?,
            Mode::View,
            output,
        )
    }
}

pub(super) fn open_backup(path: &Path, output: Output) -> Result<IndexedBackup, Trouble> {
    let file = input::open(path).map_err(Trouble::new)?;
    if file.is_terminal() {
        return Err(
            Trouble::new(format!("{} is a terminal", path.display())).help("name the backup, or redirect it")
        );
    }
    let bar =
        output.bar(None, "{spinner} {bytes} of the backup verified").with_finish(ProgressFinish::AndClear);
    IndexedBackup::open(path, file, &|bytes| bar.set_position(bytes)).map_err(Trouble::new)
}
