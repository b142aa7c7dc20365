//! Verifies the kept checkpoints part by part, while no new one is written. A damaged chunk is overwritten
//! with its copy from the other chain.

use super::copies::find_chunk;
use super::list::{StoredChunk, StoredSection};
use super::table::FoundCheckpoint;
use crate::disk::Disk;
use crate::error::Damage;

/// Damage that a scrub has found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scrubbed {
    pub damage: Damage,
    /// Otherwise the next checkpoint of its chain abandons the file.
    pub is_repaired: bool,
}

/// Verifies every section of `kept` whose index is `part` modulo `parts`.
pub(super) fn scrub<D: Disk>(
    disk: &mut D,
    kept: &[FoundCheckpoint],
    part: usize,
    parts: usize,
) -> Vec<Scrubbed> {
    let sections = kept.iter().filter_map(FoundCheckpoint::sections);
    let due = sections.flat_map(|sections| sections.iter().skip(part).step_by(parts));
    due.filter_map(|section| {
        let damage = section.read(disk, |_| ()).err()?;
        Some(Scrubbed { damage, is_repaired: repair(disk, kept, section).is_some() })
    })
    .collect()
}

fn repair<D: Disk>(disk: &mut D, kept: &[FoundCheckpoint], section: &StoredSection) -> Option<()> {
    let mut damaged = section.read_list(disk).ok()?;
    damaged.retain(|chunk| chunk.read(disk).is_err());
    for StoredChunk { name, note, spot } in damaged {
        let copy = find_chunk(disk, kept, &name, &note.first_key)?;
        let file = spot.file_name();
        disk.write(&file, spot.offset, spot.verified(&copy).ok()?).and_then(|()| disk.sync(&file)).ok()?;
    }
    Some(())
}
