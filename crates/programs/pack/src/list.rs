//! The packages that a folder lists, in a form that names no address and no file outside of the folder.
//!
//! An installer gets only this form, so it never sees a `.npmrc` or a `setup.py`. Reading the form again
//! gives the same list. The refusals here explain a mistake early; the sandbox does not rely on them.

mod npm;
pub(crate) mod pip;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use crate::archive::{Archive, BYTES_MAX, Entry};
use crate::{PackError, python};

/// The name of the SDK. A package of that name in an index would be a stranger's.
pub const SDK: &str = "smrcloud";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Installer {
    Pip,
    Npm,
}

impl Installer {
    pub fn of(interpreter: &Path) -> Option<Installer> {
        let npm = interpreter.ends_with("node").then_some(Installer::Npm);
        python::is_interpreter(interpreter).then_some(Installer::Pip).or(npm)
    }
}

#[derive(Clone, Default, Debug)]
pub(crate) struct List {
    /// The files that the installer reads.
    pub(crate) texts: BTreeMap<&'static str, String>,
    /// For each wheel or tarball that these name, its path on this machine.
    pub(crate) archives: BTreeMap<PathBuf, PathBuf>,
    /// The packages that it needs on every platform.
    pub(crate) names: BTreeSet<String>,
}

impl List {
    /// `None` if the folder lists no packages.
    pub(crate) fn read(installer: Installer, folder: &Path) -> Result<Option<List>, PackError> {
        let list = match installer {
            Installer::Pip => pip::read(folder),
            Installer::Npm => npm::read(folder),
        };
        let list = list.map_err(PackError::Installation)?;
        let archives = list.iter().flat_map(|list| list.archives.values()).flat_map(|path| path.metadata());
        if archives.map(|archive| archive.len()).sum::<u64>() > BYTES_MAX {
            return Err(PackError::Installation(format!("their archives have more than {BYTES_MAX} bytes")));
        }
        Ok(list)
    }

    pub(crate) fn files(&self) -> Archive {
        let texts = self.texts.iter().map(|(name, text)| (name.into(), Entry::Text(text.clone())));
        let archives =
            self.archives.iter().map(|(name, path)| (name.clone(), Entry::File(path.clone(), [0; 4])));
        Archive::of(texts.chain(archives))
    }
}

/// `None` if the folder has no such file.
fn text(folder: &Path, name: &Path, bytes_max: u64) -> Result<Option<String>, String> {
    let mut bytes = Vec::new();
    match File::open(folder.join(name)).and_then(|file| file.take(bytes_max + 1).read_to_end(&mut bytes)) {
        Ok(length) if length as u64 <= bytes_max => {
            decoded(&bytes).map(Some).map_err(|why| format!("{}: {why}", name.display()))
        }
        Ok(_) => Err(format!("{} has more than {bytes_max} bytes", name.display())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{}: {error}", name.display())),
    }
}

/// All its lines end with a newline.
fn decoded(bytes: &[u8]) -> Result<String, smr_text::Malformed> {
    Ok(smr_text::decode(bytes)?.replace("\r\n", "\n").replace('\r', "\n"))
}

/// The one spelling of a path, if it names a file of the folder.
fn file_in(folder: &Path, path: &Path) -> Option<PathBuf> {
    let mut name = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(part) => name.push(part),
            Component::CurDir => {}
            Component::ParentDir if name.pop() => {}
            _ => return None,
        }
    }
    folder.join(&name).is_file().then_some(name)
}
