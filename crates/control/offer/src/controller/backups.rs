//! Takes the backup of a service, which becomes a blob.

use std::io::{BufWriter, Write};
use std::path::Path;

use smr_admin::operations::backup::Backup;
use smr_admin::operations::down::Down;
use smr_admin::{Operation, Service as Target};
use smr_offer_state::commands::{FindBackup, KeepBackup};
use smr_offer_state::{Open, Outcome, Service};
use smr_records::options::{DeployOptions, ProgramSource};
use smr_recovery::backup::Protection;

use super::Controller;
use super::operations::start;
use crate::server::Failure;

/// The memo of an operation that has started a service only for its backup.
const WAS_STOPPED: &str = "stopped";

impl Controller {
    pub(super) async fn back_up(&self, on: &Target<'_>) -> Result<Outcome, Failure> {
        let (record, mut draft) = (on.record()?, self.server.blobs.draft().map_err(Failure::of)?);
        let mut file = BufWriter::new(&mut draft);
        let answer = Backup::new(Path::new("the backup"), &mut file, Protection::Clear).run(on).await?;
        file.flush().map_err(Failure::of)?;
        drop(file);
        let (name, bytes) = self.server.blobs.finish(draft).await.map_err(Failure::of)?;
        self.server.peers.spread(std::slice::from_ref(&name)).await;
        Ok(Outcome { backup: Some((name, bytes, self.server.key.seal(&record.blueprint))), ..answer.into() })
    }

    /// Succeeds once the ledger has the backup. Only replicas that run can certify one.
    pub(super) async fn keep_last_backup(
        &self,
        service: &Service,
        open: &Open,
        on: &Target<'_>,
    ) -> Result<(), Failure> {
        let was_stopped = on.record()?.stopped || on.follower.memo() == Some(WAS_STOPPED);
        let taken = async {
            if was_stopped {
                on.follower.note(WAS_STOPPED.to_owned()).await;
                on.follower.say("starting the service for its backup");
                let options = &DeployOptions { is_closed: true, ..on.options.clone() };
                start(ProgramSource::Current, &Target { options, ..*on }).await?;
            }
            self.back_up(on).await
        };
        let backup = match taken.await {
            Ok(outcome) => outcome.backup.expect("it has succeeded"),
            Err(why) => {
                if was_stopped && !on.record()?.stopped {
                    self.take_down(Down::STOP, on).await?;
                }
                return Err(Failure::of(format!("nothing was erased, because the backup has failed: {why}")));
            }
        };
        self.writer.write(KeepBackup { service: service.id, backup }).await;
        // The writer drops a write that the ledger refuses.
        self.server
            .ledger
            .call(FindBackup { customer: service.customer.clone(), id: open.operation })
            .await?;
        Ok(())
    }
}
