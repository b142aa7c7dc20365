//! All that a command runs, as far as it is found yet. Each language adds what its interpreter would load.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::archive::{Archive, Origin, children, is_hidden, real};
use crate::{CommandLine, Draft, Manifest, PackError};

/// Advice for missing packages. It is needless where an offer installs them.
pub(crate) const USE_VENV: &str =
    "Install the packages into a virtual environment, and activate it before `up`";
pub(crate) const USE_NPM: &str = "Type `npm install` here";

/// In the copy of the files: what SMRCloud adds. For Python, this is the virtual environment.
pub(crate) const OWN_DIR: &str = ".smrcloud";

/// In the copy of the files: the unpacked packages, or a link to them.
pub(crate) const PACKAGES: &str = ".smrcloud/packages";

#[derive(Clone)]
pub(crate) struct Sources {
    /// The real path of the description's directory.
    pub(crate) base: PathBuf,
    pub(crate) line: CommandLine,
    /// Files and folders below `base`. The empty path is `base` itself.
    pub(crate) files: BTreeSet<PathBuf>,
    /// Modules and packages of Python below `base`, which the description does not name.
    pub(crate) imported: BTreeSet<PathBuf>,
    /// Real paths that are no part of the files.
    pub(crate) left_out: Vec<PathBuf>,
    pub(crate) packages: Archive,
    pub(crate) warnings: Vec<String>,
}

impl Sources {
    pub(crate) fn into_draft(mut self) -> Result<Draft, PackError> {
        let mut files = Archive::default();
        self.left_out.into_iter().for_each(|path| files.leave_out(path));
        for (names, origin) in [(&self.files, Origin::Named), (&self.imported, Origin::Imported)] {
            for name in names {
                let path = real(&self.base.join(name))?;
                let is_added = |folder: &Path| self.files.contains(folder) || names.contains(folder);
                if !name.ancestors().skip(1).any(is_added) {
                    files.add(name, &path, origin)?;
                }
            }
        }
        files.finish()?;
        self.line.stamp = (!self.packages.is_empty()).then(|| self.packages.stamp());
        let manifest = Manifest::Command(Box::new(self.line));
        Ok(Draft { manifest, files, packages: self.packages, warnings: self.warnings })
    }

    /// Warns of code that is no part of the release.
    pub(crate) fn stays_installed(&mut self, what: &str, advice: &str) {
        self.warnings.push(format!(
            "the release does not contain {what}. That code must be installed on each machine, and must not \
             change while the service runs. {advice}"
        ));
    }
}

/// The children of a folder from which an interpreter can load code: files with one of these `extensions`,
/// and packages that have one within `depth` folders. A project also has logs, data and tools.
pub(crate) fn loadable(dir: &Path, extensions: &[&str], depth: usize) -> Vec<OsString> {
    children(dir)
        .into_iter()
        .flatten()
        .filter(|child| !is_hidden(child) && has_code(&dir.join(child), extensions, depth))
        .collect()
}

fn has_code(path: &Path, extensions: &[&str], depth: usize) -> bool {
    if let Some(extension) = path.extension() {
        return extensions.iter().any(|wanted| extension == *wanted) && path.exists();
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_package = name.chars().all(|c| c.is_alphanumeric() || c == '_')
        && name != "node_modules"
        && !path.join("pyvenv.cfg").exists();
    let leads_to_code = |child| has_code(&path.join(child), extensions, depth - 1);
    depth > 0 && is_package && children(path).into_iter().flatten().any(leads_to_code)
}
