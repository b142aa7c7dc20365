//! Writes a snapshot from sorted rows, front to back. Each tree grows from its leaves to its root.

use std::io::{self, Write};

use ring::digest::{Context, SHA256};
use smr_wire::{encode, encode_onto};

use super::format::{
    BRANCH, Branch, Bucket, FREE_LIST, Header, IS_BUCKET, LEAF, Leaf, MAGIC, META, Meta, UNIT_BYTES, VERSION,
};

const PAGE_BYTES: usize = 4096;

/// The list is empty. It lies between the meta pages and the first node.
const FREE_LIST_PAGE: u64 = 2;

/// A leaf takes further rows until it has so many bytes. Leaves of one page would be padded by up to a half.
const LEAF_BYTES: usize = 60 << 10;

/// Most children of a branch.
const CHILDREN_MAX: usize = 100;

/// A key and its value.
pub(crate) type Row = (Vec<u8>, Vec<u8>);

/// The rows of a bucket, in the order of their keys.
pub(crate) type Rows<'a> = Box<dyn Iterator<Item = io::Result<Row>> + 'a>;

/// In the order of their names.
pub(crate) type Buckets<'a> = Vec<(&'static str, Rows<'a>)>;

/// The first pages of a file name its last one, so the writer needs all rows twice.
pub(crate) struct Layout {
    root: u64,
    pages: u64,
}

impl Layout {
    pub(crate) fn of(buckets: Buckets<'_>) -> io::Result<Layout> {
        let mut nodes = Nodes { emit: &mut |_| Ok(()), pages: FREE_LIST_PAGE + 1 };
        Ok(Layout { root: nodes.buckets(buckets)?, pages: nodes.pages })
    }

    /// Without the hash.
    pub(crate) fn bytes(&self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }

    /// `buckets` equal those of [`Layout::of`]. The hash has a write of its own.
    pub(crate) fn write(&self, buckets: Buckets<'_>, mut file: impl Write) -> io::Result<()> {
        let mut hash = Context::new(&SHA256);
        let mut emit = |bytes: &[u8]| {
            hash.update(bytes);
            file.write_all(bytes)
        };
        let mut nodes = Nodes { emit: &mut emit, pages: 0 };
        for meta in [self.meta(0), self.meta(1)] {
            nodes.node(META, 0, &encode(&(meta, meta.checksum())))?;
        }
        nodes.node(FREE_LIST, 0, &[])?;
        let root = nodes.buckets(buckets)?;
        assert_eq!((root, nodes.pages), (self.root, self.pages), "the rows have changed");
        file.write_all(hash.finish().as_ref())
    }

    fn meta(&self, transaction: u64) -> Meta {
        Meta {
            magic: MAGIC,
            version: VERSION,
            page_bytes: narrow(PAGE_BYTES),
            flags: 0,
            buckets: Bucket { root: self.root, sequence: 0 },
            free_list: FREE_LIST_PAGE,
            pages: self.pages,
            transaction,
        }
    }
}

struct Nodes<'a> {
    emit: &'a mut dyn FnMut(&[u8]) -> io::Result<()>,
    pages: u64,
}

/// The first key of a node, and its page.
type Child = (Vec<u8>, u64);

impl Nodes<'_> {
    fn buckets(&mut self, buckets: Buckets<'_>) -> io::Result<u64> {
        let mut roots = Vec::new();
        for (name, rows) in buckets {
            roots.push((name.into(), encode(&Bucket { root: self.tree(rows)?, sequence: 0 })));
        }
        Ok(self.leaf(IS_BUCKET, &roots)?.1)
    }

    fn tree(&mut self, rows: Rows<'_>) -> io::Result<u64> {
        let (mut level, mut leaf, mut bytes) = (Vec::new(), Vec::new(), 0);
        for row in rows {
            if bytes >= LEAF_BYTES {
                level.push(self.leaf(0, &std::mem::take(&mut leaf))?);
                bytes = 0;
            }
            let (key, value) = row?;
            bytes += UNIT_BYTES + key.len() + value.len();
            leaf.push((key, value));
        }
        level.push(self.leaf(0, &leaf)?);
        while level.len() > 1 {
            // The branches get equal shares, because bbolt cannot delete below one with a single child.
            let count = level.len().div_ceil(CHILDREN_MAX);
            let share = |index: usize| &level[index * level.len() / count..(index + 1) * level.len() / count];
            level = (0..count).map(|index| self.branch(share(index))).collect::<io::Result<_>>()?;
        }
        Ok(level[0].1)
    }

    fn leaf(&mut self, flags: u32, rows: &[Row]) -> io::Result<Child> {
        let (mut elements, mut data) = (Vec::new(), Vec::new());
        for (key, value) in rows {
            let offset = narrow(rows.len() * UNIT_BYTES - elements.len() + data.len());
            let (key_bytes, value_bytes) = (narrow(key.len()), narrow(value.len()));
            encode_onto(&mut elements, &Leaf { flags, offset, key_bytes, value_bytes });
            data.extend_from_slice(key);
            data.extend_from_slice(value);
        }
        let first = rows.first().map(|(key, _)| key.clone()).unwrap_or_default();
        Ok((first, self.node(LEAF, rows.len(), &[elements, data].concat())?))
    }

    fn branch(&mut self, children: &[Child]) -> io::Result<Child> {
        let (mut elements, mut data) = (Vec::new(), Vec::new());
        for (key, child) in children {
            let offset = narrow(children.len() * UNIT_BYTES - elements.len() + data.len());
            encode_onto(&mut elements, &Branch { offset, key_bytes: narrow(key.len()), child: *child });
            data.extend_from_slice(key);
        }
        Ok((children[0].0.clone(), self.node(BRANCH, children.len(), &[elements, data].concat())?))
    }

    fn node(&mut self, kind: u16, elements: usize, body: &[u8]) -> io::Result<u64> {
        let (page, pages) = (self.pages, (UNIT_BYTES + body.len()).div_ceil(PAGE_BYTES));
        let elements = u16::try_from(elements).expect("leaves and branches are limited");
        let mut bytes = encode(&Header { page, kind, elements, further_pages: narrow(pages - 1) });
        bytes.extend_from_slice(body);
        bytes.resize(pages * PAGE_BYTES, 0);
        self.pages += pages as u64;
        (self.emit)(&bytes).map(|()| page)
    }
}

fn narrow(number: usize) -> u32 {
    u32::try_from(number).expect("a row has a few MiB at most")
}
