//! A customer's application on its way to a server of an offer: a tar archive of its folder.
//!
//! ```text
//!   the files of the application
//!   .smrcloud/packages/     optional: the packages that the command line has found
//!   .smrcloud/start.json    optional: the command that runs with those packages
//!   .smrcloud/list/         optional: the packages to install if those are incomplete or do not fit
//! ```
//!
//! Only the customer's machine searches for packages. A search on the server would follow links, `.pth` files
//! and class paths to the files of the provider.

mod packed;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_os::files::{FileError, read_json};
use smr_plan::description::is_image_archive;
use smr_plan::{Application, Commands, Transport};
use smr_text::untrusted::one_line;
use smr_text::words::{alternatives, quoted};

use crate::archive::{Archive, BYTES_MAX, Entry, Origin, real, way_up};
use crate::command::{below, find};
use crate::list::{Installer, List};
use crate::manifest::{CommandLine, Runtime, Venv};
use crate::rootfs::tree::Tree;
use crate::sources::{OWN_DIR, PACKAGES, Sources};
use crate::sources::{USE_NPM, USE_VENV};
use crate::spool::Spool;
use crate::{Draft, PackError, Packer, image, python};

pub(crate) const LIST_DIR: &str = ".smrcloud/list";
pub(crate) const START_FILE: &str = ".smrcloud/start.json";
const START_BYTES_MAX: usize = 1 << 20;
const CLASS_PATH: &str = "CLASSPATH";

/// What the search for packages has changed about a command.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Start {
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
    pub(crate) class_path: Option<String>,
    pub(crate) runtime: Option<Runtime>,
    /// That of the customer's machine. The binary interface of Node.js does not name it.
    pub(crate) architecture: Option<String>,
    /// Whether the server has installed the packages.
    #[serde(default)]
    pub(crate) is_installed: bool,
}

/// The file to upload for an application in `base`, and a sentence for each part of its code that the file
/// lacks. A built-in application has none. No file of `home` is included.
///
/// # Errors
/// A file of the application is missing, or cannot be read.
pub async fn export(
    application: &Application,
    base: &Path,
    home: &Path,
) -> Result<Option<(File, Vec<String>)>, PackError> {
    let open = |name: &str| File::open(base.join(name)).map_err(|_| PackError::Missing(base.join(name)));
    let commands = match application {
        Application::Builtin(_) => return Ok(None),
        Application::Program(path) => return Ok(Some((open(path)?, Vec::new()))),
        Application::Image(name) if is_image_archive(name) => return Ok(Some((open(name)?, Vec::new()))),
        Application::Image(name) => return Ok(Some((image::save(name).await?, Vec::new()))),
        Application::Command(commands) => commands,
    };
    let packer =
        Packer { base, home, secrets: &[], variable: &|name| std::env::var(name).ok(), is_confined: false };
    let mut draft = match packer.command(commands, 0, std::env::var_os("PATH").as_deref()) {
        Err(PackError::NotInstalled(_)) => packer.command(commands, 0, None)?,
        draft => draft?,
    };
    let start = Start::of(draft.manifest.line().expect("it is a command"));
    let list = list_for(&start, &mut draft, &real(base)?)?.files();
    let list = list.into_entries().map(|(name, entry)| (Path::new(LIST_DIR).join(name), entry));
    let own = [(START_FILE.into(), Entry::Text(serde_json::to_string(&start).expect("plain data")))];
    let packages = draft.packages.into_entries().map(|(name, entry)| (Path::new(PACKAGES).join(name), entry));
    let archive = Archive::of(draft.files.into_entries().chain(packages).chain(list).chain(own));
    let written =
        tempfile::tempfile().and_then(|file| archive.write(io::BufWriter::new(&file)).map(|_| file));
    Ok(Some((written.map_err(|error| FileError::io(&std::env::temp_dir(), error))?, draft.warnings)))
}

/// The packages that a server may install. With such a list, the draft needs none of this machine.
fn list_for(start: &Start, draft: &mut Draft, base: &Path) -> Result<List, PackError> {
    // The script of a virtual environment is among its packages.
    let is_script = matches!(start.runtime, Some(Runtime::Python(Venv { script: Some(_), .. })));
    let installer = Installer::of(Path::new(&start.program)).filter(|_| !is_script);
    let list = installer.map_or(Ok(None), |installer| List::read(installer, base));
    let list = list.inspect_err(|error| draft.warnings.push(format!("the offer {error}")));
    let Ok(Some(list)) = list else { return Ok(List::default()) };
    if start.runtime.is_none() {
        draft.warnings.retain(|warning| !warning.ends_with(USE_VENV) && !warning.ends_with(USE_NPM));
        for name in python::own_module(base, &start.arguments) {
            draft.files.add(&name, &real(&base.join(&name))?, Origin::Imported)?;
        }
        draft.files.finish()?;
    }
    Ok(list)
}

