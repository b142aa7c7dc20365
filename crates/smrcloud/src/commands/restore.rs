//! `smrcloud restore`: makes a service from a backup or an archive, and starts it.

mod archived;

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::restore;
use smr_archive::Until;
use smr_cloud::point_in_time::{Reached, Recovered};
use smr_cloud::restore::{Backup, Build, at_places_of, blueprint, check_name, with_program};
use smr_cloud::{DeployOptions, Home, ProgramSource};
use smr_plan::{Application, Backups, Blueprint, ServiceName};

use self::archived::Archived;
use super::{plan, up};
use crate::administration::Local;
use crate::archive_access::{ArchiveAccess, is_archive, point};
use crate::input;
use crate::output::{Code, Output, Trouble};
use crate::passphrase::Passphrase;
use crate::services;

/// The old service must end for good before the new one starts.
const TWINS: &str = "the restored service has the keys of the old one. Never start the old one again: two services under one key give \
                     clients different answers";

#[derive(Args)]
pub(crate) struct Restore {
    /// The file that `smrcloud backup` wrote, or a pipe with it; `-` is standard input. Or an archive:
    /// s3://BUCKET/PREFIX, its folder, or the name of its service.
    pub(super) file: PathBuf,
    /// Return to this point of an archive instead of its end: 2026-12-01T14:30:05.250Z, "2026-12-01 15:30" in
    /// the zone of this machine, "10 min ago", or a slot. The restored service lacks all later commands.
    #[arg(long, value_name = "TIME|SLOT", value_parser = point)]
    pub(super) until: Option<Until>,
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
    /// Read the passphrase of the keys or the archive from this file instead of the terminal.
    #[arg(long, value_name = "FILE")]
    pub(super) passphrase_file: Option<PathBuf>,
    /// Run this program instead of the one in the backup.
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    #[command(flatten)]
    pub(super) access: ArchiveAccess,
    #[command(flatten)]
    pub(super) size: super::size::Size,
}

impl Restore {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.size.check_unused()?;
        let home = services::home()?;
        let described = self.to.as_deref().map(plan::read).transpose()?;
        let archived = self.open_archive()?;
        let (backup, builds, reached) = match &archived {
            None => self.read_file(&home).map(|(backup, builds)| (backup, builds, None))?,
            Some(archived) => {
                if self.name.is_some() || described.is_none() {
                    archived.check_name(&home, &self.name(&archived.record.blueprint)?)?;
                }
                let Recovered { backup, builds, reached, .. } =
                    archived.recover(self.until.unwrap_or(Until::End), &home, output)?;
                (backup, builds, Some(Reached::from(reached)))
            }
        };
        let old = &backup.record().blueprint;
        let described = self.to.as_deref().zip(described);
        let described =
            described.map(|(file, read)| plan::for_recovery(file, read, old, output)).transpose()?;
        let name = self.name(described.as_ref().unwrap_or(old))?;
        check_name(&home, &name).map_err(Trouble::new)?;
        let keeps_key = backup.has_keys() && !self.new_key;
        let mut blueprint = blueprint(&backup, &name);
        let mut backups = archived.as_ref().filter(|_| name == old.name).and_then(Archived::continuation);
        if let Some(mut described) = described {
            described.name.clone_from(&name);
            blueprint = at_places_of(&blueprint, &described).map_err(Trouble::new)?;
            backups = described.backups.filter(|_| self.name.is_none()).or(backups);
            if builds.is_empty() {
                (blueprint.application, blueprint.programs) = (described.application, described.programs);
            }
        }
        // Any other service may be a trial, which must not write among the backups of the original.
        blueprint.backups = backups.filter(|_| keeps_key);
        // Backups that cannot work here must not prevent the restore.
        if let Some(why) = super::scheduled_backup::obstacle(&blueprint) {
            output.warning(&why);
            blueprint.backups = None;
        }
        let options = self.options(&backup, &builds, &mut blueprint)?;
        let passphrase = keeps_key.then(|| match archived {
            Some(archived) => Ok(archived.open.passphrase),
            None => Passphrase::Known.read(self.passphrase_file.as_deref()),
        });
        let passphrase = passphrase.transpose()?;
        let had_schedule = reached.is_some()
            || backup.record().blueprint.backups.as_ref().is_some_and(|it| *it != Backups::Never);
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
        let code = services::runtime()?
            .block_on(up::run_restored(&blueprint, None, &options, false, reached, output))?;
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

    fn read_file(&self, home: &Home) -> Result<(Backup, Vec<Build>), Trouble> {
        let name = self.file.display();
        if self.new_key && self.passphrase_file.is_some() {
            let why = "--new-key cannot be used with --passphrase-file for the file of a backup";
            return Err(Trouble::new(why).code(Code::Arguments));
        }
        let file = input::open(&self.file).map_err(Trouble::new)?;
        if file.is_terminal() {
            return Err(Trouble::new(format!("{name} is a terminal")).help("name the backup, or redirect it"));
        }
        Backup::read_with_program(&self.file, file, home).map_err(Trouble::new)
    }

    /// `None` if the argument is the file of a backup.
    fn open_archive(&self) -> Result<Option<Archived>, Trouble> {
        let (name, needs_one) =
            (self.file.to_string_lossy(), self.until.is_some() || self.access.is_stated());
        if needs_one && (name == "-" || (self.file.exists() && !self.file.is_dir())) {
            return Err(Trouble::new(format!("{name} is a file, and a backup has only one state"))
                .help("--until, --endpoint, --region and --credentials-file are for an archive"));
        }
        let open = || Archived::new(self.access.open(&name, self.passphrase_file.as_deref())?);
        (needs_one || is_archive(&self.file)).then(open).transpose()
    }

    fn name(&self, otherwise: &Blueprint) -> Result<ServiceName, Trouble> {
        self.name.as_deref().map_or_else(|| Ok(otherwise.name.clone()), services::name)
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
