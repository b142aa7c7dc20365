//! The file of a backup. Numbers are 32-bit little endian, and each part is preceded by its length.
//!
//! ```text
//!   SMRCLOUD-BACKUP\n | version | contents (JSON) | genesis | keys | certificate
//!   number of sections | for each: number of chunks, chunks
//!   in form 2: number of builds | for each: SHA-256, length (64 bits), the executable
//!   SHA-256 of everything before
//! ```
//!
//! The digest finds damage. The state is also checked against its certificate, which n-f replicas signed.
//! The file is written and read in one pass, so it may be a pipe. Form 3 [encrypts](encrypted) one of
//! these forms as a whole.

pub(crate) mod encrypted;
pub(crate) mod indexed;
mod replayed;

use std::error::Error;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_crypto::{Digest, merkle};
use smr_os::files::FileError;
use smr_records::record::Record;
use smr_records::service::Home;
use smr_replica::initial_state::InitialState;
use smr_replica::message::Offer;
use smr_replica::programs::BUILDS_MAX;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};
use smr_state::{Chunk, SECTION_CHUNKS_MAX, Section};
use smr_wire::Timestamp;
use zeroize::Zeroizing;

use super::keys::{Encrypted, KeyError};
use super::program::{Build, restoring_dir, unnamed_file};
use super::source::is_certified;
use crate::succession::{Original, Purpose};

pub(super) const MAGIC: &[u8; 16] = b"SMRCLOUD-BACKUP\n";

/// The form of a backup without a program.
const PLAIN: u32 = 1;

const WITH_PROGRAM: u32 = 2;

const ENCRYPTED: u32 = 3;

const DIGEST_BYTES: usize = 32;

/// Most bytes of a part.
const PART_BYTES_MAX: usize = 64 << 20;

/// The memory for a stranger's file: for the sessions and replies beside its state, and in all.
const SYSTEM_BYTES_MAX: u64 = 256 << 20;
const MEMORY_BYTES_MAX: u64 = 2 << 30;

/// An empty chunk takes four bytes in the file, and about so many in memory.
const CHUNK_OVERHEAD_BYTES: u64 = 256;

/// The part of a backup that people can read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// When the backup was made.
    pub(crate) made: Timestamp,
    pub(crate) record: Record,
}

impl Contents {
    pub(crate) fn new(made: Timestamp, record: &Record) -> Contents {
        let mut record = record.clone();
        record.disown_processes();
        record.end_recovery();
        Contents { made, record }
    }
}

/// Writes a backup, part by part.
pub(super) struct Writer<'a> {
    file: Digesting<BufWriter<&'a mut dyn Write>>,
    builds: Vec<Build>,
}

impl<'a> Writer<'a> {
    /// Writes everything before the sections.
    pub(super) fn begin(
        file: &'a mut dyn Write,
        contents: &Contents,
        genesis: &Genesis,
        keys: &Option<Encrypted>,
        offer: &Offer,
        builds: Vec<Build>,
    ) -> io::Result<Writer<'a>> {
        let json = serde_json::to_vec_pretty(contents).expect("plain data with text keys");
        let (keys, certificate) = (smr_wire::encode(keys), smr_wire::encode(&offer.certificate));
        let mut file = Digesting::new(BufWriter::new(file));
        file.write_all(MAGIC)?;
        number(&mut file, if builds.is_empty() { PLAIN } else { WITH_PROGRAM })?;
        [&json, genesis.bytes(), &keys, &certificate].iter().try_for_each(|bytes| part(&mut file, bytes))?;
        number(&mut file, offer.count)?;
        Ok(Writer { file, builds })
    }

    pub(super) fn section(&mut self, section: &Section) -> io::Result<()> {
        number(&mut self.file, u32::try_from(section.count()).expect("a section has few chunks"))?;
        section.chunks().iter().try_for_each(|chunk| part(&mut self.file, &chunk.bytes()))
    }

    /// Writes the program and the digest.
    pub(super) fn finish(mut self) -> io::Result<()> {
        if !self.builds.is_empty() {
            write_builds(&mut self.file, &self.builds)?;
        }
        let Digesting { mut file, digest, .. } = self.file;
        file.write_all(digest.finish().as_ref())?;
        file.flush()
    }
}

