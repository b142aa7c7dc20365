//! What the archiver last knew of the archive. It is a cache, from which `status` answers without the store.

use std::io::{self, Write};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_archive::{BadLocation, Location, Span};
use smr_node::clock;
use smr_os::files;
use smr_plan::ArchivePolicy;
use smr_wire::{Slot, Timestamp};
use tokio::time::{Instant, sleep};

use super::lock::Chore;
use super::record::Record;
use super::service::ServiceDir;

const NOTES_FILE: &str = "archive.json";

const NOTES_BYTES_MAX: usize = 16 << 20;

/// How long a stop waits for the last upload.
pub const LAST_UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

const POLL: Duration = Duration::from_millis(50);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Notes {
    pub location: String,
    /// When the first archiver on this machine started.
    pub began: Timestamp,
    pub written: Timestamp,
    /// Each command that was acknowledged before this time of this machine can be restored.
    pub complete_at: Option<Timestamp>,
    pub spans: Vec<Restorable>,
    pub base: Option<StoredBase>,
    pub uploaded_bytes: u64,
    /// When the archive was last read back.
    pub checked: Option<Timestamp>,
    pub damage: Vec<String>,
    /// Whether damage was found after the last base that shares no pages.
    pub needs_full_base: bool,
    pub failure: Option<String>,
}

/// A restore reaches each slot of this span. The times are the agreed ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Restorable {
    #[serde(rename = "from_ms")]
    pub from: Timestamp,
    #[serde(rename = "to_ms")]
    pub to: Timestamp,
    pub first_slot: Slot,
    pub last_slot: Slot,
}

impl From<Span> for Restorable {
    fn from(Span { from, to }: Span) -> Restorable {
        Restorable { from: from.time, to: to.time, first_slot: from.slot, last_slot: to.slot }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredBase {
    pub slot: Slot,
    pub made: Timestamp,
}

impl Notes {
    /// Damaged notes count as absent.
    pub fn read(service: &ServiceDir) -> Option<Notes> {
        files::read_json(&service.path().join(NOTES_FILE), NOTES_BYTES_MAX).ok().flatten()
    }

    /// The caller holds the lock for the archive. The file is not synced, since it changes every second.
    ///
    /// # Errors
    /// An IO error.
    pub fn write(&self, service: &ServiceDir) -> io::Result<()> {
        let path = service.path().join(NOTES_FILE);
        let draft = path.with_extension("draft");
        files::nofollow().create(true).truncate(true).open(&draft)?.write_all(&serde_json::to_vec(self)?)?;
        std::fs::rename(draft, path)
    }

    /// The last slot that can be restored.
    pub fn end(&self) -> Option<Slot> {
        self.spans.last().map(|span| span.last_slot)
    }
}

/// The archive of this service, or the location above it while the service has no id.
///
/// # Errors
/// The policy names no valid location.
pub fn location(record: &Record, policy: &ArchivePolicy) -> Result<Location, BadLocation> {
    let all: Location = policy.to.parse()?;
    Ok(record.service.map(|id| all.of_service(record.blueprint.name.as_str(), id)).unwrap_or(all))
}

impl ServiceDir {
    pub fn has_archiver(&self) -> bool {
        matches!(self.try_lock_for(Chore::Archive), Ok(None))
    }

    /// Waits a limited time until the archive has all that was acknowledged so far. Returns whether it has.
    pub async fn await_archive(&self) -> bool {
        let (asked, deadline) = (clock(), Instant::now() + LAST_UPLOAD_TIMEOUT);
        while Instant::now() < deadline {
            if Notes::read(self).is_some_and(|notes| notes.complete_at > Some(asked)) {
                return true;
            }
            sleep(POLL).await;
        }
        false
    }
}
