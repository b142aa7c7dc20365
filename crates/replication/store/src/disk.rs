//! The operations that a disk must offer: files of one directory, written at offsets and synced on demand.

use std::io;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct FileEntry {
    /// Without a path.
    pub name: String,
    pub bytes: u64,
}

/// A directory that only one store uses. Names are plain file names.
///
/// Nothing is durable before it is synced: bytes by [`Disk::sync`] of their file, names by
/// [`Disk::sync_directory`]. A method that fails may have done a part of its work.
pub trait Disk {
    /// Lists all files, in any order.
    ///
    /// # Errors
    /// The error of the operating system.
    fn list(&self) -> io::Result<Vec<FileEntry>>;

    /// Reads `bytes_max` bytes of `name` from `offset` on, or fewer at the end of the file.
    ///
    /// # Errors
    /// The error of the operating system, also if the file does not exist.
    fn read(&self, name: &str, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>>;

    /// Creates a file of `bytes` zeros, which take their space on the disk. The name must be free.
    ///
    /// # Errors
    /// The error of the operating system, for instance [`io::ErrorKind::StorageFull`].
    fn create(&mut self, name: &str, bytes: u64) -> io::Result<()>;

    /// Writes at `offset` of an existing file, which grows if necessary.
    ///
    /// # Errors
    /// The error of the operating system.
    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes all bytes that were written to `name` durable.
    ///
    /// # Errors
    /// The error of the operating system. The state of the disk is unknown then. A further
    /// sync may report success although data is lost (Rebello et al., Can Applications Recover
    /// from fsync Failures?, ATC 2020).
    fn sync(&mut self, name: &str) -> io::Result<()>;

    /// Renames a file. An existing file `to` is replaced.
    ///
    /// # Errors
    /// The error of the operating system.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// The error of the operating system, also if the file does not exist.
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// Makes all names durable.
    ///
    /// # Errors
    /// The error of the operating system.
    fn sync_directory(&mut self) -> io::Result<()>;

    /// Notes that the records up to `sequence` are durable, in a place that no backup can restore. An older
    /// log then shows, see [`crate::last_record`]. Does nothing on disks without such a place.
    fn mark(&mut self, _sequence: u64) {}
}
