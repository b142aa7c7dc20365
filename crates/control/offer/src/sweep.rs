//! Removes from machines and servers what the ledger lists as erased or replaced.
//!
//! Nothing is removed because the ledger does not know it: the ledger may come from an old backup, and a
//! machine may carry the services of others.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use smr_machines::housekeeping;
use smr_offer_state::commands::{Fenced, ListErased, ListLeftovers, ListPlaces, Swept};
use smr_offer_state::{Refusal, Trace};
use smr_orchestrator::leftovers;
use smr_plan::Place;
use tracing::{info, warn};

use crate::files::id_in;
use crate::server::{Failure, Server};

/// Places that are swept at the same time.
const SWEEPS_MAX: usize = 4;

/// The leader's work. Its next round repeats what fails.
pub(crate) async fn places(server: &Server, epoch: u64, places: &BTreeMap<String, Place>) {
    if places.is_empty() {
        return;
    }
    let due = server.ledger.call(ListLeftovers(places.keys().cloned().collect())).await.unwrap_or_default();
    let sweep = |(name, traces): (String, Vec<Trace>)| async move {
        if let Err(error) = place(server, epoch, &places[&name], traces).await {
            warn!(%error, place = %name, "cannot remove leftovers");
        }
    };
    stream::iter(due).for_each_concurrent(SWEEPS_MAX, sweep).await;
}

/// Each server's work: it may have led while an erased service existed.
pub(crate) async fn home(server: &Server) -> Result<(), Failure> {
    let names = leftovers::in_home(&server.home).map_err(Failure::of)?;
    let names = BTreeMap::from_iter(names.into_iter().filter_map(|name| Some((id_in(&name)?, name))));
    if names.is_empty() || !is_ledger_current(server).await? {
        return Ok(());
    }
    let erased = server.ledger.call(ListErased(names.keys().copied().collect())).await?;
    erased.iter().try_for_each(|id| leftovers::delete(&server.home.service(&names[id])).map_err(Failure::of))
}

/// A recorded health shows that a leader has found all replicas of the ledger upgraded.
pub(crate) async fn is_ledger_current(server: &Server) -> Result<bool, Refusal> {
    if !server.machines.are_in_ledger() {
        let places = server.ledger.call(ListPlaces { except: None }).await?;
        if places.iter().any(|it| it.place.health_since_ms.is_some()) {
            server.machines.note_ledger_is_current();
        }
    }
    Ok(server.machines.are_in_ledger())
}

pub(crate) fn encoded(trace: &housekeeping::Trace) -> Trace {
    Trace(serde_json::to_string(trace).expect("plain data"))
}

async fn place(server: &Server, epoch: u64, place: &Place, due: Vec<Trace>) -> Result<(), Failure> {
    let traces: Result<Vec<_>, _> = due.iter().map(|trace| serde_json::from_str(&trace.0)).collect();
    for agent in housekeeping::sweep(place, &traces.map_err(Failure::of)?).await.map_err(Failure::of)? {
        info!(place = %place.name, %agent, "a leftover is removed");
    }
    Ok(server.ledger.call(Fenced { epoch, write: Swept(place.name.to_string(), due) }).await?)
}