/// Unpacks a folder into the empty directory `dir`. Links lead only to files of the folder; others are left
/// out.
///
/// # Errors
/// The archive is damaged, or exceeds a limit.
pub fn unpack(archive: impl Read, dir: &Path) -> Result<(), PackError> {
    let unpacked = || {
        let (mut tree, mut bytes) = (Tree::default(), 0);
        tree.apply(&Spool::new()?.add(archive)?)?;
        for (name, entry) in tree.entries.iter().filter(|(name, _)| *name != Path::new("")) {
            match entry {
                Entry::Part(part, mode) => {
                    // Hard links repeat the bytes of a file.
                    bytes += part.bytes;
                    if bytes > 2 * BYTES_MAX {
                        return Err(io::Error::other(format!("it has more than {} bytes", 2 * BYTES_MAX)));
                    }
                    let mut options = OpenOptions::new();
                    options.write(true).create_new(true).mode(0o600 | (mode & 0o100));
                    io::copy(&mut part.reader(u64::MAX), &mut options.open(dir.join(name))?)?;
                }
                Entry::Link(_) => {
                    if let Some(target) = tree.resolve(name).ok().filter(|it| tree.entries.contains_key(it)) {
                        symlink(way_up(name).join(target), dir.join(name))?;
                    }
                }
                _ => fs::create_dir(dir.join(name))?,
            }
        }
        Ok(())
    };
    unpacked().map_err(|error| refused(format!("{error}; a folder is a tar archive, plain or with gzip")))
}

/// The confined pack of a folder that was [unpacked](unpack) into `base`. It has no other file, but
/// for the packages of an offered virtual environment unless the command line has chosen the packages.
///
/// # Errors
/// The upload lacks a file, or names an interpreter that is not offered.
pub fn draft(base: &Path, commands: &Commands, interpreters: &[String]) -> Result<Draft, PackError> {
    let base = real(base)?;
    let start = Start::read(&base)?;
    let borrows = start.as_ref().map_or(!base.join(PACKAGES).exists(), |start| start.is_installed);
    let start = start.unwrap_or_else(|| Start::described(commands));
    let lender = start.lender(interpreters).filter(|_| borrows);
    let mut packages = Archive::default();
    if base.join(PACKAGES).is_dir() {
        packages.add(Path::new(""), &real(&base.join(PACKAGES))?, Origin::Installed)?;
        packages.finish()?;
    }
    let mut sources = Sources {
        line: start.line(commands, interpreters)?,
        files: [PathBuf::new()].into(),
        imported: [].into(),
        left_out: vec![base.join(OWN_DIR)],
        warnings: Vec::new(),
        packages,
        base,
    };
    if let Some(python) = lender {
        python::add(&mut sources, &python::environment_of(python).unwrap_or_default(), python)?;
    }
    sources.into_draft()
}

/// Whether the provider offers this interpreter with the packages of its virtual environment.
pub fn has_packages(interpreter: &Path) -> bool {
    interpreter.is_absolute() && python::environment_of(interpreter).is_some()
}

/// The name by which customers start an interpreter that the provider has given as a name or a path.
pub fn name_of(interpreter: &str) -> &str {
    interpreter.rsplit('/').next().unwrap_or(interpreter)
}

impl Start {
    /// `None` for a plain folder.
    pub(crate) fn read(base: &Path) -> Result<Option<Start>, PackError> {
        read_json(&base.join(START_FILE), START_BYTES_MAX)
            .map_err(|_| refused(format!("{START_FILE} is damaged")))
    }

    pub(crate) fn described(commands: &Commands) -> Start {
        let (program, arguments) = commands.builds[0].split_first().expect("a command names a program");
        Start { program: program.clone(), arguments: arguments.to_vec(), ..Start::default() }
    }

    /// Its interpreter, if the provider offers that with packages.
    pub(crate) fn lender<'a>(&self, interpreters: &'a [String]) -> Option<&'a Path> {
        offered(&self.program, interpreters).map(Path::new).filter(|path| has_packages(path))
    }

    /// The paths of the customer's machine mean nothing to a server.
    fn of(line: &CommandLine) -> Start {
        let (mut program, mut runtime) = (line.name().display().to_string(), line.runtime.clone());
        if let Some(Runtime::Python(venv)) = &mut runtime {
            (program, venv.base, venv.has_system_packages) = ("python3".to_owned(), PathBuf::new(), false);
        }
        let class_path = line.env.0.get(CLASS_PATH).cloned();
        Start {
            program,
            arguments: line.arguments.clone(),
            class_path,
            runtime,
            architecture: Some(std::env::consts::ARCH.to_owned()),
            is_installed: false,
        }
    }

    /// Every path in the result is one of the folder, or that of an offered interpreter.
    pub(crate) fn line(
        mut self,
        commands: &Commands,
        interpreters: &[String],
    ) -> Result<CommandLine, PackError> {
        let inside = |path: &Path| {
            let path = path.to_str().and_then(|path| below(path).ok()).filter(|path| path != Path::new(""));
            path.ok_or_else(|| refused("its command names a path outside of the folder"))
        };
        let (program, found_at) = match self.program.contains('/') {
            true => (Path::new(".").join(inside(Path::new(&self.program))?), None),
            false => (self.program.clone().into(), Some(interpreter(&self.program, interpreters)?)),
        };
        match (&mut self.runtime, &found_at) {
            (None, _) => {}
            (Some(Runtime::Python(venv)), Some(python)) => {
                venv.script = venv.script.as_deref().map(inside).transpose()?;
                (venv.base, venv.has_system_packages) = (python.clone(), false);
            }
            (Some(Runtime::Node(modules)), _) => {
                modules.folders = modules.folders.iter().map(|it| inside(it)).collect::<Result<_, _>>()?;
            }
            (Some(_), _) => return Err(refused(format!("{START_FILE} is damaged"))),
        }
        let mut env = commands.env.clone();
        env.0.extend(self.class_path.map(|path| (CLASS_PATH.to_owned(), path)));
        Ok(CommandLine {
            program,
            found_at,
            arguments: self.arguments,
            transport: Transport::Unix,
            env,
            has_siblings: false,
            is_confined: true,
            packages: None,
            stamp: None,
            runtime: self.runtime,
        })
    }
}

