//! Reads an archive back, one object at a time.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::Archive;
use crate::cipher::CONTENTS_BYTES_MAX;
use crate::error::{Error, if_sound};
use crate::manifest::Manifest;
use crate::names::{BASES, KEY, PACKS, PROGRAMS};

/// The result of [`Archive::verify`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Verified {
    /// The number of sound objects.
    pub objects: u64,
    /// Their size before compression.
    pub bytes: u64,
    /// One sentence for each object that is damaged, or that a manifest names and the store lacks.
    pub damage: Vec<String>,
}

impl Archive {
    /// Decrypts every object, and checks that each manifest has its packs and programs. The
    /// [timeline](Archive::timeline) shows gaps in the log. `progress` gets the number of objects so far, and
    /// of all.
    ///
    /// # Errors
    /// The store has failed.
    pub fn verify(&self, mut progress: impl FnMut(u64, u64)) -> Result<Verified, Error> {
        // Manifests are listed first, so the later lists have all that they name.
        let (names, programs) = (BTreeSet::from_iter(self.objects()?), self.programs()?);
        let (mut verified, mut findings) = (Verified::default(), BTreeMap::<&String, Vec<Error>>::new());
        for (done, name) in (1..).zip(&names) {
            progress(done, names.len() as u64);
            let Some(contents) = if_sound(self.read(name))? else {
                findings.insert(name, vec![Error::Damaged(name.clone())]);
                continue;
            };
            verified.objects += 1;
            verified.bytes += contents.len() as u64;
            if name.starts_with(BASES) || name.starts_with(PROGRAMS) {
                let manifest: Manifest = smr_wire::decode(&contents, CONTENTS_BYTES_MAX)
                    .map_err(|_| Error::Damaged(name.clone()))?;
                let packs = manifest.uses().into_keys().map(|pack| pack.name(PACKS));
                let lost = manifest.programs.iter().filter(|digest| !programs.contains(digest));
                let lost = lost.map(|digest| format!("{PROGRAMS}{digest}"));
                let lost = lost.chain(packs.filter(|pack| !names.contains(pack)));
                findings.insert(name, lost.map(Error::Missing).collect());
            }
        }
        // An object that has expired meanwhile is not damaged.
        let mut damage =
            Vec::from_iter(self.objects()?.iter().filter_map(|name| findings.remove(name)).flatten());
        if self.store.objects.get(KEY)?.as_ref() != Some(&self.locked) {
            damage.push(Error::Damaged(KEY.to_owned()));
        }
        verified.damage.extend(BTreeSet::from_iter(damage.iter().map(Error::to_string)));
        Ok(verified)
    }
}
