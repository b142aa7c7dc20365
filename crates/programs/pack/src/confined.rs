//! The copy of an application as its sandbox shows it. Its paths are equal on all machines.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::CommandLine;
use crate::confinement::{Sandbox, View, hand_over};
use crate::manifest::Runtime;
use crate::rootfs::ROOT;
use crate::sources::PACKAGES;
use crate::unpacked::PYTHON;

const FILES_INSIDE: &str = "/application";

const PACKAGES_INSIDE: &str = "/packages";

/// In the copy of the files: a link to the packages that works outside of the sandbox.
const PACKAGES_OUTSIDE: &str = ".smrcloud/unpacked";

impl CommandLine {
    /// Makes the complete copy in `dir` usable in a sandbox.
    pub(crate) fn prepare_sandbox(&self, dir: &Path) -> io::Result<()> {
        if self.packages.is_some() {
            fs::rename(dir.join(PACKAGES), dir.join(PACKAGES_OUTSIDE))?;
            symlink(PACKAGES_INSIDE, dir.join(PACKAGES))?;
        }
        hand_over(dir)
    }

    /// The sandbox for the copy at the real path `dir`.
    ///
    /// # Errors
    /// The program is not installed, or the sandbox would show the keys of the replica.
    pub fn sandbox(&self, dir: &Path) -> io::Result<Sandbox> {
        let packages = self.packages.map(|_| fs::read_link(dir.join(PACKAGES_OUTSIDE))).transpose()?;
        let mut sandbox = match (&self.runtime, packages) {
            (Some(Runtime::Image { dir }), Some(packages)) => self.start_in(
                View([("/".into(), packages.join(ROOT))].into()),
                vec![self.program.clone()],
                dir,
            ),
            (_, packages) => self.on_system(dir, packages)?,
        };
        sandbox.env.extend(self.env.0.clone());
        Ok(sandbox)
    }

    fn on_system(&self, dir: &Path, packages: Option<PathBuf>) -> io::Result<Sandbox> {
        let mut view = View::system();
        let program = self.install(dir, &mut view);
        let missing = || io::Error::other(format!("{} is not installed", self.program.display()));
        // Tools such as `npm` and `tsx` look for it in `PATH`.
        let node = matches!(self.runtime, Some(Runtime::Node(_))).then(|| view.install(Path::new("node")));
        if view.shows(dir) {
            return Err(io::Error::other(format!(
                "a sandbox shows installed software, and {} is among it; move SMRCLOUD_HOME",
                dir.display()
            )));
        }
        view.0.insert(FILES_INSIDE.into(), dir.to_owned());
        view.0.extend(packages.map(|packages| (PACKAGES_INSIDE.into(), packages)));
        let mut sandbox = self.start_in(view, program.ok_or_else(missing)?, Path::new(FILES_INSIDE));
        if let Some(bin) = node.flatten().as_deref().and_then(Path::parent) {
            sandbox
                .env
                .entry("PATH".to_owned())
                .and_modify(|rest| *rest = format!("{}:{rest}", bin.display()));
        }
        Ok(sandbox)
    }

    /// Adds the interpreter to the view. Returns the words before the arguments.
    fn install(&self, dir: &Path, view: &mut View) -> Option<Vec<PathBuf>> {
        match &self.runtime {
            Some(Runtime::Python(venv)) if dir.join(PYTHON).exists() => {
                view.install(&dir.join(PYTHON))?;
                let script = venv.script.iter().map(|script| Path::new(PACKAGES).join(script));
                Some([Path::new(FILES_INSIDE).join(PYTHON)].into_iter().chain(script).collect())
            }
            _ if self.name().components().count() > 1 => Some(vec![self.program.clone()]),
            _ => Some(vec![view.install(self.installed())?]),
        }
    }

    fn start_in(&self, view: View, program: Vec<PathBuf>, dir: &Path) -> Sandbox {
        let mut sandbox =
            Sandbox::new(view, program.into_iter().chain(self.arguments.iter().map(PathBuf::from)));
        sandbox.dir = dir.to_owned();
        sandbox
    }
}
