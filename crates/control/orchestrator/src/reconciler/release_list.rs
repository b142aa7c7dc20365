//! Keeps the list of releases up to date.

use smr_records::programs::Programs;
use smr_records::record_store::RecordStore;
use smr_records::releases::Release;
use smr_records::service::ServiceDir;

/// Stores the selected program as a release, and the target of a rollback that follows. A full disk does not
/// prevent a service from coming up, so a failure only leaves the list behind.
pub(crate) fn note(service: &ServiceDir, returning_to: Option<u32>) -> Option<Release> {
    let (programs, record) = (Programs::of(service), service.record().ok()??);
    let mut releases = programs.releases(&record.blueprint).ok()?;
    releases.returning_to = returning_to;
    let _ = programs.keep_releases(&releases);
    releases.kept.pop()
}
