//! Shared libraries of a program. Its own loader lists them, as `ldd` does, so the container has the same
//! ones.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use super::{DATA, Elf, ImageError, LIBRARIES, LOADER, PROGRAM, read};

/// Since this version, the C library resolves names without further libraries.
const RESOLVES_ITSELF: &[u8] = b"GLIBC_2.34\0";

/// What an older one loads to resolve names. No program lists them.
const RESOLVERS: [&str; 3] = ["libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2"];

/// A program that each machine has, and that is linked with its C library.
const SHELL: &str = "/bin/sh";

/// What a program in Rust or Go may need beside the C library, depending on its compiler.
const USUAL: [&str; 7] = [
    "libgcc_s.so.1",
    "libm.so.6",
    "libpthread.so.0",
    "libdl.so.2",
    "librt.so.1",
    "libutil.so.1",
    "libresolv.so.2",
];

/// The folder for libraries that cannot have their path of this machine in a container.
const MOVED: &str = "/libraries";

/// Paths that mounts hide in a container, or that the image uses otherwise.
const RESERVED: [&str; 8] = ["/dev", "/etc", "/proc", "/sys", "/tmp", DATA, MOVED, PROGRAM];

/// Each path in the image, and the file of this machine that belongs there.
pub(super) type Libraries = BTreeMap<PathBuf, PathBuf>;

/// A loader, and the libraries that go with it.
pub(super) type Linked = (String, Libraries);

