//! Facts about a service that follow from the reports of its replicas.
//!
//! A single report may be a lie. So a fact counts only if f+1 replicas report it, one of which is correct.

use smr_node::NodeStatus;
use smr_replica::Rights;
use smr_replica::programs::Released;
use smr_wire::Slot;

use crate::inventory::replica_health::{ReplicaHealth, statuses};

/// At most one report of each replica. Gives out only facts that f+1 of them state.
#[derive(Clone, Debug)]
pub struct Reports<'a> {
    statuses: Vec<&'a NodeStatus>,
    faults: usize,
}

impl<'a> Reports<'a> {
    pub fn new(statuses: impl IntoIterator<Item = &'a NodeStatus>, faults: u16) -> Reports<'a> {
        Reports { statuses: statuses.into_iter().collect(), faults: faults.into() }
    }

    pub(crate) fn of(replicas: &'a [ReplicaHealth], faults: u16) -> Reports<'a> {
        Reports::new(statuses(replicas), faults)
    }

    /// Without the other reports. A fact still needs f+1.
    pub fn only(mut self, counts: impl Fn(&NodeStatus) -> bool) -> Reports<'a> {
        self.statuses.retain(|status| counts(status));
        self
    }

    /// Whether f+1 replicas make this claim.
    pub(crate) fn confirm(&self, claim: impl Fn(&'a NodeStatus) -> bool) -> bool {
        self.statuses.iter().filter(|status| claim(status)).count() > self.faults
    }

    /// Each value that f+1 replicas report, once. There may be several, because correct replicas can lag.
    pub fn equal<T: PartialEq>(&self, value: impl Fn(&'a NodeStatus) -> T) -> impl Iterator<Item = T> {
        self.listed(|status| [value(status)])
    }

    /// Each item that is in the lists of f+1 replicas, once.
    pub(crate) fn listed<T: PartialEq, L: IntoIterator<Item = T>>(
        &self,
        list: impl Fn(&'a NodeStatus) -> L,
    ) -> std::vec::IntoIter<T> {
        let mut items = Vec::new();
        for item in self.statuses.iter().flat_map(|status| list(status)) {
            let lists_it = |status| list(status).into_iter().any(|other| other == item);
            if !items.contains(&item) && self.confirm(lists_it) {
                items.push(item);
            }
        }
        items.into_iter()
    }

    /// The last releases of the service.
    pub(crate) fn released(&self) -> Option<&'a [Released]> {
        let lists = self.equal(|status| status.programs.released.as_slice());
        lists.max_by_key(|released| released.last().map(|last| (last.number, last.from)))
    }

    /// The last rights of clients.
    pub fn rights(&self) -> Option<&'a Rights> {
        self.equal(|status| &status.rights).max_by_key(|rights| rights.order)
    }

    /// The highest value that f+1 replicas have reached, for a value that only grows.
    pub(crate) fn reached<T: Ord>(&self, value: impl Fn(&'a NodeStatus) -> T) -> Option<T> {
        reached(self.statuses.iter().map(|status| value(status)), self.faults)
    }
}

/// The last release that a replica knows, as a value that only grows.
pub(crate) fn last_release(status: &NodeStatus) -> Option<(u32, Slot)> {
    status.programs.last().map(|release| (release.number, release.from))
}

/// The highest value that f+1 replicas have reached, given at most one value of each.
pub fn reached<T: Ord>(values: impl IntoIterator<Item = T>, faults: usize) -> Option<T> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values.into_iter().nth_back(faults)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    #[test]
    fn one_report_gives_no_fact() {
        let replicas = four_with(|status| status.decided = Slot([7, 7, 9, 1000][status.replica.index()]));
        let reports = Reports::of(&replicas, 1);
        assert_eq!(reports.equal(|status| status.decided).collect::<Vec<_>>(), [Slot(7)]);
        assert_eq!(reports.reached(|status| status.decided), Some(Slot(9)));
        assert!(reports.confirm(|status| status.decided >= Slot(9)));
        assert!(!reports.confirm(|status| status.decided > Slot(9)));
        assert_eq!(reports.listed(|status| [status.decided; 2]).collect::<Vec<_>>(), [Slot(7)]);
        let last = reports.only(|status| status.decided > Slot(9));
        assert_eq!(last.reached(|status| status.decided), None);
    }
}
