//! Makes a service from a backup.

use std::path::Path;

use futures_util::future::{Either, select};
use smr_plan::{Application, Backups, Blueprint, Clients, ServiceName};
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::placement::at_places_of;
use smr_records::users::Users;
use smr_recovery::restore::{
    AdministratorKey, Backup, Build, Purpose, REPLACED, blueprint, restore, with_program,
};
use smr_replica::initial_state::InitialState;

use crate::error::Error;
use crate::service::Service;

pub struct Restore<'a> {
    pub backup: Backup,
    /// It has to be [adapted](Backup::adapted).
    pub blueprint: &'a Blueprint,
    /// That of the keys in the backup. Without it, the service gets a new service key.
    pub passphrase: Option<&'a str>,
}

impl Restore<'_> {
    /// Returns the options with which an [`Apply`](super::apply::Apply) completes the restore. The memory of
    /// the backup is free before the replicas need theirs.
    ///
    /// # Errors
    /// The original still runs, the passphrase is wrong, or it was cancelled. Nothing is left then.
    pub async fn begin(self, service: &Service<'_>) -> Result<DeployOptions, Error> {
        let &Service { home, provider, options, follower, .. } = service;
        let options = &DeployOptions { users: self.users(service)?, ..options.clone() };
        let Some(passphrase) = self.passphrase else {
            return Ok(DeployOptions { initial: Some(self.state(service)), ..options.clone() });
        };
        let restoring = Box::pin(restore(home, &self.backup, self.blueprint, options, provider, passphrase));
        let Either::Right((restored, _)) = select(follower.cancelled(), restoring).await else {
            return Err(Error::failed("it was interrupted, and nothing was restored"));
        };
        if restored.map_err(Error::failed)? == AdministratorKey::Replaced {
            service.warn(REPLACED);
        }
        Ok(DeployOptions { program: ProgramSource::Current, is_restored: true, ..options.clone() })
    }

    fn users(&self, service: &Service<'_>) -> Result<Users, Error> {
        let mut users = self.backup.users(self.blueprint).map_err(Error::failed)?;
        if !self.backup.may_lack_revocations() {
            return Ok(users);
        }
        let text = if users.api_keys.is_empty() {
            "users that were revoked after the backup may be accepted again; check them with `smrcloud users \
             list`"
        } else if service.customer.is_some() {
            // At an offer, the service is public again at once, and under its previous URL.
            users.api_keys.clear();
            "the API keys of the backup are left out, since they may have been revoked; issue new ones, and \
             block again the users that were blocked after the backup"
        } else {
            "API keys and users that were revoked after the backup may be accepted again; check them with \
             `smrcloud users list`"
        };
        service.warn(text);
        Ok(users)
    }

    /// For a service under a new key.
    fn state(&self, service: &Service<'_>) -> InitialState {
        let ((state, timers), name) = (self.backup.held_state(), service.name());
        for verb in self.backup.paused_verbs() {
            service.warn(format!("{verb:?} is paused in the backup, but takes calls under a new key"));
        }
        let whose = match self.backup.purpose() {
            Purpose::Copy => "a copy",
            Purpose::TakeOver => "a paused verb",
        };
        if timers > 0 {
            service.warn(format!("the timers of {whose} wait until `smrcloud resume {name}`"));
        }
        state
    }
}

/// What the administrator states about a restored service.
pub struct Target<'a> {
    pub name: &'a ServiceName,
    /// Whether that name replaces the one of the description or the backup.
    pub is_renamed: bool,
    /// The plan of a description with its places.
    pub described: Option<Blueprint>,
    /// Those that the description lists.
    pub clients: Option<Clients>,
    /// The section that continues the archive from which the state comes.
    pub continued: Option<Backups>,
}

impl Target<'_> {
    /// The service that a `backup` with these `builds` becomes.
    ///
    /// # Errors
    /// The description contradicts the backup.
    pub fn blueprint(self, backup: &Backup, builds: &[Build]) -> Result<Blueprint, Error> {
        let Target { name, is_renamed, described, clients, continued: mut backups } = self;
        let mut blueprint = blueprint(backup, name);
        if let Some(mut described) = described {
            described.name.clone_from(name);
            blueprint = at_places_of(&blueprint, &described).map_err(Error::failed)?;
            backups = described.backups.filter(|_| !is_renamed).or(backups);
            if builds.is_empty() {
                (blueprint.application, blueprint.programs) = (described.application, described.programs);
            }
        }
        blueprint.clients = clients.or(blueprint.clients);
        let mut blueprint = backup.adapted(blueprint);
        // Any other service may be a trial, which must not write among the backups of the original.
        blueprint.backups = backups.filter(|_| keeps_key(backup));
        Ok(blueprint)
    }
}

/// Whether the restored service has the service key of its original.
#[must_use]
pub fn keeps_key(backup: &Backup) -> bool {
    backup.has_keys() && backup.purpose() == Purpose::TakeOver
}

/// Chooses the program: the `named` one, else the `builds` of the backup, else the described one.
///
/// # Errors
/// A program is named for a built-in application.
pub fn program(
    backup: &Backup,
    builds: &[Build],
    named: Option<&Path>,
    blueprint: &mut Blueprint,
    options: DeployOptions,
) -> Result<DeployOptions, Error> {
    let Some(program) = named else {
        return Ok(with_program(backup, builds, blueprint, options));
    };
    let program = std::path::absolute(program).map_err(Error::failed)?;
    match &mut blueprint.application {
        Application::Builtin(builtin) => Err(Error::failed(format!(
            "--program would not be used: the backup is of the built-in `{builtin}`"
        ))
        .with_help("leave it out")),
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
