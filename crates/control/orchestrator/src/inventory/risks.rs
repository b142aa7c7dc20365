//! Why a service may stop, or leaves work undone, although its replicas run. Each risk has a cause and a
//! cure.
//!
//! A risk of the service needs the reports of f+1 replicas. A stalled disk is a claim of one replica about
//! itself, which gains a liar no more than silence does.

use std::collections::BTreeSet;

use serde::Serialize;
use smr_node::{NodeStatus, ProgramFault};
use smr_plan::Blueprint;
use smr_records::recovery::HELD_REASON;
use smr_replica::vitals::{PausedVerb, RiskKind, TimerCounts, Vitals};
use smr_text::replicas::names;
use smr_text::time::utc;
use smr_text::untrusted::one_line;
use smr_wire::Timestamp;

use crate::inventory::mistakes::{self, Mistake};
use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::reports::Reports;
use crate::inventory::stalls::{common_state, last_resort};

/// The usual reason why a command differs between replicas, and its cure.
pub(super) const DETERMINISM: &str = "Take time and random values from `ctx`. In Python and JavaScript, \
    the clock, `random`, `uuid4` and `randomUUID` agree too. \
    Cryptographic sources such as `secrets`, `os.urandom` and `randomBytes` always differ.";

const WITHOUT_CHECKPOINTS: &str = "Backups and releases fail, and the service stops when its log is full.";

/// Of each report. Comparing them takes quadratic time, and a liar may list any number.
const FULL_STREAMS_MAX: usize = 16;
const PAUSED_VERBS_MAX: usize = 128;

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
    pub(crate) fn all(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> Vec<Risk> {
        let reports = VitalReports::of(replicas, blueprint.faults);
        let risk = |&kind: &RiskKind| {
            let (cause, cure) = match kind {
                RiskKind::DiskStalled => stalled_disks(blueprint, replicas)?,
                _ if !reports.reached(|vitals| vitals.shows(kind))? => return None,
                RiskKind::StatesDiffer => differing_states(blueprint, replicas),
                RiskKind::CheckpointLate => late_checkpoint(blueprint, replicas),
                RiskKind::TimeAhead => time_ahead(blueprint, reports.reached(|vitals| vitals.agreed_time)?),
                RiskKind::TimersOverdue => overdue_timers(blueprint),
                RiskKind::ExecutionStalled => return Some(Risk::of_execution(blueprint)),
                RiskKind::FrequentAborts => {
                    let last = reports.mistakes().pop().map(|it| it.fault.command);
                    mistakes::frequent_aborts(&blueprint.name, last.as_deref().filter(|it| !it.is_empty()))
                }
                RiskKind::VerbQuarantined => mistakes::quarantined(&blueprint.name, &reports.paused())?,
                RiskKind::VerbPaused => mistakes::paused(&blueprint.name, &reports.paused())?,
                RiskKind::StreamFull => full_stream(blueprint, &reports)?,
                RiskKind::TimersWaiting => waiting_timers(blueprint, &reports),
                RiskKind::TimersParked => parked_timers(blueprint, &reports),
            };
            Some(Risk { kind, cause, cure })
        };
        RiskKind::ALL.iter().filter_map(risk).collect()
    }

    pub(super) fn of_execution(blueprint @ Blueprint { name, .. }: &Blueprint) -> Risk {
        let cause = "The replicas agree, but the program does not finish the decided commands: a handler, a \
                     timer or a migration hangs or is slow.";
        let cure = format!(
            "`smrcloud logs {name}` names the verb once the replicas give up on its command. `smrcloud pause {name} \
             VERB` stops the calls and timers of a verb. Then release a corrected program. If the service \
             takes no order: {}",
            last_resort(blueprint)
        );
        Risk { kind: RiskKind::ExecutionStalled, cause: cause.to_owned(), cure }
    }

    /// For the summary of a service.
    pub(super) fn headline(&self) -> &'static str {
        match self.kind {
            RiskKind::DiskStalled => "a disk has stalled",
            RiskKind::StatesDiffer | RiskKind::CheckpointLate => "no checkpoint forms",
            RiskKind::TimeAhead => "the agreed time is ahead",
            RiskKind::TimersOverdue => "timers are overdue",
            RiskKind::ExecutionStalled => "the program does not finish",
            RiskKind::FrequentAborts => "slots are aborted often",
            RiskKind::VerbQuarantined => "a verb is in quarantine",
            RiskKind::VerbPaused => "a verb is paused",
            RiskKind::StreamFull => "a stream is full",
            RiskKind::TimersWaiting => "timers are waiting",
            RiskKind::TimersParked => "timers are parked",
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
        matches!(
            self.kind,
            RiskKind::DiskStalled
                | RiskKind::StatesDiffer
                | RiskKind::CheckpointLate
                | RiskKind::ExecutionStalled
        )
    }

    /// Whether it follows from any stop of the service, so that its own cure would mislead then.
    pub(super) fn follows_from_stop(&self) -> bool {
        matches!(self.kind, RiskKind::CheckpointLate | RiskKind::TimersOverdue)
    }
}

