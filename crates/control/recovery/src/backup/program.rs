//! The program of a service in its backup: each build, as the replicas run it. A build of a `command` is a
//! [pack](smr_pack), and has the files of the application. A restore gives it the restoring `smrcloud` as
//! its engine. A built-in application is in every `smrcloud`, so its backup has no program.

use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_os::files::{FileError, private_dir};
use smr_pack::Pack;
use smr_plan::{Application, Blueprint};
use smr_records::programs::Programs;
use smr_records::service::{Home, ServiceDir};

/// One build of a program. The file is open, so a release that deletes it meanwhile does no harm.
#[derive(Debug)]
pub struct Build {
    pub(crate) digest: Digest,
    pub(crate) file: File,
}

impl Build {
    /// The current builds of a service, or in words why they are not on this machine.
    pub(super) fn all(service: &ServiceDir, blueprint: &Blueprint) -> Result<Vec<Build>, String> {
        if matches!(blueprint.application, Application::Builtin(_)) {
            return Ok(Vec::new());
        }
        let programs = Programs::of(service);
        let runs = programs.runs().map_err(|error| error.to_string())?;
        let runs = runs.ok_or("the service has no copy of it")?;
        let builds = runs.program.all().map(|build| {
            let path = build.original.clone().unwrap_or_else(|| programs.path(build.digest));
            Build::open(&path, build.digest).map_err(|error| format!("{}: {error}", path.display()))
        });
        builds.collect()
    }

    pub(crate) fn open(path: &Path, digest: Digest) -> io::Result<Build> {
        let mut file = File::open(path)?;
        if Digest::of_stream(&file)? != digest {
            return Err(io::Error::other("it has changed since its release"));
        }
        file.rewind()?;
        Ok(Build { digest, file })
    }

    /// The `builds` of an earlier release that this `smrcloud` can run. There are none if one is a Rust
    /// program, or needs a mode that is gone. A restore then takes the described program.
    pub(crate) fn upgradable(builds: Vec<Build>) -> Vec<Build> {
        let runs = |build: &Build| Pack::open(&build.path()).is_ok_and(|pack| pack.removed_mode().is_none());
        if builds.iter().all(runs) { builds } else { Vec::new() }
    }

    /// A path of the file for this process, as long as the build exists.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }
}

/// Has the programs of restores that are under way.
pub(crate) fn restoring_dir(home: &Home) -> PathBuf {
    home.path().join("restoring")
}

/// A file on the disk of `dir` that has no name, so that it vanishes with this process.
pub(super) fn unnamed_file(dir: &Path) -> Result<File, FileError> {
    private_dir(dir)?;
    tempfile::tempfile_in(dir).map_err(|error| FileError::io(dir, error))
}
