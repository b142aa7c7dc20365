//! Reports the status and the usage of a service.

use std::time::Duration;

use smr_offer_state::Status;
use smr_offer_state::commands::Report;
use smr_orchestrator::problem::Watch;
use smr_orchestrator::{Diagnosis, health};
use smr_records::record::Record;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::Controller;
use crate::server::Failure;
use crate::{check, views};

pub(super) const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Between two reports, however much changes.
const REPORT_PAUSE: Duration = Duration::from_secs(1);

/// For the status of each replica.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

impl Controller {
    /// Between operations.
    pub(super) async fn keep_up(&self) -> ! {
        let mut duties = self.duties.clone();
        loop {
            duties.mark_unchanged();
            self.tick_move().await;
            if let Err(error) = self.hand_over_leftovers().await {
                warn!(%error, service = self.service.id, "cannot list a former replica for the sweep");
            }
            if let Err(error) = self.impose_on_record().await.and(self.update_webhooks().await) {
                warn!(%error, service = self.service.id, "cannot update the outbound rules or the webhooks");
            }
            self.report().await;
            sleep(REPORT_PAUSE).await;
            tokio::select! {
                _ = timeout(REPORT_EVERY - REPORT_PAUSE, self.news.notified()) => {}
                Ok(()) = duties.changed() => {}
            }
        }
    }

    /// During an operation, which alone may change the files.
    pub(super) async fn keep_observing(&self) -> ! {
        loop {
            sleep(REPORT_EVERY).await;
            if let Ok(Some((record, diagnosis))) = self.look().await {
                self.send_report(&record, diagnosis).await;
            }
        }
    }

    /// Also stores the files, and catches up with the agents if they have a later record. A failure holds up
    /// no operation, since the next one may be the repair.
    pub(super) async fn report(&self) {
        let reported = async {
            let Some(mut seen) = self.look().await? else { return Ok(()) };
            if seen.1.is_behind {
                self.adopt().await;
                seen = self.look().await?.unwrap_or(seen);
            }
            self.store()?;
            self.send_report(&seen.0, seen.1).await;
            Ok(())
        };
        reported.await.unwrap_or_else(|error: Failure| warn!(%error, service = self.service.id, "no report"));
    }

    async fn send_report(&self, record: &Record, mut diagnosis: Diagnosis) {
        // This controller supervises, except during its own operations.
        diagnosis.watch = Watch::Kept;
        if let Err(error) = self.publish(record).await {
            warn!(%error, service = self.service.id, "cannot update the site");
        }
        let failing = self.webhooks.risks(&views::consumers(&diagnosis));
        let reading = views::reading(record, &diagnosis, &self.provider).await;
        let shown = |text: &str| self.server.for_customer(&self.service, text);
        let obstacle = self.moving.borrow().obstacle.as_deref().map(|why| views::line(&shown(why)));
        let mut status = Status { obstacle, ..views::status(&self.dir, record, diagnosis, &shown) };
        let of_archive = self.archive_duty().map(|duty| check::risk(&duty, &shown));
        check::add_risks(&mut status, failing.into_iter().chain(of_archive));
        self.writer.write(Report { service: self.service.id, status, reading }).await;
    }

    pub(super) async fn look(&self) -> Result<Option<(Record, Diagnosis)>, Failure> {
        let Some(record) = self.record()? else { return Ok(None) };
        let diagnosis = health(&self.dir, &record, &self.provider, ASK_TIMEOUT).await.map_err(Failure::of)?;
        self.note_replicas(&record, &diagnosis);
        Ok(Some((record, diagnosis)))
    }
}
