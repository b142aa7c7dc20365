//! Finds another copy of a damaged chunk.

use super::list::{Name, StoredSection};
use super::table::FoundCheckpoint;
use crate::disk::Disk;

/// A sound copy of a chunk in any of these checkpoints. It looks into the sections that span the chunk's
/// `first_key`, and then into all sections of the checkpoints in which that has found nothing.
pub fn find_chunk<D: Disk>(
    disk: &D,
    all: &[FoundCheckpoint],
    name: &Name,
    first_key: &[u8],
) -> Option<Vec<u8>> {
    let named =
        |section: &StoredSection| section.read_list(disk).ok()?.into_iter().find(|it| it.name == *name);
    let mut without = Vec::new();
    for sections in all.iter().filter_map(FoundCheckpoint::sections) {
        match spanning(sections, first_key).find_map(named).map(|chunk| chunk.read(disk)) {
            Some(Ok(bytes)) => return Some(bytes),
            Some(Err(_)) => {}
            None => without.push(sections),
        }
    }
    without.into_iter().flatten().filter_map(named).find_map(|chunk| chunk.read(disk).ok())
}

/// The sections are several ascending runs. This gives the last one of each that begins at `key` or before.
fn spanning<'a>(sections: &'a [StoredSection], key: &[u8]) -> impl Iterator<Item = &'a StoredSection> {
    let runs = sections.chunk_by(|one, next| one.note.first_key < next.note.first_key);
    runs.filter_map(move |run| run[..run.partition_point(|it| *it.note.first_key <= *key)].last())
}
