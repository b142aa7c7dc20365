//! The state that `export` and `inspect` read from a backup, or from a point of an archive.

use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::ProgressFinish;
use smr_archive::Until;
use smr_recovery::export::IndexedBackup;
use smr_recovery::point_in_time::{Recovered, Step, in_local_zone, recover};

use crate::archive_access::{ArchiveAccess, is_archive, point};
use crate::output::{Code, Output, Trouble};
use crate::passphrase::backup_with_passphrase;
use crate::services;

#[derive(Args)]
pub(super) struct StoredState {
    /// Read this point of an archive, as for `restore --until`: a time, "10 min ago", or a slot.
    #[arg(long, value_name = "TIME|SLOT", value_parser = point)]
    until: Option<Until>,
    /// For an encrypted backup or an archive: read its passphrase from this file instead of the terminal.
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    #[command(flatten)]
    access: ArchiveAccess,
}

impl StoredState {
    /// `None` if `what` is the current state of a service.
    pub(super) fn open(&self, what: &str, output: Output) -> Result<Option<IndexedBackup>, Trouble> {
        match (services::is_file(what), self.needs_archive()) {
            (false, false) => Ok(None),
            (true, false) if !is_archive(Path::new(what)) => self.open_backup(what, output).map(Some),
            (true, true) if !is_archive(Path::new(what)) => {
                Err(Trouble::new(format!("{what} is no archive, and a backup has only one state"))
                    .help(FLAGS))
            }
            _ => self.replay(what, output).map(Some),
        }
    }

    /// The archives of an offer stay there.
    pub(super) fn check_at_offer(&self, what: &str) -> Result<(), Trouble> {
        if services::is_file(what) || !self.needs_archive() {
            return Ok(());
        }
        Err(Trouble::new("an offer shows only the current state of a service")
            .help("`smrcloud restore --until` with --new-key and --name starts a copy of an earlier one")
            .code(Code::Arguments))
    }

    fn needs_archive(&self) -> bool {
        self.until.is_some() || self.access.is_stated()
    }

    fn open_backup(&self, path: &str, output: Output) -> Result<IndexedBackup, Trouble> {
        let (backup, passphrase) = backup_with_passphrase(Path::new(path), self.passphrase_file.as_deref())?;
        let bar = output
            .bar(None, "{spinner} {bytes} of the backup verified")
            .with_finish(ProgressFinish::AndClear);
        IndexedBackup::open(backup, passphrase.as_deref(), &|bytes| bar.set_position(bytes))
            .map_err(Trouble::new)
    }

    fn replay(&self, what: &str, output: Output) -> Result<IndexedBackup, Trouble> {
        let archive = self.access.open(what, self.passphrase_file.as_deref())?.archive;
        let bar =
            output.bar(Some(1), "{msg} {wide_bar} {percent:>3} %").with_finish(ProgressFinish::AndClear);
        let show = |step| {
            let (doing, done, of) = match step {
                Step::Fetching { done, of, .. } => ("fetching", done, of),
                Step::Replaying { done, of } => ("replaying", done, of),
            };
            bar.set_message(doing);
            bar.set_length(of);
            bar.set_position(done);
        };
        let (until, options) = (self.until.unwrap_or(Until::End), services::options(".")?);
        let Recovered { backup, reached, warnings, .. } =
            recover(&archive, until, &services::home()?, &options, show).map_err(Trouble::new)?;
        bar.finish_and_clear();
        warnings.iter().for_each(|text| output.warning(text));
        output.note(&format!(
            "The state is that after slot {}, of {}.",
            reached.slot,
            in_local_zone(reached.time)
        ));
        Ok(IndexedBackup::replayed(backup, reached.slot))
    }
}

const FLAGS: &str = "--until, --endpoint, --region and --credentials-file are for an archive";
