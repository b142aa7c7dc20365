//! How near the state is to its limit, and the replicas to the end of their memory.

use std::fmt;

use serde::Serialize;
use smr_node::NodeStatus;
use smr_plan::Blueprint;
use smr_text::replicas::names;
use smr_wire::ReplicaId;

use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::inventory::reports::Reports;

/// From this share of a limit on, `status` warns. The alerts have the same value.
const WARNING_PERCENT: u64 = 80;

/// The size of the application's state at the last checkpoint, and its limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct StateUse {
    pub bytes: u64,
    pub bytes_max: Option<u64>,
}

impl StateUse {
    /// Replicas may be at different checkpoints. So each figure is the highest that f+1 of them reach.
    pub(crate) fn of(reports: &Reports<'_>) -> Option<StateUse> {
        let bytes = reports.reached(|status| status.state_bytes).flatten()?;
        Some(StateUse { bytes, bytes_max: reports.reached(NodeStatus::state_bytes_max).flatten() })
    }
}

impl fmt::Display for StateUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&rounded(self.bytes))?;
        self.bytes_max.map_or(Ok(()), |bytes_max| write!(f, " of {}", rounded(bytes_max)))
    }
}

/// The advice has no changing figures, since the supervisor reports each new text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shortage {
    StateNearLimit,
    StateFull,
    MemoryLow(Vec<ReplicaId>),
    /// These replicas have ended for lack of memory.
    OutOfMemory(Vec<ReplicaId>),
}

pub(crate) fn shortages(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> impl Iterator<Item = Shortage> {
    let reports = Reports::of(replicas, blueprint.faults);
    let of_state = match StateUse::of(&reports) {
        Some(StateUse { bytes, bytes_max: Some(max) }) if bytes > max => Some(Shortage::StateFull),
        Some(StateUse { bytes, bytes_max: Some(max) }) if is_near(bytes, max) => {
            Some(Shortage::StateNearLimit)
        }
        _ => None,
    };
    let those = |which: fn(&ReplicaState) -> bool| {
        let those: Vec<ReplicaId> =
            replicas.iter().filter(|health| which(&health.state)).map(|health| health.replica).collect();
        (!those.is_empty()).then_some(those)
    };
    let low = those(|state| {
        let ReplicaState::Up { status } = state else { return false };
        status.memory.is_some_and(|memory| is_near(memory.used_bytes, memory.limit_bytes))
    });
    let ended =
        those(|state| matches!(state, ReplicaState::Ended { last: Some(last) } if last.is_out_of_memory()));
    [ended.map(Shortage::OutOfMemory), low.map(Shortage::MemoryLow), of_state].into_iter().flatten()
}

impl Shortage {
    pub(crate) fn advice(&self) -> String {
        const RAISE: &str = "The limit is `state_bytes_max`, or what the disks can hold. Delete data, or raise the lower one.";
        const MEMORY: &str = "Add memory, or lower `cache_bytes` in [settings].";
        let named = |replicas| names(replicas).unwrap_or_default();
        match self {
            Shortage::StateNearLimit => format!(
                "The state has reached {WARNING_PERCENT} % of its limit, beyond which the service refuses writes. \
                 {RAISE}"
            ),
            Shortage::StateFull => format!(
                "The state exceeds its limit, so the service refuses commands unless they only read or free \
                 space. {RAISE}"
            ),
            Shortage::MemoryLow(replicas) => format!(
                "{} will soon run out of memory: {WARNING_PERCENT} % are in use. {MEMORY}",
                named(replicas)
            ),
            Shortage::OutOfMemory(replicas) => format!("{} ran out of memory. {MEMORY}", named(replicas)),
        }
    }
}

fn is_near(bytes: u64, limit: u64) -> bool {
    u128::from(bytes) * 100 >= u128::from(limit) * u128::from(WARNING_PERCENT)
}

fn rounded(bytes: u64) -> String {
    let unit = [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(bits, _)| bytes >> bits > 0);
    let in_unit = |(bits, name): (u32, &str)| format!("{:.1} {name}", bytes as f64 / f64::from(1 << bits));
    unit.map_or_else(|| format!("{bytes} B"), in_unit)
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_node::memory::Memory;
    use smr_node::{Cause, ExitReport};
    use smr_replica::settings::STATE_BYTES_MAX;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    fn of(replicas: &[ReplicaHealth]) -> Vec<Shortage> {
        shortages(&blueprint("kv", 1), replicas).collect()
    }

    #[test]
    fn status_warns_before_the_limit_and_beyond_it_but_not_on_the_word_of_one_replica() {
        let with = |sizes: [u64; 4]| {
            of(&four_with(|status| {
                status.state_bytes = Some(sizes[status.replica.index()]);
                status.settings.insert(STATE_BYTES_MAX.to_owned(), 100);
            }))
        };
        assert_eq!(with([79, 79, 79, u64::MAX]), []);
        assert_eq!(with([0, 79, 80, 100]), [Shortage::StateNearLimit]);
        assert_eq!(with([0, 101, 101, 101]), [Shortage::StateFull]);
        assert_eq!(of(&four_with(|status| status.state_bytes = Some(u64::MAX))), [], "there is no limit");
        assert_eq!(StateUse { bytes: 900, bytes_max: Some(3 << 29) }.to_string(), "900 B of 1.5 GiB");
    }

    #[test]
    fn replicas_are_named_whose_memory_is_low_or_has_run_out() {
        let mut replicas = four_with(|status| {
            status.memory = Some(Memory { used_bytes: 78 + u64::from(status.replica.0), limit_bytes: 100 });
        });
        let last = Some(ExitReport::out_of_memory(1, Cause::Killed { signal: 6 }));
        replicas[3].state = ReplicaState::Ended { last };
        let expected = [Shortage::OutOfMemory(vec![ReplicaId(3)]), Shortage::MemoryLow(vec![ReplicaId(2)])];
        assert_eq!(of(&replicas), expected);
    }
}
