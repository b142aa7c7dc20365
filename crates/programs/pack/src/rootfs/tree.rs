//! The files that a sequence of layers leaves; see "Image Layer Filesystem Changeset" of the OCI.
//!
//! Links are followed here as within the image, and the parent of each entry is a folder. So unpacking the
//! result never writes through a link.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use tar::EntryType;

use crate::archive::{ENTRIES_MAX, Entry};
use crate::spool::Part;

const PATH_BYTES_MAX: usize = 1024;

/// Names on the way to a file, with those in links.
const STEPS_MAX: usize = 128;

/// The headers of one layer. `tar` reads a long name into memory.
const HEADER_BYTES_MAX: u64 = 256 << 20;

#[derive(Default)]
pub(crate) struct Tree {
    pub(crate) entries: BTreeMap<PathBuf, Entry>,
    /// The entries of all layers, and the folders that they imply.
    count: usize,
}

impl Tree {
    pub(crate) fn apply(&mut self, layer: &Part) -> io::Result<()> {
        let mut added = Vec::new();
        for entry in tar::Archive::new(layer.reader(HEADER_BYTES_MAX)).entries_with_seek()? {
            let entry = entry?;
            self.count_one()?;
            let path = short(&entry.path()?)?;
            // A whiteout hides only what earlier layers have, wherever it stands in its own.
            if self.white_out(&path)? {
                continue;
            }
            let target = || short(&entry.link_name()?.unwrap_or_default());
            let new = match entry.header().entry_type() {
                EntryType::Directory => Entry::Folder,
                EntryType::Symlink => Entry::Link(target()?),
                EntryType::Link => Entry::HardLink(target()?),
                EntryType::Regular | EntryType::Continuous => Entry::Part(
                    layer.within(entry.raw_file_position(), entry.size())?,
                    entry.header().mode()?,
                ),
                EntryType::GNUSparse => return Err(wrong(&path, "is a sparse file")),
                _ => continue,
            };
            added.push((path, new));
        }
        added.into_iter().try_for_each(|(path, entry)| self.insert(&path, entry))
    }

    pub(super) fn insert(&mut self, path: &Path, mut entry: Entry) -> io::Result<()> {
        let Some(path) = self.locate(path)? else { return Ok(()) };
        if let Entry::HardLink(target) = &entry {
            let found = self.locate(target)?.and_then(|target| self.entries.get(&target));
            entry = found.ok_or_else(|| wrong(&path, "is a hard link to no file of the archive"))?.clone();
        }
        for folder in path.ancestors().skip(1) {
            match self.entries.insert(folder.to_owned(), Entry::Folder) {
                Some(Entry::Folder) => break,
                Some(_) => return Err(wrong(folder, "is no folder")),
                None => self.count_one()?,
            }
        }
        if !matches!(entry, Entry::Folder) {
            self.empty(&path);
        }
        self.entries.insert(path, entry);
        Ok(())
    }

    pub(super) fn file(&self, path: &str) -> io::Result<&Part> {
        match self.entries.get(&self.resolve(Path::new(path))?) {
            Some(Entry::Part(part, _)) => Ok(part),
            _ => Err(wrong(Path::new(path), "is missing")),
        }
    }

