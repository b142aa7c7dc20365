//! The part of `smrcloud restore` that reads an archive.

use std::path::PathBuf;

use smr_archive::{Access, Location, Until};
use smr_plan::{ArchivePolicy, Backups, ServiceName};
use smr_records::record::Record;
use smr_records::service::Home;
use smr_recovery::point_in_time::{NewestBase, Recovered, Step, in_local_zone, newest_base, recover};
use smr_recovery::restore::check_name;
use smr_text::layout::fitted;

use crate::archive_access::OpenArchive;
use crate::output::{Output, Trouble};
use crate::services;

pub(super) struct Archived {
    pub(super) open: OpenArchive,
    pub(super) newest: NewestBase,
}

impl Archived {
    pub(super) fn new(open: OpenArchive) -> Result<Archived, Trouble> {
        Ok(Archived { newest: newest_base(&open.archive).map_err(Trouble::new)?, open })
    }

    pub(super) fn check_name(&self, home: &Home, name: &ServiceName) -> Result<(), Trouble> {
        check_name(home, name).map_err(|taken| {
            Trouble::new(taken).help(format!(
                "`--new-key --name trial` shows the state beside it. Erasing leaves the archive, which \
                 `smrcloud restore {}` then reads",
                self.open.archive.location()
            ))
        })
    }

    pub(super) fn recover(&self, until: Until, home: &Home, output: Output) -> Result<Recovered, Trouble> {
        // The result reports a lost output.
        let show = |text: String| drop(output.progress(&fitted(&text)));
        if let Until::Time(time) = until {
            show(format!("Restoring up to {}.", in_local_zone(time)));
        }
        let (bar, mut phase) = (output.bar(Some(1), "{wide_bar} {percent:>3} %, {eta} left"), String::new());
        let recovered = recover(&self.open.archive, until, home, &services::options(".")?, |step| {
            let (text, done, of) = match step {
                Step::Fetching { base, done, of } => (format!("Fetching the base of {base}."), done, of),
                Step::Replaying { done, of } => (format!("Replaying {of} slots of the log."), done, of),
            };
            if phase != text {
                phase.clone_from(&text);
                bar.suspend(|| show(text));
                bar.reset();
            }
            bar.set_length(of);
            bar.set_position(done);
        });
        bar.finish_and_clear();
        let recovered = recovered.map_err(Trouble::new)?;
        let reached = recovered.reached;
        show(format!("The state is that after slot {}, of {}.", reached.slot, in_local_zone(reached.time)));
        recovered.warnings.iter().for_each(|text| output.warning(text));
        Ok(recovered)
    }

    /// The section with which the service continues this archive, as this machine reaches it. `None` if an
    /// offer has written the archive, it has got another name, or its passphrase was typed.
    pub(super) fn continuation(&self) -> Option<Backups> {
        let Record { blueprint, service, .. } = &self.newest.record;
        let location = self.open.archive.location();
        let to: Location = location.to_string().rsplit_once('/')?.0.parse().ok()?;
        let passphrase_file: PathBuf = self.open.passphrase_file.clone()?;
        let Access { endpoint, region, credentials_file } = match to.folder() {
            Some(_) => Access::default(),
            None => self.open.access.clone().with_variables(),
        };
        let policy = ArchivePolicy {
            to: to.to_string(),
            passphrase_file,
            endpoint,
            region,
            credentials_file,
            ..*blueprint.archive()?
        };
        (to.of_service(blueprint.name.as_str(), (*service)?) == *location)
            .then(|| Backups::Archived(Box::new(policy)))
    }
}
