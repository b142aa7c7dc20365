//! A backup that stays in its file. One pass verifies all of it, and notes where its chunks are. Readers take
//! a point of an archive in the same form.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use smr_archive::StreamKey;
use smr_consensus::checkpoint::Checkpoint;
use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_replica::Snapshot;
use smr_replica::system::SystemState;
use smr_rows::state::{READ_BYTES, Sections, Wanted};
use smr_state::{Chunk, Section};
use smr_wire::Slot;

use super::encrypted::Unopened;
use super::{
    Backup, BadBackup, Digesting, WITH_PROGRAM, check_digest, read_builds, read_chunk_count, read_form,
    read_number, read_part, unread, verified_header, wrong,
};
use crate::sections::{Converted, Origin};

const BUFFER_BYTES: usize = 256 << 10;

pub struct IndexedBackup {
    pub(crate) origin: Origin,
    pub(crate) pieces: Box<dyn Sections + Send>,
    pub(crate) converted: Option<Converted>,
}

impl IndexedBackup {
    /// Verifies a backup. `on_bytes` gets the bytes so far.
    ///
    /// # Errors
    /// The file is damaged, or the passphrase is missing or wrong.
    pub fn open(
        mut backup: Unopened<File>,
        passphrase: Option<&str>,
        on_bytes: &dyn Fn(u64),
    ) -> Result<IndexedBackup, BadBackup> {
        let is_regular = backup.rest.metadata().is_ok_and(|it| it.is_file());
        if !is_regular || backup.rest.stream_position().ok() != Some(backup.begins.len() as u64) {
            return IndexedBackup::copy(backup, passphrase, on_bytes);
        }
        let kept = backup.rest.try_clone().map_err(|error| FileError::io(&backup.path, error))?;
        let key = backup.key(passphrase)?;
        IndexedBackup::index(&backup.path, (&backup.begins, &mut backup.rest), key, kept, on_bytes)
    }

    /// As [`IndexedBackup::open`], for a stream. It is copied into a temporary file without a name, and stays
    /// encrypted there.
    ///
    /// # Errors
    /// The same, or the disk is full.
    pub fn copy(
        mut backup: Unopened<impl Read>,
        passphrase: Option<&str>,
        on_bytes: &dyn Fn(u64),
    ) -> Result<IndexedBackup, BadBackup> {
        let key = backup.key(passphrase)?;
        let both = tempfile::tempfile().and_then(|mut file| {
            file.write_all(&backup.begins)?;
            Ok((file.try_clone()?, file))
        });
        let (to, kept) = both.map_err(|error| FileError::io(&backup.path, uncopied(&error)))?;
        let rest = &mut Copying { from: &mut backup.rest, to };
        IndexedBackup::index(&backup.path, (&backup.begins, rest), key, kept, on_bytes)
    }

    /// The state that a replay has reached after `slot`. It stays in memory.
    #[must_use]
    pub fn replayed(
        Backup { contents, genesis, system, application, .. }: Backup,
        slot: Slot,
    ) -> IndexedBackup {
        let state = Snapshot::new(&SystemState { slot, ..system }, Section::of_all(&application));
        let checkpoint = Checkpoint { slot, digest: state.digest() };
        IndexedBackup {
            origin: Origin { blueprint: contents.record.blueprint, genesis, checkpoint },
            pieces: Box::new(Converted { lengths: state.lengths(), state }),
            converted: None,
        }
    }

    fn index(
        path: &Path,
        (begins, rest): (&[u8], &mut dyn Read),
        key: Option<StreamKey>,
        file: File,
        on_bytes: &dyn Fn(u64),
    ) -> Result<IndexedBackup, BadBackup> {
        let from: Box<dyn Read + '_> = match key.clone() {
            Some(key) => Box::new(key.decrypt(rest)),
            None => Box::new(begins.chain(rest)),
        };
        let mut from = Digesting::new(BufReader::with_capacity(BUFFER_BYTES, from));
        let form = read_form(path, &mut from)?;
        let stream = key.map(|key| (key, begins.len() as u64));
        let mut pieces =
            Pieces { path: path.to_owned(), file, stream, lengths: Vec::new(), pieces: Vec::new() };
        let origin = pieces.note_all(from, form, on_bytes).map_err(|error| unread(path, None, error))?;
        Ok(IndexedBackup { origin, pieces: Box::new(pieces), converted: None })
    }
}

