//! The copy of an application in which its processes run, and their command.

use std::fs;
use std::io::{self, BufReader};
use std::ops::Range;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use smr_crypto::Digest;
use smr_docker::is_in_base_image;
use smr_os::files::{FileError, Secrecy, private_dir, write_atomically};

use crate::abi::Abi;
use crate::archive::{MODULES, way_up};
use crate::cache::Cached;
use crate::confinement::hand_over;
use crate::interpreter::{Python, Sites};
use crate::manifest::{Modules, Runtime, Venv};
use crate::python::SITE;
use crate::sources::{OWN_DIR, PACKAGES};
use crate::{CommandLine, Pack, Scratch, variables};

/// The interpreter of the copy's virtual environment.
pub(crate) const PYTHON: &str = ".smrcloud/bin/python";

#[derive(Debug)]
pub struct Unpacked {
    pub dir: Scratch,
    /// Says that the packages do not fit this machine.
    pub warning: Option<String>,
    _packages: Option<Cached>,
}

impl Pack {
    /// Replaces the directory `dir` by the files of the application. Its packages are kept in `cache`, or
    /// else end with the copy.
    ///
    /// # Errors
    /// An IO error.
    pub fn unpack(&self, dir: PathBuf, cache: Option<&Path>) -> Result<Unpacked, FileError> {
        let copy = self.copy(dir, cache)?;
        if let Some(line) = self.manifest.line().filter(|line| line.is_confined) {
            line.prepare_sandbox(copy.dir.path()).map_err(|error| FileError::io(copy.dir.path(), error))?;
        }
        Ok(copy)
    }

    fn copy(&self, dir: PathBuf, cache: Option<&Path>) -> Result<Unpacked, FileError> {
        let dir = Scratch::create(dir)?;
        let failed = |error| FileError::io(dir.path(), error);
        self.extract(&self.files, dir.path()).map_err(failed)?;
        let Some((line, tar)) = self.manifest.line().zip(self.manifest.packages()) else {
            return Ok(Unpacked { dir, warning: None, _packages: None });
        };
        let own = dir.path().join(OWN_DIR);
        let cache = cache.unwrap_or(&own);
        [&own, cache].into_iter().try_for_each(private_dir)?;
        let extract = |path: &Path| self.extract(&self.packages, path);
        let packages = if line.is_confined {
            // They may get another owner, so an unconfined release does not share them.
            let name = Digest::of("SMRCLOUD-CONFINED-PACKAGES-V1", &[&tar.digest.0]);
            Cached::open(cache, name, |path| extract(path).and_then(|()| hand_over(path)))
        } else {
            Cached::open(cache, tar.digest, extract)
        };
        let packages = packages.map_err(|error| FileError::io(cache, error))?;
        symlink(&packages.path, dir.path().join(PACKAGES)).map_err(failed)?;
        let warning = match &line.runtime {
            Some(Runtime::Python(venv)) => line.create_venv(venv, dir.path()),
            Some(Runtime::Node(modules)) => line.link_modules(modules, dir.path()),
            Some(Runtime::Image { .. }) | None => Ok(None),
        };
        Ok(Unpacked { warning: warning.map_err(failed)?, dir, _packages: Some(packages) })
    }

    fn extract(&self, part: &Range<u64>, dir: &Path) -> io::Result<()> {
        let mut archive = tar::Archive::new(BufReader::new(self.part(part)?));
        // Caches of compiled code would take a new version for the old one if both had the same time.
        archive.set_preserve_mtime(false);
        archive.unpack(dir)
    }
}

impl CommandLine {
    /// The command that runs the application in its copy `dir`, an absolute path.
    #[must_use]
    pub fn command(&self, dir: &Path) -> Command {
        let mut command = Command::new(self.installed());
        if let Some(Runtime::Python(venv)) = self.runtime.as_ref().filter(|_| dir.join(PYTHON).exists()) {
            command = Command::new(dir.join(PYTHON));
            command.args(venv.script.iter().map(|script| Path::new(PACKAGES).join(script)));
        }
        if is_in_base_image() {
            // No shell has started this replica, and the variables of the image belong to its software.
            // With this one, each start would compile all packages again.
            smr_os::credentials::withhold(&mut command).env_remove("PYTHONDONTWRITEBYTECODE");
        } else {
            command.env_clear().envs(variables::inherited(std::env::vars_os()));
        }
        // Python would keep what is printed from the log until a buffer is full.
        command.args(&self.arguments).env("PYTHONUNBUFFERED", "1").envs(&self.env.0);
        command
    }

