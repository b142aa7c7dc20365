//! Opens the store of a replica. A store belongs to one incarnation (see [`smr_replica::voters`]), which its
//! file `life` names. If the store is lost or damaged, an empty one begins the next incarnation. Its file
//! `life` stays empty until the replica is readmitted. The replica cannot resume from such a store, and it
//! does not show how far the service was, because earlier votes are missing.
//!
//! A checkpoint of another format is converted in memory, and then differs from its certificate. It stays on
//! disk as it is, until certified checkpoints of this format replace it.
//!
//! A start reads only the table of a large checkpoint. After a page was lost, it verifies all chunks.

use std::fs;
use std::path::{Path, PathBuf};

use smr_consensus::Written;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_crypto::{Digest, PublicKey};
use smr_os::files::{FileError, Secrecy, read, write_atomically};
use smr_replica::snapshot::NoState;
use smr_replica::{Found, Genesis, Snapshot};
use smr_state::Chunk;
use smr_store::{Damage, Disk as _, FoundCheckpoint, OpenError, Store, StoreConfig, StoreError};
use smr_wire::ReplicaId;
use tracing::{info, warn};

use super::directory::{contents, remove};
use super::files::Files;
use super::{DAMAGED_DIR, LIFE_FILE, STORE_DIR, SUSPECT_FILE, is_copy, loading, may_forget, put_aside};
use crate::dir::damages::Damages;

/// Minimum size of a log segment in bytes. Each segment has room for at least two records of the maximum
/// size.
const SEGMENT_BYTES_MIN: u64 = 16 << 20;

/// Segments in addition to those for batches: for votes, certificates, and the unused room after each prune.
const SEGMENTS_BESIDE: u64 = 64;

/// Maximum size of a record in addition to its batch: votes and certificates.
const PROOF_BYTES_MAX: usize = 4 << 20;

#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) store: Store<Files>,
    pub(crate) found: Found,
    /// The incarnation of the store.
    pub(crate) incarnation: PublicKey,
    /// Present until the incarnation is written to the store.
    pub(crate) unnamed: Option<Unnamed>,
}

/// A store whose file `life` is still empty.
#[derive(Debug)]
pub(crate) struct Unnamed {
    dir: PathBuf,
    incarnation: PublicKey,
}

impl Unnamed {
    /// Names the incarnation, once the replica is readmitted with it.
    pub(crate) fn name(&self) -> Result<(), FileError> {
        write_atomically(&self.dir.join(LIFE_FILE), &self.incarnation.0, Secrecy::Secret)
    }
}

/// Why a store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The store is missing or empty, and has nothing to analyse.
    #[error(
        "the store {0} is missing or empty, though its replica has run before. Put it back, but no older copy of it"
    )]
    Gone(PathBuf),
    /// A directory was moved into the store.
    #[error(
        "{0} is a directory in the store of a replica, which has only files. If it is a store from a backup, move it to the \
         place of the store"
    )]
    Nested(PathBuf),
    /// The store was copied or put back from a backup.
    #[error(
        "the store {0} was copied or put back from a backup, so later votes of its replica may be missing"
    )]
    Old(PathBuf),
    /// The store contains data, but does not name its incarnation.
    #[error(
        "the store {0} does not name the incarnation of its replica, so its votes may be those of another replica: put the file \
         `life` back"
    )]
    Nameless(PathBuf),
    /// The store is damaged, or belongs to another replica.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// An IO error while reading.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// No snapshot matches its certificate.
    #[error(
        "no checkpoint in {0} matches its certificate. Memory may have failed before they were written: have it tested"
    )]
    States(PathBuf),
    /// This program can neither read nor convert the store.
    #[error("another version of this program wrote {dir}: {error}. Start the replica with that version")]
    Foreign { dir: PathBuf, error: String },
    #[error("cannot read random bytes from the operating system: {0}")]
    Chance(String),
    /// The private keys of the replica cannot be used.
    #[error("{0}")]
    Keys(String),
}

impl DiskError {
    /// Whether the promises of the replica are lost, and not only inaccessible.
    fn is_loss(&self) -> bool {
        match self {
            DiskError::Gone(_) | DiskError::Old(_) | DiskError::Nameless(_) | DiskError::States(_) => true,
            DiskError::Open(why) => matches!(why, OpenError::Damaged(_)),
            _ => false,
        }
    }
}

