//! Brings a service to its spec, or stops it. Each attempt can be repeated from its beginning.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use smr_cloud::apply::{apply, change_plan};
use smr_cloud::provider::Remains;
use smr_cloud::provider::kubernetes::{PodVerb, run_once};
use smr_cloud::{
    DeployError, DeployOptions, HandedOver, Home, Losses, Places, Progress, Provider, Record, RecordStore,
    ServiceDir, remove, remove_unfinished,
};
use smr_node::program::digest;
use smr_plan::{Atomicity, Blueprint, Durability, Place};
use tokio::sync::watch;

use crate::api::Api;
use crate::description;
use crate::resource::{Resource, Spec};
use crate::status::Stage;

/// For replicas to stop in order.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// For packing, a required run of the fuzzer, and the copy of the program.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(600);

/// In the home: the programs that pods are handing over.
const SCRATCH_DIR: &str = "handed-over";

const KEY_LOST: &str = "a service of this name exists or has existed, but the operator's volume lacks its record and \
                        its key. Restore that volume; or, to lose the data, delete the resource and the service's claims";

/// One service of the operator.
pub(crate) struct Service {
    pub(crate) home: Home,
    pub(crate) dir: ServiceDir,
    pub(crate) provider: Places,
    pub(crate) api: Api,
}

/// One attempt at a generation of a resource.
pub(crate) struct Attempt<'a> {
    pub(crate) service: &'a Service,
    pub(crate) resource: &'a Resource,
    /// Another generation interrupts the attempt.
    pub(crate) later: &'a watch::Receiver<Resource>,
    pub(crate) on_progress: &'a dyn Fn(&str),
}

impl Service {
    pub(crate) fn record(&self) -> Result<Option<Record>, String> {
        self.dir.record().map_err(words)
    }

    /// No program of the operator's own image runs a service, so its upgrade changes none.
    pub(crate) fn options(&self) -> DeployOptions {
        let options = DeployOptions::new(smr_node::program::this(), self.dir.path());
        DeployOptions { keeps_program: true, may_run: true, is_supervised: true, ..options }
    }

    /// Stops the service, also if its pods are pending. Without its record, its pods and claims stay.
    pub(crate) async fn stop(&self, remains: Remains) -> Result<(), String> {
        if !self.dir.path().exists() {
            return Ok(());
        }
        let erases = remains == Remains::Nothing;
        let removed =
            remove(&self.home, self.dir.name(), &self.provider, STOP_TIMEOUT, erases, Losses::Allowed);
        for left in Box::pin(removed).await.map_err(words)?.left {
            tracing::warn!(what = left.what, "this stays in the cluster");
        }
        Ok(())
    }
}

