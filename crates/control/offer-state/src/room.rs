//! The room of the provider's places, and the part of it that a service reserves.

use std::collections::BTreeMap;
use std::iter::Sum;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::{Condition, Health};

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Place {
    pub capacity: Capacity,
    /// Whether it gives up its replicas, and takes no new ones.
    pub is_drained: bool,
    /// The place for the planner, as JSON.
    pub definition: String,
    #[serde(default, skip_serializing_if = "Condition::is_default")]
    pub condition: Condition,
    /// `None` until its first probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health_since_ms: Option<u64>,
}

/// The whole room of a place. A missing figure is no limit.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Capacity {
    pub replicas: Option<u64>,
    pub millicores: Option<u64>,
    pub memory_bytes: Option<u64>,
}

/// Replicas, with the sum of their limits.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Room {
    pub replicas: u64,
    /// Thousandths of a core.
    pub millicores: u64,
    pub memory_bytes: u64,
}

/// What one service reserves.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Footprint {
    /// By the name of the place.
    pub places: BTreeMap<String, Room>,
    pub state_bytes: u64,
}

impl Place {
    #[must_use]
    pub fn takes_replicas(&self) -> bool {
        !self.is_drained && self.condition.health == Health::Healthy
    }

    /// Whether its replicas have to move to other places.
    #[must_use]
    pub fn is_vacated(&self) -> bool {
        self.is_drained || (self.condition.health == Health::Dead && !self.condition.is_held)
    }
}

impl Capacity {
    /// How many times `each` fits beside the room that is `taken`.
    #[must_use]
    pub fn fitting(self, taken: Room, each: Room) -> u64 {
        let times = |whole: Option<u64>, taken, each| whole?.saturating_sub(taken).checked_div(each);
        let limits = [
            times(self.replicas, taken.replicas, each.replicas),
            times(self.millicores, taken.millicores, each.millicores),
            times(self.memory_bytes, taken.memory_bytes, each.memory_bytes),
        ];
        limits.into_iter().flatten().min().unwrap_or(u64::MAX)
    }
}

impl Room {
    /// The room that both fit into.
    #[must_use]
    pub fn covering(self, other: Room) -> Room {
        self.combined(other, u64::max)
    }

    fn combined(self, other: Room, combine: fn(u64, u64) -> u64) -> Room {
        Room {
            replicas: combine(self.replicas, other.replicas),
            millicores: combine(self.millicores, other.millicores),
            memory_bytes: combine(self.memory_bytes, other.memory_bytes),
        }
    }
}

impl Sum for Room {
    fn sum<I: Iterator<Item = Room>>(rooms: I) -> Room {
        rooms.fold(Room::default(), |sum, room| sum.combined(room, u64::saturating_add))
    }
}

impl Footprint {
    #[must_use]
    pub fn at(&self, place: &str) -> Room {
        self.places.get(place).copied().unwrap_or_default()
    }

    #[must_use]
    pub fn total(&self) -> Room {
        self.places.values().copied().sum()
    }

    /// What a service reserves on its way from one footprint to the other.
    #[must_use]
    pub fn covering(&self, other: &Footprint) -> Footprint {
        let names = self.places.keys().chain(other.places.keys());
        Footprint {
            places: names.map(|name| (name.clone(), self.at(name).covering(other.at(name)))).collect(),
            state_bytes: self.state_bytes.max(other.state_bytes),
        }
    }
}
