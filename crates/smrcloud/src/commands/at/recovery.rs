//! `backup` and `rescue` at an offer.

use std::io::{self, Read, Write};
use std::path::Path;
use std::process::ExitCode;

use serde_json::json;
use smr_admin::Answer;
use smr_crypto::Digest;
use smr_offer_state::Backup;
use smr_os::files::Secrecy;
use smr_recovery::backup::{Sink, Unopened, check_replaceable, service_of};
use smr_text::layout::fitted;
use ureq::http::Method;

use super::super::{backup, rescue};
use super::{At, path, refuse_flags};
use crate::administration::with_fields;
use crate::destination::{Destination, Target};
use crate::offer::Payload;
use crate::output::{Channel, Output, Trouble};

impl At<'_> {
    pub(super) fn back_up(&self, arguments: &backup::Backup) -> Result<ExitCode, Trouble> {
        refuse_flags([("--with-keys", arguments.with_keys)])?;
        let (file, target) = (&arguments.file, Target::of(&arguments.file)?);
        target.replaces().map(service_of).transpose().map_err(Trouble::new)?;
        let passphrase = arguments.passphrase()?;
        let to = || Destination::open(file, &target, Secrecy::Secret)?.for_binary();
        // A draft that is open meanwhile would outlast Ctrl-C.
        target.replaces().map(|_| to()).transpose()?;
        let (made, answer) = self.take_backup(&path(&arguments.service, "/backup")?, &target)?;
        let route = format!("backups/{}", made.id);
        let download =
            Unopened::new(Path::new("the backup"), self.offer.download(&route)?).map_err(Trouble::new)?;
        let service = download.service();
        let check = || target.replaces().map_or(Ok(()), |path| check_replaceable(path, Some(service)));
        check().map_err(Trouble::new)?;
        let (bar, mut to) = (self.output.bar(Some(made.bytes), "{bar:30} {bytes}/{total_bytes}"), to()?);
        let mut sink = Sink::begin((file, &mut to), service, passphrase.as_deref()).map_err(Trouble::new)?;
        let copied =
            Digest::of_stream(Tee(bar.wrap_read(download.open(None).map_err(Trouble::new)?), &mut sink));
        bar.finish_and_clear();
        let failed = |error| Trouble::new(format!("{}: {error}", file.display()));
        if copied.map_err(failed)?.to_string() != made.sha256.to_string() {
            return Err(Trouble::new("the backup has arrived damaged"));
        }
        sink.finish().map_err(failed)?;
        check().map_err(Trouble::new)?;
        to.finish()?;
        let encrypted = passphrase.is_some();
        let text = format!(
            "{}{}\nThe offer keeps it as backup {}, and restores it if you add --at.",
            answer.text,
            if encrypted { " Your file is encrypted." } else { "" },
            made.id
        );
        let own = json!({ "file": file.display().to_string(), "encrypted": encrypted });
        arguments.show(
            &with_fields(with_fields(Answer { text, ..answer }, &own), &made),
            &target,
            self.output,
        )
    }

    /// Has the offer take a backup, for a command that writes to `target`.
    pub(super) fn take_backup(&self, route: &str, target: &Target) -> Result<(Backup, Answer), Trouble> {
        // No progress may precede the file on standard output.
        let quiet =
            At { output: Output { json: self.output.json || target.channel() == Channel::Stderr }, ..*self };
        let (operation, answer) = quiet.operate(&Method::POST, route, &Payload::Nothing)?;
        let made = self.backups()?.into_iter().find(|backup| Some(backup.id) == operation.backup);
        let made = made.ok_or_else(|| Trouble::new("another command has removed the backup"))?;
        Ok((made, answer))
    }

    pub(super) fn rescue(&self, arguments: &rescue::Rescue) -> Result<ExitCode, Trouble> {
        refuse_flags([
            ("--to", arguments.to.is_some()),
            ("--check", arguments.check.is_some()),
            ("--adopt", arguments.adopt.is_some()),
            ("--stalled", arguments.stalled),
        ])?;
        let (service, payload) = (&arguments.service, Payload::of(&arguments.request()));
        let (operation, answer) = self.operate(&Method::POST, &path(service, "/rescue")?, &payload)?;
        if arguments.yes {
            return self.ready((operation, answer));
        }
        let text = fitted(&format!("{service} is as it was; with --yes, a rescue continues it"));
        self.done((operation, Answer { text, ..answer }))
    }

    pub(super) fn backups(&self) -> Result<Vec<Backup>, Trouble> {
        self.offer.get("backups")
    }
}

/// A reader that also writes all that it reads.
struct Tee<R, W>(R, W);

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(buffer)?;
        self.1.write_all(&buffer[..read]).map(|()| read)
    }
}
