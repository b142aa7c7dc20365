//! The lists of a checkpoint in the store, from which the cache reads evicted blocks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

use smr_crypto::Digest;
use smr_state::cache::{Home, PageFile};
use smr_state::page_list::{Listed, PageList, Summary};
use smr_state::{Load, Section};
use smr_store::{FoundCheckpoint, Name, Note, Spot, StoredChunk, StoredSection};

use super::open_file::{ChunkFiles, OpenFile};

/// The open files of one checkpoint.
#[derive(Clone)]
pub(crate) struct StoredLists {
    by_number: Arc<BTreeMap<u64, Arc<OpenFile>>>,
    all: Arc<ChunkFiles>,
}

impl StoredLists {
    pub(super) fn open(
        all: &Arc<ChunkFiles>,
        store: &Path,
        found: &FoundCheckpoint,
    ) -> io::Result<StoredLists> {
        let files = found.files().map(|(number, name)| Ok((number, all.open(store, number, &name)?)));
        Ok(StoredLists { by_number: Arc::new(files.collect::<io::Result<_>>()?), all: all.clone() })
    }

    /// A section that stays on disk until it is needed.
    pub(crate) fn unread(&self, stored: &StoredSection) -> Section {
        let summary = Summary {
            digest: Digest(stored.name),
            count: stored.chunks as usize,
            bytes: stored.bytes,
            first_key: stored.note.first_key[..].into(),
            load: load(&stored.note),
        };
        Section::unread(summary, self.list(stored))
    }

    pub(crate) fn list(&self, stored: &StoredSection) -> Arc<dyn PageList> {
        Arc::new(StoredList { files: self.clone(), name: stored.name, spot: stored.list })
    }

    fn file(&self, spot: Spot) -> &Arc<OpenFile> {
        self.by_number.get(&spot.file).expect("a checkpoint names the files of its lists and of their chunks")
    }

    fn read(&self, list: Spot) -> io::Result<Vec<Listed>> {
        let bytes = self.file(list).read(list.offset, list.bytes as usize)?;
        let chunks = StoredChunk::list(list, &bytes).map_err(|damage| io::Error::other(damage.fault))?;
        let listed = |StoredChunk { name, note, spot }| Listed {
            digest: Digest(name),
            len: spot.bytes,
            load: load(&note),
            first_key: note.first_key.into(),
            home: Home { file: self.file(spot).clone(), offset: spot.offset },
        };
        Ok(chunks.into_iter().map(listed).collect())
    }
}

struct StoredList {
    files: StoredLists,
    /// Of its section.
    name: Name,
    spot: Spot,
}

impl fmt::Debug for StoredList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.spot.fmt(f)
    }
}

impl PageList for StoredList {
    fn read(&self) -> io::Result<Vec<Listed>> {
        self.files.read(self.spot).or_else(|error| {
            let in_checkpoint = |store: &Path, found: &FoundCheckpoint| {
                let same = found.sections()?.iter().find(|section| section.name == self.name)?;
                StoredLists::open(&self.files.all, store, found).ok()?.read(same.list).ok()
            };
            let own = self.files.file(self.spot);
            let other =
                own.find_elsewhere(|files, all| all.iter().find_map(|it| in_checkpoint(files.dir(), it)));
            other.ok_or(error)
        })
    }

    fn abandon(&self, error: &io::Error) -> ! {
        self.files.file(self.spot).abandon(self.spot.offset, error)
    }
}

fn load(note: &Note) -> Load {
    Load { entries: note.entries.into(), bytes: note.entry_bytes.into() }
}

/// The note of a page with this first key and load.
pub(crate) fn note((first_key, load): (&[u8], Load)) -> Note {
    let small = |number| u32::try_from(number).expect("a page is small");
    Note { first_key: first_key.to_vec(), entries: small(load.entries), entry_bytes: small(load.bytes) }
}
