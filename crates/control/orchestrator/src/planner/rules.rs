//! The rules that every plan keeps. The simulator checks them after each step.
//!
//! 1. **No more replicas are away than the service survives.** Only [`Round::take_away`] stops a member that
//!    works. The one exception is a release that has no other [method](super::method). The members that stay
//!    need links to each other, and must know the last release. A [planned replacement](super::handover)
//!    stops no member at all.
//! 2. **A step is checked before its harmful half.** A single replica is stopped or erased only after the
//!    program and the place for its next start were checked. Before a release, the new program rehearses, and
//!    the old one finishes its commands, unless the user says `--replace-program`.
//! 3. **Nothing is concluded from fewer than f+1 reports.** Facts about the service come from
//!    [`Reports`](crate::inventory::reports::Reports). A single report counts only against its own replica,
//!    or as a reason to send nothing. An explicit `rescue`, `restore` or `down --erase` needs no quorum.
//! 4. **Every wish can be withdrawn**; see [`Wish`](super::wish::Wish). The log may still accept an order
//!    that was signed before, so another order ends its configuration before a replica is retired.
//! 5. **Every order is sent again until the log has it.** An order is due as long as the reports differ from
//!    the record. The planner does not remember that it has sent one.
//! 6. **One machine changes a service at a time.** A planner whose record is behind takes no step. Before a
//!    step that cannot be undone, a quorum of agents has the current record; see [`super::deposits`].
//! 7. **A recovery gives up no state.** It erases an earlier attempt only if that has no command of a client,
//!    and gives the state to a place with a lost store before it replaces others; see [`super::recovery`].
//!
//! A change of the administrator's key is no wish in the record. It cannot be withdrawn, and only a repeated
//! `administrator rekey` sends its order again.

use std::collections::BTreeSet;
use std::time::Duration;

use smr_records::blueprint::needed;
use smr_records::error::DeployError;
use smr_wire::ReplicaId;

use super::round::{Planned, Round};
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::given_up;
use crate::inventory::links::BrokenLinks;
use crate::inventory::replica_health::{Part, ReplicaHealth, statuses};
use crate::inventory::reports::{Reports, last_release};

/// Under load, the reports of replicas that keep up differ by fewer slots.
const TRAILING_SLOTS_MAX: u64 = 16;

/// A slower machine may never catch up under load. It delays clients, but is no risk to their data.
pub(super) const TRAILS_FOR_MAX: Duration = Duration::from_secs(15);

/// An older wait belongs to a restart that became needless.
const TRAILING_FORGOTTEN: Duration = Duration::from_secs(120);

/// Why a replica is taken away.
#[derive(Clone, Copy)]
pub(super) enum Absence {
    Restart,
    Replacement,
}

