//! The file of a backup. Numbers are 32-bit little endian, and each part is preceded by its length.
//!
//! ```text
//!   SMRCLOUD-BACKUP\n | version | contents (JSON) | genesis | keys | certificate
//!   number of sections | for each: number of chunks, chunks | SHA-256 of everything before
//! ```
//!
//! The digest finds damage. The state is also checked against its certificate, which n-f replicas signed.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_app::state::{Chunk, SECTION_CHUNKS_MAX, Section};
use smr_crypto::Digest;
use smr_node::files::FileError;
use smr_replica::initial_state::InitialState;
use smr_replica::message::Offer;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};
use smr_wire::Timestamp;

use super::keys::Encrypted;
use super::source::is_certified;
use crate::record::Record;

pub(super) const MAGIC: &[u8; 16] = b"SMRCLOUD-BACKUP\n";

const VERSION: u32 = 1;

const DIGEST_BYTES: usize = 32;

/// Most bytes of a part.
const PART_BYTES_MAX: usize = 64 << 20;

/// The part of a backup that people can read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// When the backup was made.
    pub(crate) made: Timestamp,
    pub(crate) record: Record,
}

impl Contents {
    pub(super) fn new(made: Timestamp, record: &Record) -> Contents {
        let mut record = record.clone();
        record.disown_processes();
        Contents { made, record }
    }
}

/// A file beside the final one. It is deleted unless it gets its name.
pub(super) struct Draft {
    path: PathBuf,
    file: BufWriter<File>,
}

impl Draft {
    pub(super) fn beside(path: &Path) -> Result<Draft, FileError> {
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(format!(".{}.tmp", std::process::id()));
        let draft = path.with_file_name(name);
        // An earlier process with this id may have left one.
        let _ = fs::remove_file(&draft);
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&draft);
        let file = file.map_err(|error| FileError::io(&draft, error))?;
        Ok(Draft { path: draft, file: BufWriter::new(file) })
    }

    /// Writes everything before the sections.
    pub(super) fn begin(
        mut self,
        contents: &Contents,
        genesis: &Genesis,
        keys: &Option<Encrypted>,
        offer: &Offer,
    ) -> Result<Draft, FileError> {
        let json = serde_json::to_vec_pretty(contents).expect("plain data with text keys");
        let (keys, certificate) = (smr_wire::encode(keys), smr_wire::encode(&offer.certificate));
        self.write(|file| {
            file.write_all(MAGIC)?;
            number(file, VERSION)?;
            [&json, genesis.bytes(), &keys, &certificate].iter().try_for_each(|bytes| part(file, bytes))?;
            number(file, offer.count)
        })?;
        Ok(self)
    }

    pub(super) fn section(&mut self, section: &Section) -> Result<(), FileError> {
        self.write(|file| {
            number(file, u32::try_from(section.chunks().len()).expect("a section has few chunks"))?;
            section.chunks().iter().try_for_each(|chunk| part(file, chunk.bytes()))
        })
    }

    /// Reads the file once more for its digest, and gives it its name. Returns its length.
    pub(super) fn finish(mut self, path: &Path) -> Result<u64, FileError> {
        let (draft, mut bytes) = (self.path.clone(), 0);
        self.write(|file| {
            file.flush()?;
            let digest = Digest::of_stream(File::open(&draft)?)?;
            file.write_all(digest.as_bytes())?;
            file.flush()?;
            file.get_ref().sync_all()?;
            bytes = file.get_ref().metadata()?.len();
            fs::rename(&draft, path)?;
            let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
            File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
        })?;
        Ok(bytes)
    }

    fn write(&mut self, write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> Result<(), FileError> {
        write(&mut self.file).map_err(|error| FileError::io(&self.path, error))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // After a success, the draft has another name.
        let _ = fs::remove_file(&self.path);
    }
}

fn number(file: &mut impl Write, number: u32) -> io::Result<()> {
    file.write_all(&number.to_le_bytes())
}

fn part(file: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    number(file, u32::try_from(bytes.len()).expect("a part is small"))?;
    file.write_all(bytes)
}

/// A backup that was read and verified.
pub struct Backup {
    pub(crate) contents: Contents,
    pub(crate) keys: Option<Encrypted>,
    pub(crate) genesis: Genesis,
    pub(crate) system: SystemState,
    pub(crate) application: Vec<Chunk>,
    initial: InitialState,
}

