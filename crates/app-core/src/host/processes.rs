//! The processes of an atomic application in another language. Locks and state stay in the host, so their
//! number has no effect on any result.

use std::pin::Pin;
use std::time::Duration;

/// None of these calls blocks.
pub trait Processes {
    /// Starts or stops processes. The owner of the host calls it periodically.
    fn configure(&self, wanted: Wanted);

    /// Polls a [read](super::snapshot_reads) on the thread that serves the processes for reads.
    fn spawn_read(&self, read: Pin<Box<dyn Future<Output = ()> + Send>>);

    /// Whether it has a process for reads, and memory has room for that of the next program.
    fn can_hand_over_reads(&self) -> bool;

    /// Starts the first process for reads. Returns whether a read would not wait for that start.
    fn prepare_reads(&self) -> bool;
}

/// The limits of those processes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Processes for the commands of the log. Reads get as many of their own.
    pub count: usize,
    /// Whether memory has room for another process for reads.
    pub has_room: bool,
    /// Time for which a read may run without an operation.
    pub read_limit: Duration,
}
