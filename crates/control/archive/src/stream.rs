//! Encrypts a stream of any length with a passphrase, in the manner of STREAM (Hoang, Reyhanitabar, Rogaway
//! and Vizár, 2015). The file of a backup uses it.
//!
//! ```text
//!   salt | segment 0, which is empty | full segments | one shorter segment
//!   segment n:  ChaCha20-Poly1305 with the nonce n, under HKDF(Argon2id(passphrase, salt), salt, context)
//! ```
//!
//! Segment 0 distinguishes a wrong passphrase from later damage. Only the last segment is short, so a stream
//! that was cut off or extended does not open. Each segment opens alone, so a file can be read at any offset.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;

use ring::aead::{Aad, LessSafeKey, MAX_TAG_LEN as TAG_BYTES, NONCE_LEN, Nonce};

use crate::cipher::{Key, SALT_BYTES, random};

/// Bytes of the contents of a full segment.
const SEGMENT_BYTES: usize = 64 << 10;

const SEALED_BYTES: usize = SEGMENT_BYTES + TAG_BYTES;

/// The key of one stream.
#[derive(Clone)]
pub struct StreamKey(LessSafeKey);

impl StreamKey {
    /// Bytes before the first segment with contents.
    pub const PREFIX_BYTES: usize = SALT_BYTES + TAG_BYTES;

    /// `None` if the passphrase is wrong, or the `context` is not that of [`Encrypting::begin`].
    #[must_use]
    pub fn unlock(prefix: &[u8; Self::PREFIX_BYTES], passphrase: &str, context: &str) -> Option<StreamKey> {
        let (salt, tag) = prefix.split_at(SALT_BYTES);
        let key = StreamKey::derive(passphrase, salt, context);
        key.open(0, &mut tag.to_vec()).ok().map(|()| key)
    }

    /// Decrypts the stream that follows the prefix.
    pub fn decrypt<R: Read>(self, from: R) -> Decrypting<R> {
        Decrypting { from, key: self, number: 0, segment: Vec::new(), taken: 0, has_ended: false }
    }

    /// Reads the contents at `offset`, from a file in which the prefix ends at `start`.
    ///
    /// # Errors
    /// The file is damaged or too short, or an IO error.
    pub fn read_at(&self, file: &File, start: u64, mut offset: u64, mut to: &mut [u8]) -> io::Result<()> {
        let (length, mut segment) = (file.metadata()?.len(), Vec::new());
        while !to.is_empty() {
            let (index, within) = (offset / SEGMENT_BYTES as u64, offset % SEGMENT_BYTES as u64);
            let at = start + index * SEALED_BYTES as u64;
            let left = usize::try_from(length.saturating_sub(at)).unwrap_or(usize::MAX);
            segment.resize(left.min(SEALED_BYTES), 0);
            file.read_exact_at(&mut segment, at)?;
            self.open(index + 1, &mut segment)?;
            let rest = segment.get(usize::try_from(within).expect("a segment is small")..);
            match rest.unwrap_or_default().read(to)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => (to, offset) = (&mut to[read..], offset + read as u64),
            }
        }
        Ok(())
    }

    fn derive(passphrase: &str, salt: &[u8], context: &str) -> StreamKey {
        StreamKey(Key::of_passphrase(passphrase, salt).derive(salt, context).0)
    }

    fn seal(&self, number: u64, segment: &mut Vec<u8>) {
        self.0.seal_in_place_append_tag(nonce(number), Aad::empty(), segment).expect("a segment is small");
    }

    /// Leaves the segment empty if it fails.
    fn open(&self, number: u64, segment: &mut Vec<u8>) -> io::Result<()> {
        let opened = self.0.open_in_place(nonce(number), Aad::empty(), segment).map(|it| it.len());
        segment.truncate(opened.unwrap_or(0));
        let damaged = |_| io::Error::new(io::ErrorKind::InvalidData, "a part of it does not decrypt");
        opened.map(drop).map_err(damaged)
    }
}

/// The stream is incomplete until [`Encrypting::finish`].
pub struct Encrypting<W> {
    to: W,
    key: StreamKey,
    /// That of the next segment.
    number: u64,
    segment: Vec<u8>,
}

impl<W: Write> Encrypting<W> {
    /// Writes the prefix. The stream opens only with the same `context`.
    ///
    /// # Errors
    /// An IO error.
    pub fn begin(mut to: W, passphrase: &str, context: &str) -> io::Result<Encrypting<W>> {
        let salt: [u8; SALT_BYTES] = random();
        to.write_all(&salt)?;
        let (key, segment) =
            (StreamKey::derive(passphrase, &salt, context), Vec::with_capacity(SEALED_BYTES));
        let mut stream = Encrypting { to, key, number: 0, segment };
        stream.write_segment().map(|()| stream)
    }

