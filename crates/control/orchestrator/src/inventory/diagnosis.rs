//! How well a service serves, and which problems it has. This follows purely from the record and the facts
//! about the replicas. `status` shows it, and `up` and the supervisor act on the problems.

use std::collections::BTreeSet;

use serde::Serialize;
use smr_crypto::PublicKey;
use smr_crypto::threshold::ServiceKey;
use smr_machines::back_off::is_cured_by_restart;
use smr_node::{NodeStatus, ProgramFaultKind};
use smr_plan::{Blueprint, FaultModel, Hazard, ServiceName};
use smr_records::blueprint::{can_revive, counts_on_cores, is_away, is_on_disk, needed};
use smr_records::record::Record;
use smr_records::refusal::{PartialRestart, Refusal};
use smr_records::revision::Behind;
use smr_replica::vitals::{PausedVerb, RiskKind, TimerCounts};
use smr_text::words::counted;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use crate::inventory::links::{BrokenLinks, Link};
use crate::inventory::memory;
use crate::inventory::mistakes::Mistake;
use crate::inventory::outliers::{dissent, wrong_clocks};
use crate::inventory::problem::{NewIncarnation, Problem, Verdict, Watch};
use crate::inventory::replays::differing_replay;
use crate::inventory::replica_health::{Part, ReplicaHealth, ReplicaState, statuses};
use crate::inventory::reports::Reports;
use crate::inventory::risks::{DETERMINISM, Risk, VitalReports};
use crate::inventory::shares;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Diagnosis {
    pub name: ServiceName,
    pub n: usize,
    pub f: u16,
    pub protocol: String,
    /// Replicas that answer and vote, or will vote once they have caught up.
    pub up: usize,
    /// Replicas that the service needs to continue (n-f).
    pub needed: usize,
    /// Replicas that may fail before the service stops.
    #[serde(rename = "tolerates")]
    pub spare: usize,
    /// Links that are down between members that answer.
    pub broken_links: BTreeSet<Link>,
    /// Replicas that answer, but have no links to a quorum. They do not count as `up`.
    pub cut_off: BTreeSet<ReplicaId>,
    /// Replicas that stay behind the others, though they report that they are ready.
    pub lagging: BTreeSet<ReplicaId>,
    pub verdict: Verdict,
    /// The verdict without the risks that affect only the work of the application, such as its timers.
    /// Maintenance and releases go by this one.
    #[serde(skip)]
    pub replication: Verdict,
    pub risks: Vec<Risk>,
    /// `None` if too few replicas answer.
    pub timers: Option<TimerCounts>,
    /// The state in a sentence.
    pub summary: String,
    /// Advice in whole sentences.
    pub advice: Vec<String>,
    pub service_key: Option<ServiceKey>,
    /// The last mistakes of the program, each of which cost a command its reply.
    pub program_faults: Vec<Mistake>,
    /// By the administrator, or by a quarantine.
    pub paused: Vec<PausedVerb>,
    #[serde(rename = "supervised")]
    pub watch: Watch,
    /// Replicas on which the service cannot rely now: down, late, without links, or with another history.
    #[serde(skip)]
    pub(crate) absent: BTreeSet<ReplicaId>,
    /// Whether another machine has a later record.
    #[serde(skip)]
    pub is_behind: bool,
    #[serde(skip)]
    pub problems: Vec<Problem>,
    #[serde(skip)]
    pub replicas: Vec<ReplicaHealth>,
}

/// A state that was wrong this often is no coincidence.
const HEALS_OFTEN: u64 = 3;

/// A replica has no service key until it has restored its state, and run the new migrations.
fn are_all_loading(replicas: &[ReplicaHealth]) -> bool {
    replicas.iter().any(|health| health.part() == Part::Late)
        && statuses(replicas).all(|status| status.epoch.0 == 0)
}

impl Diagnosis {
    /// `replicas` may contain some that are about to join, or have left. They do not count.
    pub fn of(record: &Record, watch: Watch, replicas: Vec<ReplicaHealth>) -> Diagnosis {
        Diagnosis::with_lag(record, watch, replicas, &BTreeSet::new())
    }

