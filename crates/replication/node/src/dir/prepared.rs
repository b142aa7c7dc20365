//! The file in which the [preparer](crate::process::preparer) leaves its results for the next process of the
//! replica. That process computes the same without it.

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_os::files;
use smr_state::hosting::Prepared;

use super::PREPARED_FILE;

const BUFFER_BYTES: usize = 1 << 18;

/// A failure, as of a full disk, only makes the switch longer.
pub(crate) fn write(dir: &Path, program: Digest, prepared: &Prepared) {
    let path = dir.join(PREPARED_FILE);
    let write = || {
        let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, file);
        (program, prepared).serialize(&mut file)?;
        file.flush()
    };
    if write().is_err() {
        remove(dir);
    }
}

/// Deletes the file. Returns its results if they are whole, and those of `program`.
pub(crate) fn take(dir: &Path, program: Digest) -> Option<Prepared> {
    let file = files::open(&dir.join(PREPARED_FILE)).ok()??;
    remove(dir);
    let read = <(Digest, Prepared)>::deserialize_reader(&mut BufReader::with_capacity(BUFFER_BYTES, file));
    read.ok().filter(|(writer, _)| *writer == program).map(|(_, prepared)| prepared)
}

/// A file that stays only takes up space, until a purge or the next release.
pub(crate) fn remove(dir: &Path) {
    let _ = fs::remove_file(dir.join(PREPARED_FILE));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use smr_state::hosting::{IndexBuilds, Stored};

    use super::*;

    #[test]
    fn results_count_once_and_only_whole_and_for_their_program() {
        let (dir, [own, other]) = (tempfile::tempdir().unwrap(), [1, 2].map(|byte| Digest([byte; 32])));
        let prepared = Prepared::of(&Stored::default(), &BTreeMap::new(), &IndexBuilds::default()).unwrap();
        let path = dir.path().join(PREPARED_FILE);
        let counts = |program, damage: fn(&mut Vec<u8>)| {
            write(dir.path(), own, &prepared);
            let mut bytes = fs::read(&path).unwrap();
            damage(&mut bytes);
            fs::write(&path, bytes).unwrap();
            let counts = take(dir.path(), program).is_some();
            assert!(!path.exists());
            counts
        };
        assert!(counts(own, |_| {}) && !counts(other, |_| {}));
        assert!(!counts(own, |bytes| _ = bytes.pop()) && !counts(own, |bytes| bytes[64] ^= 1));
    }
}
