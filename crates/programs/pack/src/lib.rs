//! Packs an application in another language into one file. Releases, rehearsals and agents then treat it like
//! any program: as a file that its digest names.
//!
//! ```text
//!   engine | tar of the packages | tar of the files | manifest (JSON) | bytes of the last two | MAGIC
//! ```
//!
//! The first part is a line that [names the engine](smr_os::engine), so the digest of a pack covers that too.
//! A pack that travels alone has the engine itself there. The loader of the system ignores all that follows
//! it, and its `main` finds that by the last bytes.
//!
//! Equal files give equal archives, whatever their times and owners are.
//!
//! The *files* are those of the application itself, and are unpacked at each start. The *packages* are its
//! dependencies. They are large and change seldom, so a machine unpacks them once.
//!
//! A pack may run its application in [`confinement`]. The [`governor`] decides its limit of cores. Any other
//! application gets a fixed list of variables, and [`hiding`] keeps the keys of the machine from it.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod abi;
mod archive;
mod cache;
mod command;
mod confined;
pub mod confinement;
mod draft;
pub mod governor;
pub mod hiding;
mod image;
mod importable;
pub mod installation;
mod interpreter;
mod jar;
mod java;
mod list;
mod manifest;
mod node;
pub mod paced;
mod packer;
mod python;
mod rootfs;
mod scratch;
mod sources;
mod spool;
mod unpacked;
pub mod upload;
mod variables;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_plan::RemovedMode;
use smr_sdk_host::Secret;

use archive::{BYTES_MAX, ENTRIES_MAX};
use confinement::CannotConfine;
pub use draft::Draft;
pub use image::Image;
pub use manifest::{CommandLine, Manifest, Pinned};
use paced::Paced;
pub use packer::Packer;
pub use scratch::Scratch;
pub use unpacked::Unpacked;

/// The directory with the programs of a service or an agent.
pub const PROGRAMS_DIR: &str = "programs";

/// Beside [`PROGRAMS_DIR`]: the unpacked packages of these programs.
pub const PACKAGES_DIR: &str = "packages";

/// The flag of a pack's verb `name` that is followed by the directory for unpacked packages.
pub const PACKAGES_FLAG: &str = "--packages";

/// The verb of a replica in a trial. A temporary directory follows it, which the caller removes.
pub const TRIAL_VERB: &str = "trial";

/// Begins the line in which that verb reports packages that do not fit its machine.
pub const WARNING: &str = "warning: ";

const MAGIC: [u8; 8] = *b"smrpack1";

const TRAILER_BYTES: u64 = 24;

/// The manifest as a pack stores it.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    manifest: Manifest,
    #[serde(default)]
    rules: StoredRules,
}

/// A new pack has all rules. A stored one that lacks one has a [`RemovedMode`].
#[derive(Default, Serialize, Deserialize)]
struct StoredRules {
    is_deterministic: bool,
    is_strict: bool,
    keeps_fields: bool,
    secret: Option<Secret>,
}

impl Stored {
    fn new(manifest: Manifest, secret: Option<Secret>) -> Stored {
        let rules = StoredRules { is_deterministic: true, is_strict: true, keeps_fields: true, secret };
        Stored { manifest, rules }
    }

    /// Writes all that follows the files.
    fn finish(&self, files_bytes: u64, mut pack: impl Write) -> io::Result<()> {
        let json = serde_json::to_vec(self)?;
        pack.write_all(&json)?;
        pack.write_all([files_bytes.to_le_bytes(), (json.len() as u64).to_le_bytes(), MAGIC].as_flattened())?;
        pack.flush()
    }
}

/// The `smrcloud` that runs new packs.
#[derive(Clone, Copy, Debug)]
pub struct Engine<'a> {
    pub binary: &'a Path,
    pub digest: Digest,
}

/// A file with an application in it.
#[derive(Debug)]
pub struct Pack {
    pub manifest: Manifest,
    pub secret: Option<Secret>,
    removed_mode: Option<RemovedMode>,
    file: File,
    packages: Range<u64>,
    files: Range<u64>,
}

