//! A release that the replicas finish or cancel by themselves. The rules are in `docs/internals/releases.md`.
//!
//! ```text
//!   Stage --> preparing --Ready--> draining --checkpoint s--> switching --n-f equal states--> released
//!             the current program serves                      no task starts                  checkpoint c
//!                  \-------------------\--------------------------\--failures, deadline--> cancelled
//! ```

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::Group;
use smr_crypto::Digest;
use smr_exec::host::swap::Migrating;
use smr_wire::{ReplicaId, Slot, Timestamp};

/// Most characters of the reason for a failure.
pub const REASON_CHARS_MAX: usize = 600;

/// Part of the replicated state.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Staging {
    /// The number of the last order.
    pub order: u32,
    pub staged: Option<Staged>,
    /// Why the last release was cancelled, if it was.
    pub cancelled: Option<Cancellation>,
}

/// What the administrator has decided.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct StagePlan {
    /// The number of the release. Another one with this number cancels it.
    pub release: u32,
    pub builds: Vec<Digest>,
    pub migrating: Migrating,
    pub process: Process,
    /// With so many ready replicas, and at least n-f, the others are not waited for.
    pub awaited: u16,
    /// Otherwise n-f ready replicas wait for so long, plus the time that they have needed.
    pub grace_ms: u64,
    pub prepare_ms: u64,
    /// The longest time for which clients wait.
    pub switch_ms: u64,
}

/// What becomes of the process of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Process {
    /// It starts the next application beside the current one.
    Stays,
    /// The next program contains its own replica, and reads the state from disk.
    IsReplaced,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Staged {
    pub plan: StagePlan,
    /// The agreed time of the order, which conversions get.
    pub time: Timestamp,
    phase: Phase,
    /// In steady time, as all further times.
    since: Timestamp,
    /// The last one of each replica.
    votes: BTreeMap<ReplicaId, StageVote>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
enum Phase {
    Preparing { grace_ends: Option<Timestamp> },
    Draining,
    Switching { checkpoint: Slot },
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum StageVote {
    Ready,
    /// The next program has the final state, and its migrations have given this digest.
    Switched(Digest),
    Failed(String),
}

#[derive(
    Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize, thiserror::Error,
)]
#[serde(rename_all = "snake_case")]
pub enum Cancellation {
    #[error("it fails at replica {replica}: {why}")]
    Failed { replica: ReplicaId, why: String },
    #[error(
        "its migrations did not give equal states. A migration must not depend on the machine's clock, files or \
         random numbers: correct it, and release again"
    )]
    Differs,
    #[error("too few replicas had it ready in time; `smrcloud status` and `smrcloud logs` show why")]
    Overdue,
    #[error("another change of the service came in between; repeat the release")]
    Interrupted,
}

/// What the end of a slot does to a release.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Advance {
    /// It needs a checkpoint.
    Drains,
    Released(Staged, Digest),
}

impl Staging {
    /// Applies an order. It cancels the release that is under way.
    pub(crate) fn stage(&mut self, order: u32, plan: Option<StagePlan>, time: Timestamp, now: Timestamp) {
        let phase = Phase::Preparing { grace_ends: None };
        let cancelled = plan.is_none().then_some(Cancellation::Interrupted);
        let staged = plan.map(|plan| Staged { plan, time, phase, since: now, votes: BTreeMap::new() });
        *self = Staging { order, staged, cancelled };
    }

    pub(crate) fn vote(&mut self, author: ReplicaId, order: u32, vote: StageVote) {
        let counts = order == self.order
            && match &vote {
                StageVote::Ready => self.switches_after().is_none(),
                StageVote::Switched(_) => self.switches_after().is_some(),
                StageVote::Failed(why) => why.chars().count() <= REASON_CHARS_MAX,
            };
        if let Some(staged) = self.staged.as_mut().filter(|_| counts) {
            staged.votes.insert(author, vote);
        }
    }

    pub(crate) fn lacks(&self, author: ReplicaId, vote: &StageVote) -> bool {
        self.staged.as_ref().is_some_and(|staged| staged.votes.get(&author) != Some(vote))
    }

    /// Counts the votes at the end of a slot.
    pub(crate) fn advance(&mut self, now: Timestamp, group: &Group) -> Option<Advance> {
        let staged = self.staged.as_mut()?;
        staged.votes.retain(|voter, _| group.contains(*voter));
        let advance = match staged.phase {
            Phase::Switching { .. } => staged.count_states(group),
            _ => staged.count_ready(now, group),
        };
        match advance {
            Ok(Some(Advance::Released(..))) => self.staged = None,
            Ok(_) if now < staged.deadline() => {}
            _ => {
                self.cancel(advance.err().unwrap_or(Cancellation::Overdue));
                return None;
            }
        }
        advance.ok()?
    }

    /// A checkpoint follows `slot`. The switch begins there, and cannot pass a further one.
    pub(crate) fn note_checkpoint(&mut self, slot: Slot, now: Timestamp) {
        let Some(staged) = &mut self.staged else { return };
        match staged.phase {
            Phase::Preparing { .. } => {}
            Phase::Draining => (staged.phase, staged.since) = (Phase::Switching { checkpoint: slot }, now),
            Phase::Switching { .. } => self.cancel(Cancellation::Interrupted),
        }
    }

    pub(crate) fn cancel(&mut self, why: Cancellation) {
        if self.staged.take().is_some() {
            self.cancelled = Some(why);
        }
    }

    /// The checkpoint with the last state of the current program, while no task may start.
    pub fn switches_after(&self) -> Option<Slot> {
        self.staged.as_ref()?.checkpoint()
    }

