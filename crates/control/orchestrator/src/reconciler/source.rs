//! Where the file of each described build comes from. A pack contains all packages of its application, so it
//! is written only if the service lacks it, and only once.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use smr_crypto::Digest;
use smr_node::program::digest;
use smr_os::files::FileError;
use smr_pack::{Draft, Engine, Pack, PackError, Packer, confinement, is_confined, upload};
use smr_plan::{Application, Backups, Blueprint, Place};
use smr_records::blueprint::is_on_disk;
use smr_records::engines::Engines;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::programs::Programs;
use smr_records::secret::next_secret;
use smr_records::service::ServiceDir;
use smr_sdk_host::Secret;

pub(super) enum Source {
    /// The application is built in.
    Engine,
    File(PathBuf),
    Draft(Box<Draft>),
    /// A pack whose application gets the current `smrcloud`.
    Earlier(PathBuf),
    /// A pack that gets the secret of the service.
    HandedOver(Box<Pack>),
}

impl Source {
    /// One for each build. They contain no files of `home`.
    pub(super) async fn all(
        home: &Path,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Vec<Source>, PackError> {
        if blueprint.is_confined {
            if blueprint.application.is_separate() {
                confinement::check()?;
            }
            if !options.program.packs().iter().all(|pack| is_confined(pack)) {
                return Err(PackError::Unconfined);
            }
        }
        if let ProgramSource::HandedOver(file) = &options.program
            && blueprint.application.is_separate()
        {
            return Ok(vec![Source::handed_over(file)?]);
        }
        if !options.program.packs().is_empty() {
            let source = if blueprint.application.is_separate() { Source::Earlier } else { Source::File };
            return Ok(options.program.packs().iter().cloned().map(source).collect());
        }
        let packer = Packer {
            base: &options.base,
            home,
            secrets: &blueprint.backups.as_ref().map(Backups::secret_files).unwrap_or_default(),
            variable: &|name| std::env::var(name).ok(),
            is_confined: blueprint.is_confined,
        };
        let mut sources = Vec::new();
        for build in 0..blueprint.builds().len().max(1) {
            sources.push(match blueprint.program_of(build) {
                Application::Builtin(_) => Source::Engine,
                Application::Program(path) => Source::File(options.base.join(path)),
                Application::Command(commands)
                    if let Some(offered) = &options.machine.offered_interpreters =>
                {
                    Source::Draft(Box::new(upload::draft(&options.base, &commands, offered)?))
                }
                Application::Command(commands) => {
                    // A move must not change the pack, so `PATH` is searched also for replicas in images.
                    let search = std::env::var_os("PATH").unwrap_or_default();
                    Source::Draft(Box::new(match packer.command(&commands, build, Some(&search)) {
                        Err(PackError::NotInstalled(_)) if !images(blueprint, build).contains_key(&None) => {
                            packer.command(&commands, build, None)?
                        }
                        draft => draft?,
                    }))
                }
                Application::Image(name) => Source::Draft(Box::new(packer.image(&name).await?)),
            });
        }
        Ok(sources)
    }

    fn handed_over(file: &Path) -> Result<Source, PackError> {
        let pack = Pack::open(file).map_err(|error| FileError::io(file, error))?;
        Ok(Source::HandedOver(Box::new(pack)))
    }

    /// `current` is the executable that runs this build now.
    pub(super) fn warnings(&self, current: Option<&PathBuf>) -> Vec<String> {
        let manifest = |pack: &PathBuf| Some(Pack::open(pack).ok()?.manifest);
        match self {
            Source::Engine | Source::File(_) | Source::HandedOver(_) => Vec::new(),
            Source::Draft(draft) => draft.warnings.clone(),
            Source::Earlier(pack) => {
                let both = manifest(pack).zip(current.and_then(manifest));
                Vec::from_iter(both.and_then(|(earlier, current)| earlier.warning_after(&current)))
            }
        }
    }

    /// The program: one of the `current` ones if that has the same pack, and else a new one at `to`.
    /// `engine` puts `binary` beside that, and returns its digest. An earlier release keeps its own secret.
    pub(super) fn into_file(
        self,
        current: &[PathBuf],
        (binary, engine): (&Path, impl Fn() -> Result<Digest, FileError>),
        secret: Option<Secret>,
        to: PathBuf,
    ) -> Result<PathBuf, PackError> {
        match self {
            Source::Engine => Ok(binary.to_owned()),
            Source::File(file) => Ok(file),
            Source::Draft(draft) => {
                let engine = Engine { binary, digest: engine()? };
                match current.iter().find(|pack| draft.is_in(pack, engine, secret)) {
                    Some(pack) => Ok(pack.clone()),
                    None => draft.write(engine.digest, secret, current, &to).map(|()| to),
                }
            }
            Source::HandedOver(pack) => {
                pack.write_with_secret(secret, &to).map_err(|error| FileError::io(&to, error))?;
                Ok(to)
            }
            Source::Earlier(file) => {
                let engine = engine()?;
                let repacked = Pack::open(&file).and_then(|pack| pack.repack(engine, &to));
                Ok(repacked.map(|()| to).map_err(|error| FileError::io(&file, error))?)
            }
        }
    }
}

/// Hashes and syncs a new pack, while its application is started for the first time.
pub(super) struct Syncing(Arc<OnceLock<Option<Digest>>>);

impl Syncing {
    pub(super) fn start(pack: PathBuf) -> Syncing {
        let result = Arc::new(OnceLock::new());
        let shared = result.clone();
        tokio::task::spawn_blocking(move || {
            let digest = digest(&pack).ok();
            shared.get_or_init(|| digest.filter(|_| File::open(&pack).and_then(|it| it.sync_all()).is_ok()));
        });
        Syncing(result)
    }

