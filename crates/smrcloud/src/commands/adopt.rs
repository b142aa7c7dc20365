//! `smrcloud adopt`: makes this machine the administrator of a service that runs at other places.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use clap::Args;
use smr_orchestrator::adopt::{Key, adopt};
use smr_orchestrator::key_shares::key_of;
use smr_records::record::Record;
use smr_recovery::backup::is_backup;
use smr_recovery::restore::Backup;

use super::{plan, scheduled_backup};
use crate::output::{Output, Trouble};
use crate::passphrase::{Passphrase, backup_with_passphrase};
use crate::{input, services};

#[derive(Args)]
pub(crate) struct Adopt {
    /// The description of the service, a backup of it, or its name if an old record is here. It only says
    /// where to look: the service keeps its program and settings.
    source: PathBuf,
    /// A copy of admin.key. If the key was divided, name each share with a --key of its own.
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,
    /// For an encrypted backup: read its passphrase from this file instead of the terminal.
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    /// Start no supervisor, for example because each zone has its own.
    #[arg(long)]
    no_supervisor: bool,
}

impl Adopt {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (lead, key) = self.lead_and_key()?;
        let name = lead.blueprint.name.clone();
        output.progress(&format!("looking for the agents of {name}"))?;
        let (home, places) = (services::home()?, services::places()?);
        let adopted = services::runtime()?
            .block_on(adopt(&home, &lead, key, !self.no_supervisor, &places))
            .map_err(Trouble::new)?;
        if let Some(from) = &adopted.from {
            output.progress(&format!("took over revision {} from {}", from.number, from.machine))?;
        }
        if adopted.lacks_program {
            output.warning(
                "no agent has handed out a build of the program, so this machine cannot start all replicas. Type \
                 `smrcloud apply` with the description",
            );
        }
        let (_, record) = services::service(name.as_str())?;
        if let Some(why) = scheduled_backup::obstacle(&record.blueprint) {
            output.warning(&format!(
                "no backup succeeds until you apply a description with other [backups]: {why}"
            ));
        }
        // That command runs with the variables of the service, starts the supervisor, and continues a change.
        let mut apply = Command::new(std::env::current_exe().map_err(Trouble::new)?);
        apply.args(output.json.then_some("--json")).args(["apply", name.as_str()]);
        // It would take a file of this name for a description.
        if Path::new(name.as_str()).is_file() {
            apply.current_dir("/");
        }
        Err(Trouble::new(apply.env("SMRCLOUD_HOME", home.path()).exec())
            .help(format!("type `smrcloud apply {name}`")))
    }

    /// The record that says where to look, and the key unless this machine has it.
    fn lead_and_key(&self) -> Result<(Record, Option<Key>), Trouble> {
        let key = match self.key.as_slice() {
            [] => None,
            [file] => Some(whole_key(file)?),
            shares => Some(key_of(shares).map_err(Trouble::new)?),
        };
        let known = services::known(&self.source);
        let help = "name its description or a backup, and the administrator's key with --key";
        if let Some(record) = known.map_err(|trouble| trouble.help(help))? {
            return Ok((record, key));
        }
        if !self.source.is_file() || !is_backup(&self.source) {
            return Ok((Record::new(plan::blueprint(&self.source)?), key));
        }
        let (file, passphrase) = backup_with_passphrase(&self.source, self.passphrase_file.as_deref())?;
        let file = file.open(passphrase.as_deref()).map_err(Trouble::new)?;
        let backup = Backup::read(&self.source, file).map_err(Trouble::new)?;
        if key.is_some() || !backup.has_keys() {
            return Ok((backup.record().clone(), key));
        }
        let passphrase =
            passphrase.map_or_else(|| Passphrase::Known.read(self.passphrase_file.as_deref()), Ok)?;
        Ok((backup.record().clone(), backup.administrator(&passphrase).map_err(Trouble::new)?))
    }
}

fn whole_key(path: &Path) -> Result<Key, Trouble> {
    let mut key = Key::default();
    let file = input::open(path).map_err(Trouble::new)?;
    let bytes = input::up_to(key.len() + 1, file);
    let bytes = bytes.map_err(|error| Trouble::new(format!("{}: {error}", path.display())))?;
    if bytes.len() != key.len() {
        return Err(Trouble::new(format!("{} is no copy of admin.key, which has 32 bytes", path.display()))
            .help("copy the file as it is, not as text. Name each share of a divided key with a --key of its own"));
    }
    key.copy_from_slice(&bytes);
    Ok(key)
}
