//! Keeps the list of releases up to date.

use smr_plan::Application;

use crate::inventory::collection::{ASK_TIMEOUT, look};
use crate::inventory::replica_health::statuses;
use crate::provider::Provider;
use crate::state::programs::Programs;
use crate::state::record_store::RecordStore;
use crate::state::releases::Release;
use crate::state::service::ServiceDir;

/// Stores the selected program as a release, and the target of a rollback that follows. A full disk does not
/// prevent a service from coming up, so a failure only leaves the list behind.
pub(crate) async fn note(
    service: &ServiceDir,
    provider: &dyn Provider,
    returning_to: Option<u32>,
) -> Option<Release> {
    let (programs, record) = (Programs::of(service), service.record().ok()??);
    let mut releases = programs.releases(&record.blueprint).ok()?;
    releases.returning_to = returning_to;
    let code = &mut releases.kept.last_mut()?.code;
    if code.follows.is_none() && matches!(code.application, Application::Program(_)) {
        let (replicas, builds) = (look(service, &record, provider, ASK_TIMEOUT).await, code.builds.digests());
        // A replica of release 0.1.0 does not name its program.
        let its = statuses(replicas.as_deref().unwrap_or_default())
            .filter(|status| status.program.is_none_or(|program| builds.contains(&program)));
        code.follows = its.map(|status| status.follows).min();
    }
    let _ = programs.keep_releases(&releases);
    releases.kept.pop()
}
