//! The leader's rounds over all places: it probes them, records their health, and sweeps those that answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use smr_machines::{Probe, housekeeping};
use smr_offer_state::Refusal;
use smr_offer_state::commands::{Fenced, ListPlaces, PlaceUse, SetCondition};
use smr_plan::Place;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::machines::detector::{Detector, is_silent};
use crate::planning::definition;
use crate::server::Server;
use crate::term::Term;
use crate::{sweep, views};

/// The pause between two rounds grows with the places, so that they cost at most two logins a second.
const PAUSE_FOR_EACH_PLACE: Duration = Duration::from_millis(500);
const PAUSE_MIN: Duration = Duration::from_secs(5);

const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Probes at the same time.
const PROBES_MAX: usize = 16;

/// Runs until the term ends. A slow sweep delays no probe.
pub(crate) async fn run(server: Arc<Server>, term: Arc<Term>) {
    let (sender, mut answering) = watch::channel(BTreeMap::new());
    let probes = async {
        let (mut detector, began) = (Detector::new(server.machines.grace), Instant::now());
        loop {
            match round(&server, term.epoch, &mut detector, began).await {
                Ok(places) => drop(sender.send_replace(places)),
                // The heartbeats report a ledger that does not answer.
                Err(error) => debug!(%error, "the health of the places is not recorded"),
            }
            let count = u32::try_from(sender.borrow().len()).unwrap_or(u32::MAX);
            sleep((PAUSE_FOR_EACH_PLACE * count).max(PAUSE_MIN)).await;
        }
    };
    let sweeps = async {
        while answering.changed().await.is_ok() {
            let places = answering.borrow_and_update().clone();
            sweep::places(&server, term.epoch, &places).await;
        }
    };
    term.fenced(async { tokio::join!(probes, sweeps) }).await;
}

/// Returns the places that have answered, by their names.
async fn round(
    server: &Server,
    epoch: u64,
    detector: &mut Detector,
    began: Instant,
) -> Result<BTreeMap<String, Place>, Refusal> {
    if !sweep::is_ledger_current(server).await? {
        return Ok(BTreeMap::new());
    }
    let places = server.ledger.call(ListPlaces { except: None }).await?;
    let round: Vec<_> = stream::iter(places).map(probe).buffer_unordered(PROBES_MAX).collect().await;
    for (place, condition) in detector.step(began.elapsed(), &round, &server.machines.take_voting()) {
        match &condition.trouble {
            Some(trouble) => {
                warn!(%place, health = ?condition.health, is_held = condition.is_held, "{trouble}");
            }
            None => info!(%place, "the place is healthy"),
        }
        server.ledger.call(Fenced { epoch, write: SetCondition(place, condition) }).await?;
    }
    let answering = round.iter().filter(|(_, probe)| !is_silent(probe));
    Ok(answering.filter_map(|(it, _)| Some((it.name.clone(), definition(it)?))).collect())
}

/// One lost login makes no place sick.
async fn probe(listed: PlaceUse) -> (PlaceUse, Probe) {
    let Some(place) = definition(&listed) else {
        return (listed, Probe::Unfit("the leading server cannot read its definition".to_owned()));
    };
    let mut probe = attempt(&place).await;
    if probe != Probe::Works && listed.place.takes_replicas() {
        probe = attempt(&place).await;
    }
    (listed, probe)
}

async fn attempt(place: &Place) -> Probe {
    match timeout(PROBE_TIMEOUT, housekeeping::probe(place)).await {
        Ok(Probe::Silent(why)) => Probe::Silent(views::line(&why)),
        Ok(probe) => probe,
        Err(_) => Probe::Silent(format!("it does not answer within {} s", PROBE_TIMEOUT.as_secs())),
    }
}
