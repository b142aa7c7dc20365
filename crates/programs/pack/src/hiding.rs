//! Hides keys from an application that has no sandbox, by Landlock; see landlock(7).
//!
//! Landlock can only allow. So each entry beside the way to a hidden path gets a rule, and the way itself
//! gets none. Only reading is restricted. Landlock also refuses a link or a move that would make a file
//! readable, and the memory and the open files of the replica in `/proc`.

use std::collections::BTreeSet;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use landlock::{
    AccessFs, CompatLevel, Compatible, PathBeneath, Ruleset, RulesetAttr, RulesetCreated, RulesetCreatedAttr,
    RulesetError,
};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use crate::sources::PACKAGES;

/// In the copy of the files: the temporary folder, if that of the machine lies on the way to a hidden path.
const TEMPORARY: &str = ".smrcloud/tmp";

#[derive(Debug, thiserror::Error)]
#[error(
    "the application can read the keys on this machine, because the kernel offers no Landlock: use Linux 5.19 \
     or later with `landlock` in its list of security modules, or set `confine = true`"
)]
pub struct NoLandlock;

/// The kernel's means to hide files.
pub struct Hiding(RulesetCreated);

impl Hiding {
    /// # Errors
    /// The kernel has no Landlock, or one that would forbid each move of a file between folders.
    pub fn new() -> Result<Hiding, NoLandlock> {
        let required = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
        let created = required.handle_access(AccessFs::ReadFile | AccessFs::Refer).and_then(Ruleset::create);
        created.map(Hiding).map_err(|_: RulesetError| NoLandlock)
    }

    /// Keeps this thread, and the `command` that it becomes, from reading the `secret` files and folders. The
    /// application's `copy` and its packages stay readable, also within them.
    ///
    /// # Errors
    /// The kernel refuses, or the copy cannot be written.
    pub fn apply(mut self, secret: &[PathBuf], copy: &Path, command: &mut Command) -> io::Result<()> {
        let hidden = Hidden::new(secret.iter().flat_map(fs::canonicalize));
        let own = [copy.to_owned(), copy.join(PACKAGES)].into_iter().flat_map(fs::canonicalize);
        self.allow(Path::new("/"), AccessFs::Refer)?;
        own.into_iter().try_for_each(|path| self.allow(&path, AccessFs::ReadFile))?;
        for path in hidden.beside_the_way(children) {
            // It may be gone by now. Without its rule, it is only hidden, too.
            let _ = self.allow(&path, AccessFs::ReadFile);
        }
        let named = command.get_envs().find(|(name, _)| *name == "TMPDIR").and_then(|(_, value)| value);
        if fs::canonicalize(named.unwrap_or("/tmp".as_ref())).is_ok_and(|dir| hidden.hides_new_files(&dir)) {
            fs::create_dir_all(copy.join(TEMPORARY))?;
            command.env("TMPDIR", copy.join(TEMPORARY));
        }
        self.0.restrict_self().map_err(io::Error::other)?;
        drop_capabilities()
    }

    fn allow(&mut self, path: &Path, access: AccessFs) -> io::Result<()> {
        // A link may lead to a hidden path. Any other target has a rule by its own path.
        let file = fs::File::options().read(true).custom_flags(libc::O_PATH | libc::O_NOFOLLOW).open(path)?;
        (&mut self.0).add_rule(PathBeneath::new(file, access)).map(drop).map_err(io::Error::other)
    }
}

/// Real paths, of which none lies within another.
struct Hidden(BTreeSet<PathBuf>);

impl Hidden {
    /// The root is left out, since no program could start without it.
    fn new(paths: impl Iterator<Item = PathBuf>) -> Hidden {
        let all: BTreeSet<PathBuf> = paths.filter(|path| path.parent().is_some()).collect();
        let is_outermost = |path: &&PathBuf| !path.ancestors().skip(1).any(|above| all.contains(above));
        Hidden(all.iter().filter(is_outermost).cloned().collect())
    }

    /// The largest files and folders that contain nothing hidden.
    fn beside_the_way(&self, children: impl Fn(&Path) -> Vec<PathBuf>) -> Vec<PathBuf> {
        let above = self.0.iter().flat_map(|path| path.ancestors().skip(1));
        let way: BTreeSet<&Path> = above.chain([Path::new("/")]).collect();
        let is_beside = |path: &PathBuf| !way.contains(path.as_path()) && !self.0.contains(path);
        way.iter().flat_map(|dir| children(dir)).filter(is_beside).collect()
    }

    fn hides_new_files(&self, dir: &Path) -> bool {
        self.0.iter().any(|path| path.starts_with(dir) || dir.starts_with(path))
    }
}

/// With either of these, root could read the environment of the replica in `/proc` despite Landlock. The
/// restriction sets `no_new_privs`, so no program gets them back.
fn drop_capabilities() -> io::Result<()> {
    let mut sets = capabilities(None)?;
    for set in [&mut sets.effective, &mut sets.permitted, &mut sets.inheritable] {
        set.remove(CapabilitySet::SYS_ADMIN | CapabilitySet::PERFMON);
    }
    Ok(set_capabilities(None, sets)?)
}

fn children(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn all_but_the_hidden_paths_and_the_way_to_them_is_allowed() {
        let tree = ["/usr", "/home", "/home/ann", "/home/bob", "/home/ann/keys", "/home/ann/keys2"];
        let tree = tree.into_iter().chain(["/home/ann/keys/a", "/home/ann/keys/b"]).map(PathBuf::from);
        let children = |dir: &Path| tree.clone().filter(|path| path.parent() == Some(dir)).collect();
        let hidden = Hidden::new(["/", "/home/ann/keys/a", "/home/ann/keys"].into_iter().map(PathBuf::from));
        assert_eq!(hidden.beside_the_way(children), ["/usr", "/home/bob", "/home/ann/keys2"].map(Path::new));
        let dirs = ["/home", "/home/ann/keys/b", "/home/ann/keys2", "/usr"];
        assert_eq!(dirs.map(|dir| hidden.hides_new_files(Path::new(dir))), [true, true, false, false]);
    }

    #[test]
    #[ignore = "needs Landlock; .ci/run runs it"]
    fn a_key_is_unreadable_by_each_way_while_the_copy_and_other_files_work_as_before() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        ["home/copy", "other/inner"].iter().for_each(|dir| fs::create_dir_all(path(dir)).unwrap());
        ["home/key", "home/copy/app", "beside"].iter().for_each(|file| fs::write(path(file), "a").unwrap());
        symlink(path("home"), path("link")).unwrap();
        let check = || {
            let mut command = Command::new("unused");
            command.env("TMPDIR", root.path());
            Hiding::new().unwrap().apply(&[path("home")], &path("home/copy"), &mut command).unwrap();
            for key in ["home/key", "link/key", "home/copy/../key"] {
                assert_eq!(fs::read(path(key)).unwrap_err().kind(), io::ErrorKind::PermissionDenied, "{key}");
            }
            assert!(fs::hard_link(path("home/key"), path("other/key")).is_err());
            let temporary = Path::new(command.get_envs().next().unwrap().1.unwrap()).join("new");
            [&temporary, &path("other/new")].iter().for_each(|file| fs::write(file, "a").unwrap());
            fs::rename(path("other/new"), path("other/inner/new")).unwrap();
            for file in [temporary, path("home/copy/app"), path("beside"), path("other/inner/new")] {
                assert_eq!(fs::read(&file).unwrap(), b"a", "{file:?}");
            }
        };
        // The restriction ends with its thread.
        std::thread::scope(|scope| scope.spawn(check).join().unwrap());
    }
}
