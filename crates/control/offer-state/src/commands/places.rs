//! The provider's places.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Action, Command, Write};
use crate::customer::Caller;
use crate::health::Condition;
use crate::refusal::{Reason, Refusal};
use crate::room::{Capacity, Place, Room};
use crate::service::Service;
use crate::state::Ledger;

/// Obstacles in the reply for each place.
const OBSTACLES_MAX: usize = 3;

/// Replaces all places. Each has its capacity and its definition.
#[derive(Serialize, Deserialize)]
pub struct SetPlaces(pub BTreeMap<String, (Capacity, String)>);

#[derive(Serialize, Deserialize)]
pub struct Drain {
    pub place: String,
    pub is_drained: bool,
}

/// The leader's judgement of the place with this name.
#[derive(Serialize, Deserialize)]
pub struct SetCondition(pub String, pub Condition);

#[derive(Serialize, Deserialize)]
pub struct ListPlaces {
    /// A service whose room counts as free, because it is planned again.
    pub except: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlaceUse {
    pub name: String,
    pub place: Place,
    pub taken: Room,
    /// Why some services cannot leave it, if it is dead or drained.
    pub obstacles: Vec<String>,
}

/// Whether so many places are silent that the offer vacates only drained ones.
#[must_use]
pub fn are_moves_held(places: &[PlaceUse]) -> bool {
    places.iter().any(|it| it.place.condition.is_held)
}

impl Action for SetPlaces {
    type Reply = ();

    fn words(&self) -> String {
        format!("set {} places", self.0.len())
    }

    fn act(self, _: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        if let Some(used) = ledger.taken(None).places.into_keys().find(|used| !self.0.contains_key(used)) {
            let message =
                format!("the place `{used}` has replicas, and is missing in the file; drain it first");
            return Err(Reason::Conflict.because(message));
        }
        let place = |(name, (capacity, definition)): (String, _)| {
            let known = ledger.places.get(&name).cloned().unwrap_or_default();
            (name, Place { capacity, definition, ..known })
        };
        ledger.places = self.0.into_iter().map(place).collect();
        Ok(())
    }
}

impl Action for Drain {
    type Reply = ();

    fn words(&self) -> String {
        format!("{} the place {}", if self.is_drained { "drain" } else { "open" }, self.place)
    }

    fn act(self, _: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let unknown = || Reason::NotFound.because(format!("there is no place {}", self.place));
        ledger.places.get_mut(&self.place).ok_or_else(unknown)?.is_drained = self.is_drained;
        Ok(())
    }
}

impl Write for SetCondition {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let SetCondition(name, condition) = self;
        // The provider may have removed it during its probe.
        if let Some(place) = ledger.places.get_mut(&name) {
            let since_ms = place.health_since_ms.filter(|_| place.condition.health == condition.health);
            (place.condition, place.health_since_ms) = (condition, since_ms.or(Some(ledger.now_ms)));
        }
        Ok(())
    }
}

impl Command for ListPlaces {
    type Reply = Vec<PlaceUse>;

    fn apply(self, ledger: &mut Ledger) -> Result<Vec<PlaceUse>, Refusal> {
        let taken = ledger.taken(self.except);
        let listed = |(name, place): (&String, &Place)| {
            let obstacle = |service: &Service| {
                let why = service.status.as_ref()?.obstacle.as_ref()?;
                (service.reserved().at(name).replicas > 0)
                    .then(|| format!("{}/{}: {why}", service.customer, service.name))
            };
            let services = ledger.services.values().take_while(|_| place.is_vacated());
            let obstacles = services.filter_map(obstacle).take(OBSTACLES_MAX).collect();
            PlaceUse { name: name.clone(), place: place.clone(), taken: taken.at(name), obstacles }
        };
        Ok(ledger.places.iter().map(listed).collect())
    }
}
