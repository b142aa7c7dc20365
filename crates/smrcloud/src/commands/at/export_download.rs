//! `export` at an offer, through a backup that exists only for its download.

use std::path::Path;
use std::process::ExitCode;

use smr_recovery::backup::Unopened;
use smr_recovery::export::IndexedBackup;
use ureq::http::Method;

use super::super::export::Export;
use super::{At, path};
use crate::offer::Payload;
use crate::output::Trouble;
use crate::services;

impl At<'_> {
    pub(super) fn export(&self, arguments: &Export) -> Result<ExitCode, Trouble> {
        arguments.stored.check_at_offer(&arguments.service)?;
        if services::is_file(&arguments.service) {
            return arguments.run(self.output);
        }
        let job = arguments.job(self.output)?;
        let (made, _) = self.take_backup(&path(&arguments.service, "/brief-backup")?, &job.target)?;
        let (path, bar) = (
            format!("backups/{}", made.id),
            self.output.bar(Some(made.bytes), "{bar:30} {bytes}/{total_bytes}"),
        );
        let backup = self.offer.download(&path).and_then(|from| {
            Unopened::new(Path::new(&path), from)
                .and_then(|backup| IndexedBackup::copy(backup, None, &|bytes| bar.set_position(bytes)))
                .map_err(Trouble::new)
        });
        bar.finish_and_clear();
        if let Err(trouble) = self.offer.ask::<()>(&Method::DELETE, &path, &Payload::Nothing) {
            self.output.warning(&format!("the offer still keeps backup {}: {}", made.id, trouble.what()));
        }
        job.read_backup(backup?)
    }
}
