//! What `cores` and `memory` do at each kind of place. Unless the application is confined, only a container
//! has limits; elsewhere `cores` is a number of threads.

use serde_json::Value;
use smr_text::words::enumeration;

use super::{Cores, Place, PlaceKind, PlaceName};

impl Place {
    /// The processor limit of its containers.
    #[must_use]
    pub fn container_cores(&self) -> Option<Cores> {
        self.cores.filter(|_| self.has_containers())
    }

    /// Whether the `cores`, `memory` and `pod` of `other` would have the same effect here.
    #[must_use]
    pub fn has_limits_of(&self, other: &Place) -> bool {
        if self.has_containers() {
            (self.cores, self.memory_bytes, self.pod()) == (other.cores, other.memory_bytes, other.pod())
        } else {
            self.cores.map(Cores::threads) == other.cores.map(Cores::threads)
        }
    }

    /// This place with the `cores`, `memory` and `pod` of `other`.
    #[must_use]
    pub fn with_limits_of(&self, other: &Place) -> Place {
        let mut place = Place { cores: other.cores, memory_bytes: other.memory_bytes, ..self.clone() };
        if let PlaceKind::Kubernetes(cluster) = &mut place.kind {
            cluster.pod = other.pod().cloned();
        }
        place
    }

    #[must_use]
    pub fn has_containers(&self) -> bool {
        matches!(self.kind, PlaceKind::Docker(_) | PlaceKind::Kubernetes(_))
    }

    fn pod(&self) -> Option<&Value> {
        self.cluster()?.pod.as_ref()
    }
}

/// A warning if replicas without containers have a range or a fraction of cores.
pub(crate) fn unenforced_cores(places: &[Place], spread: &[PlaceName]) -> Option<String> {
    let misleads = |place: &&Place| {
        let is_limit = |cores: Cores| cores.is_range() || cores.most().fract() > 0.0;
        spread.contains(&place.name) && !place.has_containers() && place.cores.is_some_and(is_limit)
    };
    let names: Vec<&str> = places.iter().filter(misleads).map(|place| place.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "Cores are not limited at {}: only a place with `docker` or `kubernetes` has a limit, and only there \
             it follows the load. Other replicas get threads for the upper bound, rounded up.",
            enumeration(&names)
        )
    })
}
