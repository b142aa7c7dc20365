//! Reads the buckets of an untrusted file. A walk reads no more pages than the file has.

use std::io::{self, Read, Seek, SeekFrom};

use borsh::BorshDeserialize;
use smr_crypto::Digest;

use super::format::{
    BRANCH, Branch, Bucket, HASH_BYTES, Header, LEAF, Leaf, MAGIC, Meta, UNIT_BYTES, VERSION,
};

/// Each size of a page is a multiple of this. So the length of a file shows whether it has a hash.
const SECTOR_BYTES: u64 = 512;

/// A meta page up to the end of its checksum.
const META_BYTES: usize = 80;

/// Largest node. bbolt keeps at most four large rows in one.
const NODE_BYTES_MAX: usize = 64 << 20;

/// Most levels of a tree.
const DEPTH_MAX: usize = 64;

pub(crate) struct Reader<F> {
    file: F,
    meta: Meta,
    /// The SHA-256 of the pages.
    pub(crate) hash: Digest,
}

/// The position of a value in a file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Extent {
    pub(crate) offset: u64,
    pub(crate) bytes: usize,
}

impl Extent {
    pub(crate) fn read(self, mut file: impl Read + Seek) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.bytes];
        file.seek(SeekFrom::Start(self.offset))?;
        file.read_exact(&mut bytes).map(|()| bytes)
    }
}

/// Takes a key, its value, and the position of that value.
type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8], Extent) -> io::Result<()>;

impl<F: Read + Seek> Reader<F> {
    /// Verifies the hash, if the file has one.
    pub(crate) fn open(mut file: F) -> io::Result<Reader<F>> {
        let length = file.seek(SeekFrom::End(0))?;
        let meta = current_meta(&mut file, length)?;
        let (needed, rest) = (meta.pages.saturating_mul(meta.page_bytes.into()), length % SECTOR_BYTES);
        if length < needed || ![0, HASH_BYTES].contains(&rest) {
            return Err(incomplete(length));
        }
        file.rewind()?;
        let (hash, mut stored) = (Digest::of_stream((&mut file).take(length - rest))?, Vec::new());
        (&mut file).take(rest).read_to_end(&mut stored)?;
        if rest > 0 && stored != hash.0 {
            return Err(damaged("its SHA-256 does not match"));
        }
        Ok(Reader { file, meta, hash })
    }

    /// Visits the rows of a bucket in the order of their keys.
    pub(crate) fn each(&mut self, bucket: &str, visit: Visit<'_>) -> io::Result<()> {
        let (root, mut found) = (self.meta.buckets.root, None);
        let mut find = |name: &[u8], _: &[u8], extent| {
            found = found.or((name == bucket.as_bytes()).then_some(extent));
            Ok(())
        };
        Walk::new(self, &mut find).page(root, 0)?;
        let extent = found.ok_or_else(|| foreign(&format!("it has no bucket `{bucket}`")))?;
        let value = self.read(extent)?;
        let mut walk = Walk::new(self, visit);
        match decode::<Bucket>(&value, 0)?.root {
            0 => walk.node(&value[UNIT_BYTES..], extent.offset + UNIT_BYTES as u64, 0),
            root => walk.page(root, 0),
        }
    }

    pub(crate) fn read(&mut self, extent: Extent) -> io::Result<Vec<u8>> {
        extent.read(&mut self.file)
    }
}

struct Walk<'a, F> {
    reader: &'a mut Reader<F>,
    visit: Visit<'a>,
    pages_left: u64,
    last_key: Vec<u8>,
}

