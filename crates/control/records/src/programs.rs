//! Copies of the program that a service runs. The file that the service description names may be rebuilt at
//! any time. A replica executes the commands above its last checkpoint again, and another program might
//! answer them differently from what clients received.
//!
//! If the copy does not run like the original, the service runs the original. The program may need files
//! beside it, or the disk of the copy may be mounted without permission to execute.
//!
//! ```text
//!   HOME/services/NAME/programs/DIGEST         a copy or its engine, named as `sha256sum` prints
//!                               runs.json      the copy from which replicas are started
//!                               releases.json  the last releases, whose copies stay for a rollback
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_node::program::{digest, note, note_file};
use smr_os::engine;
use smr_os::files::{FileError, Secrecy, check_writers, private_dir, read, read_json, write_atomically};
use smr_pack::paced::write_copy;
use smr_pack::{PACKAGES_DIR, PROGRAMS_DIR, Pack, named_engine};
use smr_plan::{Application, Blueprint};
use smr_wire::Timestamp;

use crate::builds::{Builds, Program, Runs};
use crate::engines::Engines;
use crate::error::DeployError;
use crate::releases::{Code, Releases};
use crate::service::ServiceDir;

/// The directory of the copies, in that of the service.
pub const DIR: &str = PROGRAMS_DIR;

const RUNS_FILE: &str = "runs.json";

const RELEASES_FILE: &str = "releases.json";

/// Enough for all kept releases, each with the longest description.
const RELEASES_BYTES_MAX: usize = 1 << 22;

/// Enough for three versions with the most builds, each with the longest path.
const RUNS_BYTES_MAX: usize = 1 << 18;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Programs {
    dir: PathBuf,
    engines: Engines,
}

impl Programs {
    pub fn of(service: &ServiceDir) -> Programs {
        Programs::moved(service, service.path().join(DIR))
    }

    /// The copies in a directory that was moved.
    pub fn moved(service: &ServiceDir, dir: PathBuf) -> Programs {
        Programs { dir, engines: Engines::in_home(service.home()) }
    }

    /// The file with which a replica starts. `needs` is the program for which it has ended.
    ///
    /// # Errors
    /// The original of a build cannot be read, or has changed.
    pub fn file_for(
        &self,
        replica_index: usize,
        runs: &Runs,
        needs: Option<Digest>,
    ) -> Result<PathBuf, DeployError> {
        // A replica that has missed several releases needs a copy that is kept for a rollback.
        let is_older = |needs: &Digest| runs.versions().all(|builds| !builds.digests().contains(needs));
        let may_start = |needs: &Digest| {
            let kept = self.stored_releases().kept.into_iter().map(|release| release.code.builds);
            kept.filter(|builds| builds.digests().contains(needs)).all(|builds| runs.may_start(&builds))
        };
        let older = needs.filter(is_older).filter(may_start).map(|it| self.path(it));
        if let Some(copy) = older.filter(|it| it.exists() && !runs.replaces) {
            return Ok(copy);
        }
        let build = runs.build_for(replica_index, needs);
        let is_current = runs.program.digests().contains(&build.digest);
        // The original of an earlier version has often been rebuilt.
        if is_current { self.file(build) } else { Ok(self.path(build.digest)) }
    }

    /// The file of a current build.
    ///
    /// # Errors
    /// The original of a build cannot be read, or has changed.
    pub fn file(&self, program: &Program) -> Result<PathBuf, DeployError> {
        let Some(original) = &program.original else { return Ok(self.path(program.digest)) };
        if digest(original)? != program.digest {
            return Err(DeployError::Rebuilt { program: original.clone() });
        }
        Ok(original.clone())
    }

    pub fn path(&self, program: Digest) -> PathBuf {
        self.dir.join(program.to_string())
    }

    /// The current programs. `None` if the service has no copies.
    ///
    /// # Errors
    /// Their list is damaged, or another user may write it.
    pub fn runs(&self) -> Result<Option<Runs>, FileError> {
        // The file names the program that replicas execute, so no other user may write it.
        check_writers(&self.dir)?;
        let path = self.dir.join(RUNS_FILE);
        let Some(bytes) = read(&path, RUNS_BYTES_MAX)? else { return Ok(None) };
        let runs = serde_json::from_slice(&bytes);
        runs.map(Some).map_err(|error| FileError::io(&path, error.into()))
    }

