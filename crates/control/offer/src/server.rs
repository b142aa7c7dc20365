//! What all parts of one server share.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use smr_offer_state::commands::{ListPlaces, PlaceUse};
use smr_offer_state::{Plan, Reason, Refusal, Service, Spec};
use smr_plan::{Blueprint, PlaceKind};
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use tokio::sync::{Notify, Semaphore};

use crate::blobs::Blobs;
use crate::files::{self, Files, internal_name};
use crate::key::Key;
use crate::ledger::Ledger;
use crate::machines::Machines;
use crate::packages::Packages;
use crate::peers::Peers;
use crate::planning::{self, Unplanned, Wanted};
use crate::redaction::Redaction;
use crate::store_settings::StoreSettings;
use crate::web::Domain;
use crate::web::own_network::{OwnNetwork, hosts_of};

/// Below the directory of a server: files that no later process needs.
pub(crate) const SCRATCH_DIR: &str = "scratch";

pub(crate) struct Server {
    /// The directory of this server.
    pub(crate) home: Home,
    pub(crate) key: Key,
    pub(crate) ledger: Ledger,
    pub(crate) machines: Machines,
    pub(crate) blobs: Arc<Blobs>,
    pub(crate) peers: Arc<Peers>,
    /// The programs of the machines with which a customer's command may begin.
    pub(crate) interpreters: Vec<String>,
    pub(crate) packages: Packages,
    pub(crate) domain: Option<Domain>,
    pub(crate) relay_generation: Option<u32>,
    pub(crate) own_network: OwnNetwork,
    /// Asks for the next heartbeat at once, so that the leader finds a new operation.
    pub(crate) news: Notify,
    pub(crate) contact: Mutex<Contact>,
    /// As the ledger had it at the last look.
    pub(crate) store: Mutex<Option<Arc<StoreSettings>>>,
    pub(crate) planners: Arc<Semaphore>,
}

