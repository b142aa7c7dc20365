//! Every limit of a store.

use crate::record::{HEAD_BYTES, RECORDS_AT, padded};

/// Limit for the chunk files that a checkpoint adds. Its new chunks are spread evenly over them.
pub(crate) const CHUNK_FILES_ADDED_MAX: usize = 16;

/// Keeps the table below 4 GiB, with about a hundred bytes for each section.
const SECTIONS_MAX: u32 = 1 << 24;

/// All limits. Plain data; [`crate::Store::open`] refuses a bad combination.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoreConfig {
    /// Length of a segment, with the zeros ahead of its records. Larger segments are begun more rarely, but
    /// each takes its whole length on the disk from its first record on. 8 KiB..=1 GiB, a multiple of 4096.
    pub segment_bytes: u64,
    /// Bytes per record. A segment must have room for one record of this size.
    pub record_bytes_max: usize,
    /// Appended bytes that wait in memory for a sync. Further ones are written before it.
    pub buffer_bytes_max: usize,
    /// Segments of the log. When there are so many, appends fail, because pruning does not keep up.
    pub segments_max: usize,
    /// Unused segments that are kept for reuse, which saves filling new ones with zeros. 0..=16.
    pub spares_max: usize,
    /// Checkpoints that are kept, at least 2. The log reaches back to the oldest of them, so that damage to
    /// the newest loses nothing.
    pub checkpoints_kept: usize,
    /// Bytes of a checkpoint's header, and of each of its chunks.
    pub chunk_bytes_max: usize,
    /// Sections of a checkpoint, up to 2^24. While a checkpoint is written, each takes about 400 bytes of
    /// memory, and each chunk of a changed one 16.
    pub sections_max: u32,
    /// Bytes of a checkpoint that is verified as a whole after a start. A higher limit finds damage earlier,
    /// and makes the start slower.
    pub verified_bytes_max: u64,
    /// Bytes of chunks at which a chunk file ends, at least. Large states have larger files, which limits the
    /// number of files. Dead chunks are reclaimed file by file, so larger files mean larger steps.
    pub chunk_file_bytes: u64,
    /// Chunk files of a chain, 32..=4096. With a smaller limit, small files are merged more often.
    pub chunk_files_max: usize,
    /// A random number, drawn from the operating system at each start. Checksums of records begin with it, so
    /// a client cannot craft bytes in a record that pass as another record.
    pub salt: u64,
}

impl StoreConfig {
    /// The default limits, with 64 MiB segments, which were measured to be the fastest.
    #[must_use]
    pub fn with_salt(salt: u64) -> StoreConfig {
        StoreConfig {
            segment_bytes: 64 << 20,
            record_bytes_max: 32 << 20,
            buffer_bytes_max: 4 << 20,
            segments_max: 64,
            spares_max: 2,
            checkpoints_kept: 2,
            chunk_bytes_max: 16 << 20,
            sections_max: SECTIONS_MAX,
            verified_bytes_max: 64 << 20,
            chunk_file_bytes: 64 << 20,
            chunk_files_max: 128,
            salt,
        }
    }

    /// The reason why the limits cannot be used, if there is one.
    pub(crate) fn fault(&self) -> Option<&'static str> {
        let room = self.segment_bytes.saturating_sub(RECORDS_AT as u64);
        // A record with the head of the marker behind it.
        let largest = padded(self.record_bytes_max.saturating_add(2 * HEAD_BYTES)) as u64;
        let chunk_files = 2 * CHUNK_FILES_ADDED_MAX..=4096;
        let faults = [
            (!(8 << 10..=1 << 30).contains(&self.segment_bytes), "segment_bytes must be 8 KiB to 1 GiB"),
            (!self.segment_bytes.is_multiple_of(4096), "segment_bytes must be a multiple of 4096"),
            (largest > room, "a record of record_bytes_max must fit into a segment"),
            (self.segments_max < 2, "segments_max must be at least 2"),
            (self.spares_max > 16, "spares_max must be at most 16"),
            (self.checkpoints_kept < 2, "checkpoints_kept must be at least 2"),
            (self.chunk_bytes_max == 0, "chunk_bytes_max must be above 0"),
            (self.chunk_bytes_max > 1 << 30, "chunk_bytes_max must be at most 1 GiB"),
            (self.sections_max > SECTIONS_MAX, "sections_max must be at most 2^24"),
            (self.chunk_file_bytes == 0, "chunk_file_bytes must be above 0"),
            (!chunk_files.contains(&self.chunk_files_max), "chunk_files_max must be 32 to 4096"),
        ];
        faults.into_iter().find(|(wrong, _)| *wrong).map(|(_, why)| why)
    }
}
