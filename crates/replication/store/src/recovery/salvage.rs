//! Reads what is left of a store that may be damaged, and changes nothing. A replica must not continue from
//! it, because votes may be missing. But each record that proves a decision still does.

use crate::checkpoint::FoundCheckpoint;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::{Damage, Fault, OpenError, StoreError};
use crate::names;
use crate::record::{Chain, RECORDS_AT};
use crate::segment::{self, Header};

use super::Opening;

/// The remains of a store.
#[derive(Debug)]
pub struct Salvaged {
    /// Intact checkpoints, newest first.
    pub checkpoints: Vec<FoundCheckpoint>,
    /// All complete records, in the order of the log. Some may be missing.
    pub records: Vec<Vec<u8>>,
    /// Empty if the log and all checkpoints are intact.
    pub damages: Vec<Damage>,
}

/// Reads the remains of the store of `owner`. The store may be in use, and then the last records may look
/// damaged.
///
/// # Errors
/// The store has another owner or version, or the directory cannot be listed.
pub fn salvage<D: Disk>(disk: D, owner: &[u8; 32]) -> Result<Salvaged, OpenError> {
    let files = segment::list(&disk)?.into_iter().map(|file| (file.name, file.bytes)).collect();
    let opening = Opening { disk, config: StoreConfig::with_salt(0), owner: *owner, files };
    let mut damages = Vec::new();
    note(opening.check_owner(), &mut damages)?;
    let log =
        opening.read_log(0).map(|(_, log)| damages.extend(log.into_iter().flat_map(|segment| segment.lost)));
    note(log, &mut damages)?;
    let (mut checkpoints, skipped) = opening.find_checkpoints()?;
    damages.extend(skipped);
    checkpoints.retain(|found| found.verify(&opening.disk).map_err(|damage| damages.push(damage)).is_ok());
    let mut records = Vec::new();
    for number in opening.files.keys().filter_map(|name| names::segment_number(name)) {
        // The damage of the first unreadable header is noted above.
        if let Ok(header) = opening.read_sheet::<Header>(&names::segment(number)) {
            records.extend(opening.read_all(&header));
        }
    }
    records.sort_by_key(|(sequence, _)| *sequence);
    Ok(Salvaged { checkpoints, records: records.into_iter().map(|(_, record)| record).collect(), damages })
}

/// Adds the damage in a result to `damages`.
fn note<T>(read: Result<T, OpenError>, damages: &mut Vec<Damage>) -> Result<(), OpenError> {
    match read {
        Ok(_) => {}
        Err(OpenError::Damaged(damage)) => damages.push(damage),
        Err(OpenError::Store(StoreError::Io { file, error, .. })) => {
            damages.push(Damage::new(&file, 0, Fault::Unreadable(error.to_string())));
        }
        Err(other) => return Err(other),
    }
    Ok(())
}

impl<D: Disk> Opening<D> {
    /// The complete records of a segment with their sequences, also those behind gaps.
    fn read_all(&self, header: &Header) -> Vec<(u64, Vec<u8>)> {
        let length = usize::try_from(header.bytes).unwrap_or(usize::MAX);
        let bytes = self.read(&names::segment(header.number), length).unwrap_or_default();
        let mut records = Vec::new();
        let mut next = Some(Chain::read(&bytes, RECORDS_AT, header.first, header.seed()));
        while let Some(chain) = next {
            next = chain.behind(&bytes, header.seed());
            let whole = chain.records.into_iter();
            records.extend(whole.map(|(head, at)| (head.sequence, bytes[at].to_vec())));
        }
        records
    }
}
