//! The file with the state of [`smr_replica::initial_state`], beside the genesis. A purge deletes it. Until
//! the first checkpoint, a replica that starts again or loses its store begins with it once more.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use smr_os::files::{self, FileError};
use smr_replica::Genesis;
use smr_replica::initial_state::InitialState;
use smr_state::{Chunk, SECTION_CHUNKS_MAX, Section};

/// In the directory of a replica.
pub const INITIAL_FILE: &str = "initial.state";

/// Most bytes of a chunk.
const CHUNK_BYTES_MAX: usize = 64 << 20;

/// Writes the state into the directory of a replica, which must not have a genesis yet.
///
/// # Errors
/// An IO error.
pub fn write(dir: &Path, state: &InitialState) -> Result<(), FileError> {
    write_chunks(&dir.join(INITIAL_FILE), state.chunks())
}

/// Writes chunks into a file that only its owner can read.
pub(crate) fn write_chunks(path: &Path, chunks: &[Chunk]) -> Result<(), FileError> {
    let write = || {
        let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        let mut file = BufWriter::new(file);
        for chunk in chunks {
            let bytes = u32::try_from(chunk.size()).expect("a chunk is small");
            file.write_all(&bytes.to_le_bytes())?;
            file.write_all(&chunk.bytes())?;
        }
        file.into_inner()?.sync_all()
    };
    write().map_err(|error| FileError::io(path, error))
}

pub(crate) fn read_chunks(path: &Path) -> Result<Vec<Chunk>, FileError> {
    let file = files::open(path)?.ok_or_else(|| FileError::io(path, io::ErrorKind::NotFound.into()))?;
    chunks(BufReader::new(file)).map_err(|error| FileError::io(path, error))
}

/// The state to which the genesis commits, in the format of this program. Empty if it names none.
pub(crate) fn read(dir: &Path, genesis: &Genesis) -> Result<Vec<Chunk>, FileError> {
    let Some(stored) = read_stored(dir, genesis)? else { return Ok(Vec::new()) };
    smr_migrate::host(stored.chunks()).map_err(|error| FileError::malformed(&dir.join(INITIAL_FILE), &error))
}

/// The state to which the genesis commits, in its stored format.
pub(crate) fn read_stored(dir: &Path, genesis: &Genesis) -> Result<Option<InitialState>, FileError> {
    let Some(expected) = genesis.initial_state() else { return Ok(None) };
    let path = dir.join(INITIAL_FILE);
    let state = InitialState::of_chunks(read_chunks(&path)?);
    if state.digest() != *expected {
        return Err(FileError::malformed(&path, &"the genesis names another state"));
    }
    Ok(Some(state))
}

fn chunks(mut file: impl Read) -> io::Result<Vec<Chunk>> {
    let (mut sections, mut chunks) = (Vec::new(), Vec::new());
    loop {
        let mut length = [0; 4];
        match file.read_exact(&mut length) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
            read => read?,
        }
        let length = u32::from_le_bytes(length) as usize;
        let mut bytes = vec![0; length.min(CHUNK_BYTES_MAX)];
        file.read_exact(&mut bytes)?;
        chunks.push(Chunk::new(bytes));
        // The cache can evict the records of chunks only in a section.
        if chunks.len() == SECTION_CHUNKS_MAX {
            sections.push(Section::new(&std::mem::take(&mut chunks)));
        }
    }
    sections.extend(Section::of_all(&chunks));
    Ok(Section::flat(&sections))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::fuzzers::genesis;
    use smr_replica::FirstConfiguration;

    #[test]
    fn a_replica_begins_only_with_the_state_that_the_genesis_names() {
        let dir = tempfile::tempdir().unwrap();
        let state = InitialState::of_chunks(vec![Chunk::new(b"one".to_vec()), Chunk::new(b"two".to_vec())]);
        let genesis = Genesis::with_state(FirstConfiguration::clone(&genesis()), state.digest());
        assert!(read(dir.path(), &genesis).is_err(), "it is missing");
        write(dir.path(), &state).unwrap();
        assert_eq!(read_stored(dir.path(), &genesis).unwrap().unwrap().chunks(), state.chunks());
        let path = dir.path().join(INITIAL_FILE);
        let whole = fs::read(&path).unwrap();
        for damaged in [&whole[..7], &[&whole[..5], &b"x"[..], &whole[6..]].concat()] {
            fs::write(&path, damaged).unwrap();
            assert!(matches!(read_stored(dir.path(), &genesis), Err(FileError::Malformed { .. })));
        }
    }
}
