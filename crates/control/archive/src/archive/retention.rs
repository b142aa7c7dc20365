//! Deletes the objects that no point within the retention needs.
//!
//! It takes no lock, though another process may write a manifest that shares the packs of an expiring parent:
//!
//! ```text
//!   writer:     write the manifest --> is the parent still there? If not, withdraw it.
//!   retention:  delete the parent --> list the manifests again --> delete the packs that none names
//! ```
//!
//! So at least one of them sees the first step of the other. A pack that no manifest has named yet stays
//! until its upload must have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;

use smr_crypto::Digest;
use smr_wire::Timestamp;

use super::Archive;
use crate::error::{Error, if_sound};
use crate::manifest::Manifest;
use crate::names::{Base, DIGESTS, LOG, PACKS, PROGRAMS, Pack, Piece, Program};

/// Longest upload of a base.
pub(super) const UPLOAD_MS_MAX: u64 = 20 * 3_600_000;

/// Leaves room for clocks that differ.
const ORPHAN_MS: u64 = 24 * 3_600_000;

/// The result of [`Archive::expire`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Expired {
    /// The number of deleted objects.
    pub objects: u64,
}

/// The objects that some manifests name.
#[derive(Default)]
struct Marks {
    packs: BTreeSet<Pack>,
    programs: BTreeSet<Digest>,
    /// One of them could not be read, so it may name any object.
    is_partial: bool,
}

impl Archive {
    /// Keeps the last base that is older than `keep_ms`, and all that follows it. So the newest base stays.
    ///
    /// # Errors
    /// The store has failed. A later call deletes the rest.
    pub fn expire(&self, keep_ms: u64, now: Timestamp) -> Result<Expired, Error> {
        let mut expired = Expired::default();
        let mut delete = |name: &str| self.store.objects.delete(name).map(|()| expired.objects += 1);
        let bases = self.bases()?;
        let (old, kept) = bases.split_at(self.first_kept(&bases, keep_ms, now)?);
        let mut manifests = Vec::from_iter(old.iter().map(Base::name));
        let needed = self.mark(kept.iter().map(Base::name))?;
        if let Some(oldest) = kept.first().filter(|_| !needed.is_partial) {
            manifests.extend(old_programs(&self.list(PROGRAMS, Program::parse)?, oldest, &needed.programs));
        }
        let freed = self.mark(manifests.iter().cloned())?.packs;
        manifests.iter().try_for_each(|name| delete(name))?;

        let later = self.bases()?.into_iter().filter(|base| kept.binary_search(base).is_err());
        let programs = self.list(PROGRAMS, Program::parse)?;
        let others = self.mark(later.map(|base| base.name()).chain(programs.iter().map(Program::name)))?;
        let is_unused = |pack: &Pack| {
            [&needed, &others].iter().all(|marks| !marks.is_partial && !marks.packs.contains(pack))
                && (freed.contains(pack) || now.since(pack.made) > ORPHAN_MS)
        };
        for folder in [DIGESTS, PACKS] {
            let packs = self.list(folder, Pack::parse)?;
            packs.into_iter().filter(is_unused).try_for_each(|pack| delete(&pack.name(folder)))?;
        }
        let is_old = |piece: &Piece| kept.first().is_some_and(|base| piece.last.slot <= base.point.slot);
        self.list(LOG, Piece::parse)?
            .into_iter()
            .filter(is_old)
            .try_for_each(|piece| delete(&piece.name()))?;
        self.store.objects.tidy().map(|()| expired)
    }

    /// A base replaces the earlier ones only if its manifest opens and its packs are sound.
    fn first_kept(&self, bases: &[Base], keep_ms: u64, now: Timestamp) -> Result<usize, Error> {
        let present = BTreeSet::from_iter(self.list(PACKS, Pack::parse)?);
        let old = bases.iter().take_while(|base| now.since(base.made) >= keep_ms).count();
        for at in (1..old).rev() {
            let marks = self.mark([bases[at].name()])?;
            if !marks.is_partial
                && marks.packs.is_subset(&present)
                && self.can_replace(&marks.packs, &bases[..at])?
            {
                return Ok(at);
            }
        }
        Ok(0)
    }

    /// Reads the packs back, except those that all `earlier` bases need too. Known damage comes first, so a
    /// repeated refusal costs one pack.
    fn can_replace(&self, packs: &BTreeSet<Pack>, earlier: &[Base]) -> Result<bool, Error> {
        let mut own = BTreeSet::<Pack>::new();
        for base in earlier {
            own.extend(packs.difference(&self.mark([base.name()])?.packs));
        }
        let damaged = || self.damaged.lock().unwrap_or_else(PoisonError::into_inner);
        let known = damaged().clone();
        for pack in own.intersection(&known).chain(own.difference(&known)) {
            if if_sound(self.read(&pack.name(PACKS)))?.is_none() {
                damaged().insert(*pack);
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn mark(&self, manifests: impl IntoIterator<Item = String>) -> Result<Marks, Error> {
        let mut marks = Marks::default();
        for name in manifests {
            let manifest = if_sound(self.decode::<Manifest>(&name))?;
            marks.is_partial |= manifest.is_none();
            let manifest = manifest.unwrap_or_default();
            marks.packs.extend(manifest.uses().into_keys());
            marks.programs.extend(manifest.programs);
        }
        Ok(marks)
    }
}

/// A program stays if the log after `oldest` may release it, or as the newest copy of a `needed` one.
fn old_programs(copies: &[Program], oldest: &Base, needed: &BTreeSet<Digest>) -> Vec<String> {
    let newest = BTreeMap::from_iter(copies.iter().map(|copy| (copy.digest, copy)));
    let stays = |copy: &Program| {
        oldest.made.since(copy.made) <= ORPHAN_MS
            || (needed.contains(&copy.digest) && newest[&copy.digest] == copy)
    };
    copies.iter().filter(|copy| !stays(copy)).map(Program::name).collect()
}