    /// Writes the last segment. Returns the length of the whole stream.
    ///
    /// # Errors
    /// An IO error.
    pub fn finish(mut self) -> io::Result<u64> {
        let rest = StreamKey::PREFIX_BYTES + self.segment.len() + TAG_BYTES;
        let bytes = (self.number - 1) * SEALED_BYTES as u64 + rest as u64;
        self.write_segment()?;
        self.to.flush().map(|()| bytes)
    }

    fn write_segment(&mut self) -> io::Result<()> {
        self.key.seal(self.number, &mut self.segment);
        self.number += 1;
        let written = self.to.write_all(&self.segment);
        self.segment.clear();
        written
    }
}

impl<W: Write> Write for Encrypting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(SEGMENT_BYTES - self.segment.len());
        self.segment.extend_from_slice(&bytes[..taken]);
        if self.segment.len() == SEGMENT_BYTES {
            self.write_segment()?;
        }
        Ok(taken)
    }

    /// Keeps an incomplete segment, which would end the stream.
    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Yields only authenticated bytes.
pub struct Decrypting<R> {
    from: R,
    key: StreamKey,
    /// That of `segment`.
    number: u64,
    segment: Vec<u8>,
    taken: usize,
    has_ended: bool,
}

impl<R: Read> Read for Decrypting<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.segment.len() && !self.has_ended {
            let mut next = std::mem::take(&mut self.segment);
            next.clear();
            self.taken = 0;
            self.from.by_ref().take(SEALED_BYTES as u64).read_to_end(&mut next)?;
            self.key.open(self.number + 1, &mut next)?;
            (self.number, self.has_ended) = (self.number + 1, next.len() < SEGMENT_BYTES);
            self.segment = next;
        }
        let read = (&self.segment[self.taken..]).read(to)?;
        self.taken += read;
        Ok(read)
    }
}

fn nonce(number: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..8].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encrypted(contents: &[u8]) -> ([u8; StreamKey::PREFIX_BYTES], Vec<u8>) {
        let mut all = Vec::new();
        let mut stream = Encrypting::begin(&mut all, "right", "a").unwrap();
        stream.write_all(contents).unwrap();
        assert_eq!(stream.finish().unwrap(), all.len() as u64);
        let (prefix, rest) = all.split_first_chunk().unwrap();
        (*prefix, rest.to_vec())
    }

    #[test]
    fn a_stream_opens_only_whole_and_in_order() {
        let contents = b"diagnosis, more.".repeat(SEGMENT_BYTES / 8);
        let (prefix, sealed) = encrypted(&contents);
        assert!(!sealed.windows(9).any(|window| window == b"diagnosis"));
        let key = StreamKey::unlock(&prefix, "right", "a").unwrap();
        let read = |sealed: &[u8]| io::read_to_string(key.clone().decrypt(sealed)).ok();
        assert_eq!(read(&sealed).unwrap().as_bytes(), contents);
        let (first, second, last) =
            (&sealed[..SEALED_BYTES], &sealed[SEALED_BYTES..2 * SEALED_BYTES], &sealed[2 * SEALED_BYTES..]);
        let mut changed = sealed.clone();
        changed[SEALED_BYTES + 7] ^= 1;
        for (what, damaged) in [
            ("empty", Vec::new()),
            ("cut off between segments", [first, second].concat()),
            ("cut off within one", first[..100].to_vec()),
            ("without a segment", [first, last].concat()),
            ("reordered", [second, first, last].concat()),
            ("extended", [&sealed[..], b"\n"].concat()),
            ("changed", changed),
        ] {
            assert!(read(&damaged).is_none(), "{what}");
        }
    }

    #[test]
    fn a_file_is_read_at_any_offset_but_only_with_its_passphrase_and_context() {
        let contents = Vec::from_iter((0..=250).cycle().take(SEGMENT_BYTES + 100));
        let (prefix, sealed) = encrypted(&contents);
        assert!(StreamKey::unlock(&prefix, "wrong", "a").is_none());
        assert!(StreamKey::unlock(&prefix, "right", "b").is_none());
        let (key, mut file) =
            (StreamKey::unlock(&prefix, "right", "a").unwrap(), tempfile::tempfile().unwrap());
        file.write_all(&[b"abc", &sealed[..]].concat()).unwrap();
        for offset in [0, SEGMENT_BYTES - 50, SEGMENT_BYTES, SEGMENT_BYTES + 1] {
            let mut part = [0; 100];
            let read = key.read_at(&file, 3, offset as u64, &mut part).ok().map(|()| &part[..]);
            assert_eq!(read, contents.get(offset..offset + 100), "at {offset}");
        }
    }
}
