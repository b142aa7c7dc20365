//! The one interface to the stored record of a service, and its implementation as a file.

use std::any::Any;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Value, json};
use smr_machines::Handle;
use smr_machines::process::works_elsewhere;
use smr_node::rewritten;
use smr_node::serve::GENESIS_FILE;
use smr_os::files::{self, Secrecy};
use smr_plan::{Application, Commands};

use super::record::{RECORD_VERSION, Record};
use super::service::{ServiceDir, ServiceError, entries};
use crate::mounts::has_mount_point;

const RECORD_FILE: &str = "service.json";
const RECORD_BYTES_MAX: usize = 4 << 20;

/// Keeps the record of one service.
pub trait RecordStore {
    /// `None` if there is no such service.
    ///
    /// # Errors
    /// The record is unreadable, damaged or of another version, or other users may change it.
    fn record(&self) -> Result<Option<Record>, ServiceError>;

    /// Replaces the record, durably and as a whole. The caller holds the lock.
    ///
    /// # Errors
    /// The store cannot be written.
    fn keep(&self, record: &Record) -> Result<(), ServiceError>;

    /// Keeps all others from changing the service, until the result is dropped or its process exits.
    ///
    /// # Errors
    /// [`ServiceError::Busy`] while another command holds the lock.
    fn lock(&self) -> Result<Lock, ServiceError>;
}

pub type Lock = Box<dyn Any + Send>;

impl Record {
    /// The descriptor, with all else that a gateway needs. `None` until the service has a key.
    #[must_use]
    pub fn descriptor_document(&self) -> Option<Value> {
        let (mut document, blueprint) = (json!(self.descriptor.as_ref()?), &self.blueprint);
        document["application"] = match &blueprint.application {
            // Its arguments and variables may be secret.
            Application::Command(_) => json!(Application::Command(Commands::default())),
            application => json!(application),
        };
        document["command_bytes_max"] = blueprint.command_bytes_max().into();
        if let Some(quota) = blueprint.state_bytes_max().filter(|_| blueprint.application.is_etcd()) {
            document["state_bytes_max"] = quota.into();
        }
        Some(document)
    }
}

impl RecordStore for ServiceDir {
    fn record(&self) -> Result<Option<Record>, ServiceError> {
        self.check_writers()?;
        let path = self.path().join(RECORD_FILE);
        let Some(bytes) = rewritten::read(&path, RECORD_BYTES_MAX, Secrecy::Secret)? else {
            // The record is written before the first replica starts.
            // Mount points outlast the erasure of a service.
            let is_used = |dir: &PathBuf| !has_mount_point(dir) || dir.join(GENESIS_FILE).exists();
            let has_begun =
                entries(&self.path().join("replicas"))?.iter().any(is_used) || self.descriptor().exists();
            return if has_begun { Err(ServiceError::Unrecorded { path }) } else { Ok(None) };
        };
        let damaged = |error: String| ServiceError::Damaged { path: path.clone(), error };
        let Version { version } =
            serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
        if version != RECORD_VERSION {
            return Err(damaged(format!("it has version {version}, this program reads {RECORD_VERSION}")));
        }
        let mut record: Record =
            serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
        // The files of replicas name addresses to dial and keys to readmit.
        (0..record.replicas.len()).try_for_each(|index| files::check_writers(&self.replica(index)))?;
        if record.all_mut().any(|(index, kept)| works_elsewhere(&kept.handle, &self.dir_of(index, kept))) {
            record.disown_processes();
        }
        for (index, kept) in record.all_mut() {
            let own = self.dir_of(index, kept);
            if let Handle::Process { dir, .. } = &mut kept.handle {
                *dir = Some(own);
            }
        }
        Ok(Some(record))
    }

    /// Also replaces the file of the descriptor, if that has changed.
    fn keep(&self, record: &Record) -> Result<(), ServiceError> {
        let json = serde_json::to_vec_pretty(record).expect("plain data with text keys");
        rewritten::write(&self.path().join(RECORD_FILE), &json, Secrecy::Secret)?;
        if let Some(descriptor) = &record.descriptor_document() {
            let json = serde_json::to_vec_pretty(descriptor).expect("plain data with text keys");
            let kept = files::read(&self.descriptor(), json.len()).ok().flatten();
            if kept.as_ref() != Some(&json) {
                files::write_atomically(&self.descriptor(), &json, Secrecy::Public)?;
            }
        }
        Ok(())
    }

    fn lock(&self) -> Result<Lock, ServiceError> {
        Ok(Box::new(self.lock_file(None)?))
    }
}

#[derive(Deserialize)]
struct Version {
    version: u32,
}
