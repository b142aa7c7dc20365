//! Ends a replica that cannot read a page of its state.
//!
//! The thread that needs the page can neither continue nor fail, so there is no orderly stop. The next start
//! verifies the store, and continues from the other checkpoint or with the state of a peer.

use std::fs;
use std::path::Path;
use std::process::{self, exit};
use std::sync::{Arc, Mutex};

use smr_os::files::{Secrecy, write_atomically};
use tracing::error;

use crate::dir::damages::Damages;
use crate::process::exit_report::{Cause, ExitReport};
use crate::run::node::BLAME_FILES;
use crate::store::paging::OnLoss;
use crate::store::{STORE_DIR, SUSPECT_FILE};

/// For the replica in `dir`.
pub(super) fn exit_replica(dir: &Path) -> OnLoss {
    let (dir, first) = (dir.to_owned(), Mutex::new(()));
    Arc::new(move |why| {
        let _first = first.lock();
        error!(%why, "this replica ends; its next start verifies its store");
        let _ = write_atomically(&dir.join(STORE_DIR).join(SUSPECT_FILE), b"", Secrecy::Secret);
        Damages::note(&dir, &why);
        let _ = ExitReport::new(process::id(), Cause::DiskFailed, why).leave(&dir);
        BLAME_FILES.iter().for_each(|file| drop(fs::remove_file(dir.join(file))));
        exit(1)
    })
}
