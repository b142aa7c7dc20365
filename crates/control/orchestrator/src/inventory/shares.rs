//! Members that sent bad shares of the service key, lack theirs, or keep earlier ones.

use smr_node::NodeStatus;
use smr_node::operator::NodePhase;
use smr_records::record::Record;
use smr_replica::OldShares;
use smr_wire::ReplicaId;

use crate::inventory::present::Present;
use crate::inventory::problem::Problem;
use crate::inventory::replica_health::{ReplicaHealth, statuses};
use crate::inventory::reports::Reports;

/// None while members change, because a number may then belong to two replicas, and new shares are coming.
pub(crate) fn problems(record: &Record, replicas: &[ReplicaHealth]) -> Vec<Problem> {
    let is_settled =
        |present: &Present| record.change.is_none() && !present.reshares && present.voters.faults > 0;
    let Some(present) = Present::of(replicas, &record.blueprint).filter(is_settled) else {
        return Vec::new();
    };
    let is_current = |status: &&NodeStatus| {
        (status.configuration, status.epoch, status.phase)
            == (present.configuration, present.epoch, NodePhase::Ready)
    };
    let current: Vec<&NodeStatus> = statuses(replicas).filter(is_current).collect();
    let reports = Reports::new(current.iter().copied(), present.voters.faults);
    let is_accused = |replica: &ReplicaId| reports.confirm(|status| status.accused.contains(replica));
    let accused = replicas.iter().map(|health| health.replica).filter(is_accused);
    let those = |which: fn(&NodeStatus) -> bool| {
        let those: Vec<ReplicaId> =
            current.iter().filter(|status| which(status)).map(|status| status.replica).collect();
        (!those.is_empty()).then_some(those)
    };
    let lacking = those(|status| !status.share).map(Problem::NoShare);
    let keeping =
        those(|status| status.share && status.old_shares != OldShares::Erased).map(Problem::OldShares);
    accused.map(|replica| Problem::Accused { replica }).chain(lacking).chain(keeping).collect()
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_records::change::{Change, Refresh};

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    #[test]
    fn one_accuser_may_lie_but_two_do_not() {
        let record = Record::new(blueprint("kv", 1));
        let by = |accusers: u16| {
            let accuse = |status: &mut NodeStatus| {
                status.accused.extend((status.replica.0 < accusers).then_some(ReplicaId(3)));
            };
            problems(&record, &four_with(accuse))
        };
        assert_eq!(by(1), []);
        assert_eq!(by(2), [Problem::Accused { replica: ReplicaId(3) }]);
    }

    #[test]
    fn missing_and_kept_shares_are_problems_unless_new_ones_are_coming() {
        let mut record = Record::new(blueprint("kv", 1));
        let replicas = four_with(|status| match status.replica.0 {
            1 => status.share = false,
            2 => status.old_shares = OldShares::Kept,
            3 => (status.share, status.phase) = (false, NodePhase::CatchingUp),
            _ => {}
        });
        let both = [Problem::NoShare(vec![ReplicaId(1)]), Problem::OldShares(vec![ReplicaId(2)])];
        assert_eq!(problems(&record, &replicas), both);
        record.change =
            Some(Change { refresh: Some(Refresh::Wanted), ..Change::to(record.blueprint.clone()) });
        assert_eq!(problems(&record, &replicas), []);
    }
}
