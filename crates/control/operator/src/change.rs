//! Brings a service to its spec. Each attempt can be repeated from its beginning.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::identity;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use smr_admin::{Error, Follower};
use smr_machines::kubernetes::{PodVerb, run_once};
use smr_machines::{Provider, Remains};
use smr_node::program::digest;
use smr_orchestrator::apply::change_plan;
use smr_orchestrator::{HandedOver, Progress};
use smr_plan::{Atomicity, Backups, Blueprint, Durability, Place};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::service::Home;
use tokio::sync::watch;

use crate::api::Api;
use crate::archive::{self, Bucket};
use crate::description;
use crate::replay::Request;
use crate::resource::{Key, Resource, Spec};
use crate::service::Service;
use crate::status::{Stage, refused, words};
use crate::uploads::{Upload, Uploaded, Uploads};

/// For packing, a required run of the fuzzer, and the copy of the program.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(600);

/// In the home: the programs that pods are handing over.
const SCRATCH_DIR: &str = "handed-over";

const KEY_LOST: &str = "a service of this name exists or has existed, but the operator's volume lacks its record and \
                        its key. Restore that volume; or, to lose the data, delete the resource and the service's claims";

const NOT_RESTORED: &str = "the service exists, so the uploaded backup is not used. To restore it, delete the resource \
                            with `on_delete: erase`, and create it again";

/// One attempt at a generation of a resource.
pub(crate) struct Attempt<'a> {
    pub(crate) service: &'a Service,
    pub(crate) api: &'a Api,
    pub(crate) resource: &'a Resource,
    /// Another generation interrupts the attempt.
    pub(crate) later: &'a watch::Receiver<Resource>,
    pub(crate) on_progress: &'a dyn Fn(&str),
}

