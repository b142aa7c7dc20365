//! The executables that a description names, or that are [packed](smr_pack) from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{self, Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use rustix::fs::{Access, access};
use smr_machines::spawn;
use smr_node::atomicity::{self, Declared};
use smr_os::files::FileError;
use smr_pack::{PACKAGES_DIR, Pack, PackError, Scratch};
use smr_plan::{Application, Atomicity, Blueprint};
use smr_records::builds::Builds;
use smr_records::engines::Engines;
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::programs::Programs;
use smr_records::secret::next_secret;
use smr_records::service::ServiceDir;
use tokio::time::timeout;

use super::asking::{Started, ask_at, ask_pack, asking, check_confinement, printed_name, warning_of};
use super::source::{Images, Source, Syncing, images};

const NAME_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Described {
    /// One for each build.
    pub(super) files: Vec<PathBuf>,
    pub(super) application: Application,
    /// The directory of the packs, if the application needs any.
    pub(super) packing: Option<Scratch>,
    /// Where the packs unpack their packages.
    pub(super) cache: PathBuf,
    /// Whether the files have run the service before; see [`DeployOptions::application`].
    are_known: bool,
    /// Whether agents of an earlier release will start the packs. They are replaced only afterwards.
    pub(super) has_earlier_agents: bool,
    /// For each build, the places of its replicas by their images. `None` stands for all other places. A
    /// build without an entry is asked on this machine.
    images: Vec<Images>,
    /// The files that the service runs now.
    pub(super) current: Vec<PathBuf>,
    /// By build, for the packs that were written for a service.
    syncing: BTreeMap<usize, Syncing>,
    warnings: Vec<String>,
    /// For a program that has its own `snapshot`.
    snapshot_warning: Option<String>,
}

/// What the builds of a program report about their application.
pub struct Answer {
    pub name: String,
    pub atomicity: Atomicity,
    /// A sentence for each part of the code that stays installed, and for an own `snapshot`.
    pub warnings: Vec<String>,
}