impl Round<'_> {
    /// Restarts or replaces a replica, if the service continues without it.
    pub(super) fn take_away(&mut self, replica: ReplicaId, absence: Absence) -> Planned {
        let needed = needed(&self.record.blueprint);
        let staying = self.working_without(&[replica].into(), needed)?;
        self.memory.trails_since.take_if(|since| *since + TRAILING_FORGOTTEN < self.now.elapsed);
        if let Some(replica) = trailing(self.replicas, self.record.blueprint.faults, &staying, needed)
            && self.now.elapsed < *self.memory.trails_since.get_or_insert(self.now.elapsed) + TRAILS_FOR_MAX
        {
            return Err(Wait::CaughtUp { replica }.into());
        }
        self.memory.trails_since = None;
        let actions = match absence {
            Absence::Restart => [Action::CheckStart, Action::Stop, Action::Start],
            Absence::Replacement => [Action::CheckCreate, Action::Erase, Action::Create],
        };
        actions.into_iter().for_each(|action| self.act(replica, action));
        Ok(())
    }

    /// The members that work, apart from those that are `gone`. Waits while fewer than `needed` do, and fails
    /// if waiting would not change that.
    pub(super) fn working_without(
        &self,
        gone: &BTreeSet<ReplicaId>,
        needed: usize,
    ) -> Planned<Vec<ReplicaId>> {
        let (taken, outdated) =
            (self.taken_away(), before_release(self.replicas, self.record.blueprint.faults));
        let works = |replica: &ReplicaId| {
            self.is_member(*replica)
                && self.replicas[replica.index()].part() == Part::Full
                && !outdated.contains(replica)
                && !taken.contains(replica)
        };
        let staying =
            (0..self.record.blueprint.replicas).map(ReplicaId).filter(|replica| !gone.contains(replica));
        let healths = staying.clone().filter(works).map(|replica| &self.replicas[replica.index()]);
        let unlinked = BrokenLinks::among(healths).left_out();
        let (working, away): (Vec<_>, Vec<_>) =
            staying.partition(|replica| works(replica) && !unlinked.contains(replica));
        if working.len() >= needed {
            return Ok(working);
        }
        let spared = (working.len() + away.len()).saturating_sub(needed);
        given_up::at_most(spared, away.iter().filter_map(|replica| self.replicas.get(replica.index())))
            .map_err(DeployError::ChangeBlocked)?;
        Err(Wait::OthersWork { away }.into())
    }

    /// The replicas that this plan stops.
    pub(super) fn taken_away(&self) -> BTreeSet<ReplicaId> {
        let stops = |step: &&Step| matches!(step, Step::Replica(_, Action::Stop | Action::Erase));
        self.steps.iter().filter(stops).filter_map(Step::replica).collect()
    }

    /// Whether the replica with this number in the record votes in the current group. A new one that replaces
    /// a member does not yet.
    pub(super) fn is_member(&self, replica: ReplicaId) -> bool {
        let is_named = |key| {
            self.present.as_ref().is_none_or(|present| present.voters.keys.get(replica.index()) == Some(&key))
        };
        self.record.identity(replica).is_some_and(is_named)
    }
}

/// The replicas that have yet to learn of the last release. They report that they are ready, but may exit
/// when they reach it.
fn before_release(all: &[ReplicaHealth], faults: u16) -> BTreeSet<ReplicaId> {
    let last = Reports::of(all, faults).reached(last_release).flatten();
    statuses(all).filter(|status| last_release(status) < last).map(|status| status.replica).collect()
}

/// A replica for which clients would wait, if `needed` of those `staying` had to execute their commands. One
/// that has just restarted reports that it is ready before it learns what it has missed.
fn trailing(all: &[ReplicaHealth], faults: u16, staying: &[ReplicaId], needed: usize) -> Option<ReplicaId> {
    let front = Reports::of(all, faults).reached(|status| status.executed)?;
    let behind = statuses(all).filter(|it| it.executed.0 < front.0.saturating_sub(TRAILING_SLOTS_MAX));
    behind.map(|it| it.replica).filter(|replica| staying.contains(replica)).nth(staying.len() - needed)
}

#[cfg(test)]
mod tests {
    use smr_replica::programs::Released;
    use smr_wire::Slot;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    #[test]
    fn a_restart_waits_for_a_replica_that_lags_and_is_needed() {
        let awaited = |slots: [u64; 4], needed| {
            let replicas = four_with(|status| status.executed = Slot(slots[status.replica.index()]));
            trailing(&replicas, 1, &[1, 2, 3].map(ReplicaId), needed)
        };
        assert_eq!(awaited([100, 100, 50, 100], 3), Some(ReplicaId(2)));
        assert_eq!(awaited([100, 100, 50, 100], 2), None);
        assert_eq!(awaited([50, 100, 90, 100], 3), None);
        assert_eq!(awaited([100, 100, 100, u64::MAX], 3), None, "one replica may lie");
    }

    #[test]
    fn a_replica_that_has_yet_to_learn_of_a_release_is_not_relied_on() {
        let outdated = |numbers: [u32; 4]| {
            let replicas = four_with(|status| {
                let number = numbers[status.replica.index()];
                status.programs.released = vec![Released { from: Slot(1), number, builds: Vec::new() }];
            });
            Vec::from_iter(before_release(&replicas, 1))
        };
        assert_eq!(outdated([2, 2, 1, 2]), [ReplicaId(2)]);
        assert_eq!(outdated([2, 2, 9, 2]), [], "one replica may lie");
    }
}