/// A file with the SHA-256 and the number of the bytes that have passed.
struct Digesting<F> {
    file: F,
    digest: Context,
    bytes: u64,
}

impl<F> Digesting<F> {
    fn new(file: F) -> Digesting<F> {
        Digesting { file, digest: Context::new(&SHA256), bytes: 0 }
    }

    fn pass(&mut self, bytes: &[u8]) -> usize {
        self.digest.update(bytes);
        self.bytes += bytes.len() as u64;
        bytes.len()
    }
}

impl<F: Write> Write for Digesting<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).map(|written| self.pass(&bytes[..written]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl<F: Read> Read for Digesting<F> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.file.read(bytes).map(|read| self.pass(&bytes[..read]))
    }
}

fn number(file: &mut impl Write, number: u32) -> io::Result<()> {
    file.write_all(&number.to_le_bytes())
}

fn part(file: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    number(file, u32::try_from(bytes.len()).expect("a part is small"))?;
    file.write_all(bytes)
}

fn write_builds(file: &mut impl Write, builds: &[Build]) -> io::Result<()> {
    number(file, u32::try_from(builds.len()).expect("a program has few builds"))?;
    builds.iter().try_for_each(|build| {
        let bytes = build.file.metadata()?.len();
        file.write_all(&build.digest.0)?;
        file.write_all(&bytes.to_le_bytes())?;
        copy_build(build.digest, bytes, &build.file, file)
    })
}

/// Copies so many bytes, which must have this digest.
fn copy_build(digest: Digest, bytes: u64, from: impl Read, to: &mut impl Write) -> io::Result<()> {
    let mut from = Digesting::new(from.take(bytes));
    io::copy(&mut from, to)?;
    let is_it = from.digest.finish().as_ref() == digest.0;
    if is_it { Ok(()) } else { Err(wrong("a build of the program does not match its digest")) }
}

/// Verifies the builds. Keeps them only if there is a `dir` for them.
fn read_builds(file: &mut impl Read, dir: Option<&Path>) -> io::Result<Vec<Build>> {
    let count = read_number(file)? as usize;
    if !(1..=BUILDS_MAX).contains(&count) {
        return Err(wrong("the program has too many builds"));
    }
    let mut builds = Vec::new();
    for _ in 0..count {
        let (mut digest, mut bytes) = (Digest::default(), [0; 8]);
        file.read_exact(&mut digest.0)?;
        file.read_exact(&mut bytes)?;
        let bytes = u64::from_le_bytes(bytes);
        let Some(dir) = dir else {
            copy_build(digest, bytes, &mut *file, &mut io::sink())?;
            continue;
        };
        let mut kept = unnamed_file(dir).map_err(io::Error::other)?;
        copy_build(digest, bytes, &mut *file, &mut kept)?;
        builds.push(Build { digest, file: kept });
    }
    Ok(builds)
}

/// A backup that was read and verified.
pub struct Backup {
    pub(crate) contents: Contents,
    pub(crate) keys: Option<Encrypted>,
    pub(crate) genesis: Genesis,
    pub(crate) system: SystemState,
    pub(crate) application: Vec<Chunk>,
    initial: InitialState,
    pub(crate) purpose: Purpose,
    pub(crate) original: Original,
}

impl Backup {
    pub(crate) fn new(
        contents: Contents,
        keys: Option<Encrypted>,
        genesis: Genesis,
        (system, application): (SystemState, Vec<Chunk>),
    ) -> io::Result<Backup> {
        let continued = crate::after_loss(&contents.record.blueprint.application, &application);
        let initial = InitialState::of_checkpoint(&continued.map_err(wrong)?).map_err(wrong)?;
        let original = Original::backed_up(&contents.record, contents.made);
        Ok(Backup { contents, keys, genesis, system, application, initial, purpose: Purpose::Copy, original })
    }

