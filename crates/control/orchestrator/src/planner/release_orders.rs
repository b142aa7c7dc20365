//! Has the log name the program that executes; see [`smr_replica::programs`]. The replicas report what they
//! run, and the administrator signs it.

use std::collections::BTreeSet;

use smr_crypto::Digest;
use smr_node::NodeStatus;
use smr_node::operator::NodePhase;
use smr_plan::Blueprint;
use smr_records::blueprint::needed;
use smr_records::error::DeployError;
use smr_replica::programs::{BUILDS_MAX, Begins, Released};

use crate::inventory::replica_health::{ReplicaHealth, statuses};
use crate::inventory::reports::Reports;

/// A release that the administrator has to sign.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Due {
    pub(super) number: u32,
    pub(super) begins: Begins,
    pub(super) builds: Vec<Digest>,
}

/// The release that names the builds of the service, if the log does not name them yet. `None` while too few
/// replicas are ready to continue with it. The administrator has selected the builds that are `kept`.
pub(super) fn next(
    blueprint: &Blueprint,
    kept: &BTreeSet<Digest>,
    replicas: &[ReplicaHealth],
) -> Option<Due> {
    let is_ready = |status: &&NodeStatus| status.phase == NodePhase::Ready;
    let ready: Vec<&NodeStatus> = statuses(replicas).filter(is_ready).collect();
    if ready.len() < needed(blueprint) {
        return None;
    }
    let reports = Reports::new(ready, blueprint.faults);
    let builds = builds(kept, &reports);
    let last = reports.released()?.last();
    let named = last.map(|last| last.builds.iter().copied().collect()).unwrap_or_default();
    // Replicas that have yet to follow a staged release still report the previous program.
    if builds.is_empty() || builds == named || (last.is_some() && *kept == named) {
        return None;
    }
    let begins = begins(&reports.only(|status| status.programs.last() == last))?;
    Some(Due { number: Released::number_after(last), begins, builds: builds.into_iter().collect() })
}

/// Where the next program may begin. A liar must neither hold it up, nor let it execute commands again.
fn begins(reports: &Reports<'_>) -> Option<Begins> {
    let waiting = reports.clone().only(|status| status.unreleased);
    if waiting.confirm(|_| true) {
        return waiting.equal(|status| status.programs.rests_after()).flatten().max().map(Begins::After);
    }
    reports.confirm(|status| !status.unreleased).then_some(Begins::AtOnce)
}

/// The builds that the log may name.
///
/// The administrator chose the builds that are `kept`, so the log may name all of them, also one that runs on
/// a single replica or on none at the moment. Any other digest counts only from more than f replicas, hence
/// from a correct one: a liar could report the digest of a harmful program. Correct replicas report other
/// digests than the kept one if that is a script, which starts another file.
fn builds(kept: &BTreeSet<Digest>, reports: &Reports<'_>) -> BTreeSet<Digest> {
    if reports.confirm(|status| status.program.is_some_and(|program| kept.contains(&program))) {
        return kept.clone();
    }
    reports.listed(|status| status.program).collect()
}

/// The release by which the log names the `next` builds beside the current ones. It is needed before a change
/// that keeps some builds: these execute at once, and the others could not follow them.
///
/// # Errors
/// [`DeployError::TooManyBuilds`]
pub(crate) fn both(
    faults: u16,
    replicas: &[ReplicaHealth],
    next: &BTreeSet<Digest>,
) -> Result<Option<Due>, DeployError> {
    let Some(last) = Reports::of(replicas, faults).released().and_then(<[Released]>::last) else {
        return Ok(None);
    };
    let named: BTreeSet<Digest> = last.builds.iter().copied().collect();
    if named.is_disjoint(next) || named.is_superset(next) {
        return Ok(None);
    }
    beside(last, next).map(Some)
}