    /// Whether the time alone lets the next slot change the phase.
    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        self.staged.as_ref().is_some_and(|staged| {
            staged.deadline() <= now
                || matches!(staged.phase, Phase::Preparing { grace_ends: Some(end) } if end <= now)
        })
    }
}

impl Staged {
    pub(crate) fn checkpoint(&self) -> Option<Slot> {
        if let Phase::Switching { checkpoint } = self.phase { Some(checkpoint) } else { None }
    }

    fn deadline(&self) -> Timestamp {
        self.since.plus_ms(self.checkpoint().map_or(self.plan.prepare_ms, |_| self.plan.switch_ms))
    }

    fn count_ready(&mut self, now: Timestamp, group: &Group) -> Result<Option<Advance>, Cancellation> {
        self.failures().nth(group.believed() - 1).map_or(Ok(()), Err)?;
        let ready = self.count(&StageVote::Ready);
        let Phase::Preparing { grace_ends } = &mut self.phase else { return Ok(None) };
        if ready < group.available() {
            *grace_ends = None;
            return Ok(None);
        }
        let grace_ends = *grace_ends.get_or_insert(now.plus_ms(self.plan.grace_ms + now.since(self.since)));
        Ok((ready >= self.plan.awaited.into() || grace_ends <= now).then(|| {
            self.phase = Phase::Draining;
            Advance::Drains
        }))
    }

    fn count_states(&self, group: &Group) -> Result<Option<Advance>, Cancellation> {
        let states = self.votes.values().filter_map(|vote| match vote {
            StageVote::Switched(digest) => Some((self.count(vote), *digest)),
            _ => None,
        });
        let (equal, digest) = states.max().unwrap_or_default();
        if self.votes.len() - self.count(&StageVote::Ready) - equal > group.size() - group.available() {
            return Err(self.failures().next().unwrap_or(Cancellation::Differs));
        }
        Ok((equal >= group.available()).then(|| Advance::Released(self.clone(), digest)))
    }

    fn count(&self, vote: &StageVote) -> usize {
        self.votes.values().filter(|other| *other == vote).count()
    }

    fn failures(&self) -> impl Iterator<Item = Cancellation> {
        self.votes.iter().filter_map(|(&replica, vote)| match vote {
            StageVote::Failed(why) => Some(Cancellation::Failed { replica, why: why.clone() }),
            _ => None,
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::genesis;

    pub(crate) fn plan() -> StagePlan {
        let (builds, migrating, process) = (vec![Digest([2; 32])], Migrating::default(), Process::Stays);
        StagePlan {
            release: 2,
            builds,
            migrating,
            process,
            awaited: 4,
            grace_ms: 5000,
            prepare_ms: 9000,
            switch_ms: 2000,
        }
    }

    /// Slots of four replicas, a second apart. Each votes `r`eady, `f`ailed, a digit as its state, or not at
    /// all. A checkpoint follows a slot with `!`.
    fn after(slots: &str) -> Result<&'static str, Cancellation> {
        let (mut staging, group) = (Staging::default(), genesis(ProtocolName::Pbft, 1).group());
        staging.stage(2, Some(plan()), Timestamp(0), Timestamp(0));
        for (votes, second) in slots.split(' ').zip(0..) {
            for (vote, voter) in votes.bytes().zip((0..).map(ReplicaId)) {
                match vote {
                    b'r' => staging.vote(voter, 2, StageVote::Ready),
                    b'f' => staging.vote(voter, 2, StageVote::Failed(String::new())),
                    b'0'..=b'9' => staging.vote(voter, 2, StageVote::Switched(Digest([vote; 32]))),
                    // Votes for an earlier order do not count.
                    _ => staging.vote(voter, 1, StageVote::Ready),
                }
            }
            staging.advance(Timestamp(second * 1000), &group);
            if votes.ends_with('!') {
                staging.note_checkpoint(Slot(second), Timestamp(second * 1000));
            }
        }
        match staging.staged.map(|staged| staged.phase) {
            Some(Phase::Preparing { .. }) => Ok("preparing"),
            Some(_) => Ok("pausing"),
            None => staging.cancelled.map_or(Ok("released"), Err),
        }
    }

    #[test]
    fn ready_replicas_wait_a_while_for_the_others() {
        assert_eq!(["rrr- - - - !", "rrr-r", "1111"].map(after), [const { Ok("preparing") }; 3]);
        assert_eq!(["rrrr", "rrrf - - - - -"].map(after), [const { Ok("pausing") }; 2]);
    }

    #[test]
    fn a_release_takes_equal_states_of_all_but_f_replicas_after_the_checkpoint() {
        assert_eq!(["rrrr 1111!", "rrrr! 112"].map(after), [const { Ok("pausing") }; 2]);
        assert_eq!(["rrrr! 2111", "rrrr! f11 -rr1"].map(after), [const { Ok("released") }; 2]);
    }

    #[test]
    fn failures_differences_deadlines_and_a_further_checkpoint_cancel() {
        let failed = Err(Cancellation::Failed { replica: ReplicaId(1), why: String::new() });
        assert_eq!(["ff", "rrrr! 1f2"].map(after), [failed.clone(), failed]);
        assert_eq!(after("rrrr! 1122"), Err(Cancellation::Differs));
        assert_eq!(
            ["rr - - - - - - - - -", "rrrr! 11 -"].map(after),
            [const { Err(Cancellation::Overdue) }; 2]
        );
        assert_eq!(after("rrrr! 11!"), Err(Cancellation::Interrupted));
    }
}
