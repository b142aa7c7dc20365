//! The executables that a description names, or that are [packed](crate::pack) from it.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use smr_crypto::Digest;
use smr_node::files::FileError;
use smr_node::program::digest;
use smr_plan::{Application, Blueprint};
use tokio::process::Command;
use tokio::time::timeout;

use crate::builds::Runs;
use crate::error::DeployError;
use crate::options::DeployOptions;
use crate::pack::{PackError, Packer, Scratch};
use crate::programs::Programs;
use crate::service::ServiceDir;

const NAME_PATIENCE: Duration = Duration::from_secs(10);

/// A pack unpacks its files, and gives its application a minute to start.
const PACK_PATIENCE: Duration = Duration::from_secs(180);

const NAME_CHARS_MAX: usize = 64;

pub(crate) struct Described {
    /// One for each build.
    pub(crate) files: Vec<PathBuf>,
    application: Application,
    /// The directory of the packs, if the application needs any.
    packing: Option<Scratch>,
}

impl Described {
    /// The caller holds the lock of the service.
    pub(crate) async fn of(
        service: &ServiceDir,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Described, PackError> {
        let application = blueprint.application.clone();
        let packing = application.is_separate().then(|| Scratch::create(service.packing())).transpose()?;
        if !options.packs.is_empty() {
            return Ok(Described { files: options.packs.clone(), application, packing });
        }
        let packer = Packer { binary: &options.binary, base: &options.base, home: service.home() };
        let mut files = Vec::new();
        for build in 0..blueprint.builds().len().max(1) {
            let pack = service.packing().join(build.to_string());
            files.push(match blueprint.program_of(build) {
                Application::Builtin(_) => options.binary.clone(),
                Application::Program(path) => options.base.join(path),
                Application::Command(commands) => packer.command(&commands, build, &pack).map(|()| pack)?,
                Application::Image(name) => packer.image(&name, &pack).await.map(|()| pack)?,
            });
        }
        Ok(Described { files, application, packing })
    }

    /// The name of the application that all builds run.
    pub(crate) async fn name(&self) -> Result<String, DeployError> {
        let mut names = Vec::new();
        for (build, file) in self.files.iter().enumerate() {
            let name = match &self.packing {
                Some(dir) => name_in_pack(file, dir).await.map_err(|why| self.not_started(build, why))?,
                None => application_name(&self.application, file).await?,
            };
            let why = if names.first().is_some_and(|first| *first != name) {
                format!("runs the application `{name}`, and {} runs `{}`", self.shown(0), names[0])
            } else if self.files.len() > 1 && is_script(file)? {
                // Few replicas run each build, so a digest counts only if the administrator knows it.
                "is a script, and replicas know each other's builds by the files that they run".to_owned()
            } else {
                names.push(name);
                continue;
            };
            return Err(DeployError::NotABuild { program: self.shown(build).into(), why });
        }
        Ok(names.swap_remove(0))
    }

    /// A build as its user knows it.
    fn shown(&self, build: usize) -> String {
        match &self.application {
            Application::Command(commands) if commands.builds.len() == self.files.len() => {
                format!("`{}`", commands.builds[build].join(" "))
            }
            Application::Image(name) => format!("the image {name}"),
            _ => self.files[build].display().to_string(),
        }
    }

    fn not_started(&self, build: usize, why: String) -> DeployError {
        let advice = match self.application {
            Application::Image(_) => "Its container has no network, and can write only to /tmp.",
            _ => {
                "It runs in a copy of the files that its command names. List other files and folders that it \
                 needs in [application], as in files = [\"lib\"]."
            }
        };
        DeployError::NotStarted { application: self.shown(build), why, advice }
    }
}

/// Whether the description names other programs than those that the service runs.
pub(crate) async fn is_another(service: &ServiceDir, blueprint: &Blueprint, options: &DeployOptions) -> bool {
    if options.keeps_program {
        return false;
    }
    // The attempt to release it reports the error.
    let Ok(described) = Described::of(service, blueprint, options).await else { return true };
    let runs = Programs::of(service).runs().ok().flatten();
    let described: Result<Vec<Digest>, FileError> = described.files.iter().map(|file| digest(file)).collect();
    let is_other =
        |(runs, described): (Runs, Vec<Digest>)| !runs.program.all().map(|build| build.digest).eq(described);
    runs.zip(described.ok()).is_some_and(is_other)
}

/// The name of the application that a program runs. A program that is not built-in prints it.
pub(crate) async fn application_name(
    application: &Application,
    program: &Path,
) -> Result<String, DeployError> {
    if let Application::Builtin(name) = application {
        return Ok(name.clone());
    }
    let called = format!("called as `{} name`, it", program.display());
    let why = match timeout(NAME_PATIENCE, asking(program).output()).await {
        Ok(Ok(output)) if output.status.success() => match printed_name(&output.stdout) {
            Some(name) => return Ok(name),
            None => "what it prints when called with `name` is no name".to_owned(),
        },
        Ok(Ok(output)) => format!("{called} ends with {}", output.status),
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => "there is no such file".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("{called} goes on for more than {NAME_PATIENCE:?}"),
    };
    Err(DeployError::NotAnApplication { program: program.to_owned(), why })
}

/// Starts the application of a pack in `dir`. The error has its last output.
async fn name_in_pack(pack: &Path, dir: &Scratch) -> Result<String, String> {
    match timeout(PACK_PATIENCE, asking(pack).arg(dir.path()).output()).await {
        Ok(Ok(output)) if output.status.success() => printed_name(&output.stdout)
            .ok_or_else(|| format!("its name must have 1 to {NAME_CHARS_MAX} printable characters")),
        Ok(Ok(output)) if output.stderr.is_empty() => Err(format!("it ended with {}", output.status)),
        Ok(Ok(output)) => Err(String::from_utf8_lossy(&output.stderr).trim_end().to_owned()),
        Ok(Err(error)) => Err(format!("cannot execute {}: {error}", pack.display())),
        Err(_) => Err(format!("it takes more than {PACK_PATIENCE:?}")),
    }
}

fn asking(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg("name").stdin(Stdio::null()).kill_on_drop(true);
    command
}

fn printed_name(output: &[u8]) -> Option<String> {
    let name = str::from_utf8(output).ok()?.trim();
    let fits = (1..=NAME_CHARS_MAX).contains(&name.chars().count()) && !name.contains(char::is_control);
    fits.then(|| name.to_owned())
}

fn is_script(program: &Path) -> Result<bool, FileError> {
    let mut start = Vec::new();
    let read = File::open(program).and_then(|file| file.take(2).read_to_end(&mut start));
    read.map_err(|error| FileError::io(program, error))?;
    Ok(start == b"#!")
}