impl Attempt<'_> {
    pub(crate) async fn run(&self) -> Stage {
        self.try_run().await.map_or_else(identity, |warnings| Stage::Applied { warnings })
    }

    /// Returns the warnings, or the stage at which the attempt has stopped.
    async fn try_run(&self) -> Result<Vec<String>, Stage> {
        let spec = self.spec().await?;
        let nodes = self.api.nodes().await.map_err(words)?;
        let zones = description::zones(&spec, &nodes);
        let text = description::text(self.service.dir.name(), &spec, &self.api.0, &zones).map_err(refused)?;
        let bucket = self.bucket(&spec).await?;
        let backups = bucket.as_ref().map(|bucket| Backups::Archived(Box::new(bucket.policy.clone())));
        self.remove_unfinished(&spec).await?;
        let record = self.service.record()?;
        // A mistake shows before any pod starts. Only its pod knows whether the program is atomic.
        let hoped = description::plan(&text, record.as_ref(), Atomicity::Atomic).map_err(refused)?;
        let restored = if let Some(record) = &record {
            change_plan(record, &hoped).map_err(refused)?;
            description::check_room(&record.blueprint, &hoped, &nodes).map_err(refused)?;
            None
        } else {
            self.check_new(&spec, &hoped.places[0]).await?;
            Box::pin(self.backup(&spec, &text, bucket, &hoped.places[0])).await?
        };
        let scratch = self.service.home.path().join(SCRATCH_DIR);
        let scratch =
            fs::create_dir_all(&scratch).and_then(|()| tempfile::tempdir_in(scratch)).map_err(words)?;
        (self.on_progress)("a pod hands over the program");
        let (program, handed) =
            self.unless_superseded(Box::pin(hand_over(&hoped.places[0], &text, scratch.path()))).await?;
        let mut warnings = Vec::new();
        if let Some((uploaded, blueprint, notes)) = restored {
            warnings = notes;
            self.service.restore(uploaded, &blueprint, &program, &InStatus::of(self)).await?;
        }
        warnings.extend(self.release(&spec, &text, backups, &program, handed).await?);
        self.uploads().remove_if_taken()?;
        Ok(warnings)
    }

    /// With its image. A service keeps its own, so that an upgrade of the operator is no release.
    async fn spec(&self) -> Result<Spec, Stage> {
        let spec = self.resource.spec().map_err(refused)?;
        let current = self.service.record()?.and_then(|record| record.blueprint.place_of(0)?.image.clone());
        let image = match spec.image.or(current) {
            Some(image) => image,
            None => self.api.own_image().await.map_err(words)?,
        };
        Ok(Spec { image: Some(image), ..spec })
    }

    /// A service without a descriptor has had no client, so its backup has all of its data.
    async fn remove_unfinished(&self, spec: &Spec) -> Result<(), String> {
        let has_backup = self.uploads().has(Upload::Backup)
            || spec.restore.as_ref().is_some_and(|it| it.archive.is_some());
        match self.service.record()? {
            Some(Record { descriptor: None, .. })
                if has_backup && self.service.dir.interrupted_rescue().is_none() =>
            {
                self.service.stop(Remains::Nothing).await
            }
            _ => self.service.remove_unfinished().await,
        }
    }

    /// Fails if a service of this name has left claims, or an empty one would follow that of this resource.
    async fn check_new(&self, spec: &Spec, place: &Place) -> Result<(), Stage> {
        let Service { dir, provider, .. } = self.service;
        // Such a restore looks for the original itself, and a failed one has shown its key in the status.
        let keeps_key = spec.restore.as_ref().is_some_and(|restore| restore.key == Key::Same);
        let is_known = !keeps_key && !self.resource.status.service_key.is_empty()
            || provider.has_service(place, dir.name()).await.map_err(words)?;
        if is_known { Err(Stage::KeyLost(KEY_LOST.to_owned())) } else { Ok(()) }
    }

    /// Copies the Secret of the spec's `backups`.
    async fn bucket(&self, spec: &Spec) -> Result<Option<Bucket>, Stage> {
        let Some(backups) = &spec.backups else { return Ok(None) };
        backups.policy().map_err(refused)?;
        Ok(Some(backups.fetch(self.api, self.service).await?))
    }

    /// The backup with which a new service begins, the blueprint for its restore, and notes for the status.
    async fn backup(
        &self,
        spec: &Spec,
        text: &str,
        bucket: Option<Bucket>,
        place: &Place,
    ) -> Result<Option<(Uploaded, Blueprint, Vec<String>)>, Stage> {
        let Some(restore) = &spec.restore else { return Ok(None) };
        let (uploaded, notes) = match Request::of(restore, bucket).map_err(refused)? {
            Some(request) => {
                (self.on_progress)("a pod replays the archive");
                self.unless_superseded(request.send(restore.key, place, &self.service.home)).await?
            }
            None => (self.uploads().read(restore.key)?, Vec::new()),
        };
        let mut blueprint = description::plan_restore(text, &uploaded).map_err(refused)?;
        // A spec cannot have any, since they name hosts and files for the operator.
        blueprint.webhooks.clear();
        if restore.archive.is_none() {
            self.uploads().take()?;
        }
        Ok(Some((uploaded, blueprint, notes)))
    }

    async fn unless_superseded<T>(&self, work: impl Future<Output = Result<T, Stage>>) -> Result<T, Stage> {
        tokio::select! {
            done = work => done,
            () = self.superseded() => Err(DeployError::Interrupted.to_string().into()),
        }
    }

    /// Applies the description with the program that was `handed` over. Returns the warnings.
    async fn release(
        &self,
        spec: &Spec,
        text: &str,
        backups: Option<Backups>,
        program: &Path,
        handed: HandedOver,
    ) -> Result<Vec<String>, Stage> {
        let checked = handed.check(&self.service.dir, program, spec.consent());
        checked.map_err(|error| refused(with_keys(&error.to_string())))?;
        let atomicity = if handed.is_atomic { Atomicity::Atomic } else { Atomicity::NotAtomic };
        let record = self.service.record()?;
        let mut blueprint = description::plan(text, record.as_ref(), atomicity).map_err(refused)?;
        // A blueprint without backups would keep the previous ones.
        blueprint.backups = backups.or_else(|| record.as_ref()?.blueprint.archive().map(|_| Backups::Never));
        let mut warnings = BTreeSet::from_iter(handed.warnings);
        if let Some(record) = record {
            warnings.extend(description::storage_warning(&record.blueprint, &blueprint));
            let is_unused = self.uploads().has(Upload::Backup) && !self.uploads().are_taken();
            warnings.extend(is_unused.then(|| NOT_RESTORED.to_owned()));
            // A release restarts all replicas at once, and must not wait for new pods then.
            if !record.stopped && !record.has_agents_of(&blueprint) {
                self.renew_pods(spec, &record, &blueprint).await?;
            }
        }
        warnings.extend(self.apply(spec, &blueprint, Some(program)).await?);
        Ok(warnings.into_iter().chain(blueprint.warnings).collect())
    }

    /// Stops the service of a deleted resource.
    pub(crate) async fn finalize(&self) -> Result<(), String> {
        let remains = self.resource.remains();
        if let Some(record) = self.service.running().filter(|_| remains == Remains::Data)
            && let Err(why) = self.check_claims(&record).await
            && !self.api.is_namespace_deleted().await.map_err(words)?
        {
            return Err(format!("{why}. Back it up now; `on_delete: erase` accepts the loss"));
        }
        self.service.stop(remains).await?;
        archive::remove_secrets(self.service);
        self.uploads().remove_if_taken()
    }

    /// Kubernetes keeps a deleted claim only while its pod runs.
    async fn check_claims(&self, record: &Record) -> Result<(), String> {
        let footprint = self.service.dir.footprint(record).map_err(words)?;
        let deleted = footprint.deleted_claims(&self.api.objects().await.map_err(words)?);
        deleted
            .values()
            .next()
            .map_or(Ok(()), |claim| Err(format!("stopping its pod would cost the deleted claim {claim}")))
    }

    async fn renew_pods(&self, spec: &Spec, record: &Record, blueprint: &Blueprint) -> Result<(), Stage> {
        self.check_claims(record).await?;
        match record.blueprint {
            // No replica can be spared.
            Blueprint { faults: 0, durability: Durability::Disk, .. } => {
                Ok(self.service.stop(Remains::Data).await?)
            }
            _ => self.apply(spec, blueprint, None).await.map(drop),
        }
    }

    /// Returns the warnings.
    async fn apply(
        &self,
        spec: &Spec,
        blueprint: &Blueprint,
        program: Option<&Path>,
    ) -> Result<Vec<String>, Stage> {
        let follower = InStatus::of(self);
        match self.service.apply(spec, blueprint, program, &follower).await {
            Ok(deployed) if deployed.shortfalls().is_empty() => Ok(deployed.warnings()),
            Ok(deployed) => {
                let shortfalls = || with_keys(&deployed.shortfalls().join("\n"));
                Err(follower.not_started.take().unwrap_or_else(shortfalls).into())
            }
            Err(Error::Deploy(DeployError::Weaker { why, .. })) => Err(refused(format!(
                "the service would survive less: {why}. `may_survive_less: true` in the spec allows that"
            ))),
            Err(error) => Err(error.cause().into()),
        }
    }

    pub(crate) fn uploads(&self) -> Uploads<'_> {
        Uploads { home: &self.service.home, service: self.service.dir.name() }
    }

    /// Waits until the resource has another spec, or is deleted.
    pub(crate) async fn superseded(&self) {
        let mut later = self.later.clone();
        let _ = later.wait_for(|later| later.metadata.generation != self.resource.metadata.generation).await;
    }
}