    /// As [`Diagnosis::of`], with the replicas that earlier looks show to be `lagging`.
    pub(super) fn with_lag(
        record: &Record,
        watch: Watch,
        mut replicas: Vec<ReplicaHealth>,
        lagging: &BTreeSet<ReplicaId>,
    ) -> Diagnosis {
        let blueprint = &record.blueprint;
        replicas.truncate(blueprint.replicas.into());
        let (n, needed) = (usize::from(blueprint.replicas), needed(blueprint));
        // A returning replica reads the key from its disk or fetches it from the others. That is no key
        // generation.
        let is_forming = record.descriptor.is_none()
            && statuses(&replicas).any(|status| status.votes && status.epoch.0 == 0);
        let links = BrokenLinks::among(answering_members(record, &replicas));
        let cut_off = if is_forming { BTreeSet::new() } else { links.cut_off(blueprint.faults) };
        let (broken_links, lagging) = (links.all(), lagging - &cut_off);
        let clocks = wrong_clocks(&replicas, blueprint.application.skew_max_ms());
        let part = |health: &ReplicaHealth| match health.replica {
            replica if cut_off.contains(&replica) || clocks.iter().any(|(wrong, _)| *wrong == replica) => {
                Part::None
            }
            replica if lagging.contains(&replica) => Part::Late,
            _ => health.part(),
        };
        let take = |wanted| replicas.iter().filter(|health| part(health) == wanted).count();
        let (full, late) = (take(Part::Full), take(Part::Late));
        let up = full + late;
        let working = answering_members(record, &replicas).filter(|health| part(health) == Part::Full);
        let mut absent = BrokenLinks::among(working).left_out();
        let linked = full - absent.len();
        let dissent = dissent(blueprint, &replicas);
        let is_full = |replica: &ReplicaId| replicas.get(replica.index()).map(part) == Some(Part::Full);
        absent.extend((0..blueprint.replicas).map(ReplicaId).filter(|replica| !is_full(replica)));
        if let Some(Problem::Dissent { replicas, .. }) = &dissent {
            absent.extend(replicas);
        }
        let mut risks = Risk::all(blueprint, &replicas);
        let hangs = risks.iter().any(|risk| risk.kind == RiskKind::ExecutionStalled);
        risks.retain(|risk| (up >= needed && !hangs) || !risk.follows_from_stop());
        let stalled_logs = replicas.iter().filter(|health| health.vitals.is_log_stalled()).count();
        let replication = match up {
            _ if matches!(dissent, Some(Problem::Dissent { is_survived: false, .. })) => Verdict::Split,
            up if up < needed && up + replicas.iter().filter(is_unseen).count() >= needed => Verdict::Unknown,
            up if up < needed && up + stalled_logs >= needed => Verdict::Stalled,
            up if up < needed => Verdict::Stopped,
            _ if is_forming => Verdict::Forming,
            _ if hangs || are_all_loading(&replicas) => Verdict::Stalled,
            _ if linked < n || dissent.is_some() => Verdict::Degraded,
            _ if risks.iter().any(Risk::affects_replication) => Verdict::Degraded,
            _ => Verdict::Healthy,
        };
        let verdict = if replication == Verdict::Healthy && !risks.is_empty() {
            Verdict::Degraded
        } else {
            replication
        };
        let mut problems = problems(record, watch, verdict, &replicas, &clocks);
        problems.splice(..0, dissent);
        problems.extend(link_problems(&broken_links, &cut_off));
        problems.extend((!lagging.is_empty()).then(|| Problem::Lagging(lagging.iter().copied().collect())));
        let mut diagnosis = Diagnosis {
            name: blueprint.name.clone(),
            n,
            f: blueprint.faults,
            protocol: blueprint.protocol.clone(),
            up,
            needed,
            spare: linked.saturating_sub(needed),
            broken_links,
            cut_off,
            lagging,
            verdict,
            replication,
            risks,
            timers: VitalReports::of(&replicas, blueprint.faults).timers(),
            summary: String::new(),
            advice: Vec::new(),
            service_key: record.descriptor.as_ref().map(|descriptor| descriptor.service_key),
            program_faults: VitalReports::of(&replicas, blueprint.faults).mistakes(),
            paused: VitalReports::of(&replicas, blueprint.faults).paused(),
            watch,
            absent,
            is_behind: false,
            problems,
            replicas,
        };
        diagnosis.summary = diagnosis.summary(blueprint, late);
        diagnosis.advised(blueprint)
    }

