//! Shared parts of several commands: services by name, clients, a runtime.

use std::path::{Path, PathBuf};

pub(crate) use smr_admin::operations::status::ASK_TIMEOUT;
use smr_admin::operations::status::unfinished_rescue;
use smr_client::{Client, Config};
use smr_machines::Places;
use smr_plan::ServiceName;
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use smr_wire::Descriptor;

use crate::client_key::ClientKey;
use crate::input::is_dash;
use crate::output::Trouble;
use crate::runtime::Runtime;

/// The variable with the default of `--tpm`.
pub(crate) const TPM: &str = "SMRCLOUD_TPM";

/// The directory of this user's services.
pub(crate) fn home() -> Result<Home, Trouble> {
    Home::from_env().map_err(Trouble::new)
}

/// The machines on which services of this user run.
pub(crate) fn places() -> Result<Places, Trouble> {
    home().map(Places::new)
}

/// The usual options. The paths of a description are relative to `base`.
pub(crate) fn options(base: impl Into<PathBuf>) -> Result<DeployOptions, Trouble> {
    let mut options = DeployOptions::new(std::env::current_exe().map_err(Trouble::new)?, base.into());
    if let Some(tpm) = std::env::var(TPM).ok().filter(|tpm| !tpm.is_empty()) {
        options.machine.tpm = tpm.parse().map_err(|error| Trouble::new(format!("{TPM}={tpm}: {error}")))?;
    }
    Ok(options)
}

pub(crate) fn name(text: &str) -> Result<ServiceName, Trouble> {
    ServiceName::new(text).map_err(Trouble::new)
}

/// A service that was deployed from here, with its record.
pub(crate) fn service(text: &str) -> Result<(ServiceDir, Record), Trouble> {
    no_description(text)?;
    if is_file(text) {
        return Err(Trouble::new(format!("{text} is a file, but this takes the name of a service")).help(
            "replicas answer their administrator only, whose key is kept where `smrcloud up` was run; a descriptor \
             serves `call` and `bench`",
        ));
    }
    let home = home()?;
    let dir = home.service(&name(text)?);
    if let Some(record) = dir.record().map_err(Trouble::new)? {
        return Ok((dir, record));
    }
    if let Some(advice) = unfinished_rescue(&dir) {
        return Err(Trouble::new(format!("{text} is being rescued")).help(advice));
    }
    let known = home.services().map_err(Trouble::new)?;
    let known: Vec<&str> = known.iter().map(ServiceName::as_str).collect();
    let trouble = Trouble::new(format!("there is no service {text} here"));
    Err(match known.as_slice() {
        [] => trouble.help(format!(
            "services are looked for in {}, or where SMRCLOUD_HOME says. `smrcloud init` writes a description to begin \
             with, and `smrcloud up FILE` deploys it. A service at an offer needs --at URL",
            home.path().display()
        )),
        known => trouble.help(format!("there are: {}. A service at an offer needs --at URL", known.join(", "))),
    })
}

/// Refuses the description of a service where its name belongs.
pub(crate) fn no_description(text: &str) -> Result<(), Trouble> {
    if !text.ends_with(".toml") {
        return Ok(());
    }
    Err(Trouble::new(format!("{text} is a description, but this takes the name of a service"))
        .help("type the `name` that stands in the description"))
}

/// Whether an argument is a file. Names of services contain neither character, and `-` is none.
pub(crate) fn is_file(name_or_file: &str) -> bool {
    name_or_file.contains(['/', '.']) || is_dash(Path::new(name_or_file))
}

pub(crate) fn runtime() -> Result<Runtime, Trouble> {
    Runtime::new().map_err(Trouble::new)
}

pub(crate) fn client(descriptor: Descriptor, key: &ClientKey, config: Config) -> Result<Client, Trouble> {
    Client::connect(descriptor, key.identity(), config).map_err(Trouble::new)
}

/// The record of a service, if `description` is no file but the name of a service.
pub(crate) fn known(description: &Path) -> Result<Option<Record>, Trouble> {
    let name = description.to_str().filter(|text| !is_file(text) && !description.is_file());
    name.map(|name| service(name).map(|(_, record)| record)).transpose()
}
