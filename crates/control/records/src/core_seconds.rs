//! The processor limit and the core-seconds of a replica, as supervisors have measured them. The counts
//! belong to the number of the replica, so its successor continues them.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::Millicores;
use smr_wire::{ReplicaId, Timestamp};

use super::service::ServiceDir;

/// A supervisor also writes at each change of the limit.
pub const WRITE_EVERY: Duration = Duration::from_secs(10);

/// An older limit may have changed since.
const LIMIT_AGE_MAX_MS: u64 = 30_000;

const FILE_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct CoreSeconds {
    pub used: f64,
    pub reserved: f64,
    /// The last known limit, and when it held.
    pub limit: Option<(Millicores, Timestamp)>,
}

impl CoreSeconds {
    /// The counts start again if their file is missing or damaged.
    pub fn read(service: &ServiceDir, replica: ReplicaId) -> CoreSeconds {
        files::read_json(&path(service, replica), FILE_BYTES_MAX).ok().flatten().unwrap_or_default()
    }

    /// # Errors
    /// An IO error.
    pub fn write(&self, service: &ServiceDir, replica: ReplicaId) -> Result<(), FileError> {
        let json = serde_json::to_vec(self).expect("plain data");
        files::write_atomically(&path(service, replica), &json, Secrecy::Secret)
    }

    pub fn present_limit(&self, now: Timestamp) -> Option<Millicores> {
        self.limit.filter(|(_, at)| now.since(*at) <= LIMIT_AGE_MAX_MS).map(|(limit, _)| limit)
    }
}

fn path(service: &ServiceDir, replica: ReplicaId) -> PathBuf {
    service.path().join(format!("cores-{replica}.json"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_unknown_once_no_supervisor_confirms_it() {
        let counted = CoreSeconds { limit: Some((Millicores(500), Timestamp(0))), ..CoreSeconds::default() };
        assert_eq!(counted.present_limit(Timestamp(LIMIT_AGE_MAX_MS)), Some(Millicores(500)));
        assert_eq!(counted.present_limit(Timestamp(LIMIT_AGE_MAX_MS + 1)), None);
    }
}