    /// Waits until the pack is on disk. `None` after an IO error.
    pub(super) fn digest(&self) -> Option<Digest> {
        *self.0.wait()
    }
}

/// Whether the description names other programs than those that the service runs.
pub(crate) async fn is_another(service: &ServiceDir, blueprint: &Blueprint, options: &DeployOptions) -> bool {
    if options.program == ProgramSource::Current {
        return false;
    }
    // A rollback also completes an interrupted one.
    if options.program.rollback_to().is_some() {
        return is_on_disk(blueprint);
    }
    let secret = Some(next_secret(service));
    // The attempt to release it reports the error.
    let Ok(sources) = Source::all(service.home(), blueprint, options).await else { return true };
    let programs = Programs::of(service);
    let Ok(runs) = programs.runs() else { return false };
    // Its replicas run the executable of an earlier release, or an unknown one.
    let Some(runs) = runs else { return is_on_disk(blueprint) };
    let binary = &options.machine.binary;
    let engine = LazyCell::new(|| Engines::in_home(service.home()).digest(binary).ok());
    let engine = || engine.map(|digest| Engine { binary, digest });
    let differs = |(source, current): (&Source, Digest)| match source {
        Source::Engine => engine().is_some_and(|it| it.digest != current),
        Source::Draft(draft) => engine().is_none_or(|it| !draft.is_in(&programs.path(current), it, secret)),
        Source::HandedOver(pack) => !pack.is_in(&programs.path(current), secret),
        Source::Earlier(pack) => {
            engine().is_none_or(|it| !Pack::open(pack).and_then(|pack| pack.has_engine(it)).unwrap_or(false))
        }
        Source::File(file) => digest(file).is_ok_and(|it| it != current),
    };
    let current = runs.program.all().map(|build| build.digest);
    sources.len() != current.clone().count() || sources.iter().zip(current).any(differs)
}

pub(super) type Images = BTreeMap<Option<String>, Vec<Place>>;

/// The places of the replicas that run a build, by their images.
pub(super) fn images(blueprint: &Blueprint, build: usize) -> Images {
    let mut images = Images::new();
    // A build that no replica runs is judged by the place of a further replica.
    let replicas =
        (build..usize::from(blueprint.replicas).max(build + 1)).step_by(blueprint.builds().len().max(1));
    for place in replicas.map(|replica| blueprint.place_of(replica)) {
        images.entry(place.and_then(|place| place.image.clone())).or_default().extend(place.cloned());
    }
    images
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{at_places, blueprint};
    use smr_plan::Commands;

    use super::*;

    #[tokio::test]
    async fn a_pack_is_the_same_on_this_machine_and_in_images() {
        let dir = tempfile::tempdir().unwrap();
        let options = DeployOptions::new("/dev/null".into(), dir.path().to_owned());
        let packed = async |program: &str, places| {
            let mut blueprint = at_places(blueprint("kv", 1), places);
            blueprint.places.iter_mut().for_each(|place| place.image = Some("python".to_owned()));
            let builds = vec![vec![program.to_owned()]];
            blueprint.application = Application::Command(Commands { builds, ..Commands::default() });
            let source = Source::all(dir.path(), &blueprint, &options).await.ok()?.remove(0);
            let pack = source.into_file(
                &[],
                (&options.machine.binary, || Ok(Digest::default())),
                None,
                dir.path().join(format!("{program}-{places}")),
            );
            Some(digest(&pack.unwrap()).unwrap())
        };
        assert_eq!(packed("sh", "").await.unwrap(), packed("sh", "a").await.unwrap());
        assert!(packed("not-installed", "").await.is_none() && packed("not-installed", "a").await.is_some());
    }
}
