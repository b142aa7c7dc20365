//! The secret from which the random numbers of a hosted program follow.

use smr_pack::Pack;
use smr_sdk_host::Secret;

use super::programs::Programs;
use super::service::ServiceDir;

/// The secret for a release of `service`, which need not exist. A service keeps the one that it has.
pub fn next_secret(service: &ServiceDir) -> Secret {
    let programs = Programs::of(service);
    let runs = programs.runs().ok().flatten();
    let mut builds = runs.iter().flat_map(|runs| runs.program.all());
    builds
        .find_map(|build| Pack::open(&programs.path(build.digest)).ok()?.secret)
        .unwrap_or_else(Secret::random)
}
