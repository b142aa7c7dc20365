//! Tagged SHA-256. Every kind of signed or compared statement has a tag of its own, so one kind cannot be
//! mistaken for another. Each part is preceded by its length, so different lists of parts do not collide.
//! [`Digest::of_bulk`] is faster, for large data that no SDK has to hash.

use std::io::{self, Read};

use borsh::{BorshDeserialize, BorshSerialize};
use ring::digest::{Context, SHA256};

/// 32 bytes of SHA-256, or of BLAKE3 from [`Digest::of_bulk`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, BorshSerialize, BorshDeserialize)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// Hashes `parts` under `tag`: SHA-256 of `len(tag) tag (len(part) part)*`, with
    /// lengths as 64-bit little endian.
    #[must_use]
    pub fn of(tag: &str, parts: &[&[u8]]) -> Digest {
        let mut hasher = Hasher::new(tag);
        for part in parts {
            hasher.part(part);
        }
        hasher.finish()
    }

    /// Hashes the canonical encoding of `value` under `tag`, like [`Digest::of`] with one part.
    ///
    /// # Panics
    /// Never: the encoding of a value in memory cannot fail.
    #[must_use]
    pub fn of_value<T: BorshSerialize + ?Sized>(tag: &str, value: &T) -> Digest {
        let bytes = borsh::to_vec(value).expect("writing to memory cannot fail");
        Digest::of(tag, &[&bytes])
    }

    /// SHA-256 of the concatenated `parts`, without tag and lengths. For formats that are defined elsewhere.
    #[must_use]
    pub fn plain(parts: &[&[u8]]) -> Digest {
        let mut context = Context::new(&SHA256);
        for part in parts {
            context.update(part);
        }
        finished(context)
    }

    /// [`Digest::plain`] of everything that `reader` returns. `sha256sum` prints the same of a file.
    ///
    /// # Errors
    /// That of the reader.
    pub fn of_stream(mut reader: impl Read) -> io::Result<Digest> {
        let (mut context, mut bytes) = (Context::new(&SHA256), vec![0; 64 << 10]);
        loop {
            match reader.read(&mut bytes) {
                Ok(0) => return Ok(finished(context)),
                Ok(read) => context.update(&bytes[..read]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// BLAKE3 of `bytes`. The key consists of `tag` and the number of bytes as 64-bit little endian.
    ///
    /// Inputs of more than half of [`SIDE_BY_SIDE`] are padded to it with zeros, since BLAKE3
    /// hashes so many bytes in parallel.
    #[must_use]
    pub fn of_bulk(tag: &[u8; 24], bytes: &[u8]) -> Digest {
        let mut key = [0; 32];
        key[..24].copy_from_slice(tag);
        key[24..].copy_from_slice(&(bytes.len() as u64).to_le_bytes());
        let hash = if (SIDE_BY_SIDE / 2 + 1..SIDE_BY_SIDE).contains(&bytes.len()) {
            let mut filled = [0; SIDE_BY_SIDE];
            filled[..bytes.len()].copy_from_slice(bytes);
            blake3::keyed_hash(&key, &filled)
        } else {
            blake3::keyed_hash(&key, bytes)
        };
        Digest(*hash.as_bytes())
    }

    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

crate::hex::hex_bytes!(Digest, 32);

/// Bytes that BLAKE3 hashes in parallel: four of its chunks.
pub const SIDE_BY_SIDE: usize = 4 << 10;

fn finished(context: Context) -> Digest {
    Digest(context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
}

/// Computes [`Digest::of`] part by part.
pub struct Hasher(Context);

impl Hasher {
    #[must_use]
    pub fn new(tag: &str) -> Hasher {
        let mut hasher = Hasher(Context::new(&SHA256));
        hasher.part(tag.as_bytes());
        hasher
    }

    /// Adds a part, preceded by its length.
    pub fn part(&mut self, bytes: &[u8]) {
        self.0.update(&(bytes.len() as u64).to_le_bytes());
        self.0.update(bytes);
    }

    #[must_use]
    pub fn finish(self) -> Digest {
        finished(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_border_between_parts_and_the_tag_count() {
        assert_ne!(Digest::of("T", &[b"ab", b"c"]), Digest::of("T", &[b"a", b"bc"]));
        assert_ne!(Digest::of("T", &[b"a"]), Digest::of("U", &[b"a"]));
        assert_ne!(Digest::of("T", &[b"a"]), Digest::of("T", &[b"a", b""]));
    }

    #[test]
    fn plain_is_sha_256() {
        let abc = Digest::plain(&[b"a", b"bc"]);
        assert_eq!(abc.to_string(), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }

    #[test]
    fn of_much_the_tag_each_byte_and_the_length_count() {
        const TAG: &[u8; 24] = b"TEST-OF-MUCH-V1.........";
        for length in
            [0, 1, 1000, SIDE_BY_SIDE / 2, SIDE_BY_SIDE / 2 + 1, SIDE_BY_SIDE - 1, SIDE_BY_SIDE, 9000]
        {
            let bytes = vec![0; length];
            let digest = Digest::of_bulk(TAG, &bytes);
            assert_ne!(digest, Digest::of_bulk(b"TEST-OF-MUCH-V2.........", &bytes));
            assert_ne!(digest, Digest::of_bulk(TAG, &[&bytes[..], &[0]].concat()), "{length} and one more");
            for place in [0, length / 2, length.saturating_sub(1)].into_iter().filter(|place| *place < length)
            {
                let mut other = bytes.clone();
                other[place] = 1;
                assert_ne!(digest, Digest::of_bulk(TAG, &other), "{place} of {length}");
            }
        }
    }
}
