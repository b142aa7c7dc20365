//! The facts about one replica: its process, its own report, and its disk.

use std::collections::BTreeSet;

use smr_crypto::Digest;
use smr_machines::machine::Seen;
use smr_node::operator::NodePhase;
use smr_node::{Cause, Damages, ExitReport, NodeStatus};
use smr_records::blueprint::is_away;
use smr_records::options::Losses;
use smr_records::record::Record;
use smr_replica::vitals::Vitals;
use smr_wire::ReplicaId;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaHealth {
    pub replica: ReplicaId,
    /// `None` until the replica has published its address.
    pub address: Option<String>,
    /// Where the metrics of the replica are.
    pub metrics: Option<String>,
    pub state: ReplicaState,
    pub damages: Option<Damages>,
    /// Difference between the clocks of the replica and of this machine, positive if the replica's clock is
    /// ahead.
    pub clock_ahead_ms: Option<i64>,
    pub vitals: Vitals,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaState {
    /// The replica answers.
    Up { status: Box<NodeStatus> },
    /// The replica runs, but does not answer. If it `is_away`, it runs in another container or on another
    /// machine, where it may well answer.
    Down { reason: String, is_away: bool },
    /// The process has ended. The exit report may be missing.
    Ended { last: Option<ExitReport> },
}

/// The present use of a replica for its service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    /// It votes and answers.
    Full,
    /// It votes only for slots that it missed, or its program is not released. Until it has caught up, the
    /// service cannot do without another replica.
    Late,
    None,
}

const MISREPORTS: &str = "it reports as replica";

impl ReplicaState {
    /// A report counts only for the replica that was asked. A liar could otherwise accuse another one.
    pub(crate) fn answered(replica: ReplicaId, status: NodeStatus) -> ReplicaState {
        if status.replica == replica {
            return ReplicaState::Up { status: Box::new(status) };
        }
        ReplicaState::Down { reason: format!("{MISREPORTS} {}", status.replica), is_away: false }
    }
}

/// The claims of each replica about itself. Facts about the service come from `Reports`.
pub(crate) fn statuses(replicas: &[ReplicaHealth]) -> impl Iterator<Item = &NodeStatus> {
    replicas.iter().filter_map(ReplicaHealth::status)
}

impl ReplicaHealth {
    pub(crate) fn new(replica: ReplicaId, state: ReplicaState) -> ReplicaHealth {
        ReplicaHealth {
            replica,
            address: None,
            metrics: None,
            state,
            damages: None,
            clock_ahead_ms: None,
            vitals: Vitals::default(),
        }
    }

    /// Whether clients can use the replica.
    pub(crate) fn serves(&self) -> bool {
        self.status()
            .is_some_and(|status| status.phase == NodePhase::Ready && status.certified && !status.unreleased)
    }

    pub fn status(&self) -> Option<&NodeStatus> {
        match &self.state {
            ReplicaState::Up { status } => Some(status),
            ReplicaState::Down { .. } | ReplicaState::Ended { .. } => None,
        }
    }

    pub(crate) fn part(&self) -> Part {
        // A replica does not vote without its trusted core or its disk, nor while the others know a different
        // incarnation of it.
        let votes = |status: &&NodeStatus| {
            status.votes && status.core_stall.is_none() && !self.vitals.is_log_stalled()
        };
        match self.status().filter(votes).map(|status| status.phase) {
            Some(_) if self.is_unreleased() => Part::Late,
            Some(NodePhase::Ready | NodePhase::ChangingView | NodePhase::GeneratingKey) => Part::Full,
            Some(NodePhase::CatchingUp) => Part::Late,
            Some(NodePhase::Rejoining | NodePhase::Healing | NodePhase::Halted) | None => Part::None,
        }
    }

    /// Whether the replica answers, but under the number of another one. It may still vote.
    pub(crate) fn misreports(&self) -> bool {
        matches!(&self.state, ReplicaState::Down { reason, .. } if reason.starts_with(MISREPORTS))
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, ReplicaState::Ended { .. })
    }

    /// Whether the replica runs, but does not vote until it is readmitted.
    pub(crate) fn waits(&self) -> bool {
        self.status().is_some_and(|status| !status.votes)
    }

    /// Whether the replica executes no commands until its program is released.
    pub(crate) fn is_unreleased(&self) -> bool {
        self.status().is_some_and(|status| status.unreleased)
    }

    /// Whether the replica is silent, because its replay differs from what it executed before.
    pub(crate) fn replay_differs(&self) -> bool {
        self.status().is_some_and(|status| status.replay_differs.is_some())
    }

    /// Whether the state or votes are gone, if they were in the memory of the replica or of its trusted core.
    pub(crate) fn lost_memory(&self) -> bool {
        let has_halted = self.status().is_some_and(|status| status.phase == NodePhase::Halted);
        self.has_ended() || self.waits() || has_halted
    }

    /// Whether the replica ended because its store, which contains its votes, is gone.
    pub(crate) fn lost_store(&self) -> bool {
        matches!(self.cause(), Some(Cause::LogLost | Cause::LogDamaged))
    }

    /// Whether the directory of the replica is gone, with its store and keys.
    pub(crate) fn lost_directory(&self) -> bool {
        self.cause() == Some(Cause::DirectoryLost)
    }

    /// Whether the replica cannot know the last slot of the service.
    pub(crate) fn lost_disk(&self) -> bool {
        self.lost_store() || self.lost_directory() || self.status().is_some_and(|status| status.forgot)
    }

    /// The program that the replica needs, if it exited because it ran another one.
    pub(crate) fn needed_program(&self) -> Option<Digest> {
        self.cause().and_then(needed_program)
    }

    fn cause(&self) -> Option<Cause> {
        match &self.state {
            ReplicaState::Ended { last } => last.as_ref().map(|last| last.cause),
            ReplicaState::Up { .. } | ReplicaState::Down { .. } => None,
        }
    }
}

/// Whether a replica in this phase votes for its own state.
pub fn can_be_source(phase: NodePhase) -> bool {
    !matches!(phase, NodePhase::Healing | NodePhase::Halted | NodePhase::Rejoining)
}

pub(crate) fn needed_program(cause: Cause) -> Option<Digest> {
    if let Cause::OtherProgram { needs } = cause { Some(needs) } else { None }
}

/// Replicas at other places whose machines are out of reach, so that a command does without them. If they are
/// more than the service survives, they could continue without the others. Then none is returned, unless
/// losses are allowed.
pub(crate) fn out_of_reach(record: &Record, seen: &[Seen], losses: Losses) -> BTreeSet<ReplicaId> {
    let away = seen.iter().enumerate().filter(|(_, seen)| seen.location.is_away());
    let away =
        away.map(|(index, _)| ReplicaId::at(index)).filter(|replica| is_away(&record.blueprint, *replica));
    let away: BTreeSet<ReplicaId> = away.collect();
    let is_survived = away.len() <= record.blueprint.faults.into();
    if is_survived || losses == Losses::Allowed { away } else { BTreeSet::new() }
}
