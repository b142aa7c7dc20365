//! Prevents core dumps, because the memory of a replica contains secret keys and the data of clients.
//!
//! The size limit for dumps is set to 1 byte. Linux ignores a limit of 0 if dumps go through a pipe, but
//! writes nothing there if the limit is 1. A file of 1 byte would be too short, so Linux writes none either.
//! Source: `fs/coredump.c`.
//!
//! A process that is not dumpable would have no dump either. But its files in `/proc` would be hidden from
//! the user who runs it, and `smrcloud down` needs them to identify the process.

use std::{fs, io};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const DUMP_BYTES_MAX: u64 = 1;

/// Selects the parts of the memory that a dump contains.
const FILTER_FILE: &str = "/proc/self/coredump_filter";

/// Selects no part.
const NOTHING: &str = "0";

/// Prevents core dumps of this process and of those that it starts.
pub(crate) fn forbid() -> io::Result<()> {
    // A hard limit of 0 cannot be raised. The filter still prevents dumps then.
    let most = getrlimit(Resource::Core).maximum.map_or(DUMP_BYTES_MAX, |most| most.min(DUMP_BYTES_MAX));
    setrlimit(Resource::Core, Rlimit { current: Some(most), maximum: Some(most) })?;
    fs::write(FILTER_FILE, NOTHING)
}
