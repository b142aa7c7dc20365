//! The threads of all streams. A host blocks for snapshots, so it cannot share the replica's runtime.

use std::io;
use std::sync::OnceLock;

use tokio::runtime::{Builder, Runtime};

use crate::process::StartError;

pub(crate) struct Threads {
    pub(crate) commands: Runtime,
    /// It also performs the operations of reads, so a turn wakes no other thread.
    pub(crate) reads: Runtime,
}

impl Threads {
    pub(crate) fn shared() -> Result<&'static Threads, StartError> {
        static THREADS: OnceLock<io::Result<Threads>> = OnceLock::new();
        let start =
            |name| Builder::new_multi_thread().worker_threads(1).thread_name(name).enable_all().build();
        let threads =
            THREADS.get_or_init(|| Ok(Threads { commands: start("remote")?, reads: start("remote-reads")? }));
        threads.as_ref().map_err(|error| StartError::new(format!("no thread for it: {error}")))
    }
}