impl Attempt<'_> {
    pub(crate) async fn run(&self) -> Stage {
        self.try_run().await.unwrap_or_else(Stage::Failed)
    }

    async fn try_run(&self) -> Result<Stage, String> {
        let Service { dir, provider, api, home } = self.service;
        let spec = self.resource.spec()?;
        let nodes = api.nodes().await.map_err(words)?;
        let text = description::text(dir.name(), &spec, &api.0, &description::zones(&spec, &nodes))?;
        remove_unfinished(dir, provider, STOP_TIMEOUT).await.map_err(words)?;
        let record = self.service.record()?;
        // A mistake shows before any pod starts. Only its pod knows whether the program is atomic.
        let hoped = description::plan(&text, record.as_ref(), Atomicity::Atomic)?;
        match &record {
            Some(record) => {
                change_plan(record, &hoped).map_err(words)?;
                description::check_room(&record.blueprint, &hoped, &nodes)?;
            }
            None if self.is_known(&hoped.places[0]).await? => return Ok(Stage::KeyLost(KEY_LOST.to_owned())),
            None => {}
        }
        let scratch = home.path().join(SCRATCH_DIR);
        let scratch =
            fs::create_dir_all(&scratch).and_then(|()| tempfile::tempdir_in(scratch)).map_err(words)?;
        (self.on_progress)("a pod hands over the program");
        let (program, handed) = tokio::select! {
            handed = hand_over(&hoped.places[0], &text, scratch.path()) => handed?,
            () = self.superseded() => return Err(DeployError::Interrupted.to_string()),
        };
        let atomicity = if handed.is_atomic { Atomicity::Atomic } else { Atomicity::NotAtomic };
        let blueprint = description::plan(&text, record.as_ref(), atomicity)?;
        // A release restarts all replicas at once, and must not wait for new pods then.
        match record.filter(|record| !record.stopped && !record.has_agents_of(&blueprint)) {
            // No replica can be spared.
            Some(Record { blueprint: Blueprint { faults: 0, durability: Durability::Disk, .. }, .. }) => {
                self.service.stop(Remains::Data).await?;
            }
            Some(_) => drop(self.apply(&spec, &blueprint, &self.service.options()).await?),
            None => {}
        }
        let options = DeployOptions {
            packs: vec![program],
            are_handed_over: true,
            keeps_program: false,
            ..self.service.options()
        };
        let warnings =
            BTreeSet::from_iter([self.apply(&spec, &blueprint, &options).await?, handed.warnings].concat());
        Ok(Stage::Applied { warnings: warnings.into_iter().chain(blueprint.warnings).collect() })
    }

    /// Whether this resource has had a service, or one of its name has left claims.
    async fn is_known(&self, place: &Place) -> Result<bool, String> {
        let Service { dir, provider, .. } = self.service;
        Ok(!self.resource.status.service_key.is_empty()
            || provider.has_service(place, dir.name()).await.map_err(words)?)
    }

    /// Returns the warnings.
    async fn apply(
        &self,
        spec: &Spec,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Vec<String>, String> {
        let Service { home, provider, .. } = self.service;
        let not_started = RefCell::new(None);
        let on_progress = |progress: Progress| {
            (self.on_progress)(&progress.words());
            if let Progress::NotStarted { replica, why } = progress {
                not_started.replace(Some(format!("replica {replica} does not start: {why}")));
            }
        };
        let applying =
            apply(home, blueprint, options, provider, spec.may_survive_less, on_progress, self.superseded());
        match Box::pin(applying).await {
            Ok(deployed) if deployed.shortfalls().is_empty() => Ok(deployed.warnings()),
            Ok(deployed) => Err(not_started.take().unwrap_or_else(|| deployed.shortfalls().join("\n"))),
            Err(DeployError::Weaker { why, .. }) => Err(format!(
                "the service would survive less: {why}. `may_survive_less: true` in the spec allows that"
            )),
            Err(DeployError::Failed { error, .. } | DeployError::NotResumed { error, .. }) => {
                Err(error.to_string())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Waits until the resource has another spec, or is deleted.
    pub(crate) async fn superseded(&self) {
        let mut later = self.later.clone();
        let _ = later.wait_for(|later| later.metadata.generation != self.resource.metadata.generation).await;
    }
}

/// Removes the programs that a killed operator has left.
pub(crate) fn remove_scratch(home: &Home) {
    let _ = fs::remove_dir_all(home.path().join(SCRATCH_DIR));
}

/// Has a pod of the spec's image pack and fuzz the program. Returns its file in `dir`.
async fn hand_over(place: &Place, description: &str, dir: &Path) -> Result<(PathBuf, HandedOver), String> {
    let (text, program) = (dir.join("description"), dir.join("program"));
    let description = fs::write(&text, description).and_then(|()| File::open(&text)).map_err(words)?;
    let to = OpenOptions::new().write(true).create_new(true).mode(0o700).open(&program).map_err(words)?;
    let output =
        run_once(place, PodVerb::HandOver { description, to }, HAND_OVER_TIMEOUT).await.map_err(words)?;
    let said = String::from_utf8_lossy(&output.stderr);
    let last = said.lines().last().filter(|_| output.code == 0);
    match last.and_then(|line| serde_json::from_str::<HandedOver>(line).ok()) {
        Some(handed) if digest(&program).map_err(words)? == handed.sha256 => Ok((program, handed)),
        Some(_) => Err("the program has arrived with another SHA-256".to_owned()),
        None => {
            Err(format!("the image hands over no program: {}", said.trim().trim_start_matches("error: ")))
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn words(error: impl ToString) -> String {
    error.to_string()
}
