//! The facts with which a new server begins after the loss of everything but the store. They are the header
//! of a base without a state, in an archive of their own.

use serde::{Deserialize, Serialize};
use smr_archive::{Archive, Error, Point, Reuse};
use smr_offer_state::commands::PlaceUse;
use smr_wire::Slot;

use crate::key::Key;
use crate::server::Failure;
use crate::store_settings::StoreSettings;

const FOLDER: &str = "offer";

/// An earlier root only stands in for a damaged one.
const KEEP_MS: u64 = smr_text::units::HOUR_MS;

#[derive(Serialize, Deserialize)]
pub(crate) struct Root {
    pub(crate) key: Key,
    /// The folder of its archive, which has a base.
    pub(crate) ledger: String,
    /// Without the room of the ledger.
    pub(crate) places: Vec<PlaceUse>,
}

impl Root {
    /// The latest one that is whole.
    pub(crate) fn read(settings: &StoreSettings) -> Result<Option<Root>, Failure> {
        match settings.open(FOLDER) {
            Err(Error::NoArchive(_)) => Ok(None),
            archive => latest(&archive.map_err(Failure::of)?),
        }
    }

    pub(crate) fn encoded(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data")
    }

    pub(crate) fn write(&self, settings: &StoreSettings) -> Result<(), Failure> {
        let archive = settings.store(FOLDER).and_then(|it| Archive::open_or_create(it, &settings.passphrase));
        let archive = archive.map_err(Failure::of)?;
        let previous = latest(&archive)?;
        check_owner(previous.as_ref(), Some(&self.key), settings)?;
        if previous.is_some_and(|previous| previous.encoded() == self.encoded()) {
            return Ok(());
        }
        self.append(&archive).map_err(Failure::of)
    }

    fn append(&self, archive: &Archive) -> Result<(), Error> {
        let (slot, time) =
            (archive.bases()?.last().map_or(Slot(0), |it| it.point.slot.next()), smr_node::clock());
        archive.begin_base(Reuse::Nothing, time)?.finish(
            Point { slot, time },
            self.encoded(),
            Vec::new(),
            time,
        )?;
        archive.expire(KEEP_MS, time).map(drop)
    }
}

/// Checks that the offer with this key, or a new one, can use the store.
pub(crate) fn check(settings: &StoreSettings, key: Option<&Key>) -> Result<(), Failure> {
    settings.store(FOLDER).and_then(|store| store.probe()).map_err(Failure::of)?;
    check_owner(Root::read(settings)?.as_ref(), key, settings)
}

/// A second offer would displace the only copy of the first one's key.
fn check_owner(root: Option<&Root>, key: Option<&Key>, settings: &StoreSettings) -> Result<(), Failure> {
    if root.is_none_or(|root| key.is_some_and(|key| key.client().public() == root.key.client().public())) {
        return Ok(());
    }
    Err(Failure::of(format!(
        "{} has the archives of another offer. If that is lost, add --restore; otherwise name another prefix",
        settings.location
    )))
}

fn latest(archive: &Archive) -> Result<Option<Root>, Failure> {
    let bases = archive.bases().map_err(Failure::of)?;
    let mut headers = bases.iter().rev().map(|base| archive.header(base));
    let header = headers.find(|header| !header.as_ref().is_err_and(Error::is_damage));
    // The error of the parser may quote the key.
    let later = |_| Failure::of(format!("a later release has written {}", archive.location()));
    header.map(|header| serde_json::from_slice(&header.map_err(Failure::of)?).map_err(later)).transpose()
}

#[cfg(test)]
mod tests {
    use smr_plan::ArchivePolicy;

    use super::*;

    #[test]
    fn a_store_belongs_to_one_offer_and_one_passphrase() {
        let (dir, key) = (tempfile::tempdir().unwrap(), Key::fresh());
        let policy = ArchivePolicy::new(dir.path().display().to_string(), "unused".into());
        let [right, wrong] =
            ["right", "wrong"].map(|it| StoreSettings::read(policy.clone(), it.into()).unwrap());
        let root =
            |key: &Key, ledger: &str| Root { key: key.clone(), ledger: ledger.into(), places: Vec::new() };
        check(&right, None).unwrap();
        ["first", "second"].iter().for_each(|ledger| root(&key, ledger).write(&right).unwrap());
        assert!(root(&Key::fresh(), "third").write(&right).is_err());
        assert_eq!(Root::read(&right).unwrap().unwrap().ledger, "second");
        let asked = [(&right, Some(&key)), (&right, None), (&wrong, Some(&key))];
        assert_eq!(asked.map(|(settings, key)| check(settings, key).is_ok()), [true, false, false]);
    }
}