    /// Writes the advice, and adds the first risk and a full state to the summary.
    fn advised(mut self, blueprint: &Blueprint) -> Diagnosis {
        let advice = |problem: &Problem| problem.advice(blueprint, self.watch, self.verdict);
        self.advice = self.problems.iter().filter_map(advice).collect();
        let differed = self.program_faults.iter().any(|it| it.fault.kind != ProgramFaultKind::Endless);
        // The cure of different states has this advice already.
        let lacks_advice = differed && !self.do_states_differ();
        self.advice.extend(lacks_advice.then(|| DETERMINISM.to_owned()));
        self.advice.extend(self.risks.iter().map(Risk::advice));
        self.summary.extend(self.risks.first().map(|risk| format!("; {}", risk.headline())));
        let is_full = |problem: &Problem| matches!(problem, Problem::Memory(memory::Shortage::StateFull));
        self.summary.extend(self.problems.iter().any(is_full).then_some("; the state is full"));
        self
    }

    /// Whether no checkpoint can form. A change of members needs one, so it would stop the service.
    pub(crate) fn do_states_differ(&self) -> bool {
        self.risks.iter().any(|risk| risk.kind == RiskKind::StatesDiffer)
    }

    /// A record that is `behind` says nothing about the health of its service.
    pub(crate) fn unless(self, behind: Option<&Behind>) -> Diagnosis {
        let Some(behind) = behind else { return self };
        Diagnosis {
            verdict: Verdict::Unknown,
            replication: Verdict::Unknown,
            risks: Vec::new(),
            summary: "unknown, because the record here is behind".to_owned(),
            advice: vec![behind.to_string().replacen("the", "The", 1) + "."],
            is_behind: true,
            problems: Vec::new(),
            replicas: Vec::new(),
            ..self
        }
    }

    fn summary(&self, blueprint: &Blueprint, late: usize) -> String {
        let &Diagnosis { n, up, needed, spare, .. } = self;
        let mut head = vec![format!("{up} of {n} up")];
        head.extend((late > 0).then(|| format!("{late} still catching up")));
        head.extend(match (self.cut_off.len(), self.broken_links.len()) {
            (0, 0) => None,
            (0, links) => Some(counted(links, "broken link")),
            (cut_off, _) => Some(format!("{cut_off} cut off")),
        });
        let head = head.join(", ");
        let kind = match blueprint.against {
            FaultModel::Crash => "crashed",
            FaultModel::Hybrid | FaultModel::Byzantine => "lying or crashed",
        };
        let state_lost = self.problems.iter().find_map(|problem| match problem {
            Problem::StateLost { others, .. } if others.is_empty() => Some("its state is lost"),
            Problem::StateLost { .. } => Some("too few replicas have its state"),
            _ => None,
        });
        let differs = |problem: &Problem| {
            matches!(problem, Problem::ReplayDiffers(_) | Problem::Refused(Refusal::Replay(_)))
        };
        match (self.verdict, state_lost) {
            (Verdict::Split, _) => format!("{head}, and they do not agree on what happened"),
            (Verdict::Stalled, _) if are_all_loading(&self.replicas) => {
                format!("{up} of {n} up: not serving yet; they load or migrate their state")
            }
            (Verdict::Stalled, _) => format!("{head}: stalled"),
            (Verdict::Forming, _) => format!("{head}, making the service's key"),
            (Verdict::Unknown, _)
                if self.replicas.iter().any(|health| is_away(blueprint, health.replica)) =>
            {
                format!("{head}; too many others are out of reach from here")
            }
            (Verdict::Unknown, _) => "its replicas run, but out of reach from here".to_owned(),
            (Verdict::Stopped, Some(state)) => format!("{head}: stopped for good; {state}"),
            (Verdict::Stopped, _) if self.problems.iter().any(differs) => {
                format!("{head}: stopped; a replay differs from what was answered")
            }
            (Verdict::Stopped, _)
                if is_on_disk(blueprint) && self.replicas.iter().all(ReplicaHealth::has_ended) =>
            {
                let is_refused = self.problems.iter().any(|problem| matches!(problem, Problem::Refused(_)));
                let state = if is_refused { "it lacks disks that it needs" } else { "its state is on disk" };
                format!("{head}: stopped; {state}")
            }
            (Verdict::Stopped, _) if needed == 1 => format!("{head}: stopped"),
            (Verdict::Stopped, _) => {
                format!("{head}: stopped; needs {} to continue", counted(needed - up, "more replica"))
            }
            _ if blueprint.faults == 0 => format!("{head}; made to survive no failure"),
            _ if spare == 0 => format!("{head}: serving, but tolerates no further failure"),
            _ => format!("{head}, tolerates {}", counted(spare, &format!("more {kind} replica"))),
        }
    }

