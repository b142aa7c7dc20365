//! Decides which words of a command are files of the application, and which are installed on the machine.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Access, access};
use smr_plan::Commands;

use crate::archive::{Archive, BYTES_MAX, ENTRIES_MAX, real};
use crate::sources::Sources;
use crate::{CommandLine, Draft, Manifest, PackError, Packer, java, node, python};

impl Packer<'_> {
    /// `search` is the value of `PATH`, or `None` if only images have to have the interpreter.
    ///
    /// # Errors
    /// A program or a file is missing, outside of the directory, or too large.
    pub fn command(
        &self,
        commands: &Commands,
        build: usize,
        search: Option<&OsStr>,
    ) -> Result<Draft, PackError> {
        let base = real(&Path::new(".").join(self.base))?;
        // `plan` packs before the home exists.
        let private = self.secrets.iter().map(|file| base.join(file)).chain([self.home.to_owned()]);
        let left_out: Vec<PathBuf> = private.map(|path| real(&path).unwrap_or(path)).collect();
        let mut packages = Archive::default();
        left_out.iter().for_each(|path| packages.leave_out(path.clone()));
        let line = CommandLine { is_confined: self.is_confined, ..line(commands, build, &base, search)? };
        let files = commands.files.iter().map(|file| below(file)).collect::<Result<BTreeSet<_>, _>>()?;
        let mut named = Sources {
            base,
            line,
            files,
            imported: BTreeSet::new(),
            left_out,
            packages,
            warnings: Vec::new(),
        };
        let mut sources = named.clone();
        match add_packages(&mut sources, self).and_then(|()| complete(sources)) {
            // Code that the description does not name may also be among the files.
            Err(PackError::TooLarge(_)) => {
                let what =
                    format!("the packages, which have more than {BYTES_MAX} bytes or {ENTRIES_MAX} files");
                named.stays_installed(&what, "Remove those that the application does not need");
                complete(named)
            }
            draft => draft,
        }
    }
}

fn line(
    commands: &Commands,
    build: usize,
    base: &Path,
    search: Option<&OsStr>,
) -> Result<CommandLine, PackError> {
    let (first, arguments) = commands.builds[build].split_first().expect("a command names a program");
    let (mut program, mut found_at) = (PathBuf::from(first), None);
    let path = base.join(first);
    if !first.contains('/') {
        let found = |search| find(first, search).ok_or_else(|| PackError::NotInstalled(first.clone()));
        found_at = search.map(found).transpose()?;
    } else if program.is_relative() && (path.is_symlink() || python::environment_of(&path).is_some()) {
        program = installed(&path).ok_or(PackError::Missing(path))?;
    }
    let (arguments, transport, env) = (arguments.to_vec(), commands.transport, commands.env.clone());
    Ok(CommandLine {
        program,
        found_at,
        arguments,
        transport,
        env,
        has_siblings: commands.builds.len() > 1,
        is_confined: false,
        packages: None,
        stamp: None,
        runtime: None,
    })
}

/// Adds what the interpreter would load.
fn add_packages(sources: &mut Sources, packer: &Packer<'_>) -> Result<(), PackError> {
    let line = &sources.line;
    let (path, name) =
        (line.found_at.clone().unwrap_or(line.program.clone()), line.name().display().to_string());
    let is_copied = name.contains('/');
    let mut search_path = None;
    if let Some(environment) = path.is_absolute().then(|| python::environment_of(&path)).flatten() {
        python::add(sources, &environment, &path)?;
        search_path = Some("PYTHONPATH");
    } else if node::is_node(&sources.base, &path) {
        node::add(sources, &path)?;
        search_path = Some("NODE_PATH");
    } else if path.ends_with("java") {
        java::add(sources, (packer.variable)("CLASSPATH"))?;
    } else if is_copied && is_script(&sources.base.join(path.as_path())) {
        let advice = "Name the interpreter first, as in command = [\"python3\", \"app.py\"]";
        sources.stays_installed(&format!("the packages that the script {name} loads"), advice);
    } else if python::is_interpreter(&path) {
        sources.stays_installed(&format!("the packages of `{name}`"), crate::sources::USE_VENV);
        search_path = Some("PYTHONPATH");
    } else if !is_copied {
        let advice = "Packages are copied for a command that begins with `python3`, `node` or `java`";
        sources.stays_installed(&format!("`{name}` and what it loads"), advice);
    }
    if let Some(name) = search_path {
        add_search_path(sources, name, (packer.variable)(name));
    }
    sources.packages.finish()
}

/// Adds the folders below the description that it lists in the variable `name`. `inherited` is the value in
/// the shell of the user, which other machines lack.
fn add_search_path(sources: &mut Sources, name: &str, inherited: Option<String>) {
    let stated = sources.line.env.0.get(name).cloned();
    if stated.clone().or(inherited).is_some_and(|list| list.split(':').any(|entry| below(entry).is_err())) {
        sources.stays_installed(&format!("the folders in {name}"), "Install them as packages");
    }
    let entries = stated.iter().flat_map(|list| list.split(':')).flat_map(below);
    // The description's own directory also has data and secrets.
    let folders = entries.filter(|entry| *entry != Path::new("") && sources.base.join(entry).exists());
    sources.imported.extend(folders);
}

/// Adds the files that the words of the command name, unless they are among the packages.
fn complete(mut sources: Sources) -> Result<Draft, PackError> {
    let (base, line) = (&sources.base, &sources.line);
    let is_file = |word: &&str| !word.is_empty() && !word.starts_with('/') && base.join(word).exists();
    let program = line.program.to_str().filter(|word| word.contains('/') && !word.starts_with('/'));
    for word in line.arguments.iter().map(String::as_str).filter(is_file).chain(program) {
        sources.files.insert(below(word)?);
    }
    node::leave_out_modules(&mut sources)?;
    sources.into_draft()
}

fn is_script(path: &Path) -> bool {
    let mut start = [0; 2];
    File::open(path).and_then(|file| file.read_exact_at(&mut start, 0)).is_ok() && start == *b"#!"
}

pub(crate) fn find(program: &str, search: &OsStr) -> Option<PathBuf> {
    let mut paths = std::env::split_paths(search).filter_map(|dir| installed(&dir.join(program)));
    paths.find(|path| path.is_file() && access(path, Access::EXEC_OK).is_ok())
}

/// The absolute path of an interpreter. A link to the file itself is not followed, because Python finds its
/// virtual environment by it.
fn installed(path: &Path) -> Option<PathBuf> {
    Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
}

/// The one spelling of a path below the description.
pub(crate) fn below(path: &str) -> Result<PathBuf, PackError> {
    let name = |part| match part {
        Component::Normal(name) => Ok(name),
        _ => Err(PackError::Outside(path.to_owned())),
    };
    Path::new(path).components().filter(|part| *part != Component::CurDir).map(name).collect()
}

impl Manifest {
    /// A warning if a rollback from `current` to this application leaves it with installed packages. Node.js
    /// and Java may need none, but each Python has some.
    pub fn warning_after(&self, current: &Manifest) -> Option<String> {
        let name = self.line().filter(|line| line.packages.is_none())?.name();
        let is_installed = name.components().count() == 1;
        (is_installed && (current.packages().is_some() || python::is_interpreter(name))).then(|| {
            format!(
                "the earlier release has no copy of the packages of `{}`. It runs with those that are \
                 installed now, which may have changed since",
                name.display()
            )
        })
    }
}