    /// Reads the backup in `file`, which the user knows as `path`. Its program is only verified. An encrypted
    /// one has to be [opened](encrypted::Unopened::open) first.
    ///
    /// # Errors
    /// The file is damaged, is no backup, or was written by a later version.
    pub fn read(path: &Path, file: impl Read) -> Result<Backup, BadBackup> {
        Ok(Backup::read_into(path, file, None, u64::MAX)?.0)
    }

    /// As [`Backup::read`], for the file of a stranger. The limit also bounds the memory that reading takes.
    ///
    /// # Errors
    /// The same, or the state is larger.
    pub fn read_within(path: &Path, file: impl Read, state_bytes_max: u64) -> Result<Backup, BadBackup> {
        let memory_bytes = state_bytes_max.saturating_mul(2).saturating_add(SYSTEM_BYTES_MAX);
        let backup = Backup::read_into(path, file, None, memory_bytes.min(MEMORY_BYTES_MAX))?.0;
        (backup.state_bytes() <= state_bytes_max)
            .then_some(backup)
            .ok_or_else(|| BadBackup::TooLarge { path: path.to_owned() })
    }

    /// As [`Backup::read`], with the builds of the program, which take room on the disk of `home` until they
    /// are dropped. There are none for a built-in application, or if the program cannot run under this
    /// release.
    ///
    /// # Errors
    /// The same, or the disk is full.
    pub fn read_with_program(
        path: &Path,
        file: impl Read,
        home: &Home,
    ) -> Result<(Backup, Vec<Build>), BadBackup> {
        Backup::read_into(path, file, Some(&restoring_dir(home)), u64::MAX)
    }

    fn read_into(
        path: &Path,
        file: impl Read,
        dir: Option<&Path>,
        memory_bytes: u64,
    ) -> Result<(Backup, Vec<Build>), BadBackup> {
        let mut file = Digesting::new(BufReader::new(file));
        let form = read_form(path, &mut file)?;
        read(file, form, dir, memory_bytes, verified_header).map_err(|error| unread(path, dir, error))
    }

    pub fn has_keys(&self) -> bool {
        self.keys.is_some()
    }

    /// The seed of the administrator's key, if the backup has keys.
    ///
    /// # Errors
    /// The passphrase is wrong.
    pub fn administrator(&self, passphrase: &str) -> Result<Option<Zeroizing<[u8; 32]>>, KeyError> {
        let keys = self.keys.as_ref().map(|keys| keys.open(passphrase)).transpose()?;
        Ok(keys.and_then(|keys| keys.administrator[..].try_into().ok()).map(Zeroizing::new))
    }

    /// Of the application's state.
    pub fn state_bytes(&self) -> u64 {
        self.application.iter().map(|chunk| chunk.size() as u64).sum()
    }

    pub fn record(&self) -> &Record {
        &self.contents.record
    }

    /// Those that the administrator has paused. That is no part of [`Backup::initial_state`].
    pub fn paused_verbs(&self) -> impl Iterator<Item = String> {
        // Each quarantine ends before that time.
        self.system.confirmation.quarantines.paused(Timestamp(u64::MAX)).map(|(scope, _)| scope.verb)
    }

    /// The application's part of the state, for a service under a new key.
    pub fn initial_state(&self) -> InitialState {
        self.initial.clone()
    }
}

/// `dir` is the folder for the builds.
fn unread(path: &Path, dir: Option<&Path>, error: io::Error) -> BadBackup {
    let damaged = |what| BadBackup::Damaged { path: path.to_owned(), what };
    match error.kind() {
        io::ErrorKind::InvalidData => damaged(error.to_string()),
        io::ErrorKind::UnexpectedEof => damaged("it ends within a part".to_owned()),
        io::ErrorKind::OutOfMemory => BadBackup::TooLarge { path: path.to_owned() },
        io::ErrorKind::StorageFull => FileError::io(dir.unwrap_or(path), error).into(),
        _ => FileError::io(path, error).into(),
    }
}

