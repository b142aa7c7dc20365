//! Starts the application of a pack once, on this machine or at a place, and reads what it reports.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use futures_util::future::join_all;
use smr_docker::DATA;
use smr_machines::kubernetes::{self, PodVerb};
use smr_machines::{ProviderError, docker, spawn, ssh};
use smr_node::atomicity::{self, Declared};
use smr_os::files::FileError;
use smr_pack::{PACKAGES_FLAG, Pack, Scratch, WARNING, is_confined};
use smr_plan::{Blueprint, Place, PlaceKind};
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::service::ServiceDir;
use smr_text::untrusted::one_line;
use tokio::process::Command;
use tokio::time::timeout;

/// A pack unpacks its files, and gives its application a minute to start.
const PACK_TIMEOUT: Duration = Duration::from_secs(180);

const NAME_CHARS_MAX: usize = 64;

pub(super) struct Started {
    pub(super) name: String,
    /// `None` if the program gives none.
    pub(super) declared: Option<Declared>,
    /// Says that the packages do not fit the machine.
    pub(super) warning: Option<String>,
}

impl Started {
    pub(super) fn new(name: String, declared: Option<Declared>, stderr: &[u8]) -> Started {
        Started { name, declared, warning: warning(stderr) }
    }
}

/// Starts the application of a pack in `dir`, with its packages in `cache`. The error has its last output.
pub(super) async fn ask_pack(pack: &Path, dir: &Scratch, cache: &Path) -> Result<Started, String> {
    let mut command = asking(pack);
    command.arg(dir.path()).arg(atomicity::FLAG).arg(PACKAGES_FLAG).arg(cache);
    match timeout(PACK_TIMEOUT, spawn::output(&mut command)).await {
        Ok(Ok(output)) => answer_of(&output),
        Ok(Err(error)) => Err(format!("cannot execute {}: {error}", pack.display())),
        Err(_) => Err(format!("it takes more than {PACK_TIMEOUT:?}")),
    }
}

/// A warning if an `ssh` place cannot use the packages of a pack. A release does without a place that is out
/// of reach, or that fails.
pub(super) async fn warning_of(place: &Place, pack: &Path) -> Option<String> {
    let PlaceKind::Ssh(target) = &place.kind else { return None };
    let output = ssh::ask_name(place, target, pack).await.ok()?;
    warning(&output.stderr).map(|warning| at(place, &warning))
}

/// Checks that each `ssh` place can start a pack, if that is the first confined one of its service.
pub(super) async fn check_confinement(
    places: &[Place],
    pack: &Path,
    before: Option<&Pack>,
) -> Result<(), DeployError> {
    if !is_confined(pack) || before.is_some_and(|before| before.manifest.is_confined()) {
        return Ok(());
    }
    let check = async |place: &Place| {
        let PlaceKind::Ssh(target) = &place.kind else { return Ok(()) };
        ssh::check_lingering(place).await?;
        answer_of(&ssh::ask_name(place, target, pack).await?).map(drop).map_err(|why| DeployError::NotStarted {
            application: format!("the confined application at the place `{}`", place.name),
            why,
            advice: "Each place needs bubblewrap, control groups, and the interpreter of the application.",
        })
    };
    let places = BTreeMap::from_iter(places.iter().map(|place| (&place.name, place)));
    join_all(places.into_values().map(check)).await.into_iter().collect()
}

fn at(place: &Place, warning: &str) -> String {
    format!("at the place `{}`, {warning}", place.name)
}

fn warning(stderr: &[u8]) -> Option<String> {
    String::from_utf8_lossy(stderr).lines().find_map(|line| line.strip_prefix(WARNING)).map(one_line)
}

fn answer_of(output: &Output) -> Result<Started, String> {
    match String::from_utf8_lossy(&output.stderr).trim_end() {
        _ if output.status.success() => pack_answer(&output.stdout, &output.stderr),
        "" => Err(format!("it ended with {}", output.status)),
        said => Err(said.replace(|c: char| c.is_control() && c != '\n', "")),
    }
}

fn pack_answer(output: &[u8], stderr: &[u8]) -> Result<Started, String> {
    let output = String::from_utf8_lossy(output);
    let (name, declared) = Declared::split(&output);
    // A program without a declaration may have printed more.
    let name = if declared.is_some() { name } else { name.lines().next().unwrap_or_default() };
    let answer = printed_name(name.as_bytes()).map(|name| Started::new(name, declared, stderr));
    answer.ok_or_else(|| format!("its name must have 1 to {NAME_CHARS_MAX} printable characters"))
}

