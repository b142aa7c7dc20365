//! Images from one program file, without a registry and without `docker build`.
//!
//! ```text
//!   /program                    the entry point
//!   /usr/bin/kubectl            only for the operator
//!   its loader and libraries    at the paths of this machine, or else in /libraries
//!   /etc                        users, groups, how names are resolved, and root certificates
//!   /tmp  /data                 for a temporary file system and a volume; nothing else is written to
//! ```
//!
//! The archive has the format of `docker save`: `manifest.json` names the configuration and the layer. Equal
//! programs, libraries and certificates give equal bytes.
//!
//! A recipe with a *base* adds to an image that exists. The base keeps its C library, which may not fit the
//! program. So the program is started by its own loader, which lies in /smrcloud with its libraries.
//!
//! An agent starts further programs. If it is linked statically, its image gets the C library of this machine
//! for them.

mod elf;
mod libraries;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use hyper::body::Bytes;
use serde_json::json;
use smr_crypto::Digest;
use tar::{Builder, EntryType, Header};

use elf::Elf;
use libraries::{Libraries, Linked};

/// Path of the program in its container.
pub const PROGRAM: &str = "/program";

const KUBECTL: &str = "/usr/bin/kubectl";

/// Path of the program's loader in an image with a base.
pub const LOADER: &str = "/smrcloud/loader";

/// The folder of [`LOADER`] and of the libraries.
const LIBRARIES: &str = "/smrcloud";

/// The words before a dynamically linked program in an image with a base; see ld.so(8).
const LOADING: [&str; 3] = [LOADER, "--library-path", LIBRARIES];

/// Path of the volume. A new volume takes over its owner and mode.
pub const DATA: &str = "/data";

/// User and group of the program. No system gives this number to a person or to a service of its own.
pub const USER: u32 = 10001;

/// Where systems keep their root certificates: Debian and Alpine, Red Hat, SUSE, and others. An image has
/// those of this machine at the first path.
const ROOTS: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Largest image. It is in memory while it is made.
pub const IMAGE_BYTES_MAX: u64 = 1 << 30;

/// Label with the digest of everything in the image.
const CONTENTS_LABEL: &str = "com.smrcloud.contents";

/// Label with the digest of the program, as `sha256sum` prints it.
const PROGRAM_LABEL: &str = "com.smrcloud.program";

/// Time of all files, so that equal contents give equal images.
const CREATED: &str = "1970-01-01T00:00:00Z";

/// Linkers put the path of the loader within so many bytes from the start of a program.
const HEADER_BYTES_MAX: u64 = 1 << 16;

/// Archives consist of such blocks.
const BLOCK_BYTES: usize = 512;

/// An image that can be given to an engine or written to a file.
#[derive(Clone)]
pub struct Recipe {
    program: PathBuf,
    digest: Digest,
    elf: Elf,
    files: BTreeMap<PathBuf, u64>,
    layer: Bytes,
    contents: Digest,
    base: Option<String>,
}

/// A program from which no image can be made.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    #[error("cannot read {file}: {error}")]
    Read { file: PathBuf, error: io::Error },
    #[error("no container can run {program}: {why}")]
    Program { program: PathBuf, why: &'static str },
    #[error(
        "the shared libraries of {program} are not known: {why}; make the image on a machine that runs the \
         program, or link it statically"
    )]
    Libraries { program: PathBuf, why: String },
    #[error(
        "no container can run {program}: it names {library} by a relative path, or by one with `..`; link it \
         with -l and -rpath, or statically"
    )]
    LibraryPath { program: PathBuf, library: String },
    #[error("{program} and its libraries have more than {IMAGE_BYTES_MAX} bytes")]
    Size { program: PathBuf },
}

impl Recipe {
    /// Collects a program, its libraries, and the few files that they need.
    ///
    /// # Errors
    /// No container can run the program, or its libraries are not on this machine.
    pub fn new(program: &Path) -> Result<Recipe, ImageError> {
        Recipe::with(None, program, None, libraries::own)
    }

