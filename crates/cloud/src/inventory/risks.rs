//! Why a service may stop, or leaves work undone, although its replicas run. Each risk has a cause and a
//! cure.
//!
//! A risk of the service needs the reports of f+1 replicas. A stalled disk is a claim of one replica about
//! itself, which gains a liar no more than silence does.

use serde::Serialize;
use smr_plan::Blueprint;
use smr_replica::vitals::{RiskKind, Vitals};
use smr_wire::Timestamp;

use crate::inventory::replica_health::ReplicaHealth;
use crate::state::blueprint::is_on_disk;
use crate::words::{names, utc};

/// The usual reason why a command differs between replicas, and its cure.
pub(super) const DETERMINISM: &str = "Take time and random values from `ctx`. In Python and JavaScript, \
    `deterministic = true` in [application] also makes the clock, `random`, `uuid4` and `randomUUID` agree. \
    Cryptographic sources such as `secrets`, `os.urandom` and `randomBytes` always differ.";

const WITHOUT_CHECKPOINTS: &str = "Backups and releases fail, and the service stops when its log is full.";

/// The end of the year 9999. A later time would take long to format.
const TIME_MAX: Timestamp = Timestamp(253_402_300_799_000);

/// The texts are whole sentences. They have no changing figures, since the supervisor reports each new text.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Risk {
    pub kind: RiskKind,
    pub cause: String,
    pub cure: String,
}

impl Risk {
    /// A cause comes before its effects.
    pub(super) fn all(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> Vec<Risk> {
        let risk = |&kind: &RiskKind| {
            let (cause, cure) = match kind {
                RiskKind::DiskStalled => stalled_disks(blueprint, replicas)?,
                _ if !reached(replicas, blueprint.faults, |vitals| vitals.shows(kind))? => return None,
                RiskKind::StatesDiffer => differing_states(blueprint),
                RiskKind::CheckpointLate => late_checkpoint(blueprint),
                RiskKind::TimeAhead => {
                    time_ahead(blueprint, reached(replicas, blueprint.faults, |vitals| vitals.agreed_time)?)
                }
                RiskKind::TimersOverdue => overdue_timers(blueprint),
            };
            Some(Risk { kind, cause, cure })
        };
        RiskKind::ALL.iter().filter_map(risk).collect()
    }

    /// For the summary of a service.
    pub(super) fn headline(&self) -> &'static str {
        match self.kind {
            RiskKind::DiskStalled => "a disk has stalled",
            RiskKind::StatesDiffer | RiskKind::CheckpointLate => "no checkpoint forms",
            RiskKind::TimeAhead => "the agreed time is ahead",
            RiskKind::TimersOverdue => "timers are overdue",
        }
    }

    pub(super) fn advice(&self) -> String {
        format!("{} {}", self.cause, self.cure)
    }

    /// Whether the replicas themselves are affected, and not only the work of the application.
    pub(super) fn affects_replication(&self) -> bool {
        self.can_stall() || self.kind == RiskKind::TimeAhead
    }

    /// Whether it can be the reason why no command is decided.
    pub(super) fn can_stall(&self) -> bool {
        matches!(self.kind, RiskKind::DiskStalled | RiskKind::StatesDiffer | RiskKind::CheckpointLate)
    }

    /// Whether it follows from any stop of the service, so that its own cure would mislead then.
    pub(super) fn follows_from_stop(&self) -> bool {
        matches!(self.kind, RiskKind::CheckpointLate | RiskKind::TimersOverdue)
    }
}

/// The highest value that f+1 replicas report.
pub(super) fn reached<T: Ord>(
    replicas: &[ReplicaHealth],
    faults: u16,
    value: impl Fn(&Vitals) -> T,
) -> Option<T> {
    let answering = replicas.iter().filter(|health| health.status().is_some());
    let mut values: Vec<T> = answering.map(|health| value(&health.vitals)).collect();
    values.sort_unstable();
    values.into_iter().nth_back(faults.into())
}

/// A cause and its cure.
type Words = (String, String);

fn stalled_disks(Blueprint { name, faults, .. }: &Blueprint, replicas: &[ReplicaHealth]) -> Option<Words> {
    let stalled = replicas.iter().filter(|health| health.vitals.shows(RiskKind::DiskStalled));
    let stalled: Vec<_> = stalled.map(|health| health.replica).collect();
    let cause = format!("The disk of {} has stalled: a write does not end.", names(&stalled)?.to_lowercase());
    let mut cure = "Check the device, its mount and its load; `dmesg` shows errors. A replica continues by \
                    itself once its disk answers."
        .to_owned();
    if stalled.len() <= usize::from(*faults) {
        cure += &format!(" If the disk is lost: `smrcloud replace {name} {}`.", stalled[0]);
    }
    Some((cause, cure))
}

fn differing_states(blueprint: &Blueprint) -> Words {
    let name = &blueprint.name;
    let cause = format!(
        "No checkpoint forms, because the replicas have different states: the program is not deterministic, \
         for example in a key or the time of a timer. {WITHOUT_CHECKPOINTS}"
    );
    let repair = if is_on_disk(blueprint) {
        format!(
            "`smrcloud down {name}` and `smrcloud rescue {name} --accept-replay` give all replicas one state, \
             in which the values that differed are new. Then release a corrected program."
        )
    } else {
        "Read out the data while the service answers, and begin a new one with a corrected program."
            .to_owned()
    };
    (cause, format!("{repair} {DETERMINISM}"))
}

fn late_checkpoint(Blueprint { name, .. }: &Blueprint) -> Words {
    (
        format!("No checkpoint forms, because too few replicas vote for the same one. {WITHOUT_CHECKPOINTS}"),
        format!(
            "Bring back each replica that is down or behind; `smrcloud logs {name}` shows what holds it up. \
             With all votes, the checkpoint forms, or `status` reports that the states differ."
        ),
    )
}

fn time_ahead(Blueprint { name, .. }: &Blueprint, agreed: Timestamp) -> Words {
    (
        format!(
            "The agreed time is ahead of the clocks, at {} UTC. It never goes back, so it stands still until \
             then: no timer fires, and no lease expires.",
            utc(agreed.min(TIME_MAX))
        ),
        format!(
            "If the clocks are behind, set them. If they were ahead before, wait, or move the state to a new \
             service: `smrcloud backup {name} FILE`, then `smrcloud restore FILE --name NEW`."
        ),
    )
}

fn overdue_timers(Blueprint { name, .. }: &Blueprint) -> Words {
    (
        "Timers are overdue: more are due than the program executes, or their commands are slow.".to_owned(),
        format!(
            "A burst passes by itself. Otherwise release a faster program, or cancel timers; \
             `smrcloud timers {name}` lists them."
        ),
    )
}

#[cfg(test)]
pub(crate) mod tests;
