//! The files of an application as a tar archive that depends only on their names, contents, and whether they
//! are executable.
//!
//! A symbolic link to something in the archive stays a link: Node.js finds modules from the real path of a
//! file. Any other link is replaced by its target. So each target is followed once, and cycles end.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use smr_node::files::FileError;
use tar::{Builder, EntryType, Header};

use super::{PackError, Packer};

/// A replica unpacks all files at each start.
pub(super) const BYTES_MAX: u64 = 1 << 30;

pub(super) const ENTRIES_MAX: usize = 200_000;

/// Folders that change while the application stays the same.
const LEFT_OUT: [&str; 2] = ["__pycache__", ".git"];

#[derive(Default)]
pub(super) struct Archive {
    entries: BTreeMap<PathBuf, Entry>,
    /// The name in the archive for each real path.
    names: BTreeMap<PathBuf, PathBuf>,
    /// The real path for each name that is still to be added. Links wait here until their folder is complete.
    pending: BTreeMap<PathBuf, PathBuf>,
    home: PathBuf,
    bytes: u64,
}

enum Entry {
    Folder,
    File(PathBuf),
    Link(PathBuf),
}

impl Archive {
    /// Finds all that is in these files and folders. The empty path is the directory of the description.
    pub(super) fn collect(packer: &Packer<'_>, files: &BTreeSet<PathBuf>) -> Result<Archive, PackError> {
        // `plan` packs before the home exists.
        let home = if packer.home.exists() { real(packer.home)? } else { packer.home.to_owned() };
        let mut archive = Archive { home, ..Archive::default() };
        for name in files {
            let path = real(&packer.base.join(name))?;
            if !name.ancestors().skip(1).any(|folder| files.contains(folder)) {
                archive.add(name, &path)?;
            }
        }
        while let Some((name, path)) = archive.pending.pop_first() {
            archive.add(&name, &path)?;
        }
        archive.entries.remove(Path::new(""));
        Ok(archive)
    }

    pub(super) fn write(&self, to: impl Write) -> io::Result<()> {
        let mut tar = Builder::new(to);
        for (name, entry) in &self.entries {
            let written = match entry {
                Entry::Folder => tar.append_data(&mut header(EntryType::Directory), name, io::empty()),
                Entry::Link(target) => tar.append_link(&mut header(EntryType::Symlink), name, target),
                Entry::File(path) => File::open(path).and_then(|file| append_file(&mut tar, name, file)),
            };
            written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", name.display())))?;
        }
        tar.finish()
    }

    /// Adds what is at `path`, whose parent is a real path. Sockets, devices and broken links are left out.
    fn add(&mut self, name: &Path, path: &Path) -> Result<(), PackError> {
        let found = fs::symlink_metadata(path).map_err(|error| FileError::io(path, error))?;
        if let Some(known) = self.names.get(path) {
            self.entries.insert(name.to_owned(), Entry::Link(way_up(name).join(known)));
        } else if found.is_symlink() {
            self.pending.extend(path.canonicalize().map(|target| (name.to_owned(), target)));
        } else if found.is_file() {
            self.bytes += found.len();
            self.names.insert(path.to_owned(), name.to_owned());
            self.entries.insert(name.to_owned(), Entry::File(path.to_owned()));
        } else if found.is_dir() && path != self.home {
            self.add_folder(name, path)?;
        }
        let fits = self.bytes <= BYTES_MAX && self.entries.len() <= ENTRIES_MAX;
        if fits { Ok(()) } else { Err(PackError::TooLarge(name.to_owned())) }
    }

    fn add_folder(&mut self, name: &Path, path: &Path) -> Result<(), PackError> {
        self.names.insert(path.to_owned(), name.to_owned());
        self.entries.insert(name.to_owned(), Entry::Folder);
        let children = fs::read_dir(path).and_then(|all| all.map(|child| Ok(child?.file_name())).collect());
        let children: BTreeSet<_> = children.map_err(|error| FileError::io(path, error))?;
        let mut children = children.iter().filter(|child| !LEFT_OUT.iter().any(|left| *child == left));
        children.try_for_each(|child| self.add(&name.join(child), &path.join(child)))
    }
}

fn real(path: &Path) -> Result<PathBuf, PackError> {
    path.canonicalize().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => PackError::Missing(path.to_owned()),
        _ => FileError::io(path, error).into(),
    })
}

/// The path from the folder of the entry `name` to the top of the archive.
fn way_up(name: &Path) -> PathBuf {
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

fn append_file(tar: &mut Builder<impl Write>, name: &Path, file: File) -> io::Result<()> {
    let (found, mut header) = (file.metadata()?, header(EntryType::Regular));
    header.set_mode(0o600 | (found.mode() & 0o100));
    header.set_size(found.len());
    let mut contents = file.take(found.len());
    tar.append_data(&mut header, name, &mut contents)?;
    if contents.limit() > 0 || contents.get_ref().metadata()?.len() != found.len() {
        return Err(io::Error::other("it changed while it was copied"));
    }
    Ok(())
}