/// The release that adds the `next` builds to those of the `last` one.
pub(super) fn beside(last: &Released, next: &BTreeSet<Digest>) -> Result<Due, DeployError> {
    let named: BTreeSet<Digest> = last.builds.iter().copied().collect();
    let builds: Vec<Digest> = named.union(next).copied().collect();
    if builds.len() > BUILDS_MAX {
        return Err(DeployError::TooManyBuilds { count: builds.len() });
    }
    Ok(Due { number: Released::number_after(Some(last)), begins: Begins::AtOnce, builds })
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_replica::programs::Programs;

    use super::*;
    use crate::inventory::diagnosis::tests::up;
    use crate::inventory::replica_health::ReplicaState;

    fn runs(seed: u8, change: impl Fn(&mut NodeStatus)) -> ReplicaHealth {
        let mut status = up(0).status().expect("it is up").clone();
        status.program = Some(Digest([seed; 32]));
        change(&mut status);
        ReplicaHealth { state: ReplicaState::Up { status: Box::new(status) }, ..up(0) }
    }

    /// Replicas that run these programs.
    fn run(seeds: &[u8]) -> Vec<ReplicaHealth> {
        seeds.iter().map(|seed| runs(*seed, |_| {})).collect()
    }

    fn builds(seeds: &[u8]) -> BTreeSet<Digest> {
        seeds.iter().map(|seed| Digest([*seed; 32])).collect()
    }

    /// As a replica reports them: the log names these builds, and the last command is in slot 7.
    fn named(seeds: &[u8], checkpoint: u64) -> Programs {
        let json = serde_json::json!({
            "released": [{ "from": 5, "number": 1, "builds": builds(seeds) }],
            "checkpoint": checkpoint,
            "command": 7,
        });
        serde_json::from_value(json).expect("valid")
    }

    #[test]
    fn a_program_that_the_administrator_did_not_choose_is_named_only_if_enough_replicas_run_it() {
        let next = |running: &[u8], kept: &[u8]| {
            next(&blueprint("kv", 1), &builds(kept), &run(running))
                .map(|due| due.builds.into_iter().collect())
        };
        assert_eq!(next(&[1, 1, 1], &[1]), Some(builds(&[1])));
        assert_eq!(next(&[1, 1, 1, 2], &[1]), Some(builds(&[1])), "a single replica may lie");
        assert_eq!(next(&[1, 1], &[1]), None, "too few are ready");
        assert_eq!(next(&[1, 2, 3], &[1, 2, 3, 4]), Some(builds(&[1, 2, 3, 4])), "one replica is away");
        assert_eq!(next(&[1, 1, 1, 2], &[2]), Some(builds(&[1])), "2 is a script that starts 1");
    }

    #[test]
    fn builds_that_stay_execute_with_the_next_ones_only_after_the_log_names_both() {
        let of = || runs(1, |status| status.programs = named(&[1, 2], 8));
        let due = |next: &[u8]| {
            let due = both(1, &[of(), of(), of()], &builds(next)).unwrap();
            due.map(|due| (due.begins, due.builds.into_iter().collect()))
        };
        assert_eq!(due(&[1, 3]), Some((Begins::AtOnce, builds(&[1, 2, 3]))));
        assert_eq!(due(&[3, 4]), None, "no build stays");
        assert_eq!(due(&[2]), None, "no build is new");
        let many: Vec<u8> = (2..18).collect();
        assert!(matches!(
            both(1, &[of(), of(), of()], &builds(&many)),
            Err(DeployError::TooManyBuilds { count: 17 })
        ));
    }

    #[test]
    fn another_program_is_named_only_after_a_checkpoint_that_covers_all_commands() {
        let begins = |checkpoint, unreleased| {
            let of = runs(2, |status| {
                (status.programs, status.unreleased) = (named(&[1], checkpoint), unreleased);
            });
            next(&blueprint("kv", 1), &builds(&[2]), &[of.clone(), of.clone(), of])
                .map(|due| (due.number, due.begins))
        };
        assert_eq!(begins(8, true), Some((2, Begins::After(smr_wire::Slot(8)))));
        assert_eq!(begins(6, true), None);
        assert_eq!(begins(6, false), Some((2, Begins::AtOnce)), "the administrator has replaced the program");
        let same = runs(1, |status| status.programs = named(&[1], 8));
        assert_eq!(next(&blueprint("kv", 1), &builds(&[1]), &[same.clone(), same.clone(), same]), None);
    }

    #[test]
    fn a_liar_neither_holds_up_a_release_nor_chooses_where_it_begins() {
        let waits = |change: &dyn Fn(&mut NodeStatus)| {
            runs(2, |status| {
                (status.programs, status.unreleased) = (named(&[1], 8), true);
                change(status);
            })
        };
        let lies: [&dyn Fn(&mut NodeStatus); 4] = [
            &|status| status.programs.released[0].number = u32::MAX - 1,
            &|status| status.programs = named(&[2], 8),
            &|status| status.programs = named(&[1], 6),
            &|status| status.unreleased = false,
        ];
        for lie in lies {
            let replicas = [waits(&|_| {}), waits(&|_| {}), waits(lie)];
            let due = next(&blueprint("kv", 1), &builds(&[2]), &replicas).expect("two are correct");
            assert_eq!((due.number, due.begins), (2, Begins::After(smr_wire::Slot(8))));
        }
    }
}
