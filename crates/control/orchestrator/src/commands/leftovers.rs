//! What a service leaves behind, for an offer that removes it later and without the record.

use std::collections::BTreeSet;

use smr_machines::Away;
use smr_machines::housekeeping::Trace;
use smr_plan::{PlaceKind, PlaceName, ServiceName};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir, ServiceError, entries, remove_tree};

/// The folders of a home with files of a service, each with the prefix of its name there.
const FOLDERS: [(&str, &str); 4] = [("services", "."), ("rescued", ""), ("failed", ""), ("services", "")];

/// Selects all agents of the service, and of the predecessors that its record names.
///
/// # Errors
/// The administrator's key cannot be read.
pub fn traces(service: &ServiceDir, record: &Record) -> Result<Vec<Trace>, ServiceError> {
    let first = service.first_administrator()?;
    let earlier = record.abandoned.iter().map(|away| Trace { agent: None, ..away.trace(first) });
    Ok(earlier.chain([Trace { service: service.name().clone(), first, agent: None }]).collect())
}

/// The abandoned replicas that a sweep can identify, once their successors count. Those from before a rescue
/// may know later commands, so they stay for as long as the service.
///
/// # Errors
/// The administrator's key cannot be read.
pub fn replaced(service: &ServiceDir, record: &Record) -> Result<Vec<(PlaceName, Trace)>, ServiceError> {
    let is_replaced = |away: &&Away| {
        record.change.is_none()
            && matches!(away.place.kind, PlaceKind::Ssh(_))
            && !away.is_inherited()
            && !away.is_unfinished()
    };
    let replaced = record.abandoned.iter().filter(is_replaced);
    replaced.map(|away| Ok((away.place.name.clone(), away.trace(service.first_administrator()?)))).collect()
}

/// Takes a [`replaced`] replica out of the record, so that the supervisor no longer tries to reach it.
///
/// # Errors
/// The record cannot be changed.
pub async fn forget(service: &ServiceDir, trace: &Trace) -> Result<(), ServiceError> {
    let _lock = service.lock_between_repairs().await?;
    let Some(mut record) = service.record()? else { return Ok(()) };
    record.abandoned.retain(|away| Some(away.agent) != trace.agent);
    service.keep(&record)
}

/// The services of which a home has any files.
///
/// # Errors
/// The home cannot be read.
pub fn in_home(home: &Home) -> Result<BTreeSet<ServiceName>, ServiceError> {
    let mut names = BTreeSet::new();
    for (folder, prefix) in FOLDERS {
        let paths = entries(&home.path().join(folder))?;
        let texts = paths.iter().filter_map(|path| path.file_name()?.to_str()?.strip_prefix(prefix));
        names.extend(texts.filter_map(|text| ServiceName::new(text).ok()));
    }
    Ok(names)
}

/// Deletes all files of a service in its home, also those of its rescues. It stops no replica.
///
/// # Errors
/// Some files stay.
pub fn delete(service: &ServiceDir) -> Result<(), ServiceError> {
    let _lock = service.lock()?;
    for (folder, prefix) in FOLDERS {
        remove_tree(&service.home().join(folder).join(format!("{prefix}{}", service.name())))?;
    }
    service.erase()
}
