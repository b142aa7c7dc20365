//! The parts of fixed size. Borsh encodes them as bbolt does.

use borsh::{BorshDeserialize, BorshSerialize};

pub(super) const MAGIC: u32 = 0xED0C_DAED;
pub(super) const VERSION: u32 = 2;

/// Of a [`Header`], of an element, and of a [`Bucket`].
pub(super) const UNIT_BYTES: usize = 16;

pub(super) const HASH_BYTES: u64 = 32;

/// The kinds of pages.
pub(super) const BRANCH: u16 = 1;
pub(super) const LEAF: u16 = 2;
pub(super) const META: u16 = 4;
pub(super) const FREE_LIST: u16 = 16;

/// The flag of a [`Leaf`] whose value is a [`Bucket`].
pub(super) const IS_BUCKET: u32 = 1;

#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct Header {
    pub(super) page: u64,
    pub(super) kind: u16,
    pub(super) elements: u16,
    pub(super) further_pages: u32,
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct Branch {
    /// Of the key, from this element.
    pub(super) offset: u32,
    pub(super) key_bytes: u32,
    pub(super) child: u64,
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct Leaf {
    pub(super) flags: u32,
    /// Of the key, from this element. The value follows the key.
    pub(super) offset: u32,
    pub(super) key_bytes: u32,
    pub(super) value_bytes: u32,
}

#[derive(Clone, Copy, BorshSerialize, BorshDeserialize)]
pub(super) struct Bucket {
    /// With 0, its only leaf follows in the same value.
    pub(super) root: u64,
    pub(super) sequence: u64,
}

/// Its checksum follows it.
#[derive(Clone, Copy, BorshSerialize, BorshDeserialize)]
pub(super) struct Meta {
    pub(super) magic: u32,
    pub(super) version: u32,
    pub(super) page_bytes: u32,
    pub(super) flags: u32,
    pub(super) buckets: Bucket,
    pub(super) free_list: u64,
    pub(super) pages: u64,
    /// The meta page with the higher one is in force.
    pub(super) transaction: u64,
}

impl Meta {
    /// FNV-1a.
    pub(super) fn checksum(&self) -> u64 {
        let step = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        smr_wire::encode(self).into_iter().fold(0xcbf2_9ce4_8422_2325, step)
    }
}