    /// As [`Recipe::new`], with `kubectl` and its libraries.
    ///
    /// # Errors
    /// As for [`Recipe::new`], for either program.
    pub fn of_operator(program: &Path, kubectl: &Path) -> Result<Recipe, ImageError> {
        Recipe::with(None, program, Some(kubectl), libraries::own)
    }

    /// As [`Recipe::new`], for an agent, and on top of the image with the name `base`.
    ///
    /// # Errors
    /// As for [`Recipe::new`].
    pub fn over(base: Option<&str>, program: &Path) -> Result<Recipe, ImageError> {
        Recipe::with(base, program, None, libraries::of_agent)
    }

    fn with(
        base: Option<&str>,
        program: &Path,
        kubectl: Option<&Path>,
        linked: fn(&Path, &Elf) -> Result<Option<Linked>, ImageError>,
    ) -> Result<Recipe, ImageError> {
        let code = read(program)?;
        let elf = Elf::read(&code).map_err(|why| ImageError::Program { program: program.to_owned(), why })?;
        let mut libraries = match (linked(program, &elf)?, base) {
            (None, _) => Libraries::new(),
            (Some((_, libraries)), None) => libraries,
            (Some((loader, libraries)), Some(_)) => libraries::apart(libraries, &loader),
        };
        if let Some(kubectl) = kubectl {
            let elf = Elf::read(&read(kubectl)?)
                .map_err(|why| ImageError::Program { program: kubectl.to_owned(), why })?;
            libraries.extend(libraries::own(kubectl, &elf)?.into_iter().flat_map(|(_, own)| own));
            libraries.insert(KUBECTL.into(), kubectl.to_owned());
        }
        let digest = Digest::plain(&[&code]);
        let mut layer = Layer::default();
        layer.file(Path::new(PROGRAM), &code, 0o755);
        drop(code);
        for (inside, library) in &libraries {
            layer.file(inside, &read(library)?, 0o755);
            if layer.bytes() > IMAGE_BYTES_MAX {
                return Err(ImageError::Size { program: program.to_owned() });
            }
        }
        if base.is_none() {
            layer.system_files();
        }
        // The temporary file system takes over the mode of this folder.
        layer.folder(Path::new("/tmp"), 0o1777, 0);
        layer.folder(Path::new(DATA), 0o700, USER);
        let (files, layer) = layer.finish();
        let contents = Digest::plain(&[&layer]);
        let (program, base) = (program.to_owned(), base.map(str::to_owned));
        Ok(Recipe { program, digest, elf, files, layer, contents, base })
    }

    /// The words that start the file at `path` in a container. It must be linked like the program.
    #[must_use]
    pub fn command_line(&self, path: &str) -> Vec<String> {
        self.words(path, self.elf.loader.is_some())
    }

    /// The words that start a further program with this `code`.
    pub(crate) fn command_line_of(&self, path: &str, code: &[u8]) -> Vec<String> {
        self.words(path, is_dynamic(code))
    }

    fn words(&self, path: &str, is_dynamic: bool) -> Vec<String> {
        let loader = (is_dynamic && self.files.contains_key(Path::new(LOADER))).then_some(LOADING);
        loader.into_iter().flatten().chain([path]).map(str::to_owned).collect()
    }

    pub(crate) fn base(&self) -> Option<&str> {
        self.base.as_deref()
    }

    /// The files as an archive.
    pub(crate) fn layer(&self) -> Bytes {
        self.layer.clone()
    }

    pub(crate) fn labels(&self) -> [(String, String); 2] {
        [(PROGRAM_LABEL, self.digest), (CONTENTS_LABEL, self.contents)]
            .map(|(label, digest)| (label.to_owned(), digest.to_string()))
    }

