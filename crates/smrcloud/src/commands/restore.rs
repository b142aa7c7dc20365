//! `smrcloud restore`: makes a service from a backup or an archive, and starts it.

mod archived;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::restore;
use smr_admin::operations::restore::{Target, keeps_key};
use smr_archive::Until;
use smr_plan::{Backups, Blueprint, ServiceName};
use smr_records::options::DeployOptions;
use smr_records::service::Home;
use smr_recovery::point_in_time::{NewestBase, Reached, Recovered};
use smr_recovery::restore::{Backup, BackupKeys, Build, Original, Purpose, check_name};

use self::archived::Archived;
use super::subject::description_in;
use super::{plan, up};
use crate::administration::Local;
use crate::archive_access::{ArchiveAccess, is_archive, point};
use crate::input;
use crate::output::{Output, Trouble};
use crate::passphrase::{Passphrase, backup_with_passphrase};
use crate::services;

/// The old service must end for good before the new one starts.
const TWINS: &str = "the restored service has the keys of the old one. Never start the old one again: two services under one key give \
                     clients different answers";

const REPEATS: &str = "timers that ran after this point run again, and consumers and webhooks may get events of \
                       streams again. Their effects outside the service may repeat";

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
    /// Make a copy that may run beside the original. It has a key of its own, no API keys and no webhooks,
    /// and its timers wait until `resume`.
    #[arg(long)]
    new_key: bool,
    /// Take the place of the original, which must never run again. Its API keys and timers stay, and so does
    /// its service key if the backup has it. This is the default if this machine has erased the original.
    #[arg(long, conflicts_with = "new_key")]
    take_over: bool,
    /// Read the passphrase of the backup or the archive from this file instead of the terminal.
    #[arg(long, value_name = "FILE")]
    pub(super) passphrase_file: Option<PathBuf>,
    /// Run this program instead of the one in the backup: an executable, or the application of a description.
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    #[command(flatten)]
    pub(super) access: ArchiveAccess,
    #[command(flatten)]
    pub(super) size: super::size::Size,
}

/// A backup or a point of an archive, and what it becomes.
struct Source {
    backup: Backup,
    builds: Vec<Build>,
    reached: Option<Reached>,
    /// Set if it was encrypted.
    passphrase: Option<String>,
    name: ServiceName,
    purpose: Purpose,
    original: Original,
}