    /// The path without links. As in the kernel, the root is its own parent.
    pub(crate) fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let (mut real, mut rest) = (PathBuf::new(), Vec::from_iter(path.iter().rev().map(OsString::from)));
        for _ in 0..STEPS_MAX {
            let Some(name) = rest.pop() else { return short(&real) };
            match name.as_bytes() {
                b"/" => real.clear(),
                b"." => {}
                b".." => _ = real.pop(),
                _ => match self.entries.get(&real.join(&name)) {
                    Some(Entry::Link(target)) => rest.extend(target.iter().rev().map(OsString::from)),
                    _ => real.push(name),
                },
            }
        }
        Err(wrong(path, "leads through too many folders or links"))
    }

    /// The same, but a link at the end stays. `None` for a path that ends with no name.
    fn locate(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        path.parent().zip(path.file_name()).map(|(dir, name)| Ok(self.resolve(dir)?.join(name))).transpose()
    }

    /// Applies the entry at `path` if it is a whiteout. A link on its way is one that this layer replaces by
    /// a folder, so it is not followed.
    fn white_out(&mut self, path: &Path) -> io::Result<bool> {
        let Some(name) = path.file_name().and_then(|name| name.as_bytes().strip_prefix(b".wh.")) else {
            return Ok(false);
        };
        let mut hidden = Tree::default().resolve(&path.with_file_name(""))?;
        if name != b".wh..opq" {
            hidden.push(OsStr::from_bytes(name));
            self.entries.remove(&hidden);
        }
        self.empty(&hidden);
        Ok(true)
    }

    fn empty(&mut self, folder: &Path) {
        let later = self.entries.range(folder.to_owned()..).map(|(path, _)| path);
        let below = later.take_while(|path| path.starts_with(folder)).filter(|path| *path != folder);
        for path in Vec::from_iter(below.cloned()) {
            self.entries.remove(&path);
        }
    }

    fn count_one(&mut self) -> io::Result<()> {
        self.count += 1;
        if self.count > ENTRIES_MAX {
            return Err(io::Error::other(format!("it has more than {ENTRIES_MAX} entries")));
        }
        Ok(())
    }
}

/// A zero byte would end the path early in the next archive.
fn short(path: &Path) -> io::Result<PathBuf> {
    let bytes = path.as_os_str().as_bytes();
    if bytes.len() > PATH_BYTES_MAX || bytes.contains(&0) {
        return Err(io::Error::other(format!("a path has a zero byte, or more than {PATH_BYTES_MAX} bytes")));
    }
    Ok(path.to_owned())
}

fn wrong(path: &Path, why: &str) -> io::Error {
    io::Error::other(format!("{} {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spool::Spool;

    /// Each word is a file, a folder `a/`, a symbolic link `a>b` or a hard link `a=b`.
    fn layer(words: &str) -> Part {
        let mut tar = tar::Builder::new(Vec::new());
        for word in words.split(' ') {
            let (mut header, (name, target)) =
                (tar::Header::new_old(), word.split_once(['>', '=']).unwrap_or((word, "")));
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_link_name_literal(target).unwrap();
            header.set_entry_type(match word {
                _ if word.contains('>') => EntryType::Symlink,
                _ if word.contains('=') => EntryType::Link,
                _ if word.ends_with('/') => EntryType::Directory,
                _ => EntryType::Regular,
            });
            header.set_mode(0o644);
            header.set_size(0);
            header.set_cksum();
            tar.append(&header, io::empty()).unwrap();
        }
        Spool::new().unwrap().add(&tar.into_inner().unwrap()[..]).unwrap()
    }

    fn paths(layers: &[&str]) -> String {
        let mut tree = Tree::default();
        match layers.iter().try_for_each(|words| tree.apply(&layer(words))) {
            Ok(()) => Vec::from_iter(tree.entries.keys().skip(1).map(|it| it.to_str().unwrap())).join(" "),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_layer_hides_and_replaces_only_what_earlier_layers_have() {
        assert_eq!(paths(&["a/x a.b c", "./.wh.a c .wh.c"]), "a.b c");
        assert_eq!(paths(&["a/x b/x c/x", "a/y a/.wh..wh..opq b/ c"]), "a a/y b b/x c");
        assert_eq!(paths(&["a/x b>a", "b/ b/.wh..wh..opq"]), "a a/x b");
        assert_eq!(paths(&["a b=a", ".wh.a"]), "b");
    }

    #[test]
    fn no_name_and_no_link_leaves_the_root() {
        assert_eq!(paths(&["../../a /b up>../.. out>/etc", "up/c out/d"]), "a b c etc etc/d out up");
        assert_eq!(paths(&["a=../etc/passwd"]), "a is a hard link to no file of the archive");
        assert_eq!(paths(&["a>b b>a a/x"]), "a leads through too many folders or links");
        assert_eq!(paths(&["a a/x"]), "a is no folder");
    }

    #[test]
    fn implied_folders_count_as_entries() {
        let mut tree = Tree { count: ENTRIES_MAX - 2, ..Tree::default() };
        assert!(tree.apply(&layer("a/b/c")).unwrap_err().to_string().contains("entries"));
    }
}