    /// `smrcloud:` or `smrcloud-operator:`, and the beginning of the program's digest.
    #[must_use]
    pub fn name(&self) -> String {
        let kind = if self.files.contains_key(Path::new(KUBECTL)) { "-operator" } else { "" };
        format!("smrcloud{kind}:{:.12}", self.digest.to_string())
    }

    #[must_use]
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Digest of the program, as `sha256sum` prints it.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The kind of processor, as Docker names it.
    #[must_use]
    pub fn machine(&self) -> &'static str {
        self.elf.machine
    }

    /// Files of the image and their sizes in bytes.
    #[must_use]
    pub fn files(&self) -> &BTreeMap<PathBuf, u64> {
        &self.files
    }

    /// Whether a program in the image can verify servers of HTTPS.
    #[must_use]
    pub fn has_root_certificates(&self) -> bool {
        self.files.contains_key(Path::new(ROOTS[0]))
    }

    /// Whether an image with these labels has the same contents.
    pub(crate) fn is_in<'a>(&self, mut labels: impl Iterator<Item = (&'a String, &'a String)>) -> bool {
        let contents = self.contents.to_string();
        labels.any(|(label, value)| label == CONTENTS_LABEL && *value == contents)
    }

    /// Writes the image for `docker load`.
    ///
    /// # Errors
    /// That of the writer.
    pub fn write(&self, mut to: impl Write) -> io::Result<()> {
        self.archive().iter().try_for_each(|part| to.write_all(part))
    }

    /// The image for `docker load`, in parts that follow each other.
    pub(crate) fn archive(&self) -> Vec<Bytes> {
        let config = self.config();
        let config_file = format!("{}.json", Digest::plain(&[&config]));
        let manifest = json!([{ "Config": config_file, "RepoTags": [self.name()], "Layers": ["layer.tar"] }]);
        let manifest = Bytes::from(manifest.to_string());
        let mut parts = Vec::new();
        let files = [("manifest.json", manifest), (&config_file, config), ("layer.tar", self.layer.clone())];
        for (name, content) in files {
            let mut header = header(EntryType::Regular, 0o644, content.len() as u64);
            header.set_path(name).expect("a short name");
            header.set_cksum();
            let padding = content.len().next_multiple_of(BLOCK_BYTES) - content.len();
            parts.extend([Bytes::copy_from_slice(header.as_bytes()), content, vec![0; padding].into()]);
        }
        parts.push(vec![0; 2 * BLOCK_BYTES].into());
        parts
    }

    fn config(&self) -> Bytes {
        let folders = self
            .files
            .keys()
            .filter(|path| ![PROGRAM, KUBECTL, "/etc"].iter().any(|it| path.starts_with(it)));
        let folders = folders.filter_map(|path| path.parent()?.to_str()).collect::<BTreeSet<_>>();
        // A program may find its libraries relative to its own path, which is another one in the container.
        let search = format!("LD_LIBRARY_PATH={}", Vec::from_iter(folders.iter().copied()).join(":"));
        let config = json!({
            "architecture": self.elf.machine,
            "os": "linux",
            "created": CREATED,
            "config": {
                "User": format!("{USER}:{USER}"),
                "Entrypoint": [PROGRAM],
                "Env": if folders.is_empty() { vec![] } else { vec![search] },
                "WorkingDir": DATA,
                "Volumes": { DATA: {} },
                "Labels": BTreeMap::from(self.labels()),
            },
            "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", self.contents)] },
            "history": [{ "created": CREATED, "created_by": "smrcloud image" }],
        });
        config.to_string().into()
    }
}

impl fmt::Debug for Recipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recipe").field("program", &self.program).field("name", &self.name()).finish()
    }
}

/// Whether this process runs in an image with a base, however it is linked.
#[must_use]
pub fn is_in_base_image() -> bool {
    Path::new(LOADER).is_file()
}