/// Checks that the containers of a place can run `program`, the current one of the service.
pub(crate) async fn check_image(
    blueprint: &Blueprint,
    place: &Place,
    program: &Path,
) -> Result<(), DeployError> {
    if blueprint.application.is_separate() {
        ask_at(std::slice::from_ref(place), program, "the current application").await?;
    }
    Ok(())
}

/// Checks that the image of a place in a cluster starts, and has `smrcloud`.
pub(crate) async fn check_pod_image(place: &Place) -> Result<(), ProviderError> {
    kubernetes::run_once(place, PodVerb::Check, PACK_TIMEOUT).await.map(drop)
}

/// Checks that the application of a pack starts at a place, or else on this machine. The caller holds the
/// lock of the service.
///
/// # Errors
/// The application does not start there.
pub async fn check_machine(
    service: &ServiceDir,
    place: Option<&Place>,
    pack: &Path,
) -> Result<(), DeployError> {
    let shown = "the current application";
    let (asked, at) = match place.map(|place| (place, &place.kind)) {
        None => {
            let (dir, cache) = (Scratch::create(service.packing())?, Programs::of(service).packages());
            (ask_pack(pack, &dir, &cache).await, "on this machine".to_owned())
        }
        Some((place, PlaceKind::Ssh(target))) => {
            (answer_of(&ssh::ask_name(place, target, pack).await?), format!("at the place `{}`", place.name))
        }
        Some((place, _)) => return ask_at(std::slice::from_ref(place), pack, shown).await.map(drop),
    };
    asked.map(drop).map_err(|why| DeployError::NotStarted {
        application: format!("{shown} {at}"),
        why,
        advice: "Install its interpreter there, and each package that the release does not contain.",
    })
}

/// Starts the application of a pack at the first of these places with containers that answers.
pub(super) async fn ask_at(places: &[Place], pack: &Path, shown: &str) -> Result<Started, DeployError> {
    let (place, others) = places.split_first().expect("an image is that of a place");
    let words = &["name", DATA, atomicity::FLAG];
    let ran = if place.cluster().is_some() {
        let program = in_one_file(pack).map_err(|error| FileError::io(pack, error))?;
        kubernetes::run_once(place, PodVerb::Run { program, words }, PACK_TIMEOUT).await
    } else {
        docker::run_once(place, pack, words, PACK_TIMEOUT).await
    };
    let output = match ran {
        Err(ProviderError::Engine(_) | ProviderError::Cluster { .. }) if !others.is_empty() => {
            return Box::pin(ask_at(others, pack, shown)).await;
        }
        output => output?,
    };
    let answer = match (output.code, String::from_utf8_lossy(&output.stderr).trim_end()) {
        (0, _) => pack_answer(&output.stdout, &output.stderr),
        (code, "") => Err(format!("it ended with exit code {code}")),
        (_, said) => Err(said.replace(|c: char| c.is_control() && c != '\n', "")),
    };
    let answer = answer.map(|it| Started { warning: it.warning.map(|warning| at(place, &warning)), ..it });
    answer.map_err(|why| DeployError::NotStarted {
        application: format!("{shown} at the place `{}`", place.name),
        why,
        advice: "The `image` of the place must have its interpreter, and each package that the release \
                 does not contain.",
    })
}

/// A temporary file with all that a program needs.
fn in_one_file(program: &Path) -> io::Result<File> {
    let mut file = tempfile::tempfile()?;
    io::copy(&mut smr_os::engine::self_contained(program)?, &mut file)?;
    file.rewind().map(|()| file)
}

pub(super) fn asking(program: &Path) -> Command {
    let mut command = Command::from(smr_os::engine::command(program));
    smr_os::credentials::withhold(command.as_std_mut());
    command.arg("name").stdin(Stdio::null()).kill_on_drop(true);
    command
}

pub(super) fn printed_name(output: &[u8]) -> Option<String> {
    let name = str::from_utf8(output).ok()?.trim();
    let fits = (1..=NAME_CHARS_MAX).contains(&name.chars().count()) && !name.contains(char::is_control);
    fits.then(|| name.to_owned())
}
