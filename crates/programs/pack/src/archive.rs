//! Files as a tar archive that depends only on their names, contents, and whether they are executable.
//!
//! A symbolic link to something in the archive stays a link: Node.js finds modules from the real path of a
//! file. Any other link is replaced by its target. So each target is followed once, and cycles end.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use ring::digest::{Context, SHA256};
use smr_crypto::Digest;
use smr_os::files::FileError;
use tar::{Builder, EntryType, Header};

use crate::PackError;
use crate::manifest::Tar;
use crate::spool::Part;

pub(crate) const MODULES: &str = "node_modules";

/// For the files of an application, and again for its packages. Each release copies both.
pub(crate) const BYTES_MAX: u64 = 1 << 30;

pub(crate) const ENTRIES_MAX: usize = 200_000;

/// Folders that change while the application stays the same.
const LEFT_OUT: [&str; 2] = ["__pycache__", ".git"];

/// Folders that package managers fill.
const INSTALLED: [&str; 3] = [MODULES, "site-packages", "dist-packages"];

#[derive(Clone, Default)]
pub(crate) struct Archive {
    entries: BTreeMap<PathBuf, Entry>,
    /// The name in the archive for each real path.
    names: BTreeMap<OsString, PathBuf>,
    /// The real path for each name that is still to be added. Links wait here until their folder is complete.
    pending: BTreeMap<PathBuf, (PathBuf, Origin)>,
    left_out: BTreeSet<OsString>,
    bytes: u64,
}

/// Why a folder is copied. A project has secrets and tools beside its code, so only a folder that the user or
/// an installer has named is copied whole.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The description names it.
    Named,
    /// A package manager has filled it.
    Installed,
    /// A link leads to it. It is copied without hidden entries and virtual environments.
    Linked,
    /// Python imports it from a project. It is copied like a linked one, and without `node_modules`.
    Imported,
}

impl Origin {
    /// The origin of what a link in such a folder leads to, at the real path `target`.
    pub(crate) fn behind_link(self, target: &Path) -> Origin {
        let is_installed = target.iter().any(|part| INSTALLED.iter().any(|folder| part == *folder));
        match self {
            Origin::Named => Origin::Named,
            _ if is_installed => Origin::Installed,
            Origin::Installed | Origin::Linked => Origin::Linked,
            Origin::Imported => Origin::Imported,
        }
    }

    /// The origin of a child of the folder `dir`. `None` if it is left out.
    fn of_child(self, dir: &Path, child: &OsStr) -> Option<Origin> {
        match self {
            _ if LEFT_OUT.iter().any(|left| child == *left) => None,
            Origin::Named | Origin::Installed => Some(self),
            _ if child == MODULES => (self == Origin::Linked).then_some(Origin::Installed),
            _ if is_hidden(child) || dir.join(child).join("pyvenv.cfg").exists() => None,
            Origin::Linked | Origin::Imported => Some(self),
        }
    }
}

#[derive(Clone)]
pub(crate) enum Entry {
    Folder,
    /// With the facts that change at each write.
    File(PathBuf, [u64; 4]),
    Text(String),
    Link(PathBuf),
    /// A file of an image, with its mode.
    Part(Part, u32),
    HardLink(PathBuf),
}

impl Archive {
    pub(crate) fn of(entries: impl Iterator<Item = (PathBuf, Entry)>) -> Archive {
        Archive { entries: entries.collect(), ..Archive::default() }
    }

    pub(crate) fn into_entries(self) -> impl Iterator<Item = (PathBuf, Entry)> {
        self.entries.into_iter()
    }

    /// Skips this path, whose parent is a real path, and links to it.
    pub(crate) fn leave_out(&mut self, path: PathBuf) {
        self.left_out.insert(path.into());
    }

    /// Adds what is at `path`, whose parent is a real path. Sockets, devices and broken links are left out.
    pub(crate) fn add(&mut self, name: &Path, path: &Path, origin: Origin) -> Result<(), PackError> {
        if self.left_out.contains(path.as_os_str()) || self.name_of(path) == Some(name) {
            return Ok(());
        }
        let found = fs::symlink_metadata(path).map_err(|error| FileError::io(path, error))?;
        if let Some(known) = self.name_of(path) {
            self.entries.insert(name.to_owned(), Entry::Link(way_up(name).join(known)));
        } else if found.is_symlink() {
            let target = path.canonicalize().map(|target| (origin.behind_link(&target), target));
            self.pending.extend(target.map(|(origin, target)| (name.to_owned(), (target, origin))));
        } else if found.is_file() {
            let [seconds, nanoseconds] = [found.ctime(), found.ctime_nsec()].map(i64::cast_unsigned);
            let facts = [found.ino(), found.len(), seconds, nanoseconds];
            self.bytes += found.len();
            self.names.insert(path.into(), name.to_owned());
            self.entries.insert(name.to_owned(), Entry::File(path.to_owned(), facts));
        } else if found.is_dir() {
            self.names.insert(path.into(), name.to_owned());
            self.entries.insert(name.to_owned(), Entry::Folder);
            for child in children(path)? {
                if let Some(origin) = origin.of_child(path, &child) {
                    self.add(&name.join(&child), &path.join(&child), origin)?;
                }
            }
        }
        let fits = self.bytes <= BYTES_MAX && self.entries.len() <= ENTRIES_MAX;
        if fits { Ok(()) } else { Err(PackError::TooLarge(name.to_owned())) }
    }