    /// Copies `program` with its engine, unless there is a copy already.
    ///
    /// # Errors
    /// An IO error.
    pub fn add(&self, program: &Path) -> Result<Program, FileError> {
        let file = File::open(program).map_err(|error| FileError::io(program, error))?;
        // A new service has no copy, so it need not hash the program twice.
        let known = self.dir.exists().then(|| digest(program)).transpose()?;
        self.share_engine_of(program)?;
        let Some(known) = known.filter(|known| self.path(*known).exists()) else { return self.copy(file) };
        if !note_file(&self.path(known)).exists() {
            note(&self.path(known), digest(&self.path(known))?);
        }
        Ok(Program { digest: known, original: None })
    }

    /// Keeps `binary` as the program of a built-in application.
    ///
    /// # Errors
    /// An IO error.
    pub fn add_engine(&self, binary: &Path) -> Result<Program, FileError> {
        Ok(self.noted(self.engines.place(binary, &self.dir)?))
    }

    /// Stores a pack with its engine in one file, as the agents of an earlier release need it.
    ///
    /// # Errors
    /// An IO error.
    pub fn add_self_contained(&self, pack: &Path) -> Result<Program, FileError> {
        self.copy(engine::self_contained(pack).map_err(|error| FileError::io(pack, error))?)
    }

    /// Moves a temporary file here, which is synced and has this digest.
    ///
    /// # Errors
    /// An IO error.
    pub fn take(&self, file: &Path, digest: Digest) -> Result<Program, FileError> {
        self.share_engine_of(file)?;
        let path = self.path(digest);
        if path.exists() || fs::rename(file, &path).is_err() {
            self.add(file)
        } else {
            Ok(self.noted(digest))
        }
    }

    /// The engine that the copy of a program names.
    pub fn engine_of(&self, program: Digest) -> Option<Digest> {
        named_engine(&self.path(program))
    }

    /// These programs, and the engines that their copies name.
    pub fn with_engines(&self, programs: impl IntoIterator<Item = Digest>) -> BTreeSet<Digest> {
        programs.into_iter().flat_map(|program| [Some(program), self.engine_of(program)]).flatten().collect()
    }

    fn share_engine_of(&self, program: &Path) -> Result<(), FileError> {
        private_dir(&self.dir)?;
        let Some(from) = engine::of(program) else { return Ok(()) };
        let to = self.dir.join(from.file_name().expect("it is a digest"));
        engine::share(&from, &to).map_err(|error| FileError::io(&from, error))
    }

    fn copy(&self, program: impl Read) -> Result<Program, FileError> {
        private_dir(&self.dir)?;
        let temporary = self.dir.join("new");
        write_copy(program, &temporary)?;
        // The digest of the copy, because the program may have been rebuilt meanwhile.
        let copied = digest(&temporary)?;
        let path = self.path(copied);
        fs::rename(&temporary, &path).map_err(|error| FileError::io(&path, error))?;
        Ok(self.noted(copied))
    }

    fn noted(&self, digest: Digest) -> Program {
        note(&self.path(digest), digest);
        Program { digest, original: None }
    }

    /// The directory in which these programs unpack their packages.
    pub fn packages(&self) -> PathBuf {
        self.dir.with_file_name(PACKAGES_DIR)
    }

    /// The last releases, up to the selected program. The `blueprint` of the record describes that one.
    ///
    /// # Errors
    /// An IO error.
    pub fn releases(&self, blueprint: &Blueprint) -> Result<Releases, FileError> {
        let (mut releases, Some(runs)) = (self.stored_releases(), self.runs()?) else {
            return Ok(Releases::default());
        };
        if releases.kept.last().is_none_or(|last| last.code.builds != runs.program) {
            let path = self.dir.join(RUNS_FILE);
            let selected = fs::metadata(&path).map_err(|error| FileError::io(&path, error))?.mtime();
            let time = Timestamp(u64::try_from(selected).unwrap_or(0).saturating_mul(1000));
            releases.follow(self.code(runs.program, blueprint), time);
        }
        Ok(releases)
    }

    /// Stores the list, and deletes the copies of releases that have left it.
    ///
    /// # Errors
    /// An IO error.
    pub fn keep_releases(&self, releases: &Releases) -> Result<(), FileError> {
        if *releases == self.stored_releases() {
            return Ok(());
        }
        let json = serde_json::to_vec(releases).expect("plain data");
        write_atomically(&self.dir.join(RELEASES_FILE), &json, Secrecy::Secret)?;
        self.runs()?.iter().try_for_each(|runs| self.remove_others(runs))
    }

