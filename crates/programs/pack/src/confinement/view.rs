//! The files that a sandbox shows.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Installed software, and what the loader and Java need of `/etc`.
const SYSTEM: [&str; 8] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/etc/alternatives",
    "/etc/crypto-policies",
    "/etc/ld.so.cache",
];

/// The path on the machine for each path in the sandbox. A folder precedes what is mounted in it.
#[derive(Clone, Default, Debug)]
pub(crate) struct View(pub(crate) BTreeMap<PathBuf, PathBuf>);

impl View {
    pub(crate) fn system() -> View {
        let settings = fs::read_dir("/etc").into_iter().flatten().flatten().map(|entry| entry.path());
        let java = settings.filter(|path| path.to_string_lossy().starts_with("/etc/java"));
        let paths = SYSTEM.into_iter().map(PathBuf::from).chain(java).filter(|path| path.exists());
        View(paths.map(|path| (path.clone(), path)).collect())
    }

    /// Shows a program of this machine, which may be one in `PATH`. Returns its path in the sandbox.
    pub(crate) fn install(&mut self, program: &Path) -> Option<PathBuf> {
        let search = std::env::var_os("PATH").unwrap_or_default();
        let runs = |path: &PathBuf| path.metadata().is_ok_and(|it| it.is_file() && it.mode() & 0o111 != 0);
        let paths = std::env::split_paths(&search).map(|dir| dir.join(program));
        // The current directory may have the files of the application.
        let found = paths.filter(|path| path.is_absolute()).find(runs)?;
        let real = found.canonicalize().ok()?;
        if self.shows(&real) {
            // Some programs act by the name of the link.
            return Some(if self.shows(&found) { found } else { real });
        }
        // A link could lead to any folder.
        let folders = libraries(&real).into_iter().filter(|dir| dir.is_dir() && !dir.is_symlink());
        self.0.extend(folders.chain([real.clone()]).map(|path| (path.clone(), path)));
        Some(real)
    }

    pub(crate) fn shows(&self, path: &Path) -> bool {
        self.0.values().any(|shown| path.starts_with(shown))
    }
}

/// The folders that an interpreter needs of its installation. The installation itself may be a home.
fn libraries(program: &Path) -> Vec<PathBuf> {
    let folders: &[&str] = match program.file_name().and_then(|name| name.to_str()) {
        Some("java") => &["lib", "conf"],
        Some(name) if name == "node" || name.starts_with("python") || name.starts_with("pypy") => &["lib"],
        _ => &[],
    };
    let bin = program.parent().filter(|dir| dir.ends_with("bin"));
    folders.iter().filter_map(|folder| Some(bin?.with_file_name(folder))).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn an_interpreter_brings_its_libraries_but_no_other_file_and_no_linked_folder() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().canonicalize().unwrap().join(name);
        ["bin", "lib", "keys"].iter().for_each(|name| fs::create_dir(path(name)).unwrap());
        symlink("keys", path("conf")).unwrap();
        for (name, mode, shown) in [
            ("bin/java", 0o755, &["bin/java", "lib"][..]),
            ("bin/tool", 0o755, &["bin/tool"]),
            ("keys/admin.key", 0o600, &[]),
        ] {
            fs::write(path(name), "").unwrap();
            fs::set_permissions(path(name), PermissionsExt::from_mode(mode)).unwrap();
            let mut view = View::default();
            view.install(&path(name));
            assert!(view.0.into_values().eq(shown.iter().map(|name| path(name))), "{name}");
        }
    }
}