/// Shows the progress of an operation in the status of its resource. A later generation cancels it.
struct InStatus<'a> {
    attempt: &'a Attempt<'a>,
    not_started: RefCell<Option<String>>,
}

impl<'a> InStatus<'a> {
    fn of(attempt: &'a Attempt<'a>) -> InStatus<'a> {
        InStatus { attempt, not_started: RefCell::default() }
    }
}

impl Follower for InStatus<'_> {
    fn say(&self, line: &str) {
        (self.attempt.on_progress)(line);
    }

    fn progress(&self, progress: Progress) {
        self.say(&progress.words());
        if let Progress::NotStarted { replica, why } = progress {
            self.not_started.replace(Some(format!("replica {replica} does not start: {why}")));
        }
    }

    fn cancelled(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(self.attempt.superseded())
    }
}

/// A refusal that names the key of the spec in place of the flag of a command.
fn with_keys(refusal: &str) -> String {
    refusal.replace("`--accept-data-loss`", "`accept_data_loss: true` in the spec")
}

/// Removes the programs that a killed operator has left.
pub(crate) fn remove_scratch(home: &Home) {
    let _ = fs::remove_dir_all(home.path().join(SCRATCH_DIR));
}

/// Has a pod of the spec's image pack and fuzz the program. Returns its file in `dir`.
async fn hand_over(place: &Place, description: &str, dir: &Path) -> Result<(PathBuf, HandedOver), Stage> {
    let (text, program) = (dir.join("description"), dir.join("program"));
    let description = fs::write(&text, description).and_then(|()| File::open(&text)).map_err(words)?;
    let to = OpenOptions::new().write(true).create_new(true).mode(0o700).open(&program).map_err(words)?;
    let output =
        run_once(place, PodVerb::HandOver { description, to }, HAND_OVER_TIMEOUT).await.map_err(words)?;
    let said = String::from_utf8_lossy(&output.stderr);
    let last = said.lines().last().filter(|_| output.code == 0);
    match last.and_then(|line| serde_json::from_str::<HandedOver>(line).ok()) {
        Some(handed) if digest(&program).map_err(words)? == handed.sha256 => Ok((program, handed)),
        Some(_) => Err("the program has arrived with another SHA-256".to_owned().into()),
        None => Err(refused(format!(
            "the image hands over no program: {}",
            said.trim().trim_start_matches("error: ")
        ))),
    }
}