impl Backup {
    /// Reads the backup at `path`.
    ///
    /// # Errors
    /// The file is damaged, is no backup, or was written by a later version.
    pub fn read(path: &Path) -> Result<Backup, BadBackup> {
        let io = |error| BadBackup::File(FileError::io(path, error));
        let damaged = |what| BadBackup::Damaged { path: path.to_owned(), what };
        let mut file = File::open(path).map_err(io)?;
        check_digest(path, &mut file)?;
        let mut reader = BufReader::new(File::open(path).map_err(io)?);
        read(&mut reader).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => damaged(error.to_string()),
            _ => io(error),
        })
    }

    pub fn has_keys(&self) -> bool {
        self.keys.is_some()
    }

    pub fn record(&self) -> &Record {
        &self.contents.record
    }

    /// The application's part of the state, for a service under a new key.
    pub fn initial_state(&self) -> InitialState {
        self.initial.clone()
    }
}

/// Checks the beginning and the digest of a file.
fn check_digest(path: &Path, file: &mut File) -> Result<(), BadBackup> {
    let io = |error| BadBackup::File(FileError::io(path, error));
    let mut begins = [0; MAGIC.len() + 4];
    let bytes = file.metadata().map_err(io)?.len();
    let read = file.read_exact(&mut begins);
    let version =
        begins.strip_prefix(MAGIC).and_then(|version| version.try_into().ok()).map(u32::from_le_bytes);
    let Some((version, rest)) = version.zip(bytes.checked_sub((begins.len() + DIGEST_BYTES) as u64)) else {
        return match read {
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(io(error)),
            _ => Err(BadBackup::Other { path: path.to_owned() }),
        };
    };
    if version != VERSION {
        return Err(BadBackup::Version { path: path.to_owned(), version });
    }
    let found = Digest::of_stream((&begins[..]).chain(file.take(rest))).map_err(io)?;
    let mut expected = [0; DIGEST_BYTES];
    file.read_exact(&mut expected).map_err(io)?;
    if found == Digest(expected) {
        return Ok(());
    }
    let what = "its digest does not match its contents".to_owned();
    Err(BadBackup::Damaged { path: path.to_owned(), what })
}

fn read(file: &mut impl Read) -> io::Result<Backup> {
    io::copy(&mut file.take(MAGIC.len() as u64 + 4), &mut io::sink())?;
    let contents: Contents = serde_json::from_slice(&read_part(file)?).map_err(wrong)?;
    let genesis = Genesis::read(read_part(file)?).map_err(wrong)?;
    let keys = decoded(&read_part(file)?)?;
    let certificate = decoded(&read_part(file)?)?;
    let mut sections = Vec::new();
    for _ in 0..read_number(file)? {
        let chunks = read_number(file)? as usize;
        if !(1..=SECTION_CHUNKS_MAX).contains(&chunks) {
            return Err(wrong("a section has too many chunks"));
        }
        let chunks = (0..chunks).map(|_| read_part(file).map(Chunk::new));
        sections.push(Section::new(chunks.collect::<io::Result<_>>()?));
    }
    if sections.is_empty() || contents.record.service != Some(genesis.service()) {
        return Err(wrong("its parts are of different services"));
    }
    let snapshot = Snapshot::of_sections(sections);
    let offer = Offer { certificate, count: snapshot.count(), root: snapshot.root() };
    let voters = contents.record.voters().ok_or_else(|| wrong("a replica has no keys"))?;
    if !is_certified(&offer, &genesis, &voters) {
        return Err(wrong("the replicas of the service have not certified this state"));
    }
    let (system, application) = snapshot.read(&genesis).map_err(wrong)?;
    let initial = InitialState::of_checkpoint(&application).map_err(wrong)?;
    Ok(Backup { contents, keys, genesis, system, application, initial })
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
    #[error("{path} has the form {version}, but this program reads form {VERSION}: use a later release")]
    Version { path: PathBuf, version: u32 },
    #[error("{path} is cut off or was changed ({what}), so nothing is restored from it: take another copy")]
    Damaged { path: PathBuf, what: String },
    #[error(transparent)]
    File(#[from] FileError),
}