fn read_form(path: &Path, file: &mut impl Read) -> Result<u32, BadBackup> {
    let mut begins = Vec::new();
    file.take(MAGIC.len() as u64 + 4).read_to_end(&mut begins).map_err(|error| FileError::io(path, error))?;
    match begins.strip_prefix(MAGIC).and_then(|version| version.try_into().ok()).map(u32::from_le_bytes) {
        Some(form @ (PLAIN | WITH_PROGRAM)) => Ok(form),
        Some(ENCRYPTED) => Err(BadBackup::Encrypted { path: path.to_owned() }),
        Some(version) => Err(BadBackup::Version { path: path.to_owned(), version }),
        None => Err(BadBackup::Other { path: path.to_owned() }),
    }
}

/// Checks that the digest of all bytes so far follows, and nothing else.
fn check_digest(Digesting { file, digest, .. }: Digesting<impl Read>) -> io::Result<()> {
    let mut rest = Vec::new();
    file.take(DIGEST_BYTES as u64 + 1).read_to_end(&mut rest)?;
    if rest == digest.finish().as_ref() {
        Ok(())
    } else {
        Err(wrong("its digest does not match its contents"))
    }
}

fn read_sections(file: &mut impl Read, mut memory_bytes: u64) -> io::Result<Vec<Section>> {
    let mut sections = Vec::new();
    for _ in 0..read_number(file)? {
        let chunks = (0..read_chunk_count(file)?).map(|_| {
            let part = read_part(file)?;
            let left = memory_bytes.checked_sub(part.len() as u64 + CHUNK_OVERHEAD_BYTES);
            memory_bytes = left.ok_or(io::ErrorKind::OutOfMemory)?;
            Ok(Chunk::new(part))
        });
        sections.push(Section::new(&chunks.collect::<io::Result<Vec<_>>>()?));
    }
    Ok(sections)
}

/// Reads everything after the version. No part is decoded before the digest is checked.
fn read(
    mut file: Digesting<impl Read>,
    form: u32,
    dir: Option<&Path>,
    memory_bytes: u64,
    open_header: fn([Vec<u8>; 4], Vec<Digest>) -> io::Result<Header>,
) -> io::Result<(Backup, Vec<Build>)> {
    let mut part = || read_part(&mut file);
    let header = [part()?, part()?, part()?, part()?];
    let sections = read_sections(&mut file, memory_bytes)?;
    let builds = if form == WITH_PROGRAM { read_builds(&mut file, dir)? } else { Vec::new() };
    check_digest(file)?;
    let (contents, genesis, keys, _) = open_header(header, sections.iter().map(Section::digest).collect())?;
    let stored = Snapshot::of_sections(sections);
    let state = smr_migrate::state(&stored, &genesis).map_err(wrong)?;
    let builds = if smr_migrate::needs_conversion(&stored) { Build::upgradable(builds) } else { builds };
    Ok((Backup::new(contents, keys, genesis, state)?, builds))
}

type Header = (Contents, Genesis, Option<Encrypted>, CheckpointCertificate);

/// Decodes the parts before the sections, and checks that they certify sections with the digests `leaves`.
fn verified_header(parts: [Vec<u8>; 4], leaves: Vec<Digest>) -> io::Result<Header> {
    let (contents, genesis, keys, certificate) = decoded_header(parts)?;
    verify_state(&contents, &genesis, &certificate, leaves)?;
    Ok((contents, genesis, keys, certificate))
}

fn decoded_header([contents, genesis, keys, certificate]: [Vec<u8>; 4]) -> io::Result<Header> {
    let contents: Contents = serde_json::from_slice(&contents).map_err(wrong)?;
    let genesis = Genesis::read(genesis).map_err(wrong)?;
    Ok((contents, genesis, decoded(&keys)?, decoded(&certificate)?))
}