impl<'a, F: Read + Seek> Walk<'a, F> {
    fn new(reader: &'a mut Reader<F>, visit: Visit<'a>) -> Walk<'a, F> {
        Walk { pages_left: reader.meta.pages, reader, visit, last_key: Vec::new() }
    }

    fn page(&mut self, page: u64, depth: usize) -> io::Result<()> {
        let (meta, invalid) = (self.reader.meta, || damaged(&format!("page {page} is invalid")));
        if page >= meta.pages || depth > DEPTH_MAX {
            return Err(invalid());
        }
        let offset = page * u64::from(meta.page_bytes);
        let header: Header = decode(&self.reader.read(Extent { offset, bytes: UNIT_BYTES })?, 0)?;
        let pages = u64::from(header.further_pages) + 1;
        let bytes = usize::try_from(pages * u64::from(meta.page_bytes)).unwrap_or(usize::MAX);
        if header.page != page || pages > self.pages_left.min(meta.pages - page) || bytes > NODE_BYTES_MAX {
            return Err(invalid());
        }
        self.pages_left -= pages;
        let node = self.reader.read(Extent { offset, bytes })?;
        self.node(&node, offset, depth)
    }

    /// bbolt leaves no gaps in a node. To insist on that detects most damage to counts and lengths.
    fn node(&mut self, node: &[u8], start: u64, depth: usize) -> io::Result<()> {
        let invalid = || damaged(&format!("the node at byte {start} is invalid"));
        let Header { kind, elements, .. } = decode(node, 0)?;
        let may_be_empty = kind == LEAF && depth == 0;
        if (elements == 0 && !may_be_empty) || ![BRANCH, LEAF].contains(&kind) {
            return Err(invalid());
        }
        let mut end = (1 + usize::from(elements)) * UNIT_BYTES;
        for element in (UNIT_BYTES..end).step_by(UNIT_BYTES) {
            let mut take = |offset: u32, bytes: usize| {
                let data = node.get(end..end + bytes).filter(|_| element + offset as usize == end);
                end += bytes;
                data.ok_or_else(invalid)
            };
            if kind == BRANCH {
                let Branch { offset, key_bytes, child } = decode(node, element)?;
                take(offset, key_bytes as usize)?;
                self.page(child, depth + 1)?;
            } else {
                let Leaf { offset, key_bytes, value_bytes, .. } = decode(node, element)?;
                let (key_bytes, bytes) = (key_bytes as usize, value_bytes as usize);
                let (key, value) = take(offset, key_bytes + bytes)?.split_at(key_bytes);
                if *key <= *self.last_key {
                    return Err(invalid());
                }
                key.clone_into(&mut self.last_key);
                (self.visit)(key, value, Extent { offset: start + (end - bytes) as u64, bytes })?;
            }
        }
        Ok(())
    }
}

/// bbolt would skip a damaged meta page, and might lose the last writes with it.
fn current_meta(file: &mut (impl Read + Seek), length: u64) -> io::Result<Meta> {
    let mut read = |offset: u64| {
        if length < offset + META_BYTES as u64 {
            return Ok(None);
        }
        decode::<(Meta, u64)>(&Extent { offset, bytes: META_BYTES }.read(&mut *file)?, UNIT_BYTES).map(Some)
    };
    let verify = |(meta, checksum): (Meta, u64)| {
        let is_valid = checksum == meta.checksum() && u64::from(meta.page_bytes) >= SECTOR_BYTES;
        if is_valid { Ok(meta) } else { Err(damaged("a meta page is invalid")) }
    };
    let first = read(0)?.filter(|(meta, _)| (meta.magic, meta.version) == (MAGIC, VERSION));
    let first = verify(first.ok_or_else(|| foreign("it does not begin like a file of bbolt"))?)?;
    let second = verify(read(first.page_bytes.into())?.ok_or_else(|| incomplete(length))?)?;
    Ok(if second.transaction > first.transaction { second } else { first })
}

fn decode<T: BorshDeserialize>(bytes: &[u8], offset: usize) -> io::Result<T> {
    T::deserialize(&mut bytes.get(offset..).unwrap_or_default()).map_err(|_| damaged("a node is too short"))
}

pub(crate) fn damaged(why: &str) -> io::Error {
    io::Error::other(format!("it is damaged: {why}"))
}

fn foreign(why: &str) -> io::Error {
    io::Error::other(format!("it is no snapshot of etcd: {why}"))
}

fn incomplete(length: u64) -> io::Error {
    io::Error::other(format!("it is incomplete: it ends after {length} bytes"))
}