    /// Adds a file with this text, in place of the one at `path`.
    pub(crate) fn replace(&mut self, name: PathBuf, path: PathBuf, text: String) {
        self.leave_out(path);
        self.entries.insert(name, Entry::Text(text));
    }

    /// Adds the targets of links. The empty name stands for the top of the archive, which needs no entry.
    pub(crate) fn finish(&mut self) -> Result<(), PackError> {
        while let Some((name, (path, origin))) = self.pending.pop_first() {
            self.add(&name, &path, origin)?;
        }
        self.entries.remove(Path::new(""));
        Ok(())
    }

    pub(crate) fn name_of(&self, real: &Path) -> Option<&Path> {
        self.names.get(real.as_os_str()).map(PathBuf::as_path)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn has_extension(&self, extension: &str) -> bool {
        self.entries.keys().any(|name| name.extension().is_some_and(|its| its == extension))
    }

    /// Stays the same only while the archive does. It reads no file, so it also changes if a file is written
    /// again with the same contents.
    pub(crate) fn stamp(&self) -> Digest {
        let mut all = Vec::new();
        for (name, entry) in &self.entries {
            let (kind, bytes) = match entry {
                Entry::Folder => (0, &[][..]),
                Entry::File(_, facts) => (1, &facts.map(u64::to_le_bytes).concat()[..]),
                Entry::Text(text) => (2, text.as_bytes()),
                Entry::Link(target) => (3, target.as_os_str().as_encoded_bytes()),
                Entry::Part(..) | Entry::HardLink(_) => unreachable!("the stamp of an image is its digest"),
            };
            for part in [name.as_os_str().as_encoded_bytes(), &[0, kind], &bytes.len().to_le_bytes(), bytes] {
                all.extend_from_slice(part);
            }
        }
        Digest::plain(&[&all])
    }

    pub(crate) fn write(&self, to: impl Write) -> io::Result<Tar> {
        let mut tar = Builder::new(Hashing { to, hash: Context::new(&SHA256), bytes: 0 });
        for (name, entry) in &self.entries {
            let written = match entry {
                Entry::Folder => tar.append_data(&mut header(EntryType::Directory), name, io::empty()),
                Entry::Link(target) => tar.append_link(&mut header(EntryType::Symlink), name, target),
                Entry::HardLink(first) => tar.append_link(&mut header(EntryType::Link), name, first),
                Entry::Part(part, mode) => {
                    tar.append_data(&mut regular(*mode, part.bytes), name, part.reader(u64::MAX))
                }
                Entry::File(path, _) => File::open(path).and_then(|file| append_file(&mut tar, name, file)),
                Entry::Text(text) => {
                    tar.append_data(&mut regular(0, text.len() as u64), name, text.as_bytes())
                }
            };
            written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", name.display())))?;
        }
        let Hashing { hash, bytes, .. } = tar.into_inner()?;
        Ok(Tar { digest: Digest(hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")), bytes })
    }
}

struct Hashing<W> {
    to: W,
    hash: Context,
    bytes: u64,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.to.write_all(bytes)?;
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

pub(crate) fn real(path: &Path) -> Result<PathBuf, PackError> {
    path.canonicalize().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => PackError::Missing(path.to_owned()),
        _ => FileError::io(path, error).into(),
    })
}

pub(crate) fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// The names in a folder, sorted.
pub(crate) fn children(path: &Path) -> Result<BTreeSet<OsString>, FileError> {
    let children = fs::read_dir(path).and_then(|all| all.map(|child| Ok(child?.file_name())).collect());
    children.map_err(|error| FileError::io(path, error))
}

/// The path from the folder of the entry `name` to the top of the archive.
pub(crate) fn way_up(name: &Path) -> PathBuf {
    let steps = name.components().skip(1).map(|_| Component::ParentDir);
    [Component::CurDir].into_iter().chain(steps).collect()
}

fn header(kind: EntryType) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(0o700);
    header.set_size(0);
    header
}

fn regular(mode: u32, bytes: u64) -> Header {
    let mut header = header(EntryType::Regular);
    header.set_mode(0o600 | (mode & 0o100));
    header.set_size(bytes);
    header
}

fn append_file(tar: &mut Builder<impl Write>, name: &Path, file: File) -> io::Result<()> {
    let found = file.metadata()?;
    let mut contents = file.take(found.len());
    tar.append_data(&mut regular(found.mode(), found.len()), name, &mut contents)?;
    if contents.limit() > 0 || contents.get_ref().metadata()?.len() != found.len() {
        return Err(io::Error::other("it changed while it was copied"));
    }
    Ok(())
}