/// The command that starts a program of the administrator's machine. In an image with a base, a dynamically
/// linked one gets the C library of that machine.
#[must_use]
pub fn command(program: &Path) -> Command {
    let mut header = Vec::new();
    let read = |file: File| file.take(HEADER_BYTES_MAX).read_to_end(&mut header);
    let (words, mut command) = (smr_os::engine::words(program), smr_os::engine::command(program));
    if is_in_base_image() && File::open(&words[0]).and_then(read).is_ok() && is_dynamic(&header) {
        command = Command::new(LOADING[0]);
        command.args(&LOADING[1..]).args(words);
    }
    smr_os::credentials::withhold(&mut command);
    command
}

fn is_dynamic(code: &[u8]) -> bool {
    Elf::read(code).is_ok_and(|elf| elf.loader.is_some())
}

/// An archive with one executable file.
pub(crate) fn archive_of(name: &str, program: &[u8]) -> Bytes {
    let mut layer = Layer::default();
    layer.file(&Path::new("/").join(name), program, 0o755);
    layer.finish().1
}

/// The files of an image, which become one archive.
struct Layer {
    archive: Builder<Vec<u8>>,
    folders: BTreeSet<PathBuf>,
    files: BTreeMap<PathBuf, u64>,
}

impl Default for Layer {
    fn default() -> Layer {
        Layer { archive: Builder::new(Vec::new()), folders: BTreeSet::new(), files: BTreeMap::new() }
    }
}

impl Layer {
    fn system_files(&mut self) {
        let users =
            format!("root:x:0:0:root:/:/sbin/nologin\nsmrcloud:x:{USER}:{USER}::{DATA}:/sbin/nologin\n");
        self.file(Path::new("/etc/passwd"), users.as_bytes(), 0o644);
        self.file(Path::new("/etc/group"), format!("root:x:0:\nsmrcloud:x:{USER}:\n").as_bytes(), 0o644);
        self.file(Path::new("/etc/nsswitch.conf"), b"hosts: files dns\n", 0o644);
        if let Some(roots) = ROOTS.iter().find_map(|file| read(Path::new(file)).ok()) {
            self.file(Path::new(ROOTS[0]), &roots, 0o644);
        }
    }

    /// Adds a file and the folders above it.
    fn file(&mut self, path: &Path, content: &[u8], mode: u32) {
        let above = Vec::from_iter(path.ancestors().skip(1).filter(|above| *above != Path::new("/")));
        above.into_iter().rev().for_each(|folder| self.folder(folder, 0o755, 0));
        self.add(path, header(EntryType::Regular, mode, content.len() as u64), content);
        self.files.insert(path.to_owned(), content.len() as u64);
    }

    fn folder(&mut self, path: &Path, mode: u32, owner: u32) {
        if self.folders.insert(path.to_owned()) {
            let mut header = header(EntryType::Directory, mode, 0);
            header.set_uid(owner.into());
            header.set_gid(owner.into());
            self.add(path, header, &[]);
        }
    }

    fn add(&mut self, path: &Path, mut header: Header, content: &[u8]) {
        let inside = path.strip_prefix("/").expect("paths in an image are absolute");
        self.archive
            .append_data(&mut header, inside, content)
            .expect("memory takes it, and no path is empty or has `..`");
    }

    fn bytes(&self) -> u64 {
        self.files.values().sum()
    }

    fn finish(self) -> (BTreeMap<PathBuf, u64>, Bytes) {
        (self.files, self.archive.into_inner().expect("memory takes it").into())
    }
}

fn header(kind: EntryType, mode: u32, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header
}

fn read(file: &Path) -> Result<Vec<u8>, ImageError> {
    let unread = |error| ImageError::Read { file: file.to_owned(), error };
    let size = std::fs::metadata(file).map_err(unread)?.len();
    if size > IMAGE_BYTES_MAX {
        return Err(ImageError::Size { program: file.to_owned() });
    }
    std::fs::read(file).map_err(unread)
}