struct Pieces {
    path: PathBuf,
    file: File,
    /// For an encrypted file: its key, and the offset of its first segment with contents.
    stream: Option<(StreamKey, u64)>,
    lengths: Vec<u8>,
    pieces: Vec<Piece>,
}

/// A section, or about [`READ_BYTES`] of a large one.
struct Piece {
    section: usize,
    /// The place of its first chunk in the section.
    chunk: usize,
    offset: u64,
    bytes: usize,
    /// The file may change after the first pass.
    digest: Digest,
}

impl Pieces {
    fn note_all(
        &mut self,
        mut from: Digesting<impl Read>,
        form: u32,
        on_bytes: &dyn Fn(u64),
    ) -> io::Result<Origin> {
        let mut part = || read_part(&mut from);
        let (header, mut leaves) = ([part()?, part()?, part()?, part()?], Vec::new());
        for _ in 0..read_number(&mut from)? {
            leaves.push(self.note_section(&mut from)?);
            on_bytes(from.bytes);
        }
        if form == WITH_PROGRAM {
            read_builds(&mut from, None)?;
        }
        check_digest(from)?;
        let (contents, genesis, _, certificate) = verified_header(header, leaves)?;
        Ok(Origin { blueprint: contents.record.blueprint, genesis, checkpoint: certificate.checkpoint })
    }

    /// Returns the digest of the section.
    fn note_section(&mut self, from: &mut Digesting<impl Read>) -> io::Result<Digest> {
        let (section, count, mut digests) = (self.lengths.len(), read_chunk_count(from)?, Vec::new());
        while digests.len() < count {
            let (chunk, offset) = (digests.len(), from.bytes);
            while digests.len() < count && from.bytes - offset < READ_BYTES {
                digests.push(Chunk::new(read_part(from)?).digest());
            }
            let bytes = usize::try_from(from.bytes - offset).expect("a part is small");
            self.pieces.push(Piece {
                section,
                chunk,
                offset,
                bytes,
                digest: Section::digest_of(&digests[chunk..]),
            });
        }
        self.lengths.push(u8::try_from(count).expect("a section has few chunks"));
        Ok(Section::digest_of(&digests))
    }

    fn chunks(&self, piece: &Piece) -> io::Result<Vec<Chunk>> {
        let mut bytes = vec![0; piece.bytes];
        match &self.stream {
            Some((key, start)) => key.read_at(&self.file, *start, piece.offset, &mut bytes)?,
            None => self.file.read_exact_at(&mut bytes, piece.offset)?,
        }
        let (mut rest, mut chunks) = (&bytes[..], Vec::new());
        while !rest.is_empty() {
            chunks.push(Chunk::new(read_part(&mut rest)?));
        }
        let is_same = Section::digest_of(&Vec::from_iter(chunks.iter().map(Chunk::digest))) == piece.digest;
        if is_same { Ok(chunks) } else { Err(wrong("it has changed since it was verified")) }
    }
}

impl Sections for Pieces {
    fn lengths(&self) -> &[u8] {
        &self.lengths
    }

    fn read(&mut self, Wanted { section, chunk, .. }: Wanted) -> io::Result<Vec<Chunk>> {
        let piece =
            &self.pieces[self.pieces.partition_point(|it| (it.section, it.chunk) <= (section, chunk)) - 1];
        let mut chunks =
            self.chunks(piece).map_err(|error| io::Error::other(unread(&self.path, None, error)))?;
        Ok(chunks.split_off(chunk - piece.chunk))
    }
}

struct Copying<'a> {
    from: &'a mut dyn Read,
    to: File,
}

impl Read for Copying<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(buffer)?;
        self.to.write_all(&buffer[..read]).map(|()| read).map_err(|error| uncopied(&error))
    }
}

fn uncopied(error: &io::Error) -> io::Error {
    let dir = std::env::temp_dir();
    io::Error::other(format!("cannot copy it into {}: {error}; set TMPDIR to another folder", dir.display()))
}