    pub(crate) fn reports(&self) -> Reports<'_> {
        Reports::of(&self.replicas, self.f)
    }

    /// Whether no replica can be asked from here, so that the fault may lie with this machine.
    pub(crate) fn is_blind(&self) -> bool {
        self.verdict == Verdict::Unknown && statuses(&self.replicas).next().is_none()
    }

    /// Whether the service would continue after `hazard`, with the replicas on which it can rely now.
    pub fn survives(&self, blueprint: &Blueprint, hazard: Hazard) -> bool {
        blueprint.survives(hazard, &self.absent.iter().map(|replica| replica.index()).collect())
    }

    pub(crate) fn decided(&self) -> Option<Slot> {
        self.reports().reached(|status| status.decided)
    }

    /// Whether commands wait though enough replicas vote. More than f replicas must report this, since a
    /// correct replica shows a waiting command to all others.
    pub(crate) fn waits(&self) -> bool {
        matches!(self.verdict, Verdict::Healthy | Verdict::Degraded)
            && self.reports().confirm(|status| status.waiting > 0)
    }

    /// The same diagnosis, after no command was decided for too long.
    pub(super) fn stalled(mut self, blueprint: &Blueprint) -> Diagnosis {
        (self.verdict, self.replication) = (Verdict::Stalled, Verdict::Stalled);
        self.summary = format!("{} of {} up: stalled; commands wait, and none is decided", self.up, self.n);
        self.risks.retain(|risk| risk.can_stall() || !risk.follows_from_stop());
        if !self.risks.iter().any(Risk::can_stall) {
            if self.reports().confirm(|status| status.executed < status.decided) {
                self.risks.insert(0, Risk::of_execution(blueprint));
            } else {
                self.problems.push(Problem::Stalled);
            }
        }
        self.advised(blueprint)
    }
}

/// Leaves out a new replica whose number still belongs to the member that it replaces: it has no links yet.
fn answering_members<'a>(
    record: &'a Record,
    replicas: &'a [ReplicaHealth],
) -> impl Iterator<Item = &'a ReplicaHealth> {
    let reports = Reports::of(replicas, record.blueprint.faults);
    replicas.iter().filter(move |health| {
        let is_other = |key: &PublicKey| Some(*key) != record.identity(health.replica);
        health.status().is_some()
            && !reports.confirm(|status| status.members.get(health.replica.index()).is_some_and(is_other))
    })
}

/// The replicas that are cut off, and the broken links between the others.
fn link_problems(broken: &BTreeSet<Link>, cut_off: &BTreeSet<ReplicaId>) -> impl Iterator<Item = Problem> {
    let others = broken.iter().filter(|link| !cut_off.iter().any(|replica| link.ends_at(*replica)));
    let others: Vec<Link> = others.copied().collect();
    let cut_off = (!cut_off.is_empty()).then(|| Problem::CutOff(cut_off.iter().copied().collect()));
    cut_off.into_iter().chain((!others.is_empty()).then_some(Problem::LinksBroken(others)))
}

fn is_unseen(of: &&ReplicaHealth) -> bool {
    matches!(of.state, ReplicaState::Down { is_away: true, .. })
}