impl Restore {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.size.check_unused()?;
        let home = services::home()?;
        let described = self.to.as_deref().map(plan::read).transpose()?;
        let archived = self.open_archive()?;
        let stated = described.as_ref().map(|(_, description)| description);
        let clients = stated.and_then(|description| description.clients.clone());
        let described_name = stated.map(|description| &description.name);
        let Source { mut backup, builds, reached, passphrase, name, purpose, original } = match &archived {
            None => self.read_file(&home, described_name)?,
            Some(archived) => self.read_archive(archived, &home, described_name, output)?,
        };
        backup.intend(purpose, original.clone());
        let old = &backup.record().blueprint;
        let described = self.to.as_deref().zip(described);
        let described =
            described.map(|(file, read)| plan::for_recovery(file, read, old, output)).transpose()?;
        let keeps_key = keeps_key(&backup);
        let continued = archived.as_ref().filter(|_| name == old.name).and_then(Archived::continuation);
        let target = Target { name: &name, is_renamed: self.name.is_some(), described, clients, continued };
        let mut blueprint = target.blueprint(&backup, &builds)?;
        // Backups that cannot work here must not prevent the restore.
        if let Some(why) = super::scheduled_backup::obstacle(&blueprint) {
            output.warning(&why);
            blueprint.backups = None;
        }
        let options = self.options(&backup, &builds, &mut blueprint)?;
        // Earlier releases encrypted only the keys.
        let ask = || Passphrase::Known.read(self.passphrase_file.as_deref());
        let passphrase = keeps_key.then(|| passphrase.map_or_else(ask, Ok)).transpose()?;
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
        if keeps_key && let Err(error) = original.note_return(&home) {
            output.warning(&error.to_string());
        }
        output.note(&if keeps_key {
            format!(
                "\n{name} has its old service key: clients keep their descriptor, if they reach an address in it."
            )
        } else {
            let kind = if purpose == Purpose::Copy { "is a copy, without API keys. It " } else { "" };
            let descriptor = home.service(&name).path().join("descriptor.json");
            format!(
                "\n{name} {kind}has a new service key: clients need the new descriptor, {}",
                descriptor.display()
            )
        });
        Ok(code)
    }

    /// The purpose that the flags state.
    pub(super) fn purpose(&self) -> Option<Purpose> {
        self.new_key.then_some(Purpose::Copy).or(self.take_over.then_some(Purpose::TakeOver))
    }

    fn decide(&self, original: &Original, keys: BackupKeys, name: &ServiceName) -> Result<Purpose, Trouble> {
        self.purpose().map_or_else(|| original.purpose(keys, name).map_err(Trouble::new), Ok)
    }

    fn read_file(&self, home: &Home, described: Option<&ServiceName>) -> Result<Source, Trouble> {
        let (file, passphrase) = backup_with_passphrase(&self.file, self.passphrase_file.as_deref())?;
        let file = file.open(passphrase.as_deref()).map_err(Trouble::new)?;
        let (backup, builds) = Backup::read_with_program(&self.file, file, home).map_err(Trouble::new)?;
        let name = self.name(described.unwrap_or(&backup.record().blueprint.name))?;
        check_name(home, &name).map_err(Trouble::new)?;
        let original = backup.find_original(home, &name);
        let purpose = self.decide(&original, backup.keys(), &name)?;
        Ok(Source { backup, builds, reached: None, passphrase, name, purpose, original })
    }

    fn read_archive(
        &self,
        archived: &Archived,
        home: &Home,
        described: Option<&ServiceName>,
        output: Output,
    ) -> Result<Source, Trouble> {
        let NewestBase { record, made, keys } = &archived.newest;
        let name = self.name(described.unwrap_or(&record.blueprint.name))?;
        let decide = || {
            archived.check_name(home, &name)?;
            let original = Original::find(home, record, *made, &name);
            self.decide(&original, *keys, &name).map(|purpose| (purpose, original))
        };
        // The replay may take long, so a refusal comes before it. The original may change meanwhile.
        let (purpose, _) = decide()?;
        let Recovered { backup, builds, reached, .. } =
            archived.recover(self.until.unwrap_or(Until::End), home, output)?;
        if purpose == Purpose::TakeOver {
            output.warning(REPEATS);
        }
        let ((purpose, original), passphrase) = (decide()?, Some(archived.open.passphrase.clone()));
        Ok(Source { backup, builds, reached: Some(reached.into()), passphrase, name, purpose, original })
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

    fn name(&self, otherwise: &ServiceName) -> Result<ServiceName, Trouble> {
        self.name.as_deref().map_or_else(|| Ok(otherwise.clone()), services::name)
    }

    fn options(
        &self,
        backup: &Backup,
        builds: &[Build],
        blueprint: &mut Blueprint,
    ) -> Result<DeployOptions, Trouble> {
        let base = self.to.as_deref().map_or(Path::new(""), input::directory_of);
        let options = services::options(std::env::current_dir().map_err(Trouble::new)?.join(base))?;
        let options = DeployOptions { is_supervised: true, ..options };
        if let Some(program) = &self.program
            && let program = std::path::absolute(program).map_err(Trouble::new)?
            && let Some(file) = description_in(&[program.into()])
        {
            let described = plan::blueprint(file)?;
            (blueprint.application, blueprint.programs) = (described.application, described.programs);
            return Ok(DeployOptions { base: input::directory_of(file).to_owned(), ..options });
        }
        Ok(restore::program(backup, builds, self.program.as_deref(), blueprint, options)?)
    }
}
