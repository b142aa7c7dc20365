//! A backup that stays in its file. One pass verifies all of it, and notes where its chunks are.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use smr_app::state::{Chunk, Section};
use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_rows::state::{READ_BYTES, Sections, Wanted};

use super::{
    BadBackup, Digesting, WITH_PROGRAM, check_digest, read_builds, read_chunk_count, read_form, read_number,
    read_part, unread, verified_header, wrong,
};
use crate::recovery::certified::Origin;

const BUFFER_BYTES: usize = 256 << 10;

pub struct IndexedBackup {
    pub(crate) origin: Origin,
    pub(crate) pieces: Pieces,
}

impl IndexedBackup {
    /// Verifies the backup in `file`, which the user knows as `path`. `on_bytes` gets the bytes so far.
    ///
    /// # Errors
    /// The file is damaged, is no backup, or was written by a later version.
    pub fn open(path: &Path, mut file: File, on_bytes: &dyn Fn(u64)) -> Result<IndexedBackup, BadBackup> {
        if !file.metadata().is_ok_and(|it| it.is_file()) || file.stream_position().ok() != Some(0) {
            return IndexedBackup::copy(path, &mut file, on_bytes);
        }
        let kept = file.try_clone().map_err(|error| FileError::io(path, error))?;
        IndexedBackup::index(path, &mut file, kept, on_bytes)
    }

    /// As [`IndexedBackup::open`], for a stream. It is copied into a temporary file without a name.
    ///
    /// # Errors
    /// The same, or the disk is full.
    pub fn copy(
        path: &Path,
        from: &mut dyn Read,
        on_bytes: &dyn Fn(u64),
    ) -> Result<IndexedBackup, BadBackup> {
        let both = tempfile::tempfile().and_then(|file| Ok((file.try_clone()?, file)));
        let (to, kept) = both.map_err(|error| FileError::io(path, uncopied(&error)))?;
        IndexedBackup::index(path, &mut Copying { from, to }, kept, on_bytes)
    }

    fn index(
        path: &Path,
        from: &mut dyn Read,
        file: File,
        on_bytes: &dyn Fn(u64),
    ) -> Result<IndexedBackup, BadBackup> {
        let mut from = Digesting::new(BufReader::with_capacity(BUFFER_BYTES, from));
        let form = read_form(path, &mut from)?;
        let mut pieces = Pieces { path: path.to_owned(), file, lengths: Vec::new(), pieces: Vec::new() };
        let origin = pieces.note_all(from, form, on_bytes).map_err(|error| unread(path, None, error))?;
        Ok(IndexedBackup { origin, pieces })
    }
}

pub(crate) struct Pieces {
    path: PathBuf,
    file: File,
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
        self.file.read_exact_at(&mut bytes, piece.offset)?;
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
