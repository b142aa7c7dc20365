//! The services that have files at each place, whatever the ledger says.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use smr_cloud::provider::housekeeping::services_at;
use smr_offer_state::commands::PlaceUse;
use smr_plan::ServiceName;
use tracing::warn;

use crate::planning;

const PLACES_AT_A_TIME: usize = 32;

/// By the name of the place. `None` if that has not answered.
pub(super) struct Census(BTreeMap<String, Option<BTreeSet<ServiceName>>>);

impl Census {
    pub(super) async fn take(places: &[PlaceUse]) -> Census {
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

    pub(super) fn services(&self) -> BTreeSet<&ServiceName> {
        self.0.values().flatten().flatten().collect()
    }

    pub(super) fn places_of(&self, service: &ServiceName) -> Vec<&str> {
        let having =
            self.0.iter().filter(|(_, services)| services.as_ref().is_some_and(|it| it.contains(service)));
        having.map(|(place, _)| place.as_str()).collect()
    }
}
