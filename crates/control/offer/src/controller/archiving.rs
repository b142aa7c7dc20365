//! Archives a service while this server leads, also during its operations, and reports how far that is.

use std::sync::Arc;
use std::time::{Duration, Instant};

use smr_machines::Places;
use smr_offer_state::Span;
use smr_offer_state::commands::NoteArchive;
use smr_orchestrator::{ArchiveStatus, Duty};
use smr_plan::ArchivePolicy;
use smr_recovery::archiver::Archiver;
use smr_text::units::HOUR_MS;
use tokio::time::sleep;

use super::Controller;
use super::reporting::REPORT_EVERY;
use crate::archives::folder_of;
use crate::server::Failure;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The ledger logs each heartbeat and query, and all services wait for its replay.
const LEDGER_BASE_EVERY_MS: u64 = HOUR_MS;

impl Controller {
    pub(super) async fn run_archiver(&self) -> Result<!, Failure> {
        loop {
            match self.wanted_archive() {
                Some(wanted) => self.archive(wanted).await?,
                None => sleep(LOOK_EVERY).await,
            }
        }
    }

    /// Returns when the service needs another archive, or none.
    async fn archive(&self, wanted: (ArchivePolicy, String)) -> Result<(), Failure> {
        let ((policy, folder), places) = (&wanted, Arc::new(Places::new(self.server.home.clone())));
        // An archive that the ledger does not list would never be deleted.
        self.writer.write(self.note(folder, None)).await;
        let _archiver = Archiver::start(self.dir.clone(), policy.clone(), places).map_err(Failure::of)?;
        let (mut noted, mut spans) = (Instant::now(), 0);
        while self.wanted_archive().as_ref() == Some(&wanted) {
            let status = self.archive_status(policy);
            if let Some(status) =
                status.filter(|it| it.spans.len() != spans || noted.elapsed() >= REPORT_EVERY)
            {
                (noted, spans) = (Instant::now(), status.spans.len());
                self.writer.write(self.note(folder, Some(&status))).await;
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// The policy and the folder. The stored record counts, since the directory may have that of an earlier
    /// term, or of an unfinished rescue.
    fn wanted_archive(&self) -> Option<(ArchivePolicy, String)> {
        let mut policy = self.server.store()?.policy.clone();
        if self.service.is_ledger() {
            policy.every_ms = policy.every_ms.min(LEDGER_BASE_EVERY_MS);
        }
        Some((policy, folder_of(&self.stored.borrow().as_ref()?.record)?))
    }

    /// An archiver that has only just started has neither a lag nor a failure.
    pub(super) fn archive_duty(&self) -> Option<Duty> {
        let status = self.archive_status(&self.wanted_archive()?.0)?;
        Duty::of_archive(&status).filter(|_| status.lag_ms.is_some() || status.failure.is_some())
    }

    /// `None` while the service is stopped.
    fn archive_status(&self, policy: &ArchivePolicy) -> Option<ArchiveStatus> {
        let stored = self.stored.borrow();
        let record = &stored.as_ref().filter(|files| !files.record.stopped)?.record;
        Some(ArchiveStatus::under(&self.dir, record, policy))
    }

    fn note(&self, folder: &str, status: Option<&ArchiveStatus>) -> NoteArchive {
        let spans = |status: &ArchiveStatus| {
            status.spans.iter().map(|span| Span { from_ms: span.from.0, to_ms: span.to.0 }).collect()
        };
        NoteArchive {
            service: self.service.id,
            folder: folder.to_owned(),
            spans: status.filter(|it| it.lag_ms.is_some()).map(spans),
            lag_ms: status.and_then(|it| it.lag_ms),
            trouble: status.and_then(|it| it.failure.as_ref().or(it.damage.first()).cloned()),
        }
    }
}
