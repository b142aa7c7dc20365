//! The problems that only several looks at a service show: a stall, and replicas that lag.
//!
//! Reports are made at different moments, so the slots of a busy service always differ. A replica lags only
//! if it has not reached the position that f+1 replicas reported some time ago.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_node::NodeStatus;
use smr_records::record::Record;
use smr_replica::vitals::LOG_STALLS_MS;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot, View};

use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::problem::{Verdict, Watch};
use crate::inventory::replica_health::{Part, ReplicaHealth};
use crate::inventory::reports::{Reports, last_release};

/// A service counts as stalled if commands wait and nothing is decided for this time. It is longer than a
/// view change takes.
const STALLED_AFTER: Duration = Duration::from_secs(3);

/// Time for a replica to reach the view, the slot and the release of the others.
const LAGS_AFTER: Duration = Duration::from_secs(2);

/// Time for the links of a replica that has just started or joined.
const LINKED_AFTER: Duration = Duration::from_millis(500);

/// A write to the log that has lasted so long may be the start of a stall.
const SLOW_WRITE_MS: u64 = 500;

/// Remembers earlier looks. Times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct Trend {
    /// The last decided slot while commands wait, and since when that is so.
    stalls: Option<(Option<Slot>, Duration)>,
    /// The position that each of these replicas has yet to reach, and when the others had it.
    behind: BTreeMap<ReplicaId, (Position, Duration)>,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    view: (ConfigurationNumber, View),
    decided: Slot,
    release: Option<(u32, Slot)>,
}

impl Trend {
    /// Takes the next look, and returns the diagnosis.
    pub(crate) fn step(
        &mut self,
        record: &Record,
        watch: Watch,
        replicas: Vec<ReplicaHealth>,
        now: Duration,
    ) -> Diagnosis {
        let members = &replicas[..replicas.len().min(record.blueprint.replicas.into())];
        let reached = Position::reached(&Reports::of(members, record.blueprint.faults));
        let voting = members.iter().filter(|health| health.part() == Part::Full);
        let behind = voting.filter_map(ReplicaHealth::status).filter_map(|status| {
            let goals = [self.behind.get(&status.replica).copied(), reached.map(|reached| (reached, now))];
            Some((status.replica, goals.into_iter().flatten().find(|(goal, _)| goal.is_ahead_of(status))?))
        });
        self.behind = behind.collect();
        let lagging = self.behind.iter().filter(|(_, (_, since))| now.saturating_sub(*since) >= LAGS_AFTER);
        let diagnosis = Diagnosis::with_lag(record, watch, replicas, &lagging.map(|(id, _)| *id).collect());
        self.behind.retain(|replica, _| !diagnosis.cut_off.contains(replica));

        let decided = diagnosis.decided();
        let stalls = self.stalls.filter(|(slot, _)| *slot == decided).unwrap_or((decided, now));
        self.stalls = diagnosis.waits().then_some(stalls);
        match self.stalls {
            Some((_, since)) if now.saturating_sub(since) > STALLED_AFTER => {
                diagnosis.stalled(&record.blueprint)
            }
            _ => diagnosis,
        }
    }

    /// Whether a doubt from the first look, at time zero, needs a further look.
    pub(crate) fn is_in_doubt(&self, diagnosis: &Diagnosis, now: Duration) -> bool {
        let may_stall = self.stalls.is_some_and(|(_, since)| since.is_zero());
        let may_lag = self.behind.values().any(|(_, since)| since.is_zero());
        let is_slow =
            |health: &ReplicaHealth| (SLOW_WRITE_MS..LOG_STALLS_MS).contains(&health.vitals.log_write_ms);
        (may_stall && diagnosis.verdict != Verdict::Stalled)
            || (may_lag && now < LAGS_AFTER)
            || (diagnosis.replicas.iter().any(is_slow) && now < STALLED_AFTER)
            || (!diagnosis.broken_links.is_empty() && now < LINKED_AFTER)
    }
}

impl Position {
    fn reached(reports: &Reports<'_>) -> Option<Position> {
        let view = reports.reached(|status| (status.configuration, status.view))?;
        let decided = reports.reached(|status| status.decided)?;
        Some(Position { view, decided, release: reports.reached(last_release)? })
    }

    fn is_ahead_of(self, status: &NodeStatus) -> bool {
        self.view > (status.configuration, status.view)
            || self.decided > status.decided
            || self.release > last_release(status)
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_node::NodePhase;
    use smr_replica::programs::Released;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    /// Looks once a second as `status` does. `change` gets the second. Returns the last one, and the result.
    fn looked(change: impl Fn(u64, &mut NodeStatus)) -> (u64, Diagnosis) {
        let (record, mut trend) = (Record::new(blueprint("kv", 1)), Trend::default());
        let look = |second| {
            let now = Duration::from_secs(second);
            let diagnosis = trend.step(&record, Watch::Kept, four_with(|status| change(second, status)), now);
            (!trend.is_in_doubt(&diagnosis, now)).then_some((second, diagnosis))
        };
        (0..10).find_map(look).expect("doubts end")
    }

    #[test]
    fn a_replica_that_stays_behind_in_slot_view_or_release_lags() {
        let changes: [fn(&mut NodeStatus); 3] = [
            |status| status.decided = Slot(10),
            |status| status.view = View(1),
            |status| status.programs.released.push(Released { from: Slot(1), number: 1, builds: Vec::new() }),
        ];
        for advance in changes {
            let (second, health) =
                looked(|_, status| Some(status).filter(|it| it.replica.0 != 2).map_or((), advance));
            assert_eq!((second, health.verdict, health.spare), (2, Verdict::Degraded, 0));
            assert_eq!(health.lagging, [ReplicaId(2)].into());
            assert!(health.advice[0].starts_with("Replica 2 lags"), "{:?}", health.advice);
        }
    }

    #[test]
    fn load_a_view_change_and_a_liar_that_is_far_ahead_make_no_replica_lag() {
        let changes: [fn(u64, &mut NodeStatus); 3] = [
            |second, status| status.decided = Slot(5000 * second + 1000 * u64::from(status.replica.0)),
            |second, status| {
                if status.replica.0 < 2 || second > 0 {
                    (status.view, status.phase) = (View(1), NodePhase::ChangingView);
                }
            },
            |_, status| {
                if status.replica.0 == 3 {
                    (status.view, status.decided) = (View(9), Slot(999));
                }
            },
        ];
        for change in changes {
            let (second, health) = looked(change);
            assert_eq!((second <= 1, health.verdict), (true, Verdict::Healthy));
        }
    }

    #[test]
    fn a_service_stalls_only_if_commands_wait_and_nothing_is_decided() {
        let (second, health) = looked(|_, status| status.waiting = 1);
        assert_eq!((second, health.verdict), (4, Verdict::Stalled));
        let (second, health) = looked(|second, status| (status.waiting, status.decided) = (1, Slot(second)));
        assert_eq!((second, health.verdict), (1, Verdict::Healthy));
    }
}