/// The vitals of the replicas that answer. Gives out only facts that f+1 of them state.
pub(crate) struct VitalReports<'a> {
    reports: Reports<'a>,
    replicas: &'a [ReplicaHealth],
}

impl<'a> VitalReports<'a> {
    pub(crate) fn of(replicas: &'a [ReplicaHealth], faults: u16) -> VitalReports<'a> {
        VitalReports { reports: Reports::of(replicas, faults), replicas }
    }

    /// The highest value that f+1 replicas have reached.
    pub(crate) fn reached<T: Ord>(&self, value: impl Fn(&'a Vitals) -> T) -> Option<T> {
        self.reports.reached(|status| self.vitals(status).map(&value)).flatten()
    }

    pub(super) fn timers(&self) -> Option<TimerCounts> {
        Some(TimerCounts {
            scheduled: self.reached(|vitals| vitals.timers.counts.scheduled)?,
            waiting: self.reached(|vitals| vitals.timers.counts.waiting)?,
            parked: self.reached(|vitals| vitals.timers.counts.parked)?,
        })
    }

    /// Oldest first.
    pub(super) fn mistakes(&self) -> Vec<Mistake> {
        let mistake = |fault: &ProgramFault| Mistake {
            fault: fault.clone(),
            undone: self.reached(|it| it.mistakes.undone.contains(&fault.slot)) == Some(true),
            exited: self.reached(|it| it.mistakes.exited.contains(&fault.slot)) == Some(true),
        };
        BTreeSet::from_iter(self.reports.listed(|status| &status.program_faults))
            .into_iter()
            .map(mistake)
            .collect()
    }

    /// Those of the running program, and those that have left unreadable entries.
    pub(super) fn current_mistakes(&self) -> Vec<Mistake> {
        let is_current = |slot| self.reports.confirm(|status| status.programs.is_current_at(slot));
        let mut mistakes = self.mistakes();
        mistakes.retain(|it| is_current(it.fault.slot) || !(it.undone || it.fault.entries.is_empty()));
        mistakes
    }

    pub(super) fn paused(&self) -> Vec<PausedVerb> {
        let list = |vitals: &'a Vitals| vitals.mistakes.paused.iter().take(PAUSED_VERBS_MAX);
        self.reports.listed(|status| self.vitals(status).into_iter().flat_map(list)).cloned().collect()
    }

    /// The first item that is in the lists of f+1 replicas.
    fn listed<T: PartialEq, L: IntoIterator<Item = T>>(&self, list: impl Fn(&'a Vitals) -> L) -> Option<T> {
        self.reports.listed(|status| self.vitals(status).into_iter().flat_map(&list)).next()
    }

    fn vitals(&self, status: &NodeStatus) -> Option<&'a Vitals> {
        Some(&self.replicas.iter().find(|health| health.replica == status.replica)?.vitals)
    }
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

fn differing_states(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> Words {
    let cause = format!(
        "No checkpoint forms, because the replicas have different states: the program is not deterministic, \
         for example in a key or in its own snapshot. {WITHOUT_CHECKPOINTS}"
    );
    (cause, format!("{} Then release a corrected program. {DETERMINISM}", common_state(blueprint, replicas)))
}

fn late_checkpoint(blueprint @ Blueprint { name, .. }: &Blueprint, replicas: &[ReplicaHealth]) -> Words {
    (
        format!("No checkpoint forms, because too few replicas vote for the same one. {WITHOUT_CHECKPOINTS}"),
        format!(
            "Bring back each replica that is down or behind; `smrcloud logs {name}` shows what holds it up. \
             With all votes, the checkpoint forms, or `status` reports that the states differ. If a replica \
             stays away: {}",
            common_state(blueprint, replicas)
        ),
    )
}

fn time_ahead(Blueprint { name, .. }: &Blueprint, agreed: Timestamp) -> Words {
    (
        format!(
            "The agreed time is ahead of the clocks, at {} UTC. It stands still until then: no timer fires, \
             and no lease expires.",
            utc(agreed.min(TIME_MAX))
        ),
        format!(
            "If the clocks are behind, set them. If they were ahead before, `smrcloud set-time {name}` sets the \
             agreed time back."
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

fn full_stream(Blueprint { name, .. }: &Blueprint, reports: &VitalReports<'_>) -> Option<Words> {
    let (stream, slowest) = reports.listed(|vitals| {
        let full = vitals.streams.iter().filter(|it| it.full).take(FULL_STREAMS_MAX);
        full.map(|it| (&it.stream, it.slowest.as_deref()))
    })?;
    let stream = one_line(stream);
    let cure = match slowest.map(one_line) {
        None => {
            "It has no consumer. Start a worker, or release a program with a larger `bytes_max`.".to_owned()
        }
        Some(consumer) => format!(
            "Start or fix the worker of its consumer `{consumer}`. `smrcloud consumers {name} {stream}` shows \
             why it waits. Add `--skip {consumer}` to set one event aside. If the consumer is not needed any \
             more, `--forget {consumer}` deletes the consumer, which then misses all its events."
        ),
    };
    Some((format!("The stream `{stream}` is full, and refuses commands that append to it."), cure))
}

fn waiting_timers(Blueprint { name, .. }: &Blueprint, reports: &VitalReports<'_>) -> Words {
    let first = first_timer(reports.listed(|vitals| vitals.timers.first_waiting.as_deref()));
    (
        format!("Timers wait for room in a stream or in the state, or for a paused verb.{first}"),
        format!(
            "They run once you make room, or the pause ends. `smrcloud timers {name} --waiting` lists them."
        ),
    )
}

fn parked_timers(Blueprint { name, .. }: &Blueprint, reports: &VitalReports<'_>) -> Words {
    let first = reports.listed(|vitals| vitals.timers.first_parked.as_deref());
    if first.is_some_and(|words| words.ends_with(HELD_REASON)) {
        let cause = "The timers of a restored service wait, so that they repeat no effect of the original.";
        return (cause.to_owned(), format!("`smrcloud resume {name}` starts them."));
    }
    (
        format!("Timers are parked, and do not run.{}", first_timer(first)),
        format!(
            "`smrcloud timers {name} --parked` lists them. Fix the cause, then type \
             `smrcloud timers {name} retry --parked --verb VERB`, or `cancel` in place of `retry`."
        ),
    )
}

fn first_timer(words: Option<&str>) -> String {
    words.map(|words| format!(" The first is {}.", one_line(words).trim_end_matches('.'))).unwrap_or_default()
}

#[cfg(test)]
pub(crate) mod tests;