    /// A damaged list begins again, because the service runs without it.
    fn stored_releases(&self) -> Releases {
        read_json(&self.dir.join(RELEASES_FILE), RELEASES_BYTES_MAX).ok().flatten().unwrap_or_default()
    }

    fn code(&self, builds: Builds, blueprint: &Blueprint) -> Code {
        let application = blueprint.application.clone();
        let contents = |build: &Program| match &application {
            Application::Builtin(name) => Digest::of("SMRCLOUD-BUILTIN-V1", &[name.as_bytes()]),
            Application::Program(_) => build.digest,
            _ => {
                Pack::open(&self.path(build.digest)).and_then(|pack| pack.contents()).unwrap_or(build.digest)
            }
        };
        let contents = match builds.all().map(contents).collect::<Vec<_>>()[..] {
            [one] => one,
            ref all => Digest::of("SMRCLOUD-BUILDS-V1", &Vec::from_iter(all.iter().map(|it| &it.0[..]))),
        };
        let copies = builds.all().filter_map(|build| fs::metadata(self.path(build.digest)).ok());
        let bytes = copies.map(|copy| copy.len()).sum();
        Code { contents, builds, bytes, application, programs: blueprint.programs.clone() }
    }

    /// Starts replicas from these copies from now on, and deletes those that no release needs.
    ///
    /// # Errors
    /// An IO error.
    pub fn run(&self, runs: &Runs) -> Result<(), FileError> {
        self.select(runs)?;
        self.remove_others(runs)
    }

    /// Starts replicas from these copies from now on.
    ///
    /// # Errors
    /// An IO error.
    pub fn select(&self, runs: &Runs) -> Result<(), FileError> {
        let json = serde_json::to_vec(runs).expect("plain data");
        // This also syncs the directory, and with it the names of the copies.
        write_atomically(&self.dir.join(RUNS_FILE), &json, Secrecy::Public)
    }

    /// # Errors
    /// An IO error.
    pub fn remove_others(&self, runs: &Runs) -> Result<(), FileError> {
        let kept = self.stored_releases().kept;
        let stay =
            runs.versions().chain(kept.iter().map(|release| &release.code.builds)).flat_map(Builds::all);
        let stay = self.with_engines(stay.map(|program| program.digest)).into_iter().map(|it| self.path(it));
        let stays: Vec<PathBuf> = stay.flat_map(|path| [note_file(&path), path]).collect();
        let remove = || {
            for entry in fs::read_dir(&self.dir)? {
                let path = entry?.path();
                if !stays.contains(&path) && !path.ends_with(RUNS_FILE) && !path.ends_with(RELEASES_FILE) {
                    fs::remove_file(path)?;
                }
            }
            self.engines.remove_unused();
            Ok(())
        };
        remove().map_err(|error| FileError::io(&self.dir, error))
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_wire::Slot;

    use super::*;
    use crate::builds::Before;
    use crate::service::Home;

    #[test]
    fn a_copy_of_a_program_stays_unchanged_until_another_one_replaces_it() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
        let (programs, built) = (Programs::of(&service), dir.path().join("built"));
        assert_eq!(programs.runs().unwrap(), None);
        fs::write(&built, "one").unwrap();
        let one = programs.add(&built).unwrap();
        let path = |program: &Program| programs.file(program).unwrap();
        let alone = |program: &Program| Builds::new(program.clone(), Vec::new());
        programs.run(&Runs::only(alone(&one))).unwrap();
        fs::write(&built, "two").unwrap();
        assert_eq!(fs::read(path(&one)).unwrap(), b"one");
        assert_eq!(fs::metadata(path(&one)).unwrap().mode() & 0o777, 0o700);
        let two = programs.add(&built).unwrap();
        let before = Before { program: alone(&one), slot: Slot(8) };
        let runs = Runs { before: Some(before), ..Runs::only(alone(&two)) };
        programs.run(&runs).unwrap();
        assert_eq!(programs.runs().unwrap(), Some(runs));
        assert!(path(&one).exists());
        programs.run(&Runs::only(alone(&two))).unwrap();
        let mut names: Vec<_> =
            fs::read_dir(&programs.dir).unwrap().map(|entry| entry.unwrap().path()).collect();
        names.retain(|name| !name.ends_with(RUNS_FILE));
        names.sort();
        assert_eq!(names, [path(&two), note_file(&path(&two))]);
        let in_place = Program { original: Some(built.clone()), ..two };
        assert_eq!(path(&in_place), built);
        fs::write(&built, "three").unwrap();
        assert!(matches!(programs.file(&in_place), Err(DeployError::Rebuilt { .. })));
    }
}
