//! The files and folders of this machine that an application must not read.

use std::path::{Path, PathBuf};

use smr_records::record_store::RecordStore;
use smr_records::service::Home;

/// Below the user's home: the usual place of services and agents, and the credentials for places and buckets.
const OF_USER: [&str; 5] = [".local/state/smrcloud", ".ssh", ".aws", ".kube", ".docker"];

/// The variable by which the verb `launch` learns the directory of its replica.
pub(super) const REPLICA_DIR: &str = "SMRCLOUD_REPLICA_DIR";

/// `packages` is the cache of the service or the agent, and lies in its directory.
pub(super) fn all(packages: Option<&Path>) -> Vec<PathBuf> {
    let of_user = std::env::home_dir().into_iter().flat_map(|home| OF_USER.map(|name| home.join(name)));
    let own =
        [packages.and_then(Path::parent).map(Path::to_owned), std::env::var_os(REPLICA_DIR).map(Into::into)];
    // A relative `SMRCLOUD_HOME` leads elsewhere from the directory of the application.
    let services = packages.and_then(|it| it.ancestors().nth(2)).filter(|it| it.ends_with("services"));
    let above = services.and_then(Path::parent).map(|it| Home::at(it.to_owned()));
    let named = Home::from_env().ok().filter(|home| Some(home) != above.as_ref());
    let of_services = above.into_iter().chain(named).flat_map(|home| of_services(&home));
    of_user.chain(own.into_iter().flatten()).chain(of_services).collect()
}

fn of_services(home: &Home) -> Vec<PathBuf> {
    let records =
        home.services().into_iter().flatten().filter_map(|name| home.service(&name).record().ok()?);
    let named = records.filter_map(|record| record.blueprint.backups).flat_map(|it| it.secret_files());
    named.chain([home.path().to_owned()]).collect()
}
