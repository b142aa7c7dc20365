//! Replicas that have given up: they have halted, or ended for a cause that another start does not remove.
//! A command that needs such a replica fails at once with its reason, and does not wait for its time limit.

use smr_node::{Cause, ExitReport, NodeStatus};
use smr_records::error::GivenUp;
use smr_records::record::Record;
use smr_wire::ReplicaId;

use crate::inventory::replica_health::{ReplicaHealth, ReplicaState, statuses};

/// Checks that at most `spared` of these replicas have given up. The error names the first one.
pub(crate) fn at_most<'a>(
    spared: usize,
    replicas: impl IntoIterator<Item = &'a ReplicaHealth>,
) -> Result<(), GivenUp> {
    let mut all: Vec<GivenUp> = replicas.into_iter().filter_map(ReplicaHealth::given_up).collect();
    if all.len() > spared { Err(all.swap_remove(0)) } else { Ok(()) }
}

/// Checks that a change can end: no replica that it has started has given up, nor more than f members.
/// `before` is the record when the command began.
pub(crate) fn check_change(before: &Record, now: &Record, replicas: &[ReplicaHealth]) -> Result<(), GivenUp> {
    let is_due = |replica: ReplicaId| {
        now.change.as_ref().is_some_and(|change| {
            change.replaced.contains(&replica) || replica.0 >= change.blueprint.replicas
        })
    };
    let is_new = |health: &&ReplicaHealth| {
        let key = now.identity(health.replica);
        !is_due(health.replica) && (key.is_none() || key != before.identity(health.replica))
    };
    at_most(0, replicas.iter().filter(is_new))?;
    let members = &replicas[..replicas.len().min(now.blueprint.replicas.into())];
    at_most(now.blueprint.faults.into(), members)?;
    silent_at_most(now.blueprint.faults.into(), statuses(members))
}

/// Checks that at most `spared` running replicas have halted, or have a replay that differs and no state to
/// fetch. Only `up` can help them.
///
/// # Errors
/// More replicas are silent.
pub fn silent_at_most<'a>(
    spared: usize,
    statuses: impl Iterator<Item = &'a NodeStatus>,
) -> Result<(), GivenUp> {
    let mut silent = statuses.filter_map(|status| {
        let difference = status.replay_differs.as_ref().filter(|_| status.fetched.is_none());
        let differs = difference.map(|difference| format!("its replay differs: {difference}"));
        Some(GivenUp { replica: status.replica, why: status.halted.clone().or(differs)? })
    });
    silent.nth(spared).map_or(Ok(()), Err)
}

impl ReplicaHealth {
    fn given_up(&self) -> Option<GivenUp> {
        let why = match &self.state {
            ReplicaState::Up { status } => status.halted.clone()?,
            ReplicaState::Ended { last: Some(ExitReport { cause, words, .. }) } if recurs(*cause) => {
                if words.is_empty() { cause.to_string() } else { format!("{cause}. {words}") }
            }
            ReplicaState::Ended { .. } | ReplicaState::Down { .. } => return None,
        };
        Some(GivenUp { replica: self.replica, why })
    }
}

/// Whether the next process of the replica would end for the same cause.
fn recurs(cause: Cause) -> bool {
    matches!(
        cause,
        Cause::DiskFull
            | Cause::DiskFailed
            | Cause::NoApplication
            | Cause::Unfit
            | Cause::Panicked
            | Cause::Failed { .. }
    )
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::no_process;
    use smr_records::change::Change;
    use smr_records::record::ReplicaRecord;
    use smr_replica::witness::{Difference, DifferenceKind};
    use smr_wire::Slot;

    use super::*;
    use crate::inventory::diagnosis::tests::{four_with, gone, gone_of};

    #[test]
    fn a_change_fails_with_a_new_replica_that_has_given_up_but_not_with_the_one_that_it_replaces() {
        let dir = tempfile::tempdir().unwrap();
        let member = |name: u8| {
            let identity = smr_node::Identity::create_or_open(&dir.path().join(name.to_string())).unwrap();
            let public = identity.public(identity.identity().public(), None, String::new());
            ReplicaRecord { public: Some(public), ..ReplicaRecord::new(no_process()) }
        };
        let mut before = Record { replicas: (0..4).map(member).collect(), ..Record::new(blueprint("kv", 1)) };
        before.change = Some(Change { replaced: [ReplicaId(3)].into(), ..Change::to(blueprint("kv", 1)) });
        let (mut now, mut replicas) = (before.clone(), four_with(|_| {}));
        let blocks = |now: &Record, replicas: &[_]| {
            check_change(&before, now, replicas).err().map(|given_up| given_up.replica.0)
        };
        replicas[3] = gone_of(3, Cause::Unfit);
        assert_eq!(blocks(&now, &replicas), None);
        now.change.as_mut().unwrap().replaced.clear();
        for successor in [ReplicaRecord::new(no_process()), member(4)] {
            now.replicas[3] = successor;
            assert_eq!(blocks(&now, &replicas), Some(3));
        }
        replicas[1] = gone_of(1, Cause::DiskFull);
        assert_eq!(blocks(&before, &replicas), Some(1), "no quorum is left");
    }

    #[test]
    fn halted_replicas_and_those_that_would_end_again_count_together() {
        let mut replicas = four_with(|status| {
            status.halted = (status.replica == ReplicaId(1)).then(|| "it cannot read the state".to_owned());
        });
        let reason = |spared, replicas: &[_]| at_most(spared, replicas).map_err(|error| error.to_string());
        let halted = Err("replica 1 cannot continue: it cannot read the state".to_owned());
        assert_eq!((reason(0, &replicas), reason(1, &replicas)), (halted.clone(), Ok(())));
        replicas[2] = gone(2);
        assert_eq!(reason(1, &replicas), Ok(()), "a killed replica starts again");
        replicas[2] = gone_of(2, Cause::NoApplication);
        assert_eq!(reason(1, &replicas), halted);
        let ended = "replica 2 cannot continue: its application does not start. so it says";
        assert_eq!(reason(0, &replicas[2..]), Err(ended.to_owned()));
    }

    #[test]
    fn a_replica_whose_replay_differs_counts_with_halted_ones_unless_it_fetches_a_state() {
        let check = |fetched| {
            let replicas = four_with(|status| match status.replica.0 {
                0 => status.halted = Some("it cannot read the state".to_owned()),
                1 => {
                    let (command, kind) = ("put".to_owned(), DifferenceKind::Result);
                    status.replay_differs = Some(Difference { slot: Slot(3), command, kind });
                    status.fetched = fetched;
                }
                _ => {}
            });
            silent_at_most(1, statuses(&replicas))
        };
        assert!(check(None).unwrap_err().why.starts_with("its replay differs: `put` in slot 3"));
        assert_eq!(check(Some((1, 2))), Ok(()));
    }
}
