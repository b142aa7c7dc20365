//! Writes a manifest, and uploads the chunks that its parent lacks.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::Digest;
use smr_wire::Timestamp;

use super::Archive;
use super::retention::UPLOAD_MS_MAX;
use crate::error::{Error, if_sound};
use crate::manifest::{Digests, Manifest, Run, chunk_digest};
use crate::names::{Base, DIGESTS, PACKS, Pack, Point};

/// A pack is uploaded when it has so many bytes.
const PACK_BYTES: usize = 8 << 20;

/// The packs that a new base may share with the newest one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reuse {
    /// None, so the base has nothing but its own state.
    Nothing,
    /// Those from this time on. A pack also has outdated chunks, so this limits how long a deleted value
    /// stays.
    Since(Timestamp),
}

/// A base that is being written, section by section.
pub struct BaseWriter {
    archive: Archive,
    began: Timestamp,
    /// The manifest that keeps the shared packs from expiring.
    parent: Option<String>,
    known_sections: BTreeMap<Digest, Vec<Run>>,
    known_chunks: BTreeMap<Digest, Run>,
    manifest: Manifest,
    open: OpenPack,
    /// Packs that may have reached the store, and that no manifest names yet.
    written: Vec<Pack>,
    uploaded: u64,
}

struct OpenPack {
    pack: Pack,
    chunks: Vec<Vec<u8>>,
    digests: Digests,
    bytes: usize,
}

impl OpenPack {
    fn new(made: Timestamp) -> OpenPack {
        OpenPack { pack: Pack::new(made), chunks: Vec::new(), digests: Vec::new(), bytes: 0 }
    }
}

impl Archive {
    /// # Errors
    /// The store has failed. Damage to the newest base only makes this one share less.
    pub fn begin_base(&self, reuse: Reuse, now: Timestamp) -> Result<BaseWriter, Error> {
        BaseWriter::begin(self, self.bases()?.last().map(Base::name), reuse, now)
    }
}

impl BaseWriter {
    pub(super) fn begin(
        archive: &Archive,
        parent: Option<String>,
        reuse: Reuse,
        now: Timestamp,
    ) -> Result<BaseWriter, Error> {
        let mut writer = BaseWriter {
            archive: archive.clone(),
            began: now,
            parent: None,
            known_sections: BTreeMap::new(),
            known_chunks: BTreeMap::new(),
            manifest: Manifest::default(),
            open: OpenPack::new(now),
            written: Vec::new(),
            uploaded: 0,
        };
        if let (Some(name), Reuse::Since(since)) = (&parent, reuse)
            && let Some(manifest) = if_sound(archive.decode(name))?
        {
            writer.inherit(manifest, since)?;
            writer.parent = parent;
        }
        Ok(writer)
    }

    /// Shares the packs of which `parent` uses at least half. So a restore fetches about twice the state at
    /// most.
    fn inherit(&mut self, parent: Manifest, since: Timestamp) -> Result<(), Error> {
        let present = BTreeSet::from_iter(self.archive.list(PACKS, Pack::parse)?);
        let mut shared = BTreeSet::new();
        for (pack, uses) in
            parent.uses().into_iter().filter(|it| it.0.made >= since && present.contains(&it.0))
        {
            let Some(digests) = if_sound(self.archive.decode::<Digests>(&pack.name(DIGESTS)))? else {
                continue;
            };
            let used = BTreeSet::from_iter(uses.into_iter().flat_map(|used| used.in_pack));
            let used_bytes: u64 = used.iter().filter_map(|at| digests.get(*at)).map(|chunk| chunk.1).sum();
            if 2 * used_bytes >= digests.iter().map(|chunk| chunk.1).sum() {
                shared.insert(pack);
                let runs = (0..=u16::MAX).map(|first| Run { pack, first, count: 1 });
                self.known_chunks.extend(digests.into_iter().map(|chunk| chunk.0).zip(runs));
            }
        }
        let is_shared = |(_, runs): &(Digest, Vec<Run>)| runs.iter().all(|run| shared.contains(&run.pack));
        self.known_sections = parent.sections.into_iter().filter(is_shared).collect();
        Ok(())
    }

