//! `restore` at an offer. A backup that the offer keeps needs only its id. Any other file is taken apart
//! here, into a description, an upload and a state, so that the server checks it like a new service.

mod archive;
mod description;

use std::fs::File;
use std::io::{self, Seek};
use std::process::ExitCode;

use smr_admin::operations::brake::Resume;
use smr_crypto::Digest;
use smr_offer::documents::{self, Submission};
use smr_pack::Pack;
use smr_plan::description::{DESCRIPTION_BYTES_MAX, Webhook, application_in, with_name};
use smr_plan::{Application, Blueprint, Clients};
use smr_recovery::restore::{Backup, Build, Purpose};
use ureq::http::Method;

use super::super::restore::Restore;
use super::submission::words;
use super::{At, path, refuse_flags};
use crate::administration::Administration;
use crate::offer::{Payload, public_client_key};
use crate::output::Trouble;
use crate::passphrase::backup_with_passphrase;
use crate::{input, services};

const DESCRIBE_IT: &str = "with --to DESCRIPTION, only the state is taken from the backup";

const INHERITED_KEYS: &str = "the service lets in this machine and the clients of the backup. If that comes \
                              from another offer, its provider has one of their keys: state [access] then";

impl At<'_> {
    pub(super) fn restore(&self, restore: &Restore) -> Result<ExitCode, Trouble> {
        refuse_flags([
            ("--program", restore.program.is_some()),
            ("--endpoint, --region or --credentials-file", restore.access.is_stated()),
        ])?;
        if let Some(code) = self.restore_archive(restore)? {
            return Ok(code);
        }
        let id = restore
            .file
            .to_str()
            .and_then(|text| text.parse::<u64>().ok())
            .filter(|_| !restore.file.exists());
        let (kept, file) = match id {
            Some(id) => (self.backups()?.into_iter().find(|it| it.id == id), None),
            None => {
                let (file, passphrase) =
                    backup_with_passphrase(&restore.file, restore.passphrase_file.as_deref())?;
                let file = spooled(file.open(passphrase.as_deref()).map_err(Trouble::new)?)?;
                let digest = Digest::of_stream(&file).map_err(Trouble::new)?.to_string();
                (self.backups()?.into_iter().find(|it| it.sha256.to_string() == digest), Some(file))
            }
        };
        let Some(kept) = kept else {
            let unknown = || Trouble::new(format!("the offer keeps no backup {}", restore.file.display()));
            let file =
                file.ok_or_else(|| unknown().help("name its file, or an id that `smrcloud backups` lists"))?;
            return self.restore_file(restore, restore.name.as_deref(), None, &file);
        };
        let name = restore.name.as_deref().or(restore.to.is_none().then_some(kept.service.as_str()));
        let is_unchanged = |name: &&str| {
            let purpose = purpose_at_offer(name, kept.service.as_str());
            restore.to.is_none()
                && !restore.size.is_stated()
                && restore.purpose().is_none_or(|it| it == purpose)
        };
        if let Some(name) = name.filter(is_unchanged) {
            let payload = Payload::of(&documents::Restore { backup: kept.id });
            return self.ready(self.operate(&Method::POST, &path(name, "/restore")?, &payload)?);
        }
        let file = file.map_or_else(|| spooled(self.offer.download(&format!("backups/{}", kept.id))?), Ok)?;
        self.restore_file(restore, name, Some(kept.service.as_str()), &file)
    }

    /// The offer makes a copy. `original` is the name that the service had there.
    fn restore_file(
        &self,
        restore: &Restore,
        name: Option<&str>,
        original: Option<&str>,
        mut file: &File,
    ) -> Result<ExitCode, Trouble> {
        file.rewind().map_err(Trouble::new)?;
        let (backup, builds) =
            Backup::read_with_program(&restore.file, file, &services::home()?).map_err(Trouble::new)?;
        let (mut old, name) = (backup.record().blueprint.clone(), name.map(services::name).transpose()?);
        let key = public_client_key()?;
        let purpose_for = |name: &str| {
            restore.purpose().or(original.map(|it| purpose_at_offer(name, it))).unwrap_or(Purpose::Copy)
        };
        let (text, program) = match &restore.to {
            Some(to) => (input::text(to, DESCRIPTION_BYTES_MAX).map_err(Trouble::new)?, None),
            None if name.is_none() && smr_offer::id_in(&old.name).is_some() => {
                return Err(
                    Trouble::new("the backup has only the provider's name of its service").help("add --name")
                );
            }
            None => {
                let program = take_program(&mut old, builds.first())?;
                if let Some(Clients::Listed(keys)) = &mut old.clients {
                    keys.insert(key);
                    self.output.warning(INHERITED_KEYS);
                }
                if purpose_for(name.as_ref().unwrap_or(&old.name).as_str()) == Purpose::Copy {
                    old.webhooks.clear();
                }
                (description::of(&old, backup.state_bytes()), program)
            }
        };
        let mut submission = Submission {
            description: name.map(|name| with_name(&text, name.as_str())).unwrap_or(text),
            file_name: Some(restore.to.as_ref().unwrap_or(&restore.file).display().to_string()),
            millicores: restore.size.cores,
            memory_bytes: restore.size.memory,
            client_key: Some(key.to_string()),
            ..Submission::default()
        };
        let plan = self
            .planned(&submission)
            .map_err(|why| if restore.to.is_none() { why.help(DESCRIBE_IT) } else { why })?;
        let purpose = purpose_for(&plan.name);
        let is_described = |webhook: &&Webhook| submission.description.contains(&webhook.url);
        if let Some(webhook) = old.webhooks.iter().find(is_described).filter(|_| purpose == Purpose::Copy) {
            let name = &webhook.name;
            return Err(Trouble::new(format!("the copy would post to the original's webhook `{name}`"))
                .help(
                    "remove it from the description, or add --take-over if the original never runs again",
                ));
        }
        self.output.progress(&format!("{}\n", words(&plan.summary, &plan)))?;
        submission.upload = match restore.to.as_ref().zip(application_in(&submission.description)) {
            Some((to, application)) => self.upload(&application, input::directory_of(to))?,
            None => program.map(|program| self.send(&program)).transpose()?,
        };
        submission.backup = Some(self.send(file)?);
        let restored = self.operate(&Method::PUT, &path(&plan.name, "")?, &Payload::of(&submission))?;
        if purpose == Purpose::TakeOver && backup.held_state().1 > 0 {
            self.start_timers(&plan.name, &backup)?;
        }
        self.ready(restored)
    }

    /// The timers of a service with a paused verb keep waiting.
    fn start_timers(&self, name: &str, backup: &Backup) -> Result<(), Trouble> {
        if backup.paused_verbs().next().is_some() {
            return Ok(());
        }
        let help = format!("{name} is restored; start its timers with `smrcloud resume {name}`");
        let answer =
            self.offer.submit(name, &Resume::default(), self.output).map_err(|why| why.help(help))?;
        Ok(self.output.progress(&answer.text)?)
    }
}

