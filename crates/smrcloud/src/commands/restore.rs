//! `smrcloud restore`: makes a service from a backup, and starts it.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::restore;
use smr_cloud::restore::{Backup, Build, at_places_of, blueprint, check_name, with_program};
use smr_cloud::{DeployOptions, ProgramSource};
use smr_plan::{Application, Blueprint};

use super::{plan, up};
use crate::administration::Local;
use crate::input;
use crate::output::{Output, Trouble};
use crate::passphrase::Passphrase;
use crate::services;

/// The old service must end for good before the new one starts.
const TWINS: &str = "the restored service has the keys of the old one. Never start the old one again: two services under one key give \
                     clients different answers";

#[derive(Args)]
pub(crate) struct Restore {
    /// The file that `smrcloud backup` wrote, or a pipe with it; `-` is standard input.
    pub(super) file: PathBuf,
    /// Restore onto the places of this description, instead of this machine. With --at, its wishes and its
    /// application replace those of the backup.
    #[arg(long, value_name = "DESCRIPTION")]
    pub(super) to: Option<PathBuf>,
    /// Another name for the service.
    #[arg(long, value_name = "NEW")]
    pub(super) name: Option<String>,
    /// Make a service with keys of its own, though the file has keys. The old one may run beside it.
    #[arg(long)]
    new_key: bool,
    /// Read the passphrase of the keys from this file instead of the terminal.
    #[arg(long, value_name = "FILE", conflicts_with = "new_key")]
    pub(super) passphrase_file: Option<PathBuf>,
    /// Run this program instead of the one in the backup.
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    #[command(flatten)]
    pub(super) size: super::size::Size,
}

impl Restore {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.size.check_unused()?;
        let home = services::home()?;
        let described = self.to.as_deref().map(plan::read).transpose()?;
        let file = input::open(&self.file).map_err(Trouble::new)?;
        if file.is_terminal() {
            return Err(Trouble::new(format!("{} is a terminal", self.file.display()))
                .help("name the backup, or redirect it"));
        }
        let (backup, builds) = Backup::read_with_program(&self.file, file, &home).map_err(Trouble::new)?;
        let described = self.to.as_deref().zip(described);
        let described =
            described.map(|(file, read)| plan::for_recovery(file, read, &backup.record().blueprint, output));
        let described = described.transpose()?;
        let name = match &self.name {
            Some(name) => services::name(name)?,
            None => described.as_ref().unwrap_or(&backup.record().blueprint).name.clone(),
        };
        check_name(&home, &name).map_err(Trouble::new)?;
        let keeps_key = backup.has_keys() && !self.new_key;
        let mut blueprint = blueprint(&backup, &name);
        if let Some(mut described) = described {
            described.name.clone_from(&name);
            blueprint = at_places_of(&blueprint, &described).map_err(Trouble::new)?;
            // Any other service may be a trial, which must not write among the backups of the original.
            let continues = keeps_key && self.name.is_none();
            described.backups = described.backups.filter(|_| continues);
            // A schedule that cannot work here must not prevent the restore.
            let obstacle = super::scheduled_backup::obstacle(&described);
            obstacle.iter().for_each(|why| output.warning(why));
            blueprint.backups = described.backups.filter(|_| obstacle.is_none());
            if builds.is_empty() {
                (blueprint.application, blueprint.programs) = (described.application, described.programs);
            }
        }
        let options = self.options(&backup, &builds, &mut blueprint)?;
        let passphrase =
            keeps_key.then(|| Passphrase::Known.read(self.passphrase_file.as_deref())).transpose()?;
        let had_schedule = backup.record().blueprint.backup_schedule().is_some();
        let restore = restore::Restore { backup, blueprint: &blueprint, passphrase: passphrase.as_deref() };
        let options = Local::on(&home.service(&name), &options, output, async |it| restore.begin(it).await)??;
        if keeps_key {
            output.warning(TWINS);
        }
        if had_schedule && blueprint.backups.is_none() {
            output.warning(
                "the restored service takes no backups until you apply a description with [backups] or \
                 `lose_at_most`",
            );
        }
        let code = services::runtime()?.block_on(up::run(&blueprint, None, &options, false, output))?;
        output.note(&if keeps_key {
            format!(
                "\n{name} has its old service key: clients keep their descriptor, if they reach an address in it."
            )
        } else {
            let descriptor = home.service(&name).path().join("descriptor.json");
            format!(
                "\n{name} has a new service key: clients need the new descriptor, {}",
                descriptor.display()
            )
        });
        Ok(code)
    }

    /// Chooses the program: that of `--program`, else the `builds` of the backup, else the described one.
    fn options(
        &self,
        backup: &Backup,
        builds: &[Build],
        blueprint: &mut Blueprint,
    ) -> Result<DeployOptions, Trouble> {
        let base = self.to.as_deref().map_or(Path::new(""), input::directory_of);
        let options = services::options(std::env::current_dir().map_err(Trouble::new)?.join(base))?;
        let options = DeployOptions { is_supervised: true, ..options };
        let Some(program) = &self.program else {
            return Ok(with_program(backup, builds, blueprint, options));
        };
        let program = std::path::absolute(program).map_err(Trouble::new)?;
        match &mut blueprint.application {
            Application::Builtin(builtin) => Err(Trouble::new(format!(
                "--program would not be used: the backup is of the built-in `{builtin}`"
            ))
            .help("leave it out")),
            Application::Program(path) => {
                *path = program.display().to_string();
                blueprint.programs.clear();
                Ok(options)
            }
            Application::Command(_) | Application::Image(_) => {
                Ok(DeployOptions { program: ProgramSource::Pack(program), ..options })
            }
        }
    }
}
