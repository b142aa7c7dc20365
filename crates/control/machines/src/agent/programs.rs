//! The programs that an agent received, and their engines, in files that their digests name.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use smr_crypto::Digest;
use smr_node::program::{self, Stamp, digest};
use smr_os::engine;
use smr_os::files::{FileError, private_dir};
use smr_pack::digest_in_name;
use tokio::io::AsyncRead;

use super::protocol::PROGRAM_BYTES_MAX;
use super::transfer::{Incoming, TransferError};

#[derive(Debug)]
pub(super) struct Programs {
    dir: PathBuf,
    /// The program of the agent, which also contains the built-in applications.
    own: (Digest, PathBuf),
    /// How often each program was claimed. The lock also covers the deletion of its file.
    claims: Mutex<BTreeMap<PathBuf, u64>>,
}

/// A program that a request needs only while it runs.
pub(super) struct Loan {
    pub(super) path: PathBuf,
    claims: Option<u64>,
}

impl Programs {
    pub(super) fn in_dir(dir: PathBuf) -> Result<Programs, FileError> {
        let path = if program::is_loaded() { Ok(program::this()) } else { std::env::current_exe() };
        let path = path.map_err(|error| FileError::io(&dir, error))?;
        Ok(Programs { dir, own: (digest(&path)?, path), claims: Mutex::default() })
    }

    pub(super) fn is_own(&self, program: Digest) -> bool {
        self.own.0 == program
    }

    pub(super) fn path(&self, program: Digest) -> PathBuf {
        let (own, path) = &self.own;
        if program == *own { path.clone() } else { self.dir.join(program.to_string()) }
    }

    /// The path of the program that `name` ends with.
    pub(super) fn named(&self, name: &Path) -> Option<PathBuf> {
        Some(self.path(digest_in_name(name)?))
    }

    /// Whether the program is here. The administrator will use it, so no earlier [`Loan`] deletes it.
    pub(super) fn claim(&self, program: Digest) -> bool {
        let (path, mut claims) = (self.path(program), self.claims());
        *claims.entry(path.clone()).or_default() += 1;
        path.exists() && self.share_own_engine(&path).is_ok()
    }

    /// An agent says that it has its own program. So it has to put that beside a pack which names it.
    fn share_own_engine(&self, pack: &Path) -> io::Result<()> {
        let own = engine::of(pack).filter(|engine| digest_in_name(engine) == Some(self.own.0));
        let (stamp, running) = (|path| Stamp::of(path).ok(), program::this());
        // Another build may have taken the name of this one.
        let from = if stamp(&self.own.1) == stamp(&running) { &self.own.1 } else { &running };
        own.map_or(Ok(()), |to| engine::share(from, &to))
    }

    pub(super) fn lend(&self, program: &Path) -> Loan {
        Loan { path: program.to_owned(), claims: self.claims().get(program).copied() }
    }

    /// Receives a program of so many bytes, in frames. A part of a program never gets its name.
    pub(super) async fn receive(
        &self,
        program: Digest,
        bytes: u64,
        from: &mut (impl AsyncRead + Unpin),
    ) -> Result<(), ReceiveError> {
        if bytes > PROGRAM_BYTES_MAX {
            return Err(ReceiveError::TooLarge);
        }
        private_dir(&self.dir)?;
        let part = self.dir.join("part");
        Incoming::create(part.clone(), 0o700).await?.receive(bytes, from, &mut |_| ()).await?;
        let received = digest(&part)?;
        if received != program {
            return Err(ReceiveError::Other { received });
        }
        let kept = self.share_own_engine(&part).and_then(|()| fs::rename(&part, self.path(program)));
        kept.map_err(|error| FileError::io(&part, error).into())
    }

    /// Deletes a program that was received, unless it was claimed during the loan. After a failure, the next
    /// start of the replica deletes it.
    pub(super) fn remove(&self, loan: &Loan) {
        let claims = self.claims();
        if loan.path != self.own.1 && claims.get(&loan.path).copied() == loan.claims {
            let _ = fs::remove_file(&loan.path);
        }
    }

    /// Deletes all programs but these and their engines. The administrator has the others.
    pub(super) fn keep_only(&self, programs: &[Digest]) -> io::Result<()> {
        let files = programs.iter().map(|program| self.path(*program));
        let kept = Vec::from_iter(files.flat_map(|file| [engine::of(&file), Some(file)]).flatten());
        for entry in fs::read_dir(&self.dir)? {
            let path = entry?.path();
            if !kept.contains(&path) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn claims(&self) -> MutexGuard<'_, BTreeMap<PathBuf, u64>> {
        self.claims.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ReceiveError {
    #[error("the program has more than {PROGRAM_BYTES_MAX} bytes")]
    TooLarge,
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error("the program that arrived is another one, {received}")]
    Other { received: Digest },
    #[error(transparent)]
    File(#[from] FileError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_request_leaves_a_program_that_a_later_one_has_claimed() {
        let (dir, program) = (tempfile::tempdir().unwrap(), Digest([1; 32]));
        let own = (Digest([0; 32]), PathBuf::new());
        let programs = Programs { dir: dir.path().into(), own, claims: Mutex::default() };
        let path = programs.path(program);
        assert!(!programs.claim(program));
        fs::write(&path, "a program").unwrap();
        let abandoned = programs.lend(&path);
        assert!(programs.claim(program));
        let later = programs.lend(&path);
        programs.remove(&abandoned);
        assert!(path.exists());
        programs.remove(&later);
        assert!(!path.exists());
    }
}