/// The last heartbeat that the ledger has answered.
#[derive(Clone, Copy)]
pub(crate) struct Contact {
    pub(crate) at: Instant,
    pub(crate) leads: bool,
    /// The number of services that this server supervises.
    pub(crate) services: u32,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Ledger(#[from] Refusal),
    #[error(transparent)]
    Deploy(#[from] DeployError),
    #[error(transparent)]
    Operation(#[from] smr_admin::Error),
    #[error("{0}")]
    Other(String),
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct StartError(#[from] Failure);

impl Failure {
    pub(crate) fn of(error: impl std::fmt::Display) -> Failure {
        Failure::Other(error.to_string())
    }
}

impl Server {
    pub(crate) fn contact(&self) -> Contact {
        *self.contact.lock().expect("no holder panics")
    }

    pub(crate) fn store(&self) -> Option<Arc<StoreSettings>> {
        self.store.lock().expect("no holder panics").clone()
    }

    pub(crate) fn dir_of(&self, service: &Service) -> ServiceDir {
        self.home.service(&internal_name(service))
    }

    pub(crate) fn scratch(&self) -> Result<tempfile::TempDir, Failure> {
        smr_records::privacy::private_temporary()
            .tempdir_in(self.home.path().join(SCRATCH_DIR))
            .map_err(Failure::of)
    }

    /// The options for a service whose application is in `base`, and nowhere else.
    pub(crate) fn options(&self, base: PathBuf) -> DeployOptions {
        let mut options =
            DeployOptions { may_run: true, ..DeployOptions::new(smr_node::program::this(), base) };
        options.machine.offered_interpreters = Some(self.interpreters.clone());
        options
    }

    pub(crate) fn for_customer(&self, service: &Service, text: &str) -> String {
        Redaction { names: [internal_name(service).as_str(), service.name.as_str()], dir: self.home.path() }
            .apply(text)
    }

    pub(crate) fn files_of(&self, service: &Service) -> Result<Option<Files>, Refusal> {
        service.stored.as_ref().map(|stored| self.key.open(&stored.files)).transpose()
    }

    /// Where the URLs that customers choose may lead.
    pub(crate) async fn outbound_rules(&self, previous: &[String]) -> Result<Vec<String>, Refusal> {
        let machines = async {
            let places = self.ledger.call(ListPlaces { except: None }).await?;
            let hosts = places.iter().filter_map(planning::definition).flat_map(|place| hosts_of(&place));
            Ok(hosts.chain(self.peers.addresses()).collect())
        };
        self.own_network.rules(machines, previous).await
    }

    /// Runs a plan beside few others. The search for places may take seconds, and heartbeats must not wait
    /// for it.
    pub(crate) async fn in_turn<T: Send + 'static>(
        &self,
        plan: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let turn = self.planners.clone().acquire_owned().await;
        let planned = tokio::task::spawn_blocking(move || (plan(), turn)).await;
        planned.map(|(plan, _)| plan).map_err(|_| Reason::Unavailable.because("the planner has failed"))
    }

    /// The plan that takes a service with the blueprint `here` off the dead and drained places.
    pub(crate) async fn plan_move(
        &self,
        service: &Service,
        here: Blueprint,
        places: Vec<PlaceUse>,
    ) -> Result<Plan, Refusal> {
        // The ledger may have grown since its description was stored.
        let grown = service.is_ledger().then(|| crate::tolerance::spec(&self.key, here.replicas));
        self.plan_again(grown.as_ref().unwrap_or(&service.spec), move |wanted| {
            planning::moved(wanted, &here, &places)
        })
        .await
    }

    /// Plans a description that was accepted before. The controller checks whether its program may still
    /// start.
    pub(crate) async fn plan_again(
        &self,
        spec: &Spec,
        plan: impl FnOnce(&Wanted<'_>) -> Result<Blueprint, Unplanned> + Send + 'static,
    ) -> Result<Plan, Refusal> {
        let (description, mut builtins): (String, _) = (self.key.open(&spec.description)?, builtins());
        builtins.push(smr_offer_state::NAME);
        let plan = move || {
            plan(&Wanted {
                is_trusted: true,
                cores: crate::machine::cores(),
                ..Wanted::of(&description, &builtins)
            })
        };
        Ok(self.sealed_plan(spec.clone(), &self.in_turn(plan).await?.map_err(|unplanned| unplanned.refusal)?))
    }

    pub(crate) fn sealed_plan(&self, spec: Spec, blueprint: &Blueprint) -> Plan {
        Plan {
            spec,
            blueprint: self.key.seal(blueprint),
            footprint: planning::footprint(blueprint),
            note: None,
        }
    }

    /// Brings the files of a service from the ledger to this server. Returns whether it has all programs.
    pub(crate) async fn restore(&self, service: &Service) -> Result<bool, Failure> {
        let (dir, Some(files)) = (self.dir_of(service), self.files_of(service)?) else { return Ok(true) };
        // The record beside the replicas may be later than that in the ledger, and is never earlier.
        // After a rescue under a new key, the ledger first has the files of its former self.
        if runs_here(&files) || (service.is_ledger() && files.record.service != Some(self.ledger.id())) {
            return Ok(true);
        }
        let lock = dir.lock().map_err(DeployError::from)?;
        if !dir.record().is_ok_and(|own| own.is_some_and(|own| is_later(&own, &files.record))) {
            files.write(&dir)?;
        }
        drop(lock);
        let mut has_all = true;
        for name in service.stored.iter().flat_map(|stored| &stored.programs) {
            has_all &=
                self.peers.fetch(name).await && self.blobs.link_to(name, &files::program(&dir, name)).is_ok();
        }
        Ok(has_all)
    }
}

impl Contact {
    pub(crate) fn is_within(self, time: Duration) -> bool {
        self.at.elapsed() < time
    }
}

/// A server may have changed a service while the ledger did not answer.
fn is_later(own: &Record, stored: &Record) -> bool {
    let number = |record: &Record| record.revision.as_ref().map(|revision| revision.number);
    own.service == stored.service && number(own) > number(stored)
}

/// Whether the replicas are processes of the only server.
pub(crate) fn runs_here(files: &Files) -> bool {
    files.record.blueprint.places.iter().any(|place| place.kind == PlaceKind::Here)
}

/// Those that customers may name.
pub(crate) fn builtins() -> Vec<&'static str> {
    smr_builtins::registry().iter().map(|builtin| builtin.name).collect()
}