/// Checks that the recorded members have certified sections with the digests `leaves`.
pub(crate) fn verify_state(
    contents: &Contents,
    genesis: &Genesis,
    certificate: &CheckpointCertificate,
    leaves: Vec<Digest>,
) -> io::Result<()> {
    if leaves.is_empty() || contents.record.service != Some(genesis.service()) {
        return Err(wrong("its parts are of different services"));
    }
    let tree = merkle::Tree::new(leaves);
    let offer = Offer { certificate: certificate.clone(), count: tree.count(), root: tree.root() };
    let voters = contents.record.voters().ok_or_else(|| wrong("a replica has no keys"))?;
    if !is_certified(&offer, genesis, &voters) {
        return Err(wrong("the replicas of the service have not certified this state"));
    }
    Ok(())
}

fn read_chunk_count(file: &mut impl Read) -> io::Result<usize> {
    let count = read_number(file)? as usize;
    if (1..=SECTION_CHUNKS_MAX).contains(&count) {
        Ok(count)
    } else {
        Err(wrong("a section has too many chunks"))
    }
}

fn read_number(file: &mut impl Read) -> io::Result<u32> {
    let mut number = [0; 4];
    file.read_exact(&mut number)?;
    Ok(u32::from_le_bytes(number))
}

fn read_part(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let length = read_number(file)? as usize;
    if length > PART_BYTES_MAX {
        return Err(wrong("a part is too long"));
    }
    let mut bytes = vec![0; length];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn decoded<T: borsh::BorshDeserialize>(bytes: &[u8]) -> io::Result<T> {
    smr_wire::decode(bytes, bytes.len()).map_err(wrong)
}

fn wrong(why: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[derive(Debug, thiserror::Error)]
pub enum BadBackup {
    #[error("{path} is no backup, or its beginning is damaged")]
    Other { path: PathBuf },
    #[error(
        "{path} has the form {version}, but this program reads forms up to {ENCRYPTED}: use a later release"
    )]
    Version { path: PathBuf, version: u32 },
    #[error("{path} is encrypted: name it to `smrcloud restore`, which asks for its passphrase")]
    Encrypted { path: PathBuf },
    #[error("the passphrase is wrong, or the beginning of {path} is damaged")]
    Passphrase { path: PathBuf },
    #[error("{path} is cut off or was changed ({what}), so nothing is restored from it: take another copy")]
    Damaged { path: PathBuf, what: String },
    #[error(
        "{path} has a larger state than the service may have: raise `state_bytes_max` in its description"
    )]
    TooLarge { path: PathBuf },
    #[error(transparent)]
    File(#[from] FileError),
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    #[test]
    fn empty_chunks_count_towards_the_memory() {
        let file = [1, 3, 0, 0, 0].map(u32::to_le_bytes).concat();
        let read =
            |chunks| read_sections(&mut &file[..], chunks * CHUNK_OVERHEAD_BYTES).err().map(|it| it.kind());
        assert_eq!([read(3), read(2)], [None, Some(io::ErrorKind::OutOfMemory)]);
    }

    #[test]
    fn builds_are_read_back_in_order_leave_no_file_and_any_damage_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let build = |text: &str| {
            let path = dir.path().join(text);
            fs::write(&path, text).unwrap();
            Build { digest: Digest::of_stream(text.as_bytes()).unwrap(), file: File::open(path).unwrap() }
        };
        let (mut written, kept) = (Vec::new(), dir.path().join("kept"));
        write_builds(&mut written, &[build("gcc"), build("clang")]).unwrap();
        let builds = read_builds(&mut &written[..], Some(&kept)).unwrap();
        let texts: Vec<_> = builds.iter().map(|build| fs::read_to_string(build.path()).unwrap()).collect();
        assert_eq!(texts, ["gcc", "clang"]);
        assert_eq!(fs::read_dir(&kept).unwrap().count(), 0);
        assert!(read_builds(&mut &written[..], None).unwrap().is_empty());
        for at in 0..written.len() {
            assert!(read_builds(&mut &written[..at], None).is_err(), "cut off at {at}");
            let mut changed = [&written[..], &[0; DIGEST_BYTES]].concat();
            changed[at] ^= 1;
            assert!(read_builds(&mut &changed[..], None).is_err(), "byte {at}");
        }
        let rebuilt = Build { digest: Digest::default(), ..build("gcc") };
        assert!(write_builds(&mut Vec::new(), &[rebuilt]).is_err());
    }
}