impl Pack {
    /// `None` if the executable has no application in it.
    ///
    /// # Errors
    /// The file cannot be read, or is damaged.
    pub fn read(mut file: File) -> io::Result<Option<Pack>> {
        let Some(end) = file.metadata()?.len().checked_sub(TRAILER_BYTES) else { return Ok(None) };
        let mut trailer = [[0; 8]; 3];
        file.read_exact_at(trailer.as_flattened_mut(), end)?;
        let [files_bytes, manifest_bytes, MAGIC] = trailer else { return Ok(None) };
        let before = |end: u64, bytes| end.checked_sub(bytes).ok_or(io::ErrorKind::InvalidData);
        let middle = before(end, u64::from_le_bytes(manifest_bytes))?;
        let files = before(middle, u64::from_le_bytes(files_bytes))?..middle;
        file.seek(SeekFrom::Start(middle))?;
        let Stored { manifest, rules } = serde_json::from_reader(BufReader::new(&file).take(end - middle))?;
        let packages = before(files.start, manifest.packages().map_or(0, |tar| tar.bytes))?..files.start;
        let removed_mode = match (rules.is_deterministic, rules.is_strict) {
            (false, _) => Some(RemovedMode::Nondeterministic),
            (true, false) => Some(RemovedMode::Lax),
            (true, true) => None,
        };
        Ok(Some(Pack { manifest, secret: rules.secret, removed_mode, file, packages, files }))
    }

    /// # Errors
    /// The file cannot be read, or is no pack.
    pub fn open(path: &Path) -> io::Result<Pack> {
        Pack::read(File::open(path)?)?.ok_or_else(|| io::Error::other("it has no application in it"))
    }

    /// A mode in which only the engine of this pack can run its application.
    #[must_use]
    pub fn removed_mode(&self) -> Option<RemovedMode> {
        self.removed_mode
    }

    /// Identifies the application, whichever `smrcloud` and interpreter run it.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn contents(&self) -> io::Result<Digest> {
        let contents = self.manifest.contents(Digest::of_stream(self.part(&self.files)?)?);
        // Lists of releases store this digest. The two bytes stand for `deterministic` and `strict`.
        Ok(Digest::of("SMRCLOUD-APPLICATION-RULES-V1", &[&contents.0, &[1, 1]]))
    }

    /// Writes the same pack with another `secret`.
    ///
    /// # Errors
    /// A file cannot be read or written, or the pack has a removed mode.
    pub fn write_with_secret(&self, secret: Option<Secret>, to: &Path) -> io::Result<()> {
        self.check_mode()?;
        let mut pack = Paced::create(to)?;
        pack.append(self.part(&(0..self.files.end))?)?;
        Stored::new(self.manifest.clone(), secret).finish(self.files.end - self.files.start, pack)
    }

    /// Whether the file `other` is this pack with `secret`.
    pub fn is_in(&self, other: &Path, secret: Option<Secret>) -> bool {
        let has_code =
            |other: &Pack| are_equal(self.part(&(0..self.files.end))?, other.part(&(0..other.files.end))?);
        Pack::open(other).is_ok_and(|other| {
            (&other.manifest, other.secret, other.removed_mode) == (&self.manifest, secret, self.removed_mode)
                && has_code(&other).unwrap_or(false)
        })
    }

    /// Writes the same application for the engine with this digest.
    ///
    /// # Errors
    /// A file cannot be read or written, or the pack has a removed mode.
    pub fn repack(&self, engine: Digest, to: &Path) -> io::Result<()> {
        self.check_mode()?;
        let rest = self.packages.start..self.file.metadata()?.len();
        draft::begin(engine, Paced::create(to)?)?.append(self.part(&rest)?)
    }

    /// Writes the same application with the `smrcloud` of `other`.
    ///
    /// # Errors
    /// A file cannot be read or written, or the pack has a removed mode.
    pub fn write_with_runtime_of(&self, other: &Pack, to: &Path) -> io::Result<()> {
        self.check_mode()?;
        let mut pack = Paced::create(to)?;
        pack.append(other.part(&(0..other.packages.start))?)?;
        pack.append(self.part(&(self.packages.start..self.file.metadata()?.len()))?)
    }

    /// # Errors
    /// A file cannot be read.
    pub fn has_runtime_of(&self, other: &Pack) -> io::Result<bool> {
        are_equal(self.part(&(0..self.packages.start))?, other.part(&(0..other.packages.start))?)
    }

    /// Whether this pack names `engine`, or contains it.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn has_engine(&self, engine: Engine<'_>) -> io::Result<bool> {
        let own = || self.part(&(0..self.packages.start));
        Ok(are_equal(smr_os::engine::header(engine.digest).as_bytes(), own()?)?
            || are_equal(File::open(engine.binary)?, own()?)?)
    }

    fn check_mode(&self) -> io::Result<()> {
        self.removed_mode.map_or(Ok(()), |mode| Err(io::Error::new(io::ErrorKind::Unsupported, mode)))
    }

    fn part(&self, range: &Range<u64>) -> io::Result<io::Take<&File>> {
        (&self.file).seek(SeekFrom::Start(range.start))?;
        Ok((&self.file).take(range.end - range.start))
    }
}