/// Opens the store in the directory `dir` of a replica. On its first start, a replica gets an empty store for
/// the incarnation `fresh`. Later it resumes the incarnation of the store. If the store is lost, an empty one
/// begins the incarnation `fresh`.
pub(crate) fn open(
    dir: &Path,
    genesis: &Genesis,
    me: ReplicaId,
    fresh: PublicKey,
    has_run: bool,
) -> Result<Opened, DiskError> {
    if !has_run {
        let begun = begin(dir, genesis, me, fresh)?;
        begun.unnamed.iter().try_for_each(Unnamed::name)?;
        return Ok(Opened { unnamed: None, ..begun });
    }
    match resume(dir, genesis, me) {
        Err(why) if why.is_loss() && may_forget(genesis) => {
            warn!(%why, "this replica lost its votes; it begins a new incarnation, and votes again once it is readmitted");
            let store = dir.join(STORE_DIR);
            let is_gone = matches!(why, DiskError::Gone(_));
            // The file `life` exists, but is empty: the store was begun, and the replica was not
            // readmitted yet.
            let is_begun = is_gone && store.join(LIFE_FILE).exists();
            if !is_begun && !matches!(why, DiskError::Old(_) | DiskError::States(_)) {
                match &why {
                    DiskError::Open(OpenError::Damaged(damage)) => Damages::note(dir, damage),
                    _ => Damages::note(dir, &why),
                }
            }
            // Something else may have emptied the file `life`, so the first such store is kept for
            // analysis.
            let has_aside = contents(&dir.join(DAMAGED_DIR)).is_ok_and(|paths| !paths.is_empty());
            if is_gone && (!is_begun || has_aside) {
                remove(&store)?;
            } else {
                put_aside(dir)?;
            }
            begin(dir, genesis, me, fresh)
        }
        opened => opened,
    }
}

/// Creates an empty store. One may exist already if the first start of the replica was interrupted.
pub(super) fn begin(
    dir: &Path,
    genesis: &Genesis,
    me: ReplicaId,
    incarnation: PublicKey,
) -> Result<Opened, DiskError> {
    let dir = dir.join(STORE_DIR);
    let files = Files::open(&dir)?;
    write_atomically(&dir.join(LIFE_FILE), b"", Secrecy::Secret)?;
    let (store, _) = Store::open(files, config(genesis)?, &owner(genesis, me))?;
    Ok(Opened { store, found: Found::default(), incarnation, unnamed: Some(Unnamed { dir, incarnation }) })
}

/// Opens the store of a replica that has run before.
fn resume(replica: &Path, genesis: &Genesis, me: ReplicaId) -> Result<Opened, DiskError> {
    let dir = replica.join(STORE_DIR);
    // `up` accepts copies only if no votes are missing, and then they are copies no longer.
    if is_copy(replica) == Some(true) {
        return Err(DiskError::Old(dir));
    }
    let files = Files::open(&dir)?;
    if let Some(path) = contents(&dir)?.into_iter().find(|path| path.is_dir() && !path.is_symlink()) {
        return Err(DiskError::Nested(path));
    }
    // Checked before any file is created, because the next start would find that file.
    let listed = files.list().map_err(|error| FileError::io(&dir, error))?;
    let named = read(&dir.join(LIFE_FILE), 32)?;
    if listed.iter().all(|file| file.name == LIFE_FILE) || named.as_ref().is_some_and(Vec::is_empty) {
        return Err(DiskError::Gone(dir));
    }
    let incarnation = named.and_then(|bytes| bytes.try_into().ok()).map(PublicKey);
    let incarnation = incarnation.ok_or_else(|| DiskError::Nameless(dir.clone()))?;
    let (config, suspect) = (config(genesis)?, dir.join(SUSPECT_FILE));
    let (is_suspect, verified_bytes_max) = (suspect.exists(), config.verified_bytes_max);
    let load = |files: &Files, found: &FoundCheckpoint| match found.exceeds(verified_bytes_max) {
        true if is_suspect => loading::read_with_copies(
            files,
            found,
            &smr_store::checkpoints(files.clone()).unwrap_or_default(),
        ),
        true => loading::leave_on_disk(files, found),
        false => loading::read_all(files, found),
    };
    let (mut store, found) = Store::reopen(files, config, &owner(genesis, me), load)?;
    if let Some(torn) = &found.torn {
        info!(%torn, "removed records that were not durable when this replica stopped");
    }
    for damage in &found.skipped {
        warn!(%damage, "a checkpoint on disk is damaged; using the previous one");
        Damages::note(replica, damage);
    }
    if let Some(damage) = found.lost.last() {
        warn!(%damage, records = found.lost.len(), "the log is damaged below its checkpoint; no vote is lost");
        Damages::note(replica, damage);
    }
    let foreign = |error: String| DiskError::Foreign { dir: dir.clone(), error };
    let records = found.records.into_iter().map(|bytes| smr_wire::decode::<Written>(&bytes, bytes.len()));
    let records = records.collect::<Result<Vec<_>, _>>().map_err(|error| foreign(error.to_string()))?;
    let checkpoint = newest_state(&mut store, &found.checkpoints, found.chunks, &dir, genesis)?;
    if is_suspect {
        fs::remove_file(&suspect).map_err(|error| FileError::io(&suspect, error))?;
    }
    info!(
        records = records.len(),
        state = checkpoint.as_ref().map_or(0, |(certificate, _)| certificate.checkpoint.slot.0),
        "opened the store"
    );
    Ok(Opened { store, found: Found { checkpoint, records, ..Found::default() }, incarnation, unnamed: None })
}

