//! The administrator's files of a service, on their way into the ledger and back to a server.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use smr_offer_state::{Name, Service, Sha256, Stored};
use smr_orchestrator::releases;
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::ServiceName;
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;

use crate::key::Key;
use crate::ledger::sha256;
use crate::planning::footprint;
use crate::views;

const KEY_FILE: &str = "admin.key";

/// With these and the record, another machine administers the service.
const NAMES: [&str; 6] = [
    KEY_FILE,
    "genesis.bin",
    "members.bin",
    "observations.json",
    "programs/runs.json",
    "programs/releases.json",
];

/// It belongs to an earlier copy of the record.
const BEHIND_FILE: &str = "behind.json";

const FILE_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Files {
    pub(crate) record: Record,
    /// By their names, in base64.
    others: BTreeMap<String, String>,
}

impl Files {
    /// `None` if the service has no record here.
    pub(crate) fn read(dir: &ServiceDir) -> Result<Option<Files>, DeployError> {
        let Some(mut record) = dir.record()? else { return Ok(None) };
        // That process means nothing to the next leader.
        record.watcher = None;
        let mut others = BTreeMap::new();
        for name in NAMES {
            let bytes = files::read(&dir.path().join(name), FILE_BYTES_MAX)?;
            others.extend(bytes.map(|bytes| (name.to_owned(), BASE64_STANDARD.encode(bytes))));
        }
        Ok(Some(Files { record, others }))
    }

    /// The record comes last, because it says that the service exists.
    pub(crate) fn write(&self, dir: &ServiceDir) -> Result<(), DeployError> {
        ["programs", "replicas"].iter().try_for_each(|name| files::private_dir(&dir.path().join(name)))?;
        for name in NAMES.into_iter().chain([BEHIND_FILE]) {
            let path = dir.path().join(name);
            match self.others.get(name).and_then(|text| BASE64_STANDARD.decode(text).ok()) {
                Some(bytes) => files::write_atomically(&path, &bytes, Secrecy::Secret)?,
                None if path.exists() => {
                    fs::remove_file(&path).map_err(|error| FileError::io(&path, error))?;
                }
                None => {}
            }
        }
        Ok(dir.keep(&self.record)?)
    }

    /// The seed of the administrator's key.
    pub(crate) fn administrator(&self) -> Option<[u8; 32]> {
        BASE64_STANDARD.decode(self.others.get(KEY_FILE)?).ok()?.try_into().ok()
    }

    /// What the ledger stores of a service that its customer knows as `name`.
    pub(crate) fn stored(&self, dir: &ServiceDir, name: &Name, key: &Key) -> Result<Stored, DeployError> {
        let (record, listed) = (&self.record, releases::list(dir, &self.record)?);
        let programs = listed.iter().flat_map(|release| &release.programs).copied();
        Ok(Stored {
            files: key.seal(self),
            programs: Programs::of(dir).with_engines(programs).into_iter().map(sha256).collect(),
            footprint: footprint(&record.blueprint).covering(&footprint(record.wanted_blueprint())),
            is_stopped: record.stopped,
            descriptor: views::descriptor(record, name),
            releases: listed.iter().map(views::release).collect(),
        })
    }
}

/// The name of a service on the provider's machines. Its leading zeros keep it from being part of another
/// one.
pub(crate) fn internal_name(service: &Service) -> ServiceName {
    let name = if service.is_ledger() {
        smr_offer_state::NAME.to_owned()
    } else {
        format!("service-{:010}", service.id)
    };
    ServiceName::new(&name).expect("it is a name")
}

/// The id of a customer's service, from its name on the provider's machines.
#[must_use]
pub fn id_in(name: &ServiceName) -> Option<u64> {
    name.as_str().strip_prefix("service-")?.parse().ok()
}

pub(crate) fn program(dir: &ServiceDir, name: &Sha256) -> PathBuf {
    dir.path().join("programs").join(name.to_string())
}
