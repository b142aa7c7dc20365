//! The evidence on which machines and servers are cleaned.
//!
//! An entry states that a service was erased, or that a replica has left its service. That stays true for
//! ever. So a ledger from an old backup may lack entries, but has no wrong one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Only a place that stays away collects so many. It has no replicas of the services that follow.
const DUE_MAX: usize = 5000;

/// A server that misses so many erasures keeps its files of the oldest services.
const ERASED_MAX: usize = 100_000;

/// Identifies files on a machine, as JSON. It has no secret, and only servers know its meaning.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Trace(pub String);

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Leftovers {
    /// Of the services that exist, by their ids.
    pub(crate) traces: BTreeMap<u64, BTreeSet<Trace>>,
    /// To be removed, by the name of the place. A place that leaves the offer may be added again.
    pub(crate) due: BTreeMap<String, BTreeSet<Trace>>,
    /// The ids of erased services.
    pub(crate) erased: BTreeSet<u64>,
}

impl Leftovers {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Leftovers::default()
    }

    /// The traces are due at all places: an interrupted operation may have used one that no record names.
    pub(crate) fn erase<'a>(&mut self, service: u64, places: impl Iterator<Item = &'a String>) {
        let Some(traces) = self.traces.remove(&service) else { return };
        for place in places {
            let due = self.due.entry(place.clone()).or_default();
            due.extend(traces.iter().take(DUE_MAX.saturating_sub(due.len())).cloned());
        }
        if self.erased.len() >= ERASED_MAX {
            self.erased.pop_first();
        }
        self.erased.insert(service);
    }
}
