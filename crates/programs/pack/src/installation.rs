//! Installs the packages that an [upload] lists and does not bring. Afterwards the upload
//! looks as if it had brought them, so they become part of the release.
//!
//! ```text
//!   list --tar--> sandbox: pip or npm --tar--> .smrcloud/packages
//!                              |
//!                         Unix socket, at which the caller serves the index
//! ```

mod process;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_os::files::{FileError, is_gone};
use smr_plan::Commands;

use crate::abi::Abi;
use crate::archive::{Archive, MODULES, Origin, children};
use crate::command::below;
use crate::interpreter::{Python, Sites};
pub use crate::list::{Installer, SDK};
use crate::list::{List, pip};
use crate::manifest::{Modules, Runtime, Venv};
use crate::python::{LENT, SITE, glibc_of_wheel};
use crate::sources::{OWN_DIR, PACKAGES};
use crate::upload::{self, LIST_DIR, START_FILE, Start};
use crate::{Pack, PackError};
pub use process::INDEX_URL;

pub struct Installation {
    pub installer: Installer,
    base: PathBuf,
    start: Start,
    interpreter: PathBuf,
    abi: Abi,
    has_lent_packages: bool,
    /// For the customer, if the installation takes place.
    pub warning: Option<String>,
    /// Its error counts only if there is an index.
    list: Result<List, PackError>,
}

impl Installation {
    /// `None` if the upload in `base` lists no packages, or brings them in a form that the interpreter loads.
    ///
    /// # Errors
    /// The upload is damaged, or names an interpreter that is not offered.
    pub fn needed(
        base: &Path,
        commands: &Commands,
        interpreters: &[String],
    ) -> Result<Option<Installation>, PackError> {
        let sent = Start::read(base)?;
        let folder = if sent.is_some() { base.join(LIST_DIR) } else { base.to_owned() };
        let start = sent.unwrap_or_else(|| Start::described(commands));
        let line = start.clone().line(commands, interpreters)?;
        let Some((installer, interpreter)) = Installer::of(&line.program).zip(line.found_at.clone()) else {
            return Ok(None);
        };
        let Some(list) = List::read(installer, &folder).transpose() else { return Ok(None) };
        let abi = match installer {
            Installer::Pip => Python::ask(&line, &interpreter, Sites::Skipped).map(|python| python.abi),
            Installer::Npm => Abi::of_node(&line, &interpreter),
        };
        let abi = abi.ok_or_else(|| failed("the provider's interpreter does not start in a sandbox"))?;
        let brought = brought(installer, base, commands);
        let is_complete = !brought.is_empty() && list.iter().all(|list| list.names.is_subset(&brought));
        let is_foreign = start.architecture.as_ref().is_some_and(|it| it != std::env::consts::ARCH);
        if is_complete && line.native().is_none_or(|needed| abi.loads(needed) && !is_foreign) {
            return Ok(None);
        }
        let has_lent_packages = start.lender(interpreters).is_some();
        let lacking = list
            .iter()
            .flat_map(|list| list.names.difference(&brought))
            .next()
            .filter(|_| !brought.is_empty());
        let warning = lacking.map(|name| format!("the upload lacks the listed package {name}, so the offer installs the whole list in place of the uploaded packages"));
        Ok(Some(Installation {
            installer,
            base: base.to_owned(),
            start,
            interpreter,
            abi,
            has_lent_packages,
            warning,
            list,
        }))
    }

    /// Why the list is refused, if the application may run with the packages of the provider's interpreter.
    #[must_use]
    pub fn harmless_refusal(&self) -> Option<&PackError> {
        self.list.as_ref().err().filter(|_| self.has_lent_packages)
    }

