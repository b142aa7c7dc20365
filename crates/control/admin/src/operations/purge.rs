//! Erases the copies of deleted values at once.

use std::pin::pin;

use clap::Args;
use futures_util::future::{Either, select};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_recovery::purge::{PurgeReport, delete_rescued, purge};
use smr_replica::purging::Purges;
use smr_text::layout::fitted;
use smr_text::replicas::listed;

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Erase deleted and overwritten values from the replicas' files.
///
/// The service answers meanwhile. The purge waits for calls in progress, up to 30 s by default. It also
/// erases the replies of idempotency keys, and the application's lines in the logs. Earlier backups keep
/// their data.
#[derive(Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Purge {
    /// Also delete the earlier states that rescues have set aside.
    #[arg(long)]
    #[serde(default)]
    rescued: bool,
}

impl Request for Purge {
    const NAME: &'static str = "purge";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Change;
}

impl Operation for Purge {
    type Report = PurgeReport;

    async fn perform(&self, service: &Service<'_>) -> Result<PurgeReport, Error> {
        let (record, follower, mut has_waited) = (service.record()?, service.follower, false);
        let on_progress = |Purges { wait_ms, files_left, .. }| {
            if wait_ms > 0 && !std::mem::replace(&mut has_waited, true) {
                follower.say(&format!("waiting {} s for calls in progress", wait_ms.div_ceil(1000)));
            } else if files_left > 0 {
                follower.count(files_left as u64, None, "files are left");
            }
        };
        let purging = pin!(purge(service.dir, &record, on_progress));
        let Either::Left((report, _)) = select(purging, follower.cancelled()).await else {
            return Err(Error::failed(CANCELLED));
        };
        let mut report = report.map_err(Error::failed)?;
        // Only a service that works can do without its earlier states.
        if self.rescued && !report.purged.is_empty() {
            delete_rescued(service.dir, &mut report).await.map_err(Error::failed)?;
        }
        Ok(report)
    }

    fn answer(&self, service: &Service<'_>, report: &PurgeReport) -> Answer {
        let (done, name) = (report.purged.len(), service.name());
        let all = done + report.down.len() + report.unfinished.len();
        let text = format!("{name} is purged at {done} of {all} replicas; earlier backups keep their data");
        Answer { shortfall: remains(report), ..Answer::new(report, fitted(&text)) }
    }
}

const CANCELLED: &str = "the wait was cancelled; the replicas complete a purge that they have begun";

fn remains(report: &PurgeReport) -> Option<String> {
    let lists = [
        ("replicas that are down, and purge when they return", listed(&report.down)),
        ("replicas that make no progress (see `smrcloud logs`)", listed(&report.unfinished)),
        ("places with former replicas that could not be removed", report.abandoned.join(", ")),
    ];
    let lists =
        lists.iter().filter(|(_, list)| !list.is_empty()).map(|(what, list)| format!("at {what}: {list}"));
    let others = [
        (report.is_changing_members, "at replicas that join or leave, so purge again after that change"),
        (
            report.has_rescued_files,
            "in the files of a rescue, which `--rescued` deletes once it has finished",
        ),
    ];
    let others = others.iter().filter(|(applies, _)| *applies).map(|(_, text)| (*text).to_owned());
    let all = Vec::from_iter(lists.chain(others));
    (!all.is_empty()).then(|| format!("deleted values remain {}", all.join("; and ")))
}
