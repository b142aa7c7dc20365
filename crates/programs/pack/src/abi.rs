//! The binary interface between an interpreter and native code.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What an interpreter offers to native code, or what such code needs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Abi {
    /// Such as `cpython-313-x86_64-linux-gnu`.
    pub(crate) tag: String,
    /// The N of glibc 2.N, or 0 without glibc.
    pub(crate) glibc: u32,
}

impl Abi {
    pub(crate) fn loads(&self, needed: &Abi) -> bool {
        self.tag == needed.tag && self.glibc >= needed.glibc
    }

    pub(crate) fn read<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Option<Abi> {
        let (tag, libc) = (lines.next()?.to_owned(), lines.next()?);
        Some(Abi { tag, glibc: libc.split('.').nth(1).and_then(|minor| minor.parse().ok()).unwrap_or(0) })
    }
}

impl fmt::Display for Abi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.glibc {
            0 => f.write_str(&self.tag),
            minor => write!(f, "{} with glibc 2.{minor}", self.tag),
        }
    }
}
