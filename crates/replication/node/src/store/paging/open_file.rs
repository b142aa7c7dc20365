//! A file from which pages are read: a chunk file of the store, or a spill file.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use smr_state::cache::PageFile;
use zeroize::Zeroizing;

/// Ends the process, because a page cannot be read. It gets the reason.
pub type OnLoss = Arc<dyn Fn(&str) -> ! + Send + Sync>;

pub(super) struct OpenFile {
    pub(super) file: File,
    /// For messages.
    name: String,
    /// Only a spill file has one. Its pages may be of an encrypted backup, or purged meanwhile.
    key: Option<LessSafeKey>,
    on_loss: OnLoss,
}

impl OpenFile {
    pub(super) fn of_store(file: File, path: &Path, on_loss: &OnLoss) -> Arc<OpenFile> {
        Arc::new(OpenFile { file, name: path.display().to_string(), key: None, on_loss: on_loss.clone() })
    }

    /// A new file without a name, on the disk of `dir`.
    pub(super) fn for_spills(dir: &Path, on_loss: &OnLoss) -> io::Result<Arc<OpenFile>> {
        let (file, mut key) = (tempfile::tempfile_in(dir)?, Zeroizing::new([0; 32]));
        getrandom::fill(&mut *key).map_err(|error| io::Error::other(error.to_string()))?;
        let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &*key).expect("it has 32 bytes"));
        let name = format!("a spill file in {}", dir.display());
        Ok(Arc::new(OpenFile { file, name, key: Some(key), on_loss: on_loss.clone() }))
    }

    /// What the file holds of a page at `offset`. No offset may be used twice.
    pub(super) fn sealed(&self, offset: u64, page: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(page.len() + self.tag_bytes());
        bytes.extend_from_slice(page);
        if let Some(key) = &self.key {
            key.seal_in_place_append_tag(nonce(offset), Aad::empty(), &mut bytes).expect("a page is short");
        }
        bytes
    }

    fn tag_bytes(&self) -> usize {
        self.key.as_ref().map_or(0, |key| key.algorithm().tag_len())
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
        if let Some(key) = &self.key {
            let opened = key.open_in_place(nonce(offset), Aad::empty(), &mut bytes);
            opened.map_err(|_| io::Error::other("it does not match its tag"))?;
        }
        bytes.truncate(len);
        Ok(bytes)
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