    /// Another machine may have the interpreter elsewhere. An image may have a second one there.
    pub(crate) fn installed(&self) -> &Path {
        self.found_at.as_ref().filter(|path| path.exists() && !is_in_base_image()).unwrap_or(&self.program)
    }

    /// Makes a virtual environment of the packages, if this machine has an interpreter that fits them.
    fn create_venv(&self, venv: &Venv, dir: &Path) -> io::Result<Option<String>> {
        let (base, named) =
            ((!is_in_base_image()).then_some(&*venv.base), venv.script.is_none().then(|| self.installed()));
        // An image may have packages that the machine of `up` lacks.
        let sites =
            if venv.has_system_packages || is_in_base_image() { Sites::Wanted } else { Sites::Skipped };
        let mut unfit = None;
        for python in base
            .into_iter()
            .chain(named)
            .chain([Path::new("python3")])
            .filter_map(|program| Python::ask(self, program, sites))
        {
            if venv.native.as_ref().is_none_or(|needed| python.abi.loads(needed)) {
                return write_venv(&python, dir).map(|()| None);
            }
            unfit = Some(python.abi);
        }
        Ok(Some(match venv.native.as_ref().zip(unfit) {
            Some((needed, found)) => misfit(needed, &found, INSTALLED),
            None => format!("the interpreter of the release, {}, is not installed", venv.base.display()),
        }))
    }

    /// Most addons work with several versions of Node.js. So they give way only to installed packages.
    fn link_modules(&self, modules: &Modules, dir: &Path) -> io::Result<Option<String>> {
        let node = if self.program.ends_with("node") { self.installed() } else { Path::new("node") };
        let unfit = modules.native.as_ref().and_then(|needed| Some((needed, Abi::of_node(self, node)?)));
        let unfit = unfit.filter(|(needed, found)| !found.loads(needed));
        let are_installed = std::env::var_os("NODE_PATH").is_some()
            || dir.ancestors().skip(1).any(|parent| parent.join(MODULES).is_dir());
        let gives_way = are_installed && !modules.is_listed && !self.is_confined;
        if let Some((needed, found)) = unfit.as_ref().filter(|_| gives_way) {
            return Ok(Some(misfit(needed, found, INSTALLED)));
        }
        for folder in &modules.folders {
            let link = dir.join(folder);
            fs::create_dir_all(link.parent().expect("it is in the copy"))?;
            symlink(way_up(folder).join(PACKAGES).join(folder), link)?;
        }
        Ok(unfit
            .map(|(needed, found)| misfit(needed, &found, "It fails if it loads an addon that does not fit")))
    }
}

const INSTALLED: &str = "It uses the packages that are installed there, which are no part of a release";

fn misfit(needed: &Abi, found: &Abi, consequence: &str) -> String {
    format!("the application has native packages for {needed}, but its interpreter is {found}. {consequence}")
}

fn write_venv(python: &Python, dir: &Path) -> io::Result<()> {
    let (root, site) = (dir.join(OWN_DIR), dir.join(PACKAGES).join(SITE));
    let library = root.join("lib").join(&python.library);
    [&root.join("bin"), &library].into_iter().try_for_each(fs::create_dir_all)?;
    symlink(Path::new("../../packages").join(SITE), library.join("site-packages"))?;
    symlink("lib", root.join("lib64"))?;
    let home = python.base.parent().unwrap_or(&python.base).display();
    fs::write(root.join("pyvenv.cfg"), format!("home = {home}\ninclude-system-site-packages = false\n"))?;
    // This name puts the installed packages behind all others.
    let installed = site.join("~installed.pth");
    let lines = python.sites.iter().map(|site| serde_json::Value::from(site.as_str()));
    let lines: String = lines.map(|site| format!("import site; site.addsitedir({site})\n")).collect();
    if fs::read_to_string(&installed).unwrap_or_default() != lines {
        let lock = fs::File::open(&site)?;
        lock.lock()?;
        write_atomically(&installed, lines.as_bytes(), Secrecy::Public).map_err(io::Error::other)?;
        // The user of a sandbox reads it, whatever the umask is.
        fs::set_permissions(&installed, PermissionsExt::from_mode(0o644))?;
    }
    symlink(&python.base, dir.join(PYTHON))
}
