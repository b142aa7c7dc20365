//! Plans the ledger, and creates that of a new offer.

use std::time::Duration;

use smr_admin::operations::start::Start;
use smr_admin::{Follower, Operation, Service};
use smr_machines::Places;
use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{Capacity, Refusal, Room};
use smr_orchestrator::apply::occupied_place;
use smr_orchestrator::remove_unfinished;
use smr_plan::{Blueprint, Place, ServiceName};
use smr_records::options::DeployOptions;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use tracing::info;

use crate::key::{self, Key, KeyFile};
use crate::planning::{self, Wanted};
use crate::server::Failure;
use crate::tolerance::{description, regrouped, zones};

const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn ledger_dir(home: &Home) -> ServiceDir {
    home.service(&ServiceName::new(smr_offer_state::NAME).expect("it is a name"))
}

/// The ledger as the subject of an operation, whose progress goes to the log.
pub(crate) fn ledger<'a>(
    home: &'a Home,
    dir: &'a ServiceDir,
    provider: &'a Places,
    options: &'a DeployOptions,
) -> Service<'a> {
    Service { home, dir, provider, options, customer: None, follower: &Logged }
}

struct Logged;

impl Follower for Logged {
    fn say(&self, line: &str) {
        info!("the ledger: {line}");
    }
}

/// Deploys the ledger, and completes the key file. `begun` is the key of an attempt that was interrupted.
pub(crate) async fn found(home: &Home, begun: Option<Key>, places: &[Place]) -> Result<KeyFile, Failure> {
    let (is_first, key) = (begun.is_none(), begun.unwrap_or_else(Key::fresh));
    let (dir, provider) = (ledger_dir(home), Places::new(home.clone()));
    let blueprint = first_plan(&key, &Vec::from_iter(places.iter().map(empty)))?;
    if is_first && let Some(place) = occupied_place(&blueprint, &provider).await {
        return Err(Failure::of(format!(
            "the place `{}` has the ledger of an offer already. To join it, name a copy of its {} with --join",
            place.name,
            key::FILE
        )));
    }
    let mut file = KeyFile::new(key, None);
    file.write(home.path()).map_err(Failure::of)?;
    remove_unfinished(&dir, &provider, STOP_TIMEOUT).await.map_err(Failure::of)?;
    if !dir.path().exists() {
        let options = DeployOptions::new(smr_node::program::this(), dir.path());
        Start(&blueprint).perform(&ledger(home, &dir, &provider, &options)).await?;
    }
    file.ledger = dir.record().map_err(Failure::of)?.and_then(|record| record.descriptor);
    file.write(home.path()).map_err(Failure::of)?;
    Ok(file)
}

/// A new ledger, with the tolerance that the zones allow.
pub(crate) fn first_plan(key: &Key, places: &[PlaceUse]) -> Result<Blueprint, Failure> {
    let text = description(zones(places));
    let wanted =
        Wanted { client: Some(key.client().public()), ..Wanted::of(&text, &[smr_offer_state::NAME]) };
    let planned = planning::plan(&wanted, None, places);
    let mut blueprint =
        planned.map_err(|it| Failure::of(format!("cannot plan the ledger: {}", it.refusal)))?.blueprint;
    planning::lift_limits(&mut blueprint);
    Ok(blueprint)
}

/// The ledger `old` at other places, for its rescue.
///
/// # Errors
/// They have no room for its replicas.
pub fn ledger_at(old: &Blueprint, places: &[Place]) -> Result<Blueprint, Refusal> {
    regrouped(old, old.replicas.into(), &Vec::from_iter(places.iter().map(empty)))
}

/// A place as the ledger stores it, without replicas.
pub(crate) fn empty(place: &Place) -> PlaceUse {
    let (capacity, definition) =
        (planning::capacity(place), serde_json::to_string(place).expect("plain data"));
    PlaceUse {
        name: place.name.to_string(),
        place: smr_offer_state::Place { capacity, definition, ..Default::default() },
        taken: Room::default(),
        obstacles: Vec::new(),
    }
}

/// A place in [`smr_offer_state::commands::SetPlaces`].
pub(crate) fn entry(PlaceUse { name, place, .. }: PlaceUse) -> (String, (Capacity, String)) {
    (name, (place.capacity, place.definition))
}
