//! The folder with the backups of an offer. Each file is sealed, and appears whole or not at all.
//!
//! ```text
//!   offer-KEY/ledger-CHANGE-TIME   a line with the index, and then a backup of the ledger
//!   offer-KEY/SHA256               a blob that an index names
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{DAY_MS, Sha256};

use crate::blobs::Blobs;
use crate::key::Key;

/// The folder keeps the latest backups, and the last one of each day.
const LATEST_KEPT: usize = 10;
const DAYS_KEPT: u64 = 7;

/// A younger file may belong to a backup that the previous leader is completing.
const GRACE: Duration = Duration::from_secs(3600);

const DRAFT_PREFIX: &str = "draft-";

pub(super) struct Folder {
    pub(super) dir: PathBuf,
    key: Key,
}

/// Names a backup. Ids order backups also after a clock was set back, or a replaced ledger has returned.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Stamp {
    pub(super) last_change: u64,
    pub(super) time_ms: u64,
}

/// The facts that a restore needs before the ledger runs.
#[derive(Serialize, Deserialize)]
pub(super) struct Index {
    /// Without the room of the ledger.
    pub(super) places: Vec<PlaceUse>,
    pub(super) blobs: BTreeSet<Sha256>,
}

impl Folder {
    /// Several offers may share the `root`.
    pub(super) fn new(root: &Path, key: &Key) -> Folder {
        Folder {
            dir: root.join(format!("offer-{:.16}", key.client().public().to_string())),
            key: key.clone(),
        }
    }

    /// The latest first.
    pub(super) fn stamps(&self) -> io::Result<Vec<Stamp>> {
        Ok(BTreeSet::from_iter(self.names()?.iter().filter_map(|name| Stamp::of(name)))
            .into_iter()
            .rev()
            .collect())
    }

    /// It first makes room, and writes the ledger after its blobs. A missing root is an error, since it may
    /// stand for a disk that is not mounted.
    pub(super) fn add(
        &self,
        stamp: Stamp,
        index: &Index,
        ledger: impl Read,
        blobs: &Blobs,
    ) -> io::Result<()> {
        if !self.dir.exists() {
            fs::create_dir(&self.dir)?;
        }
        self.prune(index.blobs.clone())?;
        for name in index.blobs.iter().filter(|name| !self.dir.join(name.to_string()).exists()) {
            match File::open(blobs.path(name)) {
                // An earlier release may have been lost with a server.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                blob => self.write(&name.to_string(), blob?)?,
            }
        }
        let line = serde_json::to_string(index)? + "\n";
        self.write(&stamp.name(), line.as_bytes().chain(ledger))
    }

    /// The index of a backup, and the rest of its file.
    pub(super) fn open(&self, stamp: Stamp) -> io::Result<(Index, impl Read + use<>)> {
        let (mut file, mut line) = (BufReader::new(self.read(&stamp.name())?), String::new());
        file.read_line(&mut line)?;
        Ok((serde_json::from_str(&line)?, file))
    }

    pub(super) async fn fetch(&self, name: &Sha256, blobs: &Blobs) -> io::Result<()> {
        let mut draft = blobs.draft()?;
        io::copy(&mut self.read(&name.to_string())?, &mut draft)?;
        if draft.name() != *name {
            return Err(io::Error::new(ErrorKind::InvalidData, "it has the contents of another file"));
        }
        blobs.finish(draft).await.map(drop)
    }

    /// Deletes old backups, and the blobs that are neither `named` nor in an index.
    fn prune(&self, mut named: BTreeSet<Sha256>) -> io::Result<()> {
        let all = self.stamps()?;
        let kept = kept(&all);
        for stamp in all {
            if !kept.contains(&stamp) {
                fs::remove_file(self.dir.join(stamp.name()))?;
                continue;
            }
            match self.open(stamp) {
                Err(error) if error.kind() == ErrorKind::InvalidData => {}
                opened => named.extend(opened?.0.blobs),
            }
        }
        let is_unused = |name: &&String| {
            name.starts_with(DRAFT_PREFIX) || name.parse().is_ok_and(|blob: Sha256| !named.contains(&blob))
        };
        for path in self.names()?.iter().filter(is_unused).map(|name| self.dir.join(name)) {
            if path.metadata()?.modified()?.elapsed().is_ok_and(|age| age > GRACE) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn names(&self) -> io::Result<Vec<String>> {
        fs::read_dir(&self.dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn read(&self, name: &str) -> io::Result<impl Read + use<>> {
        self.key.open_stream(File::open(self.dir.join(name))?)
    }

    fn write(&self, name: &str, contents: impl Read) -> io::Result<()> {
        let draft = tempfile::Builder::new().prefix(DRAFT_PREFIX).tempfile_in(&self.dir)?;
        self.key.seal_stream(contents, draft.as_file())?;
        draft.as_file().sync_all()?;
        draft.persist(self.dir.join(name))?;
        File::open(&self.dir)?.sync_all()
    }
}

impl Stamp {
    fn of(name: &str) -> Option<Stamp> {
        let (last_change, time_ms) = name.strip_prefix("ledger-")?.split_once('-')?;
        Some(Stamp { last_change: last_change.parse().ok()?, time_ms: time_ms.parse().ok()? })
            .filter(|it| it.name() == name)
    }

    pub(super) fn name(self) -> String {
        format!("ledger-{:013}-{}", self.last_change, self.time_ms)
    }
}

/// `all` begins with the latest backup. The days count from that one, so failed attempts delete nothing.
fn kept(all: &[Stamp]) -> BTreeSet<Stamp> {
    let day = |stamp: &Stamp| stamp.time_ms / DAY_MS;
    let daily = all.chunk_by(|one, other| day(one) == day(other)).map(|of_one_day| &of_one_day[0]);
    all.iter()
        .take(LATEST_KEPT)
        .chain(daily.filter(|it| day(it) + DAYS_KEPT > day(&all[0])))
        .copied()
        .collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn the_latest_backups_stay_and_one_of_each_day_of_a_week() {
        let hourly = (0..240).rev().map(|hour| Stamp { last_change: hour, time_ms: hour * DAY_MS / 24 });
        let hours = Vec::from_iter(kept(&Vec::from_iter(hourly)).iter().map(|it| it.last_change));
        assert_eq!(hours, Vec::from_iter([95, 119, 143, 167, 191, 215].into_iter().chain(230..240)));
    }

    #[tokio::test]
    async fn a_blob_stays_as_long_as_a_backup_names_it() {
        let dir = tempfile::tempdir().unwrap();
        let (folder, blobs) =
            (Folder::new(dir.path(), &Key::fresh()), Blobs::open(dir.path().join("blobs")).unwrap());
        let mut draft = blobs.draft().unwrap();
        draft.write_all(b"a program").unwrap();
        let name = blobs.finish(draft).await.unwrap().0;
        let add = |number: usize, named| {
            let (stamp, index) = (
                Stamp { last_change: number as u64, time_ms: 0 },
                Index { places: Vec::new(), blobs: named },
            );
            folder.add(stamp, &index, io::empty(), &blobs).unwrap();
        };
        add(0, [name.clone()].into());
        File::open(folder.dir.join(name.to_string())).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        (1..=LATEST_KEPT).for_each(|number| add(number, [].into()));
        folder.fetch(&name, &blobs).await.unwrap();
        add(LATEST_KEPT + 1, [].into());
        assert_eq!(folder.fetch(&name, &blobs).await.unwrap_err().kind(), ErrorKind::NotFound);
    }
}
