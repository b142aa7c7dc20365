//! The list of a block that has changed since the last checkpoint, spilled as a page is.

use std::io;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;

use crate::cache::{Backing, Home, PageFile};
use crate::frame::digest_of;
use crate::load::Load;
use crate::page::read_frame;
use crate::page_list::{Listed, PageList};

#[derive(Debug)]
pub(super) struct SpilledList {
    home: Home,
    len: usize,
    digest: Digest,
    /// Those of its pages.
    files: Box<[Arc<dyn PageFile>]>,
}

#[derive(BorshSerialize, BorshDeserialize)]
struct Entry {
    digest: Digest,
    len: u32,
    first_key: Vec<u8>,
    load: (u64, u64),
    /// An index into the files of the list.
    file: u8,
    offset: u64,
}

impl SpilledList {
    /// `None` if the disk refuses it.
    pub(super) fn write(pages: Vec<Listed>, backing: &dyn Backing) -> Option<SpilledList> {
        let mut files = Vec::new();
        let entry = |Listed { digest, len, first_key, load, home: Home { file, offset } }| {
            let index = files.iter().position(|known| Arc::ptr_eq(known, &file)).unwrap_or(files.len());
            files.extend((index == files.len()).then_some(file));
            let file = u8::try_from(index).expect("a block has few pages");
            Entry { digest, len, first_key: first_key.into(), load: (load.entries, load.bytes), file, offset }
        };
        let bytes = smr_wire::encode(&Vec::from_iter(pages.into_iter().map(entry)));
        let home = backing.spill(&bytes)?;
        Some(SpilledList { home, len: bytes.len(), digest: digest_of(&bytes), files: files.into() })
    }
}

impl PageList for SpilledList {
    fn read(&self) -> io::Result<Vec<Listed>> {
        let entries: Vec<Entry> =
            borsh::from_slice(read_frame(&self.home, self.len, self.digest, &[]).bytes())?;
        let listed = |Entry { digest, len, first_key, load: (entries, bytes), file, offset }| {
            let home = Home { file: Arc::clone(&self.files[usize::from(file)]), offset };
            Listed { digest, len, first_key: first_key.into(), load: Load { entries, bytes }, home }
        };
        Ok(entries.into_iter().map(listed).collect())
    }

    fn abandon(&self, error: &io::Error) -> ! {
        self.home.file.abandon(self.home.offset, error)
    }
}
