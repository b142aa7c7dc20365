//! Replicas whose replay differs from what they executed before; see [`smr_replica::witness`]. This module
//! says what that means for the service, and what `up` does about it.

use std::cmp::Reverse;
use std::time::Duration;

use smr_records::refusal::DifferingReplay;
use smr_replica::witness::Accepted;

use crate::inventory::replica_health::{Part, ReplicaHealth, ReplicaState, statuses};

/// Time in which silent replicas may still fetch a state that was certified before their restart.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Time in which machines that are out of reach may still return, and so certify a state.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// What the replicas that differ can count on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outlook {
    /// The service answers without them, so it certifies further states.
    Serves,
    /// Other replicas may still help.
    Open,
    /// Too few replicas are left to certify a state.
    Stopped,
}

impl Outlook {
    /// What the replicas continue with if the operator accepts the change. A replica beside a service that
    /// answers must not add a second history.
    pub(crate) fn accepted(self) -> Option<Accepted> {
        match self {
            Outlook::Serves => Some(Accepted::CertifiedState),
            Outlook::Open => None,
            Outlook::Stopped => Some(Accepted::Replay),
        }
    }
}

/// `None` if no replica reports a difference.
pub(crate) fn differing_replay(replicas: &[ReplicaHealth]) -> Option<DifferingReplay> {
    let all =
        || statuses(replicas).filter_map(|status| Some((status.replica, status.replay_differs.as_ref()?)));
    let count = |difference| all().filter(|(_, other)| *other == difference).count();
    let (_, difference) =
        all().max_by_key(|(_, difference)| (count(*difference), Reverse(difference.slot)))?;
    Some(DifferingReplay {
        replicas: all().map(|(replica, _)| replica).collect(),
        difference: difference.clone(),
    })
}

/// The outlook after the replicas have been `silent` for so long.
pub(crate) fn outlook(faults: usize, replicas: &[ReplicaHealth], silent: Duration) -> Outlook {
    let missing = replicas.iter().filter(|health| health.part() != Part::Full).count();
    let is_lost = |replica: &&ReplicaHealth| match &replica.state {
        ReplicaState::Up { status } => {
            status.halted.is_some() || (status.replay_differs.is_some() && status.fetched.is_none())
        }
        ReplicaState::Ended { .. } => true,
        // A replica that runs and does not answer may still read a large state.
        ReplicaState::Down { is_away, .. } => *is_away && silent > START_TIMEOUT,
    };
    if missing <= faults {
        Outlook::Serves
    } else if silent > FETCH_TIMEOUT && replicas.iter().filter(is_lost).count() > faults {
        Outlook::Stopped
    } else {
        Outlook::Open
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_node::operator::NodePhase;
    use smr_plan::Durability;
    use smr_records::record::Record;
    use smr_records::refusal::Refusal;
    use smr_replica::witness::Difference;
    use smr_replica::witness::DifferenceKind;
    use smr_wire::Slot;

    use super::*;
    use crate::inventory::diagnosis::Diagnosis;
    use crate::inventory::diagnosis::tests::{four_with, gone};
    use crate::inventory::problem::{Verdict, Watch};

    /// Four replicas, the first ones with differences in these slots.
    fn differing(slots: &[u64]) -> Vec<ReplicaHealth> {
        four_with(|status| {
            if let Some(slot) = slots.get(status.replica.index()) {
                let (command, kind) = ("deposit".to_owned(), DifferenceKind::Result);
                status.replay_differs = Some(Difference { slot: Slot(*slot), command, kind });
                status.phase = NodePhase::Healing;
            }
        })
    }

    #[test]
    fn status_names_the_command_the_cause_and_both_ways_out_also_after_up_has_given_up() {
        let mut record = Record::new(blueprint("kv", 1));
        record.blueprint.durability = Durability::Disk;
        let running = Diagnosis::of(&record, Watch::Kept, differing(&[3, 7, 7]));
        record.refused = differing_replay(&differing(&[3, 7, 7])).map(Refusal::Replay);
        let record = serde_json::from_value(serde_json::to_value(&record).unwrap()).unwrap();
        let ended = Diagnosis::of(&record, Watch::Left, (0..4).map(gone).collect());
        for health in [running, ended] {
            assert_eq!(health.verdict, Verdict::Stopped);
            assert!(
                health.summary.ends_with("stopped; a replay differs from what was answered"),
                "{health:?}"
            );
            let [advice] = &health.advice[..] else { panic!("{:?}", health.advice) };
            for part in
                ["Replicas 0, 1 and 2", "`deposit` in slot 7", "package", "old code", "--accept-replay"]
            {
                assert!(advice.contains(part), "{part}: {advice}");
            }
        }
        assert_eq!(Diagnosis::of(&record, Watch::Kept, differing(&[3])).verdict, Verdict::Degraded);
    }

    #[test]
    fn a_replay_replaces_the_history_only_if_no_other_replicas_can_certify_a_state() {
        let accepted = |replicas: &[ReplicaHealth], seconds| {
            assert!(differing_replay(replicas).is_some(), "some differ");
            outlook(1, replicas, Duration::from_secs(seconds)).accepted()
        };
        assert_eq!(accepted(&differing(&[3]), 99), Some(Accepted::CertifiedState));
        assert_eq!(
            [0, 4].map(|seconds| accepted(&differing(&[3, 3]), seconds)),
            [None, Some(Accepted::Replay)]
        );
        let mut replicas = differing(&[3]);
        replicas[3] = gone(3);
        assert_eq!(accepted(&replicas, 4), Some(Accepted::Replay));
        replicas[3].state = ReplicaState::Down { reason: "it starts".to_owned(), is_away: false };
        assert_eq!(accepted(&replicas, 999), None, "one report must not stop a service that still loads");
        replicas[3].state = ReplicaState::Down { reason: "it is cut off".to_owned(), is_away: true };
        assert_eq!([4, 31].map(|seconds| accepted(&replicas, seconds)), [None, Some(Accepted::Replay)]);
    }
}