/// The highest configuration that f+1 replicas have reached.
fn newest(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> Option<ConfigurationNumber> {
    Reports::of(replicas, blueprint.faults).reached(|status| status.configuration)
}

/// Whether fewer than n-f replicas vote in this configuration or a later one.
fn lacks_voters(
    blueprint: &Blueprint,
    replicas: &[ReplicaHealth],
    since: Option<ConfigurationNumber>,
) -> bool {
    let voters = statuses(replicas).filter(|status| status.votes && Some(status.configuration) >= since);
    voters.count() < needed(blueprint)
}

/// Whether n-f replicas vote, whichever configuration a single one claims.
pub(crate) fn has_voters(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> bool {
    !lacks_voters(blueprint, replicas, newest(blueprint, replicas))
}

fn problems(
    record: &Record,
    watch: Watch,
    verdict: Verdict,
    replicas: &[ReplicaHealth],
    clocks: &[(ReplicaId, i64)],
) -> Vec<Problem> {
    let blueprint = &record.blueprint;
    let those = |which: &dyn Fn(&ReplicaHealth) -> bool| -> Vec<ReplicaId> {
        replicas.iter().filter(|health| which(health)).map(|health| health.replica).collect()
    };
    let some = |problem: fn(Vec<ReplicaId>) -> Problem, which: &dyn Fn(&ReplicaHealth) -> bool| {
        Some(those(which)).filter(|replicas| !replicas.is_empty()).map(problem)
    };
    // A new replica does not answer until it has the order that names it.
    let joins = |health: &ReplicaHealth| {
        let (key, reports) = (record.identity(health.replica), Reports::of(replicas, blueprint.faults));
        record.change.is_some()
            && key.is_none_or(|key| reports.confirm(|status| !status.members.contains(&key)))
    };
    let mut problems = Vec::new();
    let lost = those(&ReplicaHealth::lost_memory);
    let is_lost = lost.len() > usize::from(blueprint.faults) && !is_on_disk(blueprint);
    let refusal = refusal(record, verdict, replicas);
    if is_lost && record.is_dumped {
        problems.push(Problem::Dumped);
    } else if is_lost {
        let all_ended = replicas.iter().filter(|health| health.lost_memory()).all(ReplicaHealth::has_ended);
        let others = those(&|health| health.status().is_some() && !health.lost_memory());
        problems.push(Problem::StateLost { lost, all_ended, others });
    } else if refusal.is_none() || !replicas.iter().all(ReplicaHealth::has_ended) {
        // If all replicas have ended and `up` refuses to continue, starting them would not help.
        problems.extend(ended(blueprint, watch, replicas));
    }
    problems.extend(refusal.map(Problem::Refused));
    problems.extend(differing_replay(replicas).map(Problem::ReplayDiffers));
    let newest = newest(blueprint, replicas);
    let may_revive = can_revive(blueprint) && statuses(replicas).count() >= needed(blueprint);
    let lacks_cores = may_revive && lacks_voters(blueprint, replicas, newest);
    // A restart certificate may have reached a single replica. A false claim leads to no further one, because
    // that needs equal reports of all replicas.
    let claimed = statuses(replicas).map(|status| status.configuration).max();
    problems.extend((may_revive && lacks_voters(blueprint, replicas, claimed)).then_some(Problem::CoresLost));
    for status in statuses(replicas) {
        let replica = status.replica;
        problems.extend(status.halted.clone().map(|why| Problem::Halted { replica, why }));
        problems.extend((status.heals >= HEALS_OFTEN).then_some(Problem::StateOftenWrong { replica }));
        // An earlier configuration accepts no readmission certificates. A replica in it first follows the
        // others.
        // The supervisor of a zone sees too few replicas to confirm the configuration.
        let is_newest = newest.is_none_or(|newest| status.configuration == newest);
        if !status.votes && is_newest && !lacks_cores {
            let (configuration, incarnation) = (status.configuration, status.incarnation);
            problems.push(Problem::Unadmitted(NewIncarnation { replica, configuration, incarnation }));
        }
    }
    problems.extend(some(Problem::OutOfReach, &|health| is_unseen(&health)));
    // If the state is lost, waking these replicas would not help.
    if !is_lost {
        problems.extend(some(Problem::Silent, &|health| {
            matches!(health.state, ReplicaState::Down { is_away: false, .. })
                && !joins(health)
                && !health.vitals.is_log_stalled()
        }));
        problems.extend(statuses(replicas).filter_map(|status| {
            let pid = status.core.as_ref().and_then(|core| core.pid);
            Some(Problem::CoreStalled { replica: status.replica, pid, stall: status.core_stall? })
        }));
    }
    problems.extend(shares::problems(record, replicas));
    problems.extend(memory::shortages(blueprint, replicas).map(Problem::Memory));
    let faults = VitalReports::of(replicas, blueprint.faults).current_mistakes();
    problems.extend((!faults.is_empty()).then_some(Problem::ProgramFaults(faults)));
    let endless = statuses(replicas).filter(|status| status.endless > 0);
    problems.extend(endless.map(|status| Problem::Endless { replica: status.replica }));
    problems.extend(some(Problem::DiskDamaged, &|health| health.damages.is_some()));
    problems.extend(some(Problem::Unconfigured, &|health| {
        record.unconfigured.contains(&health.replica) && !health.has_ended()
    }));
    problems.extend(some(Problem::LacksAddresses, &|health| {
        record.lacks_addresses.contains(&health.replica) && !health.has_ended()
    }));
    problems.extend(record.change.as_ref().map(|change| {
        if change.only_refreshes(blueprint) {
            return Problem::Refreshing;
        }
        let replaced = those(&|health| {
            change.replaced.contains(&health.replica)
                || record.handover.as_ref().is_some_and(|handover| handover.replica == health.replica)
                || joins(health) && health.replica.0 < blueprint.replicas
        });
        Problem::Changing { replicas: change.blueprint.replicas, replaced }
    }));
    problems.extend(record.abandoned.iter().map(|away| {
        let (replica, place) = (away.replica, away.place.name.clone());
        if away.is_inherited() {
            Problem::Inherited { replica, place }
        } else {
            Problem::Abandoned { replica, place }
        }
    }));
    problems.extend(clocks.iter().map(|&(replica, ahead_ms)| Problem::WrongClock { replica, ahead_ms }));
    problems.extend(some(Problem::LeftOut, &|health| {
        record.left_out.contains(&health.replica) && health.status().is_none_or(|status| !status.votes)
    }));
    problems
}

/// Replicas that ended. Those that a restart does not help come first.
fn ended(blueprint: &Blueprint, watch: Watch, replicas: &[ReplicaHealth]) -> Vec<Problem> {
    let (mut problems, mut curable, mut unattended) = (Vec::new(), Vec::new(), Vec::new());
    for of in replicas {
        let (replica, ReplicaState::Ended { last }) = (of.replica, &of.state) else { continue };
        match last.clone() {
            Some(last) if !is_cured_by_restart(last.cause, blueprint.faults) => {
                problems.push(Problem::Broken { replica, last });
            }
            last => {
                curable.push(Problem::Ended { replica, last });
                unattended.push(replica);
            }
        }
    }
    problems.append(&mut curable);
    if watch == Watch::Left && !unattended.is_empty() {
        problems.push(Problem::Unattended(unattended));
    }
    problems
}

/// Why the service cannot continue after losses. If no replica runs, this is the refusal of the last `up`.
fn refusal(record: &Record, verdict: Verdict, replicas: &[ReplicaHealth]) -> Option<Refusal> {
    if replicas.iter().all(ReplicaHealth::has_ended) {
        return record.refused.clone();
    }
    // A replica that does not answer may still have its trusted core.
    let sleeps = replicas.iter().any(|replica| matches!(replica.state, ReplicaState::Down { .. }));
    let lacks_cores = can_revive(&record.blueprint) && verdict == Verdict::Stopped && !sleeps;
    let unheard = lacks_cores.then(|| lost_disks(replicas)).filter(|replicas| !replicas.is_empty());
    forgotten(&record.blueprint, replicas).or_else(|| Some(self::unheard(&record.blueprint, unheard?)))
}

/// Replicas that cannot report the last slot of the service.
pub(crate) fn lost_disks(replicas: &[ReplicaHealth]) -> BTreeSet<ReplicaId> {
    replicas.iter().filter(|health| health.lost_disk()).map(|health| health.replica).collect()
}

pub(crate) fn unheard(blueprint: &Blueprint, replicas: BTreeSet<ReplicaId>) -> Refusal {
    let is_rescuable = replicas.len() <= usize::from(blueprint.faults);
    Refusal::Unheard {
        rescue: if is_rescuable { PartialRestart::Possible } else { PartialRestart::Impossible },
        replicas,
    }
}

/// A refusal if more than f replicas lost their votes. Votes that were in trusted cores do not count, because
/// the disks may contain enough to continue with new ones.
pub(crate) fn forgotten(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> Option<Refusal> {
    let is_newest = |status: &NodeStatus| Some(status.configuration) >= newest(blueprint, replicas);
    let lost_votes = |health: &&ReplicaHealth| {
        let waits = health.waits() && health.status().is_some_and(is_newest);
        health.lost_store() || health.lost_directory() || waits && !counts_on_cores(blueprint)
    };
    let replicas: BTreeSet<ReplicaId> =
        replicas.iter().filter(lost_votes).map(|health| health.replica).collect();
    let are_too_many = replicas.len() > usize::from(blueprint.faults) && is_on_disk(blueprint);
    are_too_many.then_some(Refusal::Forgotten { replicas })
}

#[cfg(test)]
pub(crate) mod tests;