/// An offer restores only under a free name. So it knows that the original is gone if that is its name.
fn purpose_at_offer(name: &str, original: &str) -> Purpose {
    if name == original { Purpose::TakeOver } else { Purpose::Copy }
}

/// The upload for the first `build` of a backup. The blueprint gets its command, which differs from the
/// described one after a rollback.
fn take_program(old: &mut Blueprint, build: Option<&Build>) -> Result<Option<File>, Trouble> {
    let missing = || Trouble::new("the backup does not contain its program").help(DESCRIBE_IT);
    if matches!(old.application, Application::Builtin(_)) {
        return Ok(None);
    }
    let path = build.ok_or_else(missing)?.path();
    if !old.application.is_separate() {
        return File::open(path).map(Some).map_err(Trouble::new);
    }
    let pack = Pack::open(&path).map_err(Trouble::new)?;
    let (application, upload) = pack.to_upload().map_err(Trouble::new)?.ok_or_else(missing)?;
    old.application = application;
    Ok(Some(upload))
}

/// A backup is read several times, and may come from a pipe.
fn spooled(mut from: impl io::Read) -> Result<File, Trouble> {
    let copied = tempfile::tempfile().and_then(|mut file| {
        io::copy(&mut from, &mut file)?;
        file.rewind().map(|()| file)
    });
    copied.map_err(|error| Trouble::new(format!("cannot copy the backup into a temporary file: {error}")))
}
