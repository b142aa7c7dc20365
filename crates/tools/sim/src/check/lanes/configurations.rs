//! The invariants of each configuration, and of the change between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smr_consensus::lanes::Lanes;
use smr_consensus::{Config, Group};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::{Invariant, Verdict, Watch, require};

/// The observations of a service, by configuration.
#[derive(Clone, Debug)]
pub struct Watches(BTreeMap<ConfigurationNumber, Watch>);

impl Watches {
    /// Starts the observation of the service to which the replica `lanes` belongs.
    pub fn new(lanes: &Lanes, group: Arc<Group>, config: Config) -> Watches {
        Watches(BTreeMap::from([(group.configuration, Watch::new(lanes, group, config))]))
    }

    /// The observation of a configuration.
    ///
    /// # Panics
    /// If no replica has entered it.
    pub fn of(&mut self, configuration: ConfigurationNumber) -> &mut Watch {
        self.get(configuration).expect("whose core votes in a configuration has entered it")
    }

    /// The same, if it is one of `lanes`.
    pub fn get(&mut self, configuration: ConfigurationNumber) -> Option<&mut Watch> {
        self.0.get_mut(&configuration)
    }

    /// Records that a correct replica has accepted `slot` as the last one of `configuration`. The replica may
    /// be in another configuration.
    ///
    /// # Errors
    /// I8: another replica has accepted another slot, or a later slot is decided.
    pub fn ends(&mut self, configuration: ConfigurationNumber, slot: Slot) -> Verdict {
        let Some(watch) = self.0.get_mut(&configuration) else { return Ok(()) };
        if watch.restarts {
            return Ok(());
        }
        let end = *watch.end.get_or_insert(slot);
        require(Invariant::Configuration, end == slot, || {
            format!("configuration {configuration} ends with slot {end} and with slot {slot}")
        })?;
        let beyond = watch.decided.keys().next_back().copied().filter(|last| *last > slot);
        require(Invariant::Configuration, beyond.is_none(), || {
            format!("configuration {configuration} ends with slot {slot}, but more is decided in it")
        })
    }

    /// Records that the administrator ends `configuration` with `slot`, because its trusted cores are lost.
    /// The replicas in `left_out` did not seal it. They may have voted for later slots, but these votes
    /// decide nothing from now on.
    ///
    /// # Errors
    /// I8: a correct replica knows a later decision.
    pub fn restarts(
        &mut self,
        configuration: ConfigurationNumber,
        slot: Slot,
        left_out: BTreeSet<ReplicaId>,
    ) -> Verdict {
        let Some(watch) = self.0.get_mut(&configuration) else { return Ok(()) };
        (watch.end, watch.restarts, watch.left_out) = (Some(slot), true, left_out);
        let known = watch.stood.values().map(|(decided, _)| *decided).max().unwrap_or_default();
        require(Invariant::Configuration, known <= slot, || {
            format!("configuration {configuration} is ended with slot {slot}, but {known} is decided")
        })
    }

    /// Records that a replica with the decided prefix `slot` has entered the configuration of `group`.
    ///
    /// # Errors
    /// I8: replicas disagree on its members, or a slot above `slot` was decided in an earlier configuration.
    pub fn enters(&mut self, lanes: &Lanes, group: &Arc<Group>, slot: Slot) -> Verdict {
        if let Some(watch) = self.0.get(&group.configuration) {
            return require(Invariant::Configuration, watch.group == *group, || {
                format!("replicas differ on who votes in configuration {}", group.configuration)
            });
        }
        let Some((_, before)) = self.0.iter_mut().next_back() else { return Ok(()) };
        let end = *before.end.get_or_insert(slot);
        let beyond =
            before.decided.keys().next_back().copied().filter(|last| *last > end && !before.restarts);
        let new = Watch::new(lanes, group.clone(), before.config.clone());
        self.0.insert(group.configuration, new);
        require(Invariant::Configuration, beyond.is_none(), || {
            format!(
                "configuration {} begins after slot {end}, but more was decided before",
                group.configuration
            )
        })
    }

    /// Records that a correct replica has restarted from its disk. It may have lost progress, but no vote.
    /// `stands` is its decided prefix and stable checkpoint in the configuration of `group`.
    pub fn returns(&mut self, who: ReplicaId, group: &Group, stands: (Slot, Slot)) {
        for (configuration, watch) in &mut self.0 {
            watch.forget(who);
            if *configuration == group.configuration {
                watch.stood.insert(who, stands);
            }
        }
    }

    /// Records that a correct replica has started a new incarnation, with an empty state and another trusted
    /// core.
    pub fn forgets(&mut self, who: ReplicaId) {
        for watch in self.0.values_mut() {
            watch.forget(who);
            watch.lanes.remove(&who);
        }
    }
}