    /// Whether [`BaseWriter::reuse_section`] would succeed.
    #[must_use]
    pub fn has_section(&self, digest: &Digest) -> bool {
        self.known_sections.contains_key(digest)
    }

    /// Adds the next section if the archive has all of it.
    #[must_use]
    pub fn reuse_section(&mut self, digest: &Digest) -> bool {
        let runs = self.known_sections.get(digest);
        self.manifest.sections.extend(runs.map(|runs| (*digest, runs.clone())));
        runs.is_some()
    }

    /// Adds the next section.
    ///
    /// # Errors
    /// The store has failed. The section is not added then.
    pub fn add_section(
        &mut self,
        digest: Digest,
        chunks: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<(), Error> {
        let mut runs = Vec::new();
        for chunk in chunks {
            self.place(chunk.as_ref())?.append_to(&mut runs);
        }
        self.manifest.sections.push((digest, runs));
        Ok(())
    }

    fn place(&mut self, chunk: &[u8]) -> Result<Run, Error> {
        let digest = chunk_digest(chunk);
        if let Some(run) = self.known_chunks.get(&digest) {
            return Ok(*run);
        }
        if self.open.bytes >= PACK_BYTES || self.open.chunks.len() == usize::from(u16::MAX) {
            self.upload()?;
        }
        let first = u16::try_from(self.open.chunks.len()).expect("a full pack was uploaded");
        self.open.chunks.push(chunk.to_vec());
        self.open.digests.push((digest, chunk.len() as u64));
        self.open.bytes += chunk.len();
        Ok(Run { pack: self.open.pack, first, count: 1 })
    }

    fn upload(&mut self) -> Result<(), Error> {
        let OpenPack { pack, chunks, digests, .. } = &self.open;
        if !chunks.is_empty() {
            self.written.push(*pack);
            self.uploaded += self.archive.write(&pack.name(PACKS), &smr_wire::encode(chunks))?;
            self.uploaded += self.archive.write(&pack.name(DIGESTS), &smr_wire::encode(digests))?;
            self.open = OpenPack::new(self.began);
        }
        Ok(())
    }

    /// Completes the base, and returns it with the bytes that it has uploaded. The `programs` stay in the
    /// archive for as long as it does.
    ///
    /// # Errors
    /// The store has failed, or [`Error::Overtaken`].
    pub fn finish(
        mut self,
        point: Point,
        header: Vec<u8>,
        programs: Vec<Digest>,
        now: Timestamp,
    ) -> Result<(Base, u64), Error> {
        if now.since(self.began) > UPLOAD_MS_MAX {
            return Err(Error::Overtaken);
        }
        (self.manifest.header, self.manifest.programs) = (header, programs);
        let base = Base::new(point, self.began);
        Ok((base, self.publish(&base.name())?))
    }

    /// Writes the manifest. [`super::retention`] says why the parent is checked afterwards.
    pub(super) fn publish(mut self, name: &str) -> Result<u64, Error> {
        self.upload()?;
        self.archive.keep_key()?;
        let present = BTreeSet::from_iter(self.archive.list(PACKS, Pack::parse)?);
        if let Some(lost) = self.manifest.uses().keys().find(|pack| !present.contains(pack)) {
            return Err(Error::Missing(lost.name(PACKS)));
        }
        // The manifest may arrive although its upload reports a failure.
        self.written.clear();
        self.uploaded += self.archive.write(name, &smr_wire::encode(&self.manifest))?;
        let objects = &self.archive.store.objects;
        match &self.parent {
            Some(parent) if objects.get(parent)?.is_none() => objects.delete(name).and(Err(Error::Overtaken)),
            _ => Ok(self.uploaded),
        }
    }
}

impl Drop for BaseWriter {
    /// Attempts that fail again and again would otherwise fill the store. Retention removes the rest.
    fn drop(&mut self) {
        let mut names = self.written.iter().flat_map(|pack| [pack.name(DIGESTS), pack.name(PACKS)]);
        let _ = names.try_for_each(|name| self.archive.store.objects.delete(&name));
    }
}
