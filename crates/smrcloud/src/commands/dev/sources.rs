//! Notices changes in the files of a project. It polls, which also works on shared folders of virtual
//! machines and containers, where the system reports no changes.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::project::Project;
use crate::output::Trouble;
use crate::services;

const FILES_MAX: usize = 20_000;

/// The shortest pause between two scans. A change counts once a further scan finds no other, because editors
/// save in several steps.
const POLL: Duration = Duration::from_millis(50);

/// The pause is so many times the duration of a scan, if that is longer.
const PAUSE_FACTOR: u32 = 10;

/// The contents of larger files are not compared.
const COMPARED_BYTES_MAX: u64 = 1 << 20;

const SKIPPED_FOLDERS: [&str; 3] = ["node_modules", "target", "__pycache__"];

/// Skipped only in the directory of the description. Further down, these are usual names of packages.
const OUTPUT_FOLDERS: [&str; 2] = ["build", "dist"];

/// Files of editors, logs and backups.
const SKIPPED_ENDINGS: [&str; 13] =
    ["~", "#", ".swp", ".swo", ".swx", ".tmp", ".bak", "___", ".pyc", ".log", ".out", ".backup", ".crswap"];

pub(super) struct Sources {
    scope: Scope,
    /// The files as the last build or release has read them.
    known: Files,
}

/// Where a scan looks.
struct Scope {
    dir: PathBuf,
    /// Paths that the description names. Files among them are watched also in a skipped folder.
    named: Vec<PathBuf>,
    description: PathBuf,
    ignored: Vec<PathBuf>,
    /// The home, and the files to which this process prints, by device and inode.
    own: Vec<(u64, u64)>,
}

type Files = BTreeMap<PathBuf, Version>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Version {
    /// A hash of the inode, the length and the time of the last change.
    stamp: u64,
    /// A hash of the bytes.
    contents: u64,
}

impl Sources {
    pub(super) fn of(project: &Project) -> Result<Sources, Trouble> {
        let scope = Scope::of(project)?;
        Ok(Sources { known: scope.scan(&Files::new())?, scope })
    }

    /// Notes the files with which a build or release begins.
    pub(super) fn begin(&mut self, project: &Project) -> Result<(), Trouble> {
        self.scope = Scope::of(project)?;
        self.known = self.scope.scan(&self.known)?;
        Ok(())
    }

    pub(super) fn built(&mut self) -> Result<(), Trouble> {
        let after = self.scope.scan(&self.known)?;
        absorb_output(&mut self.known, &after, &self.scope.named);
        Ok(())
    }

    /// Waits for a change since the beginning of the last build or release.
    pub(super) async fn changed(&mut self) -> Result<(), Trouble> {
        let mut last = self.known.clone();
        loop {
            let began = Instant::now();
            let now = self.scope.scan(&last)?;
            if now == last && now != self.known {
                self.known = now;
                return Ok(());
            }
            last = now;
            tokio::time::sleep(POLL.max(began.elapsed() * PAUSE_FACTOR)).await;
        }
    }
}

/// Takes the changes for known that a build has surely made: those of `named` paths, which the release reads
/// anyway, and files that were written again with the same bytes. Any other may be an edit that the build has
/// missed.
fn absorb_output(known: &mut Files, after: &Files, named: &[PathBuf]) {
    let is_named = |path: &Path| named.iter().any(|named| path.starts_with(named));
    known.retain(|path, _| after.contains_key(path) || !is_named(path));
    for (path, version) in after {
        if is_named(path) || known.get(path).is_some_and(|known| known.contents == version.contents) {
            known.insert(path.clone(), *version);
        }
    }
}

impl Scope {
    fn of(project: &Project) -> Result<Scope, Trouble> {
        let (dir, home) = (project.dir(), services::home()?);
        let own = [home.path(), Path::new("/proc/self/fd/1"), Path::new("/proc/self/fd/2")];
        Ok(Scope {
            dir: dir.to_owned(),
            named: project.named().into_iter().filter(|path| path != dir).collect(),
            description: project.file.clone(),
            ignored: project.dev.ignore.iter().map(|path| dir.join(path)).collect(),
            own: own.iter().flat_map(fs::metadata).map(|found| (found.dev(), found.ino())).collect(),
        })
    }