pub(crate) fn owner(genesis: &Genesis, me: ReplicaId) -> [u8; 32] {
    Digest::of_value("SMRCLOUD-STORE-OWNER-V1", &(genesis.service(), me)).0
}

fn config(genesis: &Genesis) -> Result<StoreConfig, DiskError> {
    let salt = getrandom::u64().map_err(|error| DiskError::Chance(error.to_string()))?;
    let limits = &genesis.config.consensus;
    let record_bytes_max = limits.batch_bytes_max as usize + PROOF_BYTES_MAX;
    let segment_bytes = (2 * record_bytes_max as u64).next_multiple_of(4096).max(SEGMENT_BYTES_MIN);
    // The log reaches back to the snapshot before the last one on disk, and voting stops when it is full.
    // Checkpoints are at most half a log apart. A slot may have votes in several views, so each slot has room
    // for two batches of the maximum size.
    let slots = 2 * (limits.log_slots_max + limits.log_slots_max / 2);
    let segments = (slots * u64::from(limits.batch_bytes_max)).div_ceil(segment_bytes) + SEGMENTS_BESIDE;
    let segments_max = usize::try_from(segments).unwrap_or(usize::MAX);
    let config = StoreConfig::with_salt(salt);
    Ok(StoreConfig { record_bytes_max, segment_bytes, segments_max, ..config })
}

type State = (CheckpointCertificate, Snapshot);

/// The newest snapshot that matches its certificate, [`converted`]. Memory may have failed before a snapshot
/// was written. The store keeps an older snapshot, with the log from there on. Later checkpoints reuse
/// nothing of a rejected one. `chunks` are those of the first checkpoint.
fn newest_state(
    store: &mut Store<Files>,
    found: &[FoundCheckpoint],
    chunks: Vec<Chunk>,
    dir: &Path,
    genesis: &Genesis,
) -> Result<Option<State>, DiskError> {
    let (mut wrong, mut first) = (Vec::new(), Some(chunks));
    for checkpoint in found {
        let chunks = match first.take().map_or_else(|| loading::read_all(store.disk(), checkpoint), Ok) {
            Ok(chunks) => chunks,
            Err(damage) => {
                note_older(store.disk().parent(), &damage);
                store.reject(checkpoint.slot);
                continue;
            }
        };
        match Snapshot::of_kept(&checkpoint.header, &chunks) {
            // An older snapshot is no way around a failure: the log after it has the same format.
            Ok((certificate, stored)) => return Ok(Some((certificate, converted(stored, genesis, dir)?))),
            Err(error) => {
                warn!(slot = checkpoint.slot, %error, "a checkpoint on disk is not used");
                store.reject(checkpoint.slot);
                wrong.push(error);
            }
        }
    }
    // The version that wrote a rejected snapshot may still be able to use it.
    for error in &wrong {
        if let NoState::Foreign(error) = error {
            return Err(DiskError::Foreign { dir: dir.to_owned(), error: error.clone() });
        }
    }
    if wrong.is_empty() { Ok(None) } else { Err(DiskError::States(dir.to_owned())) }
}

/// A `stored` snapshot from the directory `dir`, in the format of this program.
pub(crate) fn converted(stored: Snapshot, genesis: &Genesis, dir: &Path) -> Result<Snapshot, DiskError> {
    smr_migrate::snapshot(stored, genesis)
        .map_err(|error| DiskError::Foreign { dir: dir.to_owned(), error: error.to_string() })
}

