//! The services that have files at each place, whatever the ledger says.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use smr_machines::housekeeping::services_at;
use smr_offer_state::commands::PlaceUse;
use smr_plan::ServiceName;
use smr_records::service::ServiceDir;
use tracing::warn;

use crate::files::Files;
use crate::planning;
use crate::server::runs_here;

const PLACES_AT_A_TIME: usize = 32;

/// By the name of the place. `None` if that has not answered.
pub(crate) struct Census(BTreeMap<String, Option<BTreeSet<ServiceName>>>);

impl Census {
    pub(crate) async fn take(places: &[PlaceUse]) -> Census {
        let asked = Vec::from_iter(places.iter().filter_map(planning::definition).map(|place| async move {
            let services = services_at(&place).await;
            (
                place.name.to_string(),
                services.inspect_err(|error| warn!(%error, "a place does not answer")).ok(),
            )
        }));
        Census(stream::iter(asked).buffer_unordered(PLACES_AT_A_TIME).collect().await)
    }

    pub(super) fn has_answered(&self, place: &str) -> bool {
        self.0.get(place).is_some_and(Option::is_some)
    }

    /// Whether no replica of a service is left. A silent place has none only if the provider has given it up.
    pub(crate) fn finds_lost(&self, dir: &ServiceDir, files: &Files, places: &[PlaceUse]) -> bool {
        if runs_here(files) {
            return (0..files.record.replicas.len()).all(|replica| !dir.replica(replica).exists());
        }
        let mut own = places
            .iter()
            .filter(|it| files.record.blueprint.spread.iter().any(|name| name.as_str() == it.name));
        self.places_of(dir.name()).is_empty()
            && own.all(|it| it.place.is_drained || self.has_answered(&it.name))
    }

    pub(super) fn services(&self) -> BTreeSet<&ServiceName> {
        self.0.values().flatten().flatten().collect()
    }

    pub(super) fn places_of(&self, service: &ServiceName) -> Vec<&str> {
        let having =
            self.0.iter().filter(|(_, services)| services.as_ref().is_some_and(|it| it.contains(service)));
        having.map(|(place, _)| place.as_str()).collect()
    }
}