    /// Reads only the files that differ from those `before`. A file that vanishes meanwhile is left out.
    fn scan(&self, before: &Files) -> Result<Files, Trouble> {
        let named = self.named.iter().chain([&self.description]).filter(|path| path.is_file());
        let mut pending: Vec<PathBuf> = named.chain([&self.dir]).cloned().collect();
        // Symbolic links may form a circle.
        let (mut files, mut visited) = (Files::new(), std::collections::BTreeSet::new());
        while let Some(path) = pending.pop() {
            let Ok(found) = fs::metadata(&path) else { continue };
            let id = (found.dev(), found.ino());
            if self.own.contains(&id) || self.ignored.contains(&path) {
                continue;
            }
            if found.is_file() {
                files.insert(path.clone(), Version::of(&path, &found, before.get(&path)));
            } else if found.is_dir() && visited.insert(id) && self.is_source_folder(&path) {
                let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                let wanted = entries.filter(|entry| !is_skipped(&entry.file_name().to_string_lossy()));
                pending.extend(wanted.map(|entry| entry.path()));
            }
            if files.len() + visited.len() > FILES_MAX {
                return Err(Trouble::new(format!("{} has more than {FILES_MAX} files", self.dir.display()))
                    .help("list large folders below [dev], as in ignore = [\"data\"]"));
            }
        }
        Ok(files)
    }

    fn is_source_folder(&self, path: &Path) -> bool {
        path == self.dir
            || !(SKIPPED_FOLDERS.iter().any(|name| path.ends_with(name))
                || OUTPUT_FOLDERS.iter().any(|name| path == self.dir.join(name))
                || path.join("pyvenv.cfg").exists())
    }
}

fn is_skipped(name: &str) -> bool {
    // Vim tests a folder with a file of this name.
    name.starts_with('.') || name == "4913" || SKIPPED_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

impl Version {
    fn of(path: &Path, found: &Metadata, before: Option<&Version>) -> Version {
        let stamp = hash((found.ino(), found.len(), found.ctime(), found.ctime_nsec()));
        before.copied().filter(|before| before.stamp == stamp).unwrap_or_else(|| {
            let bytes = (found.len() <= COMPARED_BYTES_MAX).then(|| fs::read(path).ok()).flatten();
            Version { stamp, contents: bytes.map_or(stamp, hash) }
        })
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_editors_tools_and_builds_are_not_watched() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().to_owned();
        let watched = ["a.toml", "app.py", "src/build/a.go", "target/release/app"];
        let others = "app.py~ .app.py.swp #app.py# 4913 app.py___jb_tmp___ dev.log .git/HEAD build/app.mjs gen/a \
                      src/__pycache__/a node_modules/a target/a venv/pyvenv.cfg venv/lib/a.py";
        for file in others.split(' ').chain(watched).map(|file| dir.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        std::os::unix::fs::symlink(&dir, dir.join("circle")).unwrap();
        let scope = Scope {
            named: vec![dir.join("target/release/app"), dir.join("node_modules")],
            description: dir.join("a.toml"),
            ignored: vec![dir.join("./gen/")],
            own: Vec::new(),
            dir: dir.clone(),
        };
        let found: Vec<PathBuf> = scope.scan(&Files::new()).unwrap().into_keys().collect();
        assert_eq!(found, watched.map(|file| dir.join(file)));
    }

    #[test]
    fn a_build_hides_its_output_but_no_edit() {
        let files = |files: &[(&str, u64, u64)]| -> Files {
            files.iter().map(|&(path, stamp, contents)| (path.into(), Version { stamp, contents })).collect()
        };
        let is_changed = |after: &[(&str, u64, u64)]| {
            let mut known = files(&[("a.ts", 1, 1), ("a.js", 1, 1), ("out/old", 1, 1)]);
            absorb_output(&mut known, &files(after), &["out".into()]);
            known != files(after)
        };
        assert!(!is_changed(&[("a.ts", 1, 1), ("a.js", 2, 1), ("out/new", 2, 2)]));
        assert!(is_changed(&[("a.ts", 2, 2), ("a.js", 1, 1)]));
        assert!(is_changed(&[("a.js", 1, 1)]));
        assert!(is_changed(&[("a.ts", 1, 1), ("a.js", 1, 1), ("b.ts", 2, 2)]));
    }
}
