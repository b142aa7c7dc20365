//! Replaces this process by another program. It keeps its id, so its supervisor or agent notices no exit.

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::sync::atomic::Ordering;

use smr_crypto::Digest;

use super::serve::{IS_LET_GO, PublicFile};
use crate::dir::{delivered, program};

/// Runs `program` with these arguments. Returns only if that fails.
pub(super) fn exec(program: Digest, arguments: impl IntoIterator<Item = OsString>) -> io::Error {
    program::command(&delivered::file(program)).args(arguments).exec()
}

/// The arguments with which the replica in `dir` continues as it runs now. It was asked to `listen` there.
pub(super) fn arguments(dir: &Path, mut listen: SocketAddr) -> Vec<OsString> {
    let published = || PublicFile::read(dir).ok()??.replica.address.rsplit_once(':')?.1.parse().ok();
    if listen.port() == 0 {
        listen.set_port(published().unwrap_or_default());
    }
    let is_obsolete = |word: &OsString| word == "--die-with-parent" && IS_LET_GO.load(Ordering::Relaxed);
    let mut words: Vec<_> = program::arguments().filter(|word| !is_obsolete(word)).collect();
    if let Some(address) = words.iter_mut().skip_while(|word| *word != "--listen").nth(1) {
        *address = listen.to_string().into();
    }
    words
}
