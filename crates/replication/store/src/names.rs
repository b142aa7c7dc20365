//! Names of the store's files.

/// The file that names the owner of the directory.
pub(crate) const OWNER: &str = "owner";

/// A spare segment that was filled with zeros before its first use.
pub(crate) const NEW_SPARE: &str = "spare-new";

/// Prefix of files that are not complete yet.
pub(crate) const TEMPORARY: &str = "tmp-";

/// Prefix of the file that records the last erasure.
pub(crate) const ERASED: &str = "erased-";

const LOG: &str = "log-";
const SPARE: &str = "spare-";
const CHECKPOINT: &str = "cp-";
const CHUNKS: &str = "ck-";

pub(crate) fn segment(number: u64) -> String {
    format!("{LOG}{number:016}")
}

pub(crate) fn segment_number(name: &str) -> Option<u64> {
    numbered(name, LOG, segment)
}

pub(crate) fn spare(number: u64) -> String {
    format!("{SPARE}{number:016}")
}

pub(crate) fn is_spare(name: &str) -> bool {
    name.starts_with(SPARE)
}

pub(crate) fn checkpoint(slot: u64) -> String {
    format!("{CHECKPOINT}{slot:016}")
}

pub(crate) fn checkpoint_slot(name: &str) -> Option<u64> {
    numbered(name, CHECKPOINT, checkpoint)
}

pub(crate) fn erased(slot: u64) -> String {
    format!("{ERASED}{slot:016}")
}

pub(crate) fn chunk_file(number: u64) -> String {
    format!("{CHUNKS}{number:016}")
}

pub(crate) fn chunk_file_number(name: &str) -> Option<u64> {
    numbered(name, CHUNKS, chunk_file)
}

/// Whether the file is an incomplete part of a checkpoint.
pub(crate) fn is_unfinished_checkpoint(name: &str) -> bool {
    let made = name.strip_prefix(TEMPORARY);
    made.is_some_and(|made| made.starts_with(CHECKPOINT) || made.starts_with(CHUNKS))
}

/// The name of `name` while it is incomplete.
pub(crate) fn temporary(name: &str) -> String {
    format!("{TEMPORARY}{name}")
}

/// Accepts only the exact form in which a number is written, so that no two names mean the same file.
fn numbered(name: &str, prefix: &str, back: fn(u64) -> String) -> Option<u64> {
    let number = name.strip_prefix(prefix)?.parse().ok()?;
    (back(number) == name).then_some(number)
}