/// Whether both have the same bytes. Hashing two executables takes a second on some processors.
fn are_equal(one: impl Read, other: impl Read) -> io::Result<bool> {
    let (mut one, mut other) = (BufReader::new(one), BufReader::new(other));
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let common = left.len().min(right.len());
        if common == 0 || left[..common] != right[..common] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(common);
        other.consume(common);
    }
}

/// Whether this file is a pack whose application runs in a sandbox.
pub fn is_confined(pack: &Path) -> bool {
    Pack::open(pack).is_ok_and(|pack| pack.manifest.is_confined())
}

/// The digest of a file in [`PROGRAMS_DIR`].
pub fn digest_in_name(program: &Path) -> Option<Digest> {
    program.file_name()?.to_str()?.parse().ok()
}

/// The digest of the engine that the pack in this file names.
pub fn named_engine(pack: &Path) -> Option<Digest> {
    digest_in_name(&smr_os::engine::of(pack)?)
}

/// Where the pack in this file unpacks its packages. `None` unless it is a program of a service or an agent.
#[must_use]
pub fn packages_of(pack: &Path) -> Option<PathBuf> {
    Some(pack.parent().filter(|dir| dir.ends_with(PROGRAMS_DIR))?.with_file_name(PACKAGES_DIR))
}

#[derive(Debug, thiserror::Error)]
pub enum PackError {
    #[error("the application needs {0}, and there is no such file: build it first, or correct [application]")]
    Missing(PathBuf),
    #[error(
        "there is no program `{0}` in PATH: install it. Each word of a command is a text of its own, and an \
         executable beside the description is written as \"./name\""
    )]
    NotInstalled(String),
    #[error(
        "the command names {0}, but only files below the directory of the description are copied: put it \
         there. A file that is installed on each machine is named by its absolute path"
    )]
    Outside(String),
    #[error(
        "with {0}, the application has more than {BYTES_MAX} bytes or {ENTRIES_MAX} files: name only what it \
         needs to run"
    )]
    TooLarge(PathBuf),
    #[error(
        "cannot use the image {name}: {why}. `docker image inspect {name}` has to find it on this machine"
    )]
    Image { name: String, why: String },
    #[error("cannot use the image archive {name}: {why}")]
    ImageArchive { name: String, why: String },
    #[error("cannot use the upload: {0}")]
    Upload(String),
    #[error("cannot install the packages: {0}")]
    Installation(String),
    #[error(transparent)]
    CannotConfine(#[from] CannotConfine),
    #[error(
        "the application has to be confined, but this release of it is not: release its source with \
         `confine = true`, or do without that key"
    )]
    Unconfined,
    #[error("cannot copy the application: {0}")]
    File(#[from] FileError),
}

#[cfg(test)]
mod tests;
