//! An archive whose key is known.

mod programs;
mod retention;
mod verification;
mod writer;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use borsh::BorshDeserialize;
use smr_wire::Slot;

pub use self::retention::Expired;
pub use self::verification::Verified;
pub use self::writer::{BaseWriter, Reuse};
use crate::cipher::{CONTENTS_BYTES_MAX, Key, MAGIC};
use crate::error::Error;
use crate::location::Location;
use crate::manifest::Manifest;
use crate::names::{self, BASES, Base, KEY, LOG, PACKS, Pack, Piece, Point};
use crate::store::Store;
use crate::timeline::Timeline;

/// Most bytes of a piece of the log.
pub const PIECE_BYTES_MAX: usize = 64 << 20;

/// The states, the log and the programs of one service. Clones share their connections.
#[derive(Clone)]
pub struct Archive {
    store: Store,
    key: Key,
    /// The key as the store has it.
    locked: Vec<u8>,
    /// The packs that the retention has found damaged.
    damaged: Arc<Mutex<BTreeSet<Pack>>>,
}

#[expect(clippy::missing_errors_doc, reason = "each call fails if the store does, or an object is damaged")]
impl Archive {
    /// Writes nothing.
    pub fn open(store: Store, passphrase: &str) -> Result<Archive, Error> {
        let location = || store.location().clone();
        let locked = store.objects.get(KEY)?.ok_or_else(|| Error::NoArchive(location()))?;
        if !locked.starts_with(MAGIC) {
            return Err(Error::Form(location()));
        }
        let key = Key::unlock(&locked, passphrase).ok_or_else(|| Error::Passphrase(location()))?;
        Ok(Archive { store, key, locked, damaged: Arc::default() })
    }

    /// Of several processes that create an archive at once, all get the key of the first.
    pub fn open_or_create(store: Store, passphrase: &str) -> Result<Archive, Error> {
        if store.objects.get(KEY)?.is_none() {
            store.objects.put(KEY, &Key::random().lock(passphrase))?;
        }
        Archive::open(store, passphrase)
    }

    /// Where it is.
    #[must_use]
    pub fn location(&self) -> &Location {
        self.store.location()
    }

    /// Stores the key again if it was deleted, because no object opens without it.
    pub fn keep_key(&self) -> Result<(), Error> {
        match self.store.objects.get(KEY)? {
            Some(locked) if locked == self.locked => Ok(()),
            Some(_) => Err(Error::Damaged(KEY.to_owned())),
            None => self.store.objects.put(KEY, &self.locked),
        }
    }

    /// By slot.
    pub fn bases(&self) -> Result<Vec<Base>, Error> {
        self.list(BASES, Base::parse)
    }

    /// As it was given to [`BaseWriter::finish`].
    pub fn header(&self, base: &Base) -> Result<Vec<u8>, Error> {
        Ok(self.decode::<Manifest>(&base.name())?.header)
    }

    /// The chunks of each section, through `load`. `progress` gets the number of packs so far, and of all.
    pub fn sections<C: Clone>(
        &self,
        base: &Base,
        mut progress: impl FnMut(u64, u64),
        load: fn(Vec<u8>) -> C,
    ) -> Result<Vec<Vec<C>>, Error> {
        self.assemble(&base.name(), &mut progress, load)
    }

    /// Stores the slots from `first` to `last`, in at most [`PIECE_BYTES_MAX`].
    pub fn append_log(&self, first: Point, last: Point, contents: &[u8]) -> Result<Piece, Error> {
        let piece = Piece::new(first, last, contents.len() as u64);
        if contents.len() > PIECE_BYTES_MAX {
            return Err(Error::TooLarge(piece.name(), PIECE_BYTES_MAX));
        }
        self.write(&piece.name(), contents).map(|_| piece)
    }

    /// The pieces with a slot after `slot`, by their last one. They may overlap, and leave gaps.
    pub fn log_after(&self, slot: Slot) -> Result<Vec<Piece>, Error> {
        let names = self.store.list(LOG, &names::name(LOG, [slot.next().0]))?;
        Ok(names
            .iter()
            .filter_map(|name| Piece::parse(name))
            .filter(|piece| piece.last.slot > slot)
            .collect())
    }

    /// As it was given to [`Archive::append_log`].
    pub fn log(&self, piece: &Piece) -> Result<Vec<u8>, Error> {
        self.read(&piece.name())
    }

    /// Reads only names.
    pub fn timeline(&self) -> Result<Timeline, Error> {
        Ok(Timeline::new(self.bases()?, self.list(LOG, Piece::parse)?))
    }

    /// The names of all objects but the key.
    pub fn objects(&self) -> Result<Vec<String>, Error> {
        self.store.contents()
    }

    /// An object, decrypted and unpacked.
    pub fn read(&self, name: &str) -> Result<Vec<u8>, Error> {
        let mut object = self.store.objects.get(name)?.ok_or_else(|| Error::Missing(name.to_owned()))?;
        self.key.open(name, &mut object).ok_or_else(|| Error::Damaged(name.to_owned()))
    }

    /// Returns the uploaded bytes.
    fn write(&self, name: &str, contents: &[u8]) -> Result<u64, Error> {
        if contents.len() > CONTENTS_BYTES_MAX {
            return Err(Error::TooLarge(name.to_owned(), CONTENTS_BYTES_MAX));
        }
        let object = self.key.seal(name, contents);
        self.store.objects.put(name, &object).map(|()| object.len() as u64)
    }

    fn decode<T: BorshDeserialize>(&self, name: &str) -> Result<T, Error> {
        smr_wire::decode(&self.read(name)?, CONTENTS_BYTES_MAX).map_err(|_| Error::Damaged(name.to_owned()))
    }

    fn list<T>(&self, folder: &str, parse: fn(&str) -> Option<T>) -> Result<Vec<T>, Error> {
        Ok(self.store.list(folder, "")?.iter().filter_map(|name| parse(name)).collect())
    }

    /// The sections of the manifest `name`. It fetches each pack once.
    fn assemble<C: Clone>(
        &self,
        name: &str,
        progress: &mut dyn FnMut(u64, u64),
        load: fn(Vec<u8>) -> C,
    ) -> Result<Vec<Vec<C>>, Error> {
        let manifest: Manifest = self.decode(name)?;
        let (packs, mut sections) = (manifest.uses(), vec![Vec::new(); manifest.sections.len()]);
        for (done, (pack, uses)) in (1..).zip(&packs) {
            let chunks: Vec<Vec<u8>> = self.decode(&pack.name(PACKS))?;
            for used in uses {
                let run = chunks.get(used.in_pack.clone()).ok_or_else(|| Error::Damaged(name.to_owned()))?;
                let section = &mut sections[used.section];
                section.resize(section.len().max(used.in_section.end), load(Vec::new()));
                section.splice(used.in_section.clone(), run.iter().cloned().map(load));
            }
            progress(done, packs.len() as u64);
        }
        Ok(sections)
    }
}

#[cfg(test)]
mod tests;
