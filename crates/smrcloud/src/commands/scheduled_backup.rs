//! `smrcloud scheduled-backup`: takes the backup that is due. Also checks a schedule before it is stored.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use rustix::fs::{Access, access};
use smr_admin::operations::up::check_folder;
use smr_plan::{BackupTarget, Blueprint};
use smr_recovery::scheduled;

use crate::output::{Output, Trouble};
use crate::passphrase::Passphrase;
use crate::services;

#[derive(Args)]
pub(crate) struct ScheduledBackup {
    /// The service's name.
    service: String,
}

impl ScheduledBackup {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let ((service, _), provider) = (services::service(&self.service)?, services::places()?);
        let taken = scheduled::take(&service, &provider, &passphrase);
        services::runtime()?.block_on(taken).map_err(Trouble::new)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Why the backups of `blueprint` would fail on this machine, if that shows without taking one.
pub(super) fn obstacle(blueprint: &Blueprint) -> Option<String> {
    let schedule = blueprint.backup_schedule()?;
    let target = match &schedule.to {
        BackupTarget::Folder(folder) => check_folder(services::home().ok().as_ref(), folder),
        BackupTarget::Command { words, dir } => check_program(&words[0], dir),
    };
    let keys = || schedule.passphrase_file.as_deref().and_then(|file| passphrase(file).err());
    target.err().or_else(keys).map(|why| format!("[backups] cannot work: {why}"))
}

fn passphrase(file: &Path) -> Result<String, String> {
    // A pipe can be read only once.
    if file.exists() && !file.is_file() {
        return Err(format!("{} is no regular file", file.display()));
    }
    Passphrase::New.read(Some(file)).map_err(|trouble| format!("passphrase_file: {}", trouble.what()))
}

fn check_program(program: &str, dir: &Path) -> Result<(), String> {
    let search = std::env::var_os("PATH").unwrap_or_default();
    let (folders, place) = match program.contains('/') {
        true => (vec![PathBuf::new()], dir.display().to_string()),
        false => (std::env::split_paths(&search).collect(), "PATH".to_owned()),
    };
    let mut files = folders.iter().map(|folder| dir.join(folder).join(program));
    if files.any(|file| file.is_file() && access(&file, Access::EXEC_OK).is_ok()) {
        return Ok(());
    }
    Err(format!("there is no executable `{program}` in {place}; each argument is a word of its own"))
}
