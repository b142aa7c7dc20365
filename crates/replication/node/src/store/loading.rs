//! Makes the chunks of a checkpoint in the store.

use smr_state::cache;
use smr_state::{Chunk, Section};
use smr_store::{Damage, FoundCheckpoint, StoredChunk, StoredSection};

use super::files::Files;
use super::paging;

/// Reads and verifies all of them. Those that the cache has no room for are read again when they are needed.
pub(crate) fn read_all(files: &Files, found: &FoundCheckpoint) -> Result<Vec<Chunk>, Damage> {
    read_with_copies(files, found, &[])
}

/// The same, and takes a damaged chunk from one of the `others` if it can.
pub(super) fn read_with_copies(
    files: &Files,
    found: &FoundCheckpoint,
    others: &[FoundCheckpoint],
) -> Result<Vec<Chunk>, Damage> {
    let chunk = |bytes: &[u8]| Chunk::new(bytes.to_vec());
    let Some(stored) = found.sections() else { return found.read(files, chunk) };
    found.check_files(files)?;
    let is_large = cache::current().is_some_and(|cache| found.exceeds(cache.bytes_max() as u64 / 2));
    let lists = is_large.then(|| paging::lists(files.dir(), found)).flatten();
    let any_copy = |stored: StoredChunk| {
        let copy = || smr_store::find_chunk(files, others, &stored.name, &stored.note.first_key);
        stored.read(files).or_else(|damage| copy().ok_or(damage)).map(Chunk::new)
    };
    let read = |stored: &StoredSection| {
        let one_by_one = |_| stored.read_list(files)?.into_iter().map(any_copy).collect();
        let section = Section::new(&stored.read(files, chunk).or_else(one_by_one)?);
        lists.iter().for_each(|lists| section.move_to(lists.list(stored)));
        Ok(section)
    };
    Ok(Section::flat(&stored.iter().map(read).collect::<Result<Vec<_>, _>>()?))
}

/// Reads none of them, if this process has a cache. Each is verified when it is needed.
pub(super) fn leave_on_disk(files: &Files, found: &FoundCheckpoint) -> Result<Vec<Chunk>, Damage> {
    found.check_files(files)?;
    match found.sections().and_then(|stored| Some((stored, paging::lists(files.dir(), found)?))) {
        Some((stored, lists)) => Ok(Section::flat(&Vec::from_iter(stored.iter().map(|it| lists.unread(it))))),
        None => read_all(files, found),
    }
}
