//! Seals a file of any size, by the STREAM construction (Hoang, Reyhanitabar, Rogaway and Vizár, 2015).
//!
//! ```text
//!   salt | full chunk, tag | ... | shorter chunk, tag
//! ```
//!
//! The salt gives each file its own key, and the nonce is the number of the chunk. Unlike in the paper, its
//! length marks the last chunk, which may be empty.

use std::io::{self, Cursor, Read, Write};

use ring::aead::{Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce};
use smr_crypto::Digest;

use super::{Key, random};

const CHUNK_BYTES: usize = 64 << 10;

/// Yields only authentic bytes. Damage is an error of the kind `InvalidData`.
pub(crate) struct Opening<R> {
    from: R,
    chunks: Chunks,
    plain: Cursor<Vec<u8>>,
    has_more: bool,
}

struct Chunks {
    cipher: LessSafeKey,
    count: u64,
}

impl Key {
    pub(crate) fn seal_stream(&self, mut from: impl Read, mut to: impl Write) -> io::Result<()> {
        let salt = random();
        let mut chunks = Chunks::new(self, salt);
        to.write_all(&salt.0)?;
        loop {
            let (mut chunk, nonce) = (up_to(CHUNK_BYTES, &mut from)?, chunks.next_nonce());
            let is_last = chunk.len() < CHUNK_BYTES;
            chunks
                .cipher
                .seal_in_place_append_tag(nonce, Aad::empty(), &mut chunk)
                .expect("a chunk is small");
            to.write_all(&chunk)?;
            if is_last {
                return Ok(());
            }
        }
    }

    pub(crate) fn open_stream<R: Read>(&self, mut from: R) -> io::Result<Opening<R>> {
        let salt = Digest(up_to(size_of::<Digest>(), &mut from)?.try_into().map_err(|_| damaged())?);
        Ok(Opening { from, chunks: Chunks::new(self, salt), plain: Cursor::default(), has_more: true })
    }
}

impl<R: Read> Read for Opening<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.has_more && self.plain.position() == self.plain.get_ref().len() as u64 {
            let (mut chunk, nonce) =
                (up_to(CHUNK_BYTES + MAX_TAG_LEN, &mut self.from)?, self.chunks.next_nonce());
            let bytes = self
                .chunks
                .cipher
                .open_in_place(nonce, Aad::empty(), &mut chunk)
                .map_err(|_| damaged())?
                .len();
            chunk.truncate(bytes);
            (self.plain, self.has_more) = (Cursor::new(chunk), bytes == CHUNK_BYTES);
        }
        self.plain.read(buffer)
    }
}

impl Chunks {
    fn new(key: &Key, salt: Digest) -> Chunks {
        Chunks { cipher: key.cipher(&format!("stream/{salt}")), count: 0 }
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[..8].copy_from_slice(&self.count.to_le_bytes());
        self.count += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

fn up_to(bytes: usize, from: impl Read) -> io::Result<Vec<u8>> {
    let mut read = Vec::with_capacity(bytes + MAX_TAG_LEN);
    from.take(bytes as u64).read_to_end(&mut read).map(|_| read)
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is cut off or was changed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_opens_only_whole_in_its_order_and_with_its_key() {
        let (key, plain, mut sealed) = (Key::fresh(), vec![7; 2 * CHUNK_BYTES], Vec::new());
        key.seal_stream(&plain[..], &mut sealed).unwrap();
        let (salt, rest) = sealed.split_at(32);
        let [one, two, last] = Vec::from_iter(rest.chunks(CHUNK_BYTES + MAX_TAG_LEN)).try_into().unwrap();
        let open = |key: &Key, parts: &[&[u8]]| up_to(3 * CHUNK_BYTES, key.open_stream(&parts.concat()[..])?);
        assert_eq!(open(&key, &[&sealed]).unwrap(), plain);
        assert!(open(&Key::fresh(), &[&sealed]).is_err());
        for parts in
            [&[salt, one, two][..], &[salt, two, one, last], &[salt, one, last], &[&sealed, last], &[]]
        {
            assert_eq!(open(&key, parts).unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }
}
