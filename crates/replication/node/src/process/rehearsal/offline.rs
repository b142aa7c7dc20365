//! Starts the application of a service without a replica around it.

use std::num::NonZeroUsize;
use std::thread::available_parallelism;

use smr_exec::HostConfig;
use smr_exec::host::release::driver::{Driver, Inbox};

use crate::run::applications::Applications;

/// A new host of the application `name`, with a thread for each core.
pub(crate) fn drive(applications: &Applications, name: &str, config: HostConfig) -> Result<Driver, String> {
    let inbox = Inbox::default();
    let host = applications.start(name, config, inbox.sink());
    let host = host.ok_or_else(|| format!("it has no application `{name}`"))?;
    let host = host.map_err(|error| error.to_string())?;
    let cores = available_parallelism().unwrap_or(NonZeroUsize::MIN);
    Driver::threaded(host.into(), inbox, cores).map_err(|error| error.to_string())
}
