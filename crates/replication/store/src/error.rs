//! Errors of a store, each with advice.

use std::fmt;
use std::io;

/// The reason why a store does not open.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Synced data is lost, so a replica could contradict its earlier votes.
    #[error(
        "{0}. Synced data is lost, so a replica that continues with this directory, or with an older copy of it, may contradict its earlier votes: keep the directory for analysis, and start with an empty one"
    )]
    Damaged(Damage),
    /// The directory belongs to another replica or service.
    #[error("{file} belongs to another replica or service: give each replica a directory of its own")]
    OtherOwner { file: String },
    /// Another version of this program wrote the files.
    #[error(
        "{file} has version {found} of the format, and this program knows {ours}: run the program that wrote it"
    )]
    Version { file: String, found: u32, ours: u32 },
    #[error("the store's limits: {0}")]
    Config(&'static str),
    /// The disk failed while the store was opened.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The reason why data was not stored.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("the disk is full, while {doing} {file}: make room and start again")]
    Full { file: String, doing: &'static str },
    /// Too many files are open in this process or on the machine. The disk is not at fault.
    #[error(
        "too many files are open, while {doing} {file}: let this program open more of them (`ulimit -n`) and start again"
    )]
    TooManyFiles { file: String, doing: &'static str },
    /// The disk or the operating system reported an error.
    #[error("the disk failed, while {doing} {file}: {error}")]
    Io {
        file: String,
        doing: &'static str,
        #[source]
        error: io::Error,
    },
    /// An earlier call failed, so the state of the disk is unknown until the store is opened again.
    #[error("nothing is stored since an earlier failure ({first})")]
    Stopped {
        /// The first failure.
        first: String,
    },
    /// A record, header or chunk has too many bytes.
    #[error("{bytes} bytes are too many for a {what}, which has {bytes_max} at most")]
    TooLarge {
        /// "record", "checkpoint's header" or "chunk".
        what: &'static str,
        bytes: usize,
        bytes_max: usize,
    },
    #[error("a checkpoint has {sections_max} sections at most")]
    TooManySections { sections_max: u32 },
    /// A new chunk no longer matches its name, since a bit has flipped in memory. The disk is not at fault.
    #[error(
        "memory has failed: a chunk in section {section} of the state does not have the bytes that it had"
    )]
    Unsound {
        /// Position in the checkpoint, from 0.
        section: usize,
    },
    /// The log has the largest allowed number of segments.
    #[error("the log has {segments_max} segments and may have no more: checkpoints do not keep up with it")]
    LogTooLong { segments_max: usize },
    /// The chunks of a checkpoint are damaged.
    #[error("{0}")]
    Damaged(Damage),
}

/// Too many open files on the machine, and in the process. The numbers are the same on every Unix; the
/// standard library has no error kind for them.
const ENFILE: i32 = 23;
const EMFILE: i32 = 24;

impl StoreError {
    pub(crate) fn io(file: &str, doing: &'static str, error: io::Error) -> StoreError {
        let file = file.to_string();
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StoreError::Full { file, doing },
            _ if matches!(error.raw_os_error(), Some(ENFILE | EMFILE)) => {
                StoreError::TooManyFiles { file, doing }
            }
            _ => StoreError::Io { file, doing, error },
        }
    }
}

/// The place and the kind of some damage.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{file} is damaged at byte {offset}: {fault}")]
pub struct Damage {
    pub file: String,
    pub offset: u64,
    pub fault: Fault,
}

impl Damage {
    pub(crate) fn new(file: &str, offset: u64, fault: Fault) -> Damage {
        Damage { file: file.to_string(), offset, fault }
    }

    /// The file and the error of the disk, if the file could not be read.
    pub(crate) fn unreadable(&self) -> Option<(&str, &str)> {
        if let Fault::Unreadable(error) = &self.fault { Some((&self.file, error)) } else { None }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Fault {
    /// The header of a file does not match its checksum or the name of the file.
    #[error("its header is destroyed")]
    Header,
    /// The length of a file has changed.
    #[error("it has {found} bytes and was made with {made}")]
    Length { found: u64, made: u64 },
    /// The disk reports an error for a part of a file.
    #[error("the disk cannot read it: {0}")]
    Unreadable(String),
    /// A file of the log or a checkpoint is missing.
    #[error("the file is missing")]
    Missing,
    /// A synced record is missing.
    #[error("record {sequence} is destroyed, and {proof} proves that it was durable")]
    Record {
        sequence: u64,
        /// The evidence that the record was synced.
        proof: Proof,
    },
    #[error("no checkpoint from slot {pruned} on can be used, and the log before it is gone")]
    NoCheckpoint {
        /// Records up to this slot were removed.
        pruned: u64,
    },
    /// A part of a checkpoint's table is missing or does not match its checksum.
    #[error("part {part} of the checkpoint is destroyed")]
    Part {
        /// 0 for the header, 1 for the table of sections.
        part: u32,
    },
    /// The index of a chunk file does not match the checkpoint that refers to it.
    #[error("its index of chunks is destroyed")]
    Index,
    /// A chunk or a list of chunks is missing, or does not match its checksum.
    #[error("the chunk there is destroyed")]
    Chunk,
}

/// The evidence that a record was synced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Proof {
    /// A record or marker at this offset of the same file, which was written after the sync of the record.
    Later(u64),
    /// The header of the record's segment.
    Header,
    /// The header of the next segment.
    NextSegment,
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proof::Later(offset) => write!(f, "a later record or marker at byte {offset}"),
            Proof::Header => write!(f, "the segment's header"),
            Proof::NextSegment => write!(f, "the next segment"),
        }
    }
}

/// The torn tail that was cut from the log. No sync had covered it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Torn {
    pub file: String,
    pub offset: u64,
    /// Number of the first record that was cut.
    pub sequence: u64,
    /// Number of complete records behind it, which were cut too.
    pub behind: u64,
}

impl fmt::Display for Torn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Torn { file, offset, sequence, behind } = self;
        write!(f, "{file} was cut at byte {offset}: record {sequence} was not whole")?;
        if *behind > 0 {
            write!(f, ", and {behind} behind it went with it")?;
        }
        write!(f, "; no sync had covered them")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_what_is_missing_not_the_disk_that_was_asked() {
        let error = |number| StoreError::io("log-1", "making", io::Error::from_raw_os_error(number));
        assert!(matches!(error(ENFILE), StoreError::TooManyFiles { .. }));
        assert!(error(EMFILE).to_string().starts_with("too many files are open, while making log-1"));
        assert!(matches!(error(5), StoreError::Io { .. }), "EIO");
    }
}
