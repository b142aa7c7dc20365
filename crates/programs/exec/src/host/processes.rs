//! The processes of an application in another language. An atomic one may have several. Locks and state stay
//! in the host, so their number has no effect on any result.

use std::pin::Pin;
use std::time::Duration;

use smr_state::Place;

/// The part of a host whose application runs in another process.
pub trait OwnProcess {
    /// Its state at this moment.
    fn report(&self) -> ProcessReport;

    /// Kills it at once. The host executes nothing more.
    fn kill(&self);

    /// `None` if the application cannot have several processes.
    fn pool(&self) -> Option<&dyn Processes>;
}

/// The state of an application's own process.
#[derive(Clone, Debug, Default)]
pub struct ProcessReport {
    /// `None` while it starts.
    pub id: Option<u32>,
    /// Further processes that execute commands of the log.
    pub others: Vec<u32>,
    /// The commands of a tentative slot that were computing at its exits, if one of them was at several.
    pub fatal: Vec<Place>,
}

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