fn offered<'a>(name: &str, interpreters: &'a [String]) -> Option<&'a str> {
    interpreters.iter().map(String::as_str).find(|it| name_of(it) == name)
}

/// The real path of an offered interpreter. So a virtual environment in the provider's `PATH` adds no
/// packages.
fn interpreter(name: &str, interpreters: &[String]) -> Result<PathBuf, PackError> {
    let search = std::env::var_os("PATH").unwrap_or_default();
    let installed = |name: &str| find(name, &search)?.canonicalize().ok();
    offered(name, interpreters).and_then(installed).ok_or_else(|| {
        let offered: Vec<&str> =
            interpreters.iter().filter(|it| installed(it).is_some()).map(|it| name_of(it)).collect();
        let begins =
            alternatives(&[&offered[..], &["an executable of the folder as in \"./name\""]].concat());
        refused(format!(
            "the provider offers no interpreter {}. A command begins with {begins}",
            quoted(name)
        ))
    })
}

fn refused(why: impl AsRef<str>) -> PackError {
    PackError::Upload(one_line(why.as_ref()))
}

#[cfg(test)]
mod tests {
    use tar::{Builder, EntryType, Header};

    use super::*;

    /// Unpacks entries of the forms `name=text` and `name>target`.
    fn unpacked(entries: &[&str]) -> tempfile::TempDir {
        let mut tar = Builder::new(Vec::new());
        for entry in entries {
            let (name, rest) = entry.split_once(['=', '>']).unwrap();
            let (mut header, is_link) = (Header::new_gnu(), entry.as_bytes()[name.len()] == b'>');
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            let text = if is_link { "" } else { rest };
            if is_link {
                header.set_entry_type(EntryType::Symlink);
                header.set_link_name_literal(rest).unwrap();
            }
            header.set_mode(0o4777);
            header.set_size(text.len() as u64);
            header.set_cksum();
            tar.append(&header, text.as_bytes()).unwrap();
        }
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("in")).unwrap();
        fs::write(dir.path().join("secret"), "the provider's").unwrap();
        unpack(&tar.into_inner().unwrap()[..], &dir.path().join("in")).unwrap();
        dir
    }

    fn drafted(entries: &[&str], command: &[&str]) -> Result<Draft, PackError> {
        let builds = vec![command.iter().map(ToString::to_string).collect()];
        let commands = Commands { builds, ..Commands::default() };
        draft(&unpacked(entries).path().join("in"), &commands, &["sh".to_owned()])
    }

    #[test]
    fn no_name_or_link_of_a_folder_leads_out_of_it() {
        let entries =
            ["../up=1", "a/file=2", "a/link>file", "out>../secret", "root>/etc", "dot>.", "dot/../../x=3"];
        let dir = unpacked(&entries);
        let read = |name: &str| fs::read_to_string(dir.path().join(name)).ok();
        let found = ["in/up", "in/a/link", "in/dot/x", "in/out", "in/root/passwd", "up", "x"].map(read);
        assert_eq!(found.map(Option::unwrap_or_default), ["1", "2", "3", "", "", "", ""]);
    }

    #[test]
    fn a_file_that_is_no_archive_is_refused() {
        let error = unpack(&[b'x'; 2000][..], tempfile::tempdir().unwrap().path()).unwrap_err();
        assert!(error.to_string().ends_with("a folder is a tar archive, plain or with gzip"), "{error}");
    }

    #[test]
    fn a_command_begins_with_an_offered_interpreter_or_a_file_of_the_folder() {
        assert!(drafted(&["a=1"], &["sh", "a"]).unwrap().manifest.is_confined());
        let own = drafted(&["a=1"], &["a/"]).unwrap();
        assert_eq!(own.manifest.line().unwrap().program.to_str(), Some("./a"));
        let start = |fields: &str| format!("{START_FILE}={{\"arguments\":[],{fields}}}");
        let node = r#""program":"sh","runtime":{"node":{"folders":["../x"],"is_listed":false}}"#;
        for fields in [r#""program":"cat""#, r#""program":"/bin/sh""#, r#""program":"./""#, node] {
            let drafted = drafted(&[&start(fields)], &["sh"]);
            assert!(matches!(drafted, Err(PackError::Upload(_))), "{fields}");
        }
    }
}
