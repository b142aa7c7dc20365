//! A file from which pages are read: a chunk file of the store, or a spill file.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::{fmt, io};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use smr_crypto::Digest;
use smr_state::cache::PageFile;
use smr_store::FoundCheckpoint;
use tracing::warn;
use zeroize::Zeroizing;

use crate::dir::damages::Damages;
use crate::store::files::Files;

/// Ends the process, because a page cannot be read. It gets the reason.
pub type OnLoss = Arc<dyn Fn(&str) -> ! + Send + Sync>;

/// The chunk files that pages keep open, each once.
pub(super) struct ChunkFiles {
    pub(super) on_loss: OnLoss,
    /// By device and inode, because a name may return.
    pub(super) open: Mutex<BTreeMap<(u64, u64), Weak<OpenFile>>>,
}

impl ChunkFiles {
    pub(super) fn open(&self, store: &Path, number: u64, name: &str) -> io::Result<Arc<OpenFile>> {
        let path = store.join(name);
        let file = File::open(&path)?;
        let (found, mut open) = (file.metadata()?, self.open.lock().unwrap_or_else(PoisonError::into_inner));
        open.retain(|_, file| file.strong_count() > 0);
        let known = open.entry((found.dev(), found.ino())).or_default();
        let file = known.upgrade().unwrap_or_else(|| {
            let kind = Kind::Chunks { store: store.to_owned(), number, is_damaged: false.into() };
            Arc::new(OpenFile { file, name: path.display().to_string(), kind, on_loss: self.on_loss.clone() })
        });
        *known = Arc::downgrade(&file);
        Ok(file)
    }

    /// The numbers of those that a read has found damaged.
    pub(super) fn damaged(&self) -> Vec<u64> {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let number = |file: Arc<OpenFile>| match &file.kind {
            Kind::Chunks { number, is_damaged, .. } => is_damaged.load(Ordering::Relaxed).then_some(*number),
            Kind::Spills(_) => None,
        };
        open.values().filter_map(Weak::upgrade).filter_map(number).collect()
    }
}

pub(super) struct OpenFile {
    pub(super) file: File,
    /// For messages.
    name: String,
    kind: Kind,
    on_loss: OnLoss,
}

enum Kind {
    Chunks {
        store: PathBuf,
        number: u64,
        is_damaged: AtomicBool,
    },
    /// Its pages may be of an encrypted backup, or purged meanwhile. So it has a key of its own.
    Spills(Box<LessSafeKey>),
}

impl OpenFile {
    /// A new file without a name, on the disk of `dir`.
    pub(super) fn for_spills(dir: &Path, on_loss: &OnLoss) -> io::Result<Arc<OpenFile>> {
        let (file, mut key) = (tempfile::tempfile_in(dir)?, Zeroizing::new([0; 32]));
        getrandom::fill(&mut *key).map_err(|error| io::Error::other(error.to_string()))?;
        let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &*key).expect("it has 32 bytes"));
        let name = format!("a spill file in {}", dir.display());
        Ok(Arc::new(OpenFile { file, name, kind: Kind::Spills(Box::new(key)), on_loss: on_loss.clone() }))
    }

    /// What the file holds of a page at `offset`. No offset may be used twice.
    pub(super) fn sealed(&self, offset: u64, page: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(page.len() + self.tag_bytes());
        bytes.extend_from_slice(page);
        if let Kind::Spills(key) = &self.kind {
            key.seal_in_place_append_tag(nonce(offset), Aad::empty(), &mut bytes).expect("a page is short");
        }
        bytes
    }

    fn tag_bytes(&self) -> usize {
        if let Kind::Spills(key) = &self.kind { key.algorithm().tag_len() } else { 0 }
    }

    /// What `find` gets from the checkpoints in the store of this file, which is damaged.
    pub(super) fn find_elsewhere<T>(
        &self,
        find: impl FnOnce(&Files, &[FoundCheckpoint]) -> Option<T>,
    ) -> Option<T> {
        let Kind::Chunks { store, is_damaged, .. } = &self.kind else { return None };
        let files = Files::beside_its_user(store).ok()?;
        let found = find(&files, &smr_store::checkpoints(files.clone()).ok()?)?;
        if !is_damaged.swap(true, Ordering::Relaxed) {
            warn!(file = self.name, "this file is damaged; reading its pages from the other checkpoint");
            Damages::note(files.parent(), &format!("{} has a damaged page", self.name));
        }
        Some(found)
    }
}

fn nonce(offset: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&offset.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

impl PageFile for OpenFile {
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len + self.tag_bytes()];
        self.file.read_exact_at(&mut bytes, offset)?;
        if let Kind::Spills(key) = &self.kind {
            let opened = key.open_in_place(nonce(offset), Aad::empty(), &mut bytes);
            opened.map_err(|_| io::Error::other("it does not match its tag"))?;
        }
        bytes.truncate(len);
        Ok(bytes)
    }

    fn other_copy(&self, digest: Digest, first_key: &[u8]) -> Option<Vec<u8>> {
        self.find_elsewhere(|files, all| smr_store::find_chunk(files, all, &digest.0, first_key))
    }

    fn abandon(&self, offset: u64, error: &io::Error) -> ! {
        (self.on_loss)(&format!("cannot read the page at byte {offset} of {}: {error}", self.name))
    }
}

impl fmt::Debug for OpenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