    /// Takes the packages from a pack in `programs` that had the same list. Returns whether there is one. So
    /// only a change of the list changes a version, or needs the index.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn reuse(&self, programs: &Path) -> Result<bool, PackError> {
        let Ok(list) = &self.list else { return Ok(false) };
        let mark = self.mark(list)?;
        let mut packs =
            children(programs).into_iter().flatten().flat_map(|name| Pack::open(&programs.join(name)));
        let Some(pack) = packs.find(|pack| first_package(pack).as_ref() == Some(&mark)) else {
            return Ok(false);
        };
        self.finish(pack.part(&pack.packages).map_err(failed)?, &mark).map(|()| true)
    }

    /// Installs from the index at `socket`. The folder `sdk` may have a wheel of the SDK. Dropping the future
    /// kills the installer.
    ///
    /// # Errors
    /// The list is refused, or the installer fails.
    pub async fn run(self, socket: &Path, sdk: &Path) -> Result<(), PackError> {
        let mut list = match self.list {
            Ok(ref list) => list.clone(),
            Err(error) => return Err(error),
        };
        let mark = self.mark(&list)?;
        if self.installer == Installer::Pip && !list.require_sdk(sdk) {
            if list.names.contains(SDK) && !self.has_lent_packages {
                return Err(failed(
                    "the SDK is in no index. Put its wheel into `sdk`, as `smrcloud init` does",
                ));
            }
            list.leave_out_sdk();
        }
        self.finish(
            process::run(self.installer, &self.interpreter, &list, socket).await.map_err(failed)?,
            &mark,
        )
    }

    /// The name of an empty file that sorts first among the packages, and says what they were installed for.
    fn mark(&self, list: &List) -> Result<PathBuf, PackError> {
        let files = list.files().write(io::sink()).map_err(failed)?.digest;
        let digest = Digest::of("SMRCLOUD-PACKAGE-LIST-V1", &[&files.0, self.abi.to_string().as_bytes()]);
        Ok(format!(".list-{digest}").into())
    }

    /// Replaces the packages of the upload by those in an archive, which is as untrusted as the upload.
    fn finish(&self, archive: impl Read, mark: &Path) -> Result<(), PackError> {
        let dir = self.base.join(PACKAGES);
        remove(&self.base.join(OWN_DIR))?;
        if self.installer == Installer::Npm {
            remove(&self.base.join(MODULES))?;
        }
        fs::create_dir_all(&dir).map_err(failed)?;
        upload::unpack(archive, &dir)?;
        remove(&dir.join(LENT))?;
        let start = Start { runtime: Some(self.runtime(&dir)?), is_installed: true, ..self.start.clone() };
        fs::write(dir.join(mark), "").map_err(failed)?;
        fs::write(self.base.join(START_FILE), serde_json::to_vec(&start).map_err(failed)?).map_err(failed)
    }

    fn runtime(&self, dir: &Path) -> Result<Runtime, PackError> {
        let mut packages = Archive::default();
        packages.add(Path::new(""), dir, Origin::Installed)?;
        Ok(match self.installer {
            Installer::Pip => {
                let wheels = children(&dir.join(SITE))?.into_iter().map(|name| dir.join(SITE).join(name));
                let glibc = wheels.map(|wheel| glibc_of_wheel(&wheel)).max().unwrap_or(0).min(self.abi.glibc);
                let native = packages.has_extension("so").then(|| Abi { glibc, ..self.abi.clone() });
                Runtime::Python(Venv {
                    base: PathBuf::new(),
                    script: None,
                    has_system_packages: false,
                    native,
                })
            }
            Installer::Npm => {
                let native =
                    packages.has_extension("node").then(|| crate::node::prebuilt_for(self.abi.clone()));
                Runtime::Node(Modules { folders: vec![MODULES.into()], is_listed: true, native })
            }
        })
    }
}

/// The names of the packages in an upload.
fn brought(installer: Installer, base: &Path, commands: &Commands) -> BTreeSet<String> {
    let packages = base.join(PACKAGES);
    if installer == Installer::Npm {
        return [base, &packages].iter().flat_map(|dir| crate::node::listed(&dir.join(MODULES))).collect();
    }
    let searched =
        commands.env.0.get("PYTHONPATH").into_iter().flat_map(|list| list.split(':')).flat_map(below);
    let sites =
        BTreeSet::from_iter(searched.map(|dir| base.join(dir)).chain([packages.join(SITE), base.to_owned()]));
    let names = sites.iter().flat_map(|site| children(site)).flatten().map(PathBuf::from);
    names
        .filter(|name| name.extension() == Some("dist-info".as_ref()))
        .map(|name| pip::package_of(&name))
        .collect()
}

fn first_package(pack: &Pack) -> Option<PathBuf> {
    let mut archive = tar::Archive::new(pack.part(&pack.packages).ok()?);
    Some(archive.entries().ok()?.raw(true).next()?.ok()?.path().ok()?.into_owned())
}

fn remove(dir: &Path) -> Result<(), FileError> {
    fs::remove_dir_all(dir)
        .or_else(|error| if is_gone(&error) { Ok(()) } else { Err(FileError::io(dir, error)) })
}

fn failed(why: impl std::fmt::Display) -> PackError {
    PackError::Installation(why.to_string())
}