/// The loader and all libraries of a program.
fn of(program: &Path, loader: &str) -> Result<Libraries, ImageError> {
    let unlisted = |why: String| ImageError::Libraries { program: program.to_owned(), why };
    // `$ORIGIN` is the directory behind all links. A deleted program has none, but a link in /proc.
    let real = program.canonicalize().or_else(|_| std::path::absolute(program));
    let real = real.map_err(|error| unlisted(error.to_string()))?;
    let output = Command::new(loader).arg("--list").arg(&real).output();
    let output =
        output.map_err(|error| unlisted(format!("its loader {loader} does not run here: {error}")))?;
    let listed = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        return Err(unlisted(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    let mut found = parse(&listed).map_err(|name| unlisted(format!("this machine has no {name}")))?;
    found.push(Library { name: loader.to_owned(), path: loader.into() });
    if let Some(c_library) = found.iter().find(|library| library.path.ends_with("libc.so.6")) {
        let resolvers = resolvers(&read(&c_library.path)?, &c_library.path);
        found.extend(resolvers);
    }
    let placed = |library: Library| match library.path_in_image() {
        Some(inside) => Ok((inside, library.path)),
        None => Err(ImageError::LibraryPath { program: program.to_owned(), library: library.name }),
    };
    found.into_iter().map(placed).collect()
}

/// The loader and the libraries of a program. `None` if it is linked statically.
pub(super) fn own(program: &Path, elf: &Elf) -> Result<Option<Linked>, ImageError> {
    elf.loader.as_ref().map(|loader| Ok((loader.clone(), of(program, loader)?))).transpose()
}

/// As [`own`], with the usual libraries of the applications that an agent starts. A static agent gets the
/// loader of this machine, if that has one for its processor.
pub(super) fn of_agent(program: &Path, elf: &Elf) -> Result<Option<Linked>, ImageError> {
    let found = own(program, elf)?.or_else(|| of_shell(elf));
    Ok(found.map(|(loader, libraries)| (loader, with_usual(libraries))))
}

fn of_shell(program: &Elf) -> Option<Linked> {
    let shell = Elf::read(&read(Path::new(SHELL)).ok()?).ok().filter(|it| it.machine == program.machine)?;
    own(Path::new(SHELL), &shell).ok()?
}

fn with_usual(mut libraries: Libraries) -> Libraries {
    let listed: Vec<PathBuf> = libraries.values().cloned().collect();
    for name in USUAL.into_iter().filter(|name| !listed.iter().any(|file| file.ends_with(name))) {
        let Some(path) = listed.iter().map(|file| file.with_file_name(name)).find(|path| path.exists())
        else {
            continue;
        };
        let library = Library { name: name.to_owned(), path };
        libraries.extend(library.path_in_image().map(|inside| (inside, library.path)));
    }
    libraries
}

/// Moves the loader and the libraries into one folder, where they replace no file of another image.
pub(super) fn apart(libraries: Libraries, loader: &str) -> Libraries {
    let moved = |(inside, file): (PathBuf, PathBuf)| match inside.file_name() {
        Some(name) if file != Path::new(loader) => (Path::new(LIBRARIES).join(name), file),
        _ => (LOADER.into(), file),
    };
    libraries.into_iter().map(moved).collect()
}

#[derive(PartialEq, Eq, Debug)]
struct Library {
    /// As the program names it. The loader searches for it, unless it is a path.
    name: String,
    path: PathBuf,
}

impl Library {
    /// `None` if the program names it by a path that no archive can have.
    fn path_in_image(&self) -> Option<PathBuf> {
        let path = &self.path;
        let is_direct = path.is_absolute() && path.components().all(|part| part != Component::ParentDir);
        if self.name.contains('/') {
            return is_direct.then(|| path.components().collect());
        }
        // These characters have a meaning in `LD_LIBRARY_PATH`.
        let is_searchable = !path.to_string_lossy().contains([':', ';', '$']);
        let stays = is_direct && is_searchable && !RESERVED.iter().any(|reserved| path.starts_with(reserved));
        Some(if stays { path.components().collect() } else { Path::new(MOVED).join(&self.name) })
    }
}

/// The libraries in a list of the loader, or the name of one that it does not find.
fn parse(listed: &str) -> Result<Vec<Library>, String> {
    let mut libraries = Vec::new();
    for line in listed.lines().map(str::trim) {
        let line = line.rsplit_once(" (0x").map_or(line, |(line, _)| line);
        let (name, path) = line.split_once(" => ").unwrap_or((line, line));
        if path == "not found" {
            return Err(name.to_owned());
        }
        // The kernel provides one library, which has no file.
        if path.contains('/') || Path::new(path).is_file() {
            libraries.push(Library { name: name.to_owned(), path: path.into() });
        }
    }
    Ok(libraries)
}

fn resolvers(c_library: &[u8], path: &Path) -> Vec<Library> {
    if c_library.windows(RESOLVES_ITSELF.len()).any(|bytes| bytes == RESOLVES_ITSELF) {
        return Vec::new();
    }
    let beside = |name: &str| Library { name: name.to_owned(), path: path.with_file_name(name) };
    RESOLVERS.into_iter().map(beside).filter(|library| library.path.exists()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The paths in the image for a list of the loader.
    fn placed(listed: &str) -> Vec<Option<PathBuf>> {
        parse(listed).unwrap().iter().map(Library::path_in_image).collect()
    }

    #[test]
    fn a_library_moves_if_the_container_would_not_find_it_at_its_path() {
        for path in ["/opt/a/bin/../lib", "lib", ".", "/tmp/build", "/data/lib", "/etc/a", "/opt/12:00"] {
            let listed = format!("\tliba.so => {path}/liba.so (0x7f)\n");
            assert_eq!(placed(&listed), [Some("/libraries/liba.so".into())], "{path}");
        }
        assert_eq!(placed("\t/opt/a/../liba.so (0x7f)\n\tlib/liba.so (0x7f)\n"), [None, None]);
    }

    #[test]
    fn lists_of_both_common_loaders_are_understood() {
        let glibc = "\tlinux-vdso.so.1 (0x00007ffd)\n\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x0)\n\
                     \tliba.so => /opt/my app/liba.so (0x00007f)\n\t/lib64/ld-linux-x86-64.so.2 (0x00007f)\n";
        let paths = ["/lib/x86_64-linux-gnu/libc.so.6", "/opt/my app/liba.so", "/lib64/ld-linux-x86-64.so.2"];
        assert_eq!(placed(glibc), paths.map(|path| Some(path.into())));
        let musl = "\t/lib/ld-musl-x86_64.so.1 (0x7f)\n\tlibc.so => /lib/ld-musl-x86_64.so.1 (0x7f)\n";
        assert_eq!(placed(musl), vec![Some("/lib/ld-musl-x86_64.so.1".into()); 2]);
        assert_eq!(parse("\tliba.so => not found\n"), Err("liba.so".to_owned()));
    }

    #[test]
    fn an_agent_gets_the_usual_libraries_that_it_does_not_need_itself() {
        let dir = tempfile::tempdir().unwrap();
        let [own, usual, other] =
            ["libc.so.6", "libresolv.so.2", "libz.so.1"].map(|name| dir.path().join(name));
        for file in [&own, &usual, &other] {
            std::fs::write(file, "").unwrap();
        }
        let files = with_usual([("/lib/libc.so.6".into(), own.clone())].into()).into_values();
        assert_eq!(Vec::from_iter(files), [own, usual]);
    }

    #[test]
    fn an_old_c_library_gets_what_it_loads_to_resolve_names() {
        let dir = tempfile::tempdir().unwrap();
        let resolver = dir.path().join("libnss_dns.so.2");
        std::fs::write(&resolver, "").unwrap();
        let path = dir.path().join("libc.so.6");
        let resolver = Library { name: "libnss_dns.so.2".to_owned(), path: resolver };
        assert_eq!(resolvers(b"..GLIBC_2.31\0..", &path), [resolver]);
        assert!(resolvers(b"..GLIBC_2.34\0..", &path).is_empty());
    }
}