/// Reports damage to a checkpoint other than the newest one of the replica in `dir`.
pub(super) fn note_older(dir: &Path, damage: &Damage) {
    warn!(%damage, "an older checkpoint on disk is damaged; the next one replaces it");
    Damages::note(dir, damage);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzzers::genesis;
    use crate::store::{discard, stored_bytes};
    use smr_consensus::ProtocolName;
    use smr_consensus::checkpoint::Checkpoint;
    use smr_replica::FirstConfiguration;
    use smr_state::Section;
    use smr_wire::Slot;

    fn incarnation(seed: u8) -> PublicKey {
        PublicKey([seed; 32])
    }

    #[test]
    fn a_store_is_of_the_life_that_began_it_and_one_that_is_lost_or_damaged_ends_it() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), genesis());
        let open = |fresh, has_run| {
            let opened = open(dir.path(), &genesis, ReplicaId(1), incarnation(fresh), has_run).unwrap();
            (opened.incarnation, opened.unnamed)
        };
        let is_of = |fresh, expected| {
            assert!(matches!(open(fresh, true), (found, None) if found == incarnation(expected)));
        };
        let begins = |fresh| {
            let (begun, unnamed) = open(fresh, true);
            assert_eq!(begun, incarnation(fresh));
            unnamed.unwrap()
        };
        assert!(matches!(open(1, false), (found, None) if found == incarnation(1)));
        is_of(2, 1);
        let store = dir.path().join(STORE_DIR);
        fs::remove_dir_all(&store).unwrap();
        begins(3);
        begins(4).name().unwrap();
        is_of(5, 4);
        let files = fs::read_dir(&store).unwrap().map(|file| file.unwrap().path());
        let log = files.filter(|path| path.to_str().unwrap().contains("log-"));
        log.for_each(|path| fs::write(path, [7; 100]).unwrap());
        begins(6);
        begins(7);
        let aside = dir.path().join(DAMAGED_DIR);
        assert_eq!(fs::read(aside.join(LIFE_FILE)).unwrap(), incarnation(4).0, "keeps the readmitted one");
        begins(8).name().unwrap();
        assert!(stored_bytes(dir.path()) > SEGMENT_BYTES_MIN);
        fs::remove_file(store.join(LIFE_FILE)).unwrap();
        begins(9).name().unwrap();
        // The store is deleted while the replica restarts.
        for file in fs::read_dir(&store).unwrap().map(|file| file.unwrap()) {
            if file.file_name() != LIFE_FILE {
                fs::remove_file(file.path()).unwrap();
            }
        }
        fs::write(store.join("ck-0000000000000001"), b"left").unwrap();
        begins(10);
        assert!(aside.join("ck-0000000000000001").exists(), "there is room for one");
    }

    #[test]
    fn a_replica_whose_store_was_discarded_reports_no_damage() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), genesis());
        let open =
            |fresh, has_run| open(dir.path(), &genesis, ReplicaId(1), incarnation(fresh), has_run).unwrap();
        open(1, false);
        discard(dir.path()).unwrap();
        let begun = open(2, true);
        assert!(begun.incarnation == incarnation(2) && begun.unnamed.is_some());
        assert!(Damages::read(dir.path()).is_none());
    }

    #[test]
    fn a_state_of_another_version_is_left_to_it_and_a_wrong_one_put_aside() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), genesis());
        let path = dir.path().join(STORE_DIR);
        let keep = |slot, certified: &[u8], written: &[u8]| {
            let image = |bytes: &[u8]| Snapshot::of_sections(Section::of_all(&[Chunk::new(bytes.to_vec())]));
            let checkpoint = Checkpoint { slot: Slot(slot), digest: image(certified).digest() };
            let certificate = CheckpointCertificate { checkpoint, votes: Vec::new() };
            let files = Files::open(&path).unwrap();
            let (store, _) =
                Store::reopen(files, config(&genesis).unwrap(), &owner(&genesis, ReplicaId(1)), |_, _| {
                    Ok(vec![()])
                })
                .unwrap();
            let mut states = store.checkpoint_writer(Files::clone(store.disk()));
            let chunks = vec![vec![([slot.to_le_bytes()[0]; 32], written)]];
            states.keep(slot, &image(written).header(&certificate), &chunks).unwrap();
        };
        open(dir.path(), &genesis, ReplicaId(1), incarnation(1), false).unwrap();
        keep(1, b"of the next version", b"of the next version");
        keep(2, b"right", b"wrong");
        for _ in 0..2 {
            let refused = open(dir.path(), &genesis, ReplicaId(1), incarnation(2), true);
            assert!(matches!(refused, Err(DiskError::Foreign { .. })), "{refused:?}");
        }
        assert!(!dir.path().join(DAMAGED_DIR).exists());
        keep(3, b"right", b"wrong");
        assert!(open(dir.path(), &genesis, ReplicaId(1), incarnation(3), true).unwrap().unnamed.is_some());
        assert!(dir.path().join(DAMAGED_DIR).exists());
    }

    #[test]
    fn where_nobody_else_remembers_a_lost_store_is_refused_however_often_one_tries() {
        let dir = tempfile::tempdir().unwrap();
        let alone = FirstConfiguration {
            protocol: ProtocolName::Solo,
            faults: 0,
            ..FirstConfiguration::clone(&genesis())
        };
        let genesis = Genesis::new(alone);
        for _ in 0..3 {
            let opened = open(dir.path(), &genesis, ReplicaId(0), incarnation(1), true);
            assert!(matches!(opened, Err(DiskError::Gone(_))));
        }
    }
}