impl Described {
    /// The caller holds the lock of the service.
    ///
    /// # Errors
    /// The program cannot be packed.
    pub async fn of(
        service: &ServiceDir,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Described, PackError> {
        let (programs, dir) = (Programs::of(service), service.packing());
        let runs = programs.runs().ok().flatten();
        let current = runs.iter().flat_map(|runs| runs.program.all()).map(|it| programs.path(it.digest));
        let mut described = Described::beside(current.collect(), &dir, service, blueprint, options).await?;
        described.images = (0..described.files.len()).map(|build| images(blueprint, build)).collect();
        let written = described.files.iter().enumerate().filter(|(_, file)| file.starts_with(&dir));
        described.syncing = written.map(|(build, file)| (build, Syncing::start(file.clone()))).collect();
        if service.exists() {
            described.cache = programs.packages();
        }
        Ok(described)
    }

    /// Writes packs into `dir`, which no other process may use. They have the secret of
    /// `service`, which need not exist. They are asked on this machine only, so no place is changed.
    pub(crate) async fn packed_in(
        dir: &Path,
        service: &ServiceDir,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Described, PackError> {
        Described::beside(Vec::new(), dir, service, blueprint, options).await
    }

    /// Writes no pack for a build that one of the `current` files has already.
    async fn beside(
        current: Vec<PathBuf>,
        dir: &Path,
        service: &ServiceDir,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Described, PackError> {
        let application = blueprint.application.clone();
        let packing = application.is_separate().then(|| Scratch::create(dir.to_owned())).transpose()?;
        let (secret, binary) = (Some(next_secret(service)), &options.machine.binary);
        let (mut files, mut warnings) = (Vec::new(), Vec::new());
        for (build, source) in Source::all(service.home(), blueprint, options).await?.into_iter().enumerate()
        {
            warnings.extend(source.warnings(current.get(build)));
            files.push(source.into_file(
                &current,
                (binary, || Engines::in_home(service.home()).place(binary, dir)),
                secret,
                dir.join(build.to_string()),
            )?);
        }
        Ok(Described {
            files,
            application,
            packing,
            cache: dir.join(PACKAGES_DIR),
            are_known: matches!(options.program, ProgramSource::Recovered { .. }),
            has_earlier_agents: false,
            images: Vec::new(),
            current,
            syncing: BTreeMap::new(),
            warnings,
            snapshot_warning: blueprint.own_snapshot_warning(),
        })
    }

    /// The executable of each build.
    pub(crate) fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// Asks all builds for their application. They must agree.
    ///
    /// # Errors
    /// A build does not answer, or differs from the first one.
    pub async fn ask(&self) -> Result<Answer, DeployError> {
        let mut answers: Vec<Answer> = Vec::new();
        for (build, file) in self.files.iter().enumerate() {
            let answer = self.ask_build(build, file).await?;
            let first = answers.first().unwrap_or(&answer);
            let why = if first.name != answer.name {
                format!("runs the application `{}`, and {} runs `{}`", answer.name, self.shown(0), first.name)
            } else if first.atomicity != answer.atomicity {
                format!("and {} must both be atomic, or neither: their results would differ", self.shown(0))
            } else if self.files.len() > 1 && is_script(file)? {
                // Few replicas run each build, so a digest counts only if the administrator knows it.
                "is a script, and replicas know each other's builds by the files that they run".to_owned()
            } else {
                answers.push(answer);
                continue;
            };
            return Err(DeployError::NotABuild { program: self.shown(build).into(), why });
        }
        let all = answers.iter().flat_map(|answer| &answer.warnings).chain(&self.warnings);
        let warnings = BTreeSet::from_iter(all.cloned()).into_iter().collect();
        Ok(Answer { warnings, ..answers.swap_remove(0) })
    }

    /// Stores copies of the builds, whose application is `name`. The service runs the original of a build if
    /// its copy does not run, or names another application.
    ///
    /// # Errors
    /// A build cannot be copied, or has another format.
    pub async fn keep(&self, programs: &Programs, name: &str) -> Result<Builds, DeployError> {
        let mut kept = Vec::new();
        for (index, original) in self.files.iter().enumerate() {
            if matches!(self.application, Application::Program(_)) && !self.are_known {
                self.check_format(index, declared(original).await)?;
            }
            let mut build = match self.syncing.get(&index).and_then(Syncing::digest) {
                _ if matches!(self.application, Application::Builtin(_)) => programs.add_engine(original)?,
                Some(_) if self.has_earlier_agents => programs.add_self_contained(original)?,
                Some(digest) => programs.take(original, digest)?,
                None => programs.add(original)?,
            };
            let copy = programs.path(build.digest);
            let names_it =
                async || application_name(&self.application, &copy).await.is_ok_and(|copied| copied == name);
            // A pack needs no files beside it, and its original is temporary.
            if !(self.are_known
                || self.application.is_separate()
                || (access(&copy, Access::EXEC_OK).is_ok() && names_it().await))
            {
                build.original =
                    Some(path::absolute(original).map_err(|error| FileError::io(original, error))?);
            }
            kept.push(build);
        }
        // The replicas of a new service find the packages unpacked and compiled.
        let _ = fs::rename(&self.cache, programs.packages());
        Ok(Builds::new(kept.remove(0), kept))
    }

    async fn ask_build(&self, build: usize, file: &Path) -> Result<Answer, DeployError> {
        let mut warnings = Vec::new();
        let Started { name, declared, .. } = match (&self.packing, &self.application) {
            (Some(dir), _) => self.ask_in_each_image(build, file, dir, &mut warnings).await?,
            (None, Application::Builtin(name)) => Started::new(name.clone(), Some(Declared::PLAIN), &[]),
            (None, application) => {
                let name = application_name(application, file).await?;
                Started::new(name, declared(file).await, &[])
            }
        };
        let declared = self.check_format(build, declared)?;
        warnings.extend(self.snapshot_warning.clone().filter(|_| declared.has_own_snapshot));
        let atomicity = match declared {
            Declared { is_atomic: true, has_own_snapshot: true, .. } => {
                return Err(DeployError::AtomicWithOwnSnapshot { program: self.shown(build) });
            }
            Declared { is_atomic: true, .. } => Atomicity::Atomic,
            Declared { is_atomic: false, .. } => Atomicity::NotAtomic,
        };
        Ok(Answer { name, atomicity, warnings })
    }

    /// Starts the application of a pack once in each image in which it will run. New native code is also
    /// tried at each `ssh` place. Adds the `warnings` of these starts.
    async fn ask_in_each_image(
        &self,
        build: usize,
        pack: &Path,
        dir: &Scratch,
        warnings: &mut Vec<String>,
    ) -> Result<Started, DeployError> {
        let here =
            async || ask_pack(pack, dir, &self.cache).await.map_err(|why| self.not_started(build, why));
        let mut answer = None;
        for (image, places) in self.images.get(build).into_iter().flatten() {
            let started = match image {
                Some(_) => ask_at(places, pack, &self.shown(build)).await?,
                None => here().await?,
            };
            warnings.extend(started.warning.clone());
            answer = Some(started);
            let before = self.current.get(build).and_then(|file| Pack::open(file).ok());
            check_confinement(places, pack, before.as_ref()).await?;
            if Pack::open(pack).is_ok_and(|pack| pack.has_new_native_code(before.as_ref())) {
                let places = BTreeMap::from_iter(places.iter().map(|place| (&place.name, place)));
                let asked = join_all(places.into_values().map(|place| warning_of(place, pack))).await;
                warnings.extend(asked.into_iter().flatten());
            }
        }
        match answer {
            Some(answer) => Ok(answer),
            None => here().await,
        }
    }

    /// A Rust program contains its replica, and an operator may be handed the pack of another `smrcloud`.
    fn check_format(&self, build: usize, declared: Option<Declared>) -> Result<Declared, DeployError> {
        let current = declared.filter(|declared| !smr_migrate::is_outdated(declared.format));
        current.ok_or_else(|| DeployError::OutdatedProgram { program: self.shown(build) })
    }

    /// A build as its user knows it.
    pub(super) fn shown(&self, build: usize) -> String {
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
        let why = self.warnings.iter().fold(why, |why, warning| format!("{why}\nNote: {warning}."));
        DeployError::NotStarted { application: self.shown(build), why, advice }
    }
}

/// The name of the application that a program runs. A program that is not built-in prints it.
async fn application_name(application: &Application, program: &Path) -> Result<String, DeployError> {
    if let Application::Builtin(name) = application {
        return Ok(name.clone());
    }
    let called = format!("called as `{} name`, it", program.display());
    let why = match timeout(NAME_TIMEOUT, spawn::output(&mut asking(program))).await {
        Ok(Ok(output)) if output.status.success() => match printed_name(&output.stdout) {
            Some(name) => return Ok(name),
            None => "what it prints when called with `name` is no name".to_owned(),
        },
        Ok(Ok(output)) => format!("{called} ends with {}", output.status),
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => "there is no such file".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("{called} runs for more than {NAME_TIMEOUT:?}"),
    };
    Err(DeployError::NotAnApplication { program: program.to_owned(), why })
}

/// Whether a program is atomic, and whether it has its own `snapshot`. It creates its application for the
/// answer, which may work only on the machines of its replicas. So a failure is no error here.
async fn declared(program: &Path) -> Option<Declared> {
    match timeout(NAME_TIMEOUT, spawn::output(asking(program).arg(atomicity::FLAG))).await {
        Ok(Ok(output)) if output.status.success() => {
            Declared::split(&String::from_utf8_lossy(&output.stdout)).1
        }
        _ => Some(Declared::PLAIN),
    }
}

pub(super) fn is_script(program: &Path) -> Result<bool, FileError> {
    let mut start = Vec::new();
    let read = File::open(program).and_then(|file| file.take(2).read_to_end(&mut start));
    read.map_err(|error| FileError::io(program, error))?;
    Ok(start == b"#!" && smr_os::engine::of(program).is_none())
}
