//! Makes a new ledger from the latest state in a source. It gets a new service key, so no server or
//! replica of the previous one can mistake it for its own.
//!
//! The key file gets the ledger last. Until then, a repeated restore continues the interrupted one.

use smr_admin::operations::start::Start;
use smr_machines::Places;
use smr_offer_state::commands::PlaceUse;
use smr_os::files::private_dir;
use smr_plan::Place;
use smr_records::options::DeployOptions;
use smr_records::record_store::RecordStore;
use smr_records::service::Home;
use smr_recovery::restore::{Backup, find_original};

use super::census::Census;
use super::source::Source;
use crate::blobs::Blobs;
use crate::founding::{self, ledger_dir};
use crate::key::{self, Key, KeyFile};
use crate::planning;
use crate::server::Failure;

/// Below the directory of a server: a key file with the addresses of a ledger that still answers.
const FOUND_DIR: &str = "found";

/// Whether the ledger in this directory has begun with an earlier state.
fn is_restored(home: &Home) -> bool {
    ledger_dir(home).record().is_ok_and(|record| record.is_some_and(|record| record.has_initial_state))
}

/// Without `stated` places, the ledger returns to those of the backup. Returns warnings.
pub(crate) async fn restore(
    home: &Home,
    blobs: &Blobs,
    source: &Source<'_>,
    stated: Option<&[Place]>,
) -> Result<Vec<String>, Failure> {
    let own = KeyFile::read(&home.path().join(key::FILE)).map_err(Failure::of)?;
    if own.is_some_and(|own| !own.is_being_restored) {
        let used = || {
            Failure::of(format!(
                "{} has an offer already; restore into an empty --dir",
                home.path().display()
            ))
        };
        return is_restored(home).then(Vec::new).ok_or_else(used);
    }
    let (dir, mut warnings) = (ledger_dir(home), Vec::new());
    let (key, index, backup) = source.latest(home, &mut warnings)?;
    let mut places = candidates(&index.places, stated);
    let earlier = index.places.iter().filter(|old| places.iter().all(|place| place.name != old.name));
    let all = Vec::from_iter(earlier.chain(&places).cloned());
    refuse_a_second(home, &key, &backup, &all).await?;
    let (census, begun) = (Census::take(&all).await, dir.record().map_err(Failure::of)?);
    if let (None, occupied @ [_, ..]) = (&begun, &census.places_of(dir.name())[..]) {
        return Err(Failure::of(format!(
            "these places have files of a ledger, which may be later than the backup: {}. Join that offer, rescue its \
             ledger, or move these files away",
            occupied.join(", ")
        )));
    }
    places.retain(|place| census.has_answered(&place.name) && !place.place.is_drained);
    let blueprint = match begun.filter(|record| record.descriptor.is_some()) {
        Some(record) => record.blueprint,
        None if places.is_empty() => return Err(Failure::of("no place answers; name others with --places")),
        None => founding::first_plan(&key, &places)?,
    };
    source.copy_blobs(&key, &index, blobs, &mut warnings).await?;
    // Only a home with this file deploys for machines that customers share.
    let unfinished = KeyFile { is_being_restored: true, ..KeyFile::new(key.clone(), None) };
    unfinished.write(home.path()).map_err(Failure::of)?;
    let options = DeployOptions {
        initial: Some(backup.initial_state()),
        ..DeployOptions::new(smr_node::program::this(), dir.path())
    };
    Start(&blueprint)
        .unless_running(&founding::ledger(home, &dir, &Places::new(home.clone()), &options))
        .await?;
    let descriptor = dir.record().map_err(Failure::of)?.and_then(|record| record.descriptor);
    KeyFile::new(key, descriptor).write(home.path()).map_err(Failure::of)?;
    Ok(warnings)
}

/// The `stated` or else the `known` places, with the room that services have there. Their health is outdated.
fn candidates(known: &[PlaceUse], stated: Option<&[Place]>) -> Vec<PlaceUse> {
    let with_use = |mut place: PlaceUse| {
        if let Some(known) = known.iter().find(|known| known.name == place.name) {
            (place.taken, place.place.is_drained) = (known.taken, known.place.is_drained);
        }
        place
    };
    let earlier = Vec::from_iter(known.iter().filter_map(planning::definition));
    stated.unwrap_or(&earlier).iter().map(founding::empty).map(with_use).collect()
}

/// Two ledgers would give each service two leaders. One replica is enough, since others may be cut off.
async fn refuse_a_second(
    home: &Home,
    key: &Key,
    backup: &Backup,
    places: &[PlaceUse],
) -> Result<(), Failure> {
    let places = Vec::from_iter(places.iter().filter_map(planning::definition));
    let Some(address) = find_original(backup.record(), &places).await else { return Ok(()) };
    // The provider's copy may list only addresses that the ledger has left.
    let (found, file) =
        (home.path().join(FOUND_DIR), KeyFile::new(key.clone(), backup.record().descriptor.clone()));
    private_dir(&found).and_then(|()| file.write(&found)).map_err(Failure::of)?;
    Err(Failure::of(format!(
        "a replica of the ledger still answers at {address}, so nothing was restored. To serve that ledger, leave out \
         --restore, and say --join {}. If it has lost its quorum for good, rescue it, or end its replicas",
        found.join(key::FILE).display()
    )))
}
