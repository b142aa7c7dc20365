//! The problems that a service can have, and the advice for each.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use smr_crypto::PublicKey;
use smr_node::{Cause, ExitReport, Stall};
use smr_plan::{Blueprint, PlaceName};
use smr_records::blueprint::{is_away, is_on_disk, is_pod};
use smr_records::builds::suspects;
use smr_records::refusal::{DifferingReplay, Refusal, replay_help};
use smr_text::replicas::names;
use smr_text::time::span;
use smr_text::words::counted;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use crate::inventory::links::Link;
use crate::inventory::memory::Shortage;
use crate::inventory::mistakes::Mistake;
use crate::inventory::stalls::last_resort;

/// A replica that has lost its directory, and so its keys, is replaced after this time. Until then, an
/// operator may put the directory back. A claim or a node of a cluster is deleted on purpose.
pub(crate) fn replace_after(blueprint: &Blueprint, replica: ReplicaId) -> Duration {
    Duration::from_mins(if is_pod(blueprint, replica) { 1 } else { 10 })
}

/// What helps if links between replicas are down.
const CHECK_NETWORK: &str =
    "Check the network and the firewalls between the replicas. They reconnect by themselves.";

/// The lists of replicas are never empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Problem {
    /// These replicas report another history than the others. The service survives that if they are few.
    Dissent { slot: Slot, replicas: Vec<ReplicaId>, is_survived: bool },
    /// More replicas `lost` their state in memory than the service survives.
    StateLost { lost: Vec<ReplicaId>, all_ended: bool, others: Vec<ReplicaId> },
    /// A rescue has stopped a service in memory, and has not finished.
    Dumped,
    /// The replica would end again after a restart, so an operator has to act first.
    Broken { replica: ReplicaId, last: ExitReport },
    /// The replica ended, and can continue after a restart.
    Ended { replica: ReplicaId, last: Option<ExitReport> },
    /// These replicas ended, and no supervisor restarts them.
    Unattended(Vec<ReplicaId>),
    /// Too few trusted cores are left to order a readmission, so they have to be replaced together.
    CoresLost,
    /// The service cannot continue after a loss of disks, or with its replay.
    Refused(Refusal),
    /// These replicas are silent until they have a state of the history that they witnessed.
    ReplayDiffers(DifferingReplay),
    /// The replica runs, but will do nothing more.
    Halted { replica: ReplicaId, why: String },
    /// The replica replaced its own state several times.
    StateOftenWrong { replica: ReplicaId },
    /// f+1 replicas report a bad signature share or dealing of this replica.
    Accused { replica: ReplicaId },
    /// These members have no share of the service key.
    NoShare(Vec<ReplicaId>),
    /// The keys of these members also decrypt earlier shares of the service key.
    OldShares(Vec<ReplicaId>),
    /// The replica lost its votes, and has to be readmitted.
    Unadmitted(NewIncarnation),
    /// These replicas run in another container or on another machine.
    OutOfReach(Vec<ReplicaId>),
    /// These replicas run, but do not answer.
    Silent(Vec<ReplicaId>),
    /// These replicas answer, but have no links to a quorum.
    CutOff(Vec<ReplicaId>),
    /// These links are down, but the replicas at their ends have links to a quorum.
    LinksBroken(Vec<Link>),
    /// These replicas stay behind the view, the slot or the release of the others.
    Lagging(Vec<ReplicaId>),
    /// The trusted core does not answer, so the replica does not vote.
    CoreStalled { replica: ReplicaId, pid: Option<u32>, stall: Stall },
    /// These replicas found damage on their disks.
    DiskDamaged(Vec<ReplicaId>),
    /// These replicas may still follow earlier clients and settings.
    Unconfigured(Vec<ReplicaId>),
    /// These replicas may know earlier addresses of the others only.
    LacksAddresses(Vec<ReplicaId>),
    /// The service does not have its wanted members yet. New ones take the places of those in `replaced`.
    Changing { replicas: u16, replaced: Vec<ReplicaId> },
    /// A former replica stays on a machine that was out of reach when it left the service.
    Abandoned { replica: ReplicaId, place: PlaceName },
    /// A replica of the service before a restore or a rescue is not known to be stopped.
    Inherited { replica: ReplicaId, place: PlaceName },
    /// The members deal new shares of the service key.
    Refreshing,
    /// The clock of the replica differs too much from the others, so it never votes.
    WrongClock { replica: ReplicaId, ahead_ms: i64 },
    /// A partial restart left out these replicas, and they do not vote again yet.
    LeftOut(Vec<ReplicaId>),
    /// Mistakes of the program, each of which cost a command its reply.
    ProgramFaults(Vec<Mistake>),
    /// A thread of the replica still computes for a command that the service has ended.
    Endless { replica: ReplicaId },
    /// The state or the memory of replicas is near its limit, or beyond it.
    Memory(Shortage),
    /// Enough replicas vote, but commands wait and none is decided.
    Stalled,
}

/// A replica that lost its votes, as it describes itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct NewIncarnation {
    pub replica: ReplicaId,
    #[serde(rename = "generation")]
    pub configuration: ConfigurationNumber,
    #[serde(rename = "life")]
    pub incarnation: PublicKey,
}

/// Whether a supervisor runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(into = "bool")]
pub enum Watch {
    /// A supervisor restarts ended replicas if that helps.
    Kept,
    #[default]
    Left,
}

impl From<Watch> for bool {
    fn from(watch: Watch) -> bool {
        watch == Watch::Kept
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Key generation is still running.
    Forming,
    Healthy,
    /// The service answers, but with fewer replicas than planned, or with a risk.
    Degraded,
    /// Enough replicas run, but commands wait and none is decided.
    Stalled,
    /// Too few replicas run.
    Stopped,
    /// Replicas report different histories. The faults that the service survives cannot cause this.
    Split,
    /// Enough replicas run, but in another container or on another machine, so this command cannot ask them.
    Unknown,
}

impl fmt::Display for Verdict {
    /// The same word as in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Forming => "forming",
            Verdict::Healthy => "healthy",
            Verdict::Degraded => "degraded",
            Verdict::Stalled => "stalled",
            Verdict::Stopped => "stopped",
            Verdict::Split => "split",
            Verdict::Unknown => "unknown",
        })
    }
}

impl Problem {
    /// Advice in complete sentences. `None` if the supervisor solves the problem.
    pub(crate) fn advice(&self, blueprint: &Blueprint, watch: Watch, verdict: Verdict) -> Option<String> {
        let (name, is_stopped) = (&blueprint.name, verdict == Verdict::Stopped);
        let continues = if is_stopped { "" } else { "; the service continues without" };
        Some(match self {
            Problem::Dissent { slot, replicas, is_survived } => {
                let names = names(replicas)?;
                let reports = if replicas.len() == 1 { "reports" } else { "report" };
                let then = if *is_survived {
                    let look = suspects(blueprint, replicas, "that machine looked at");
                    &format!("which is a lie or a corrupted state, and no client believes it. {look}.")
                } else {
                    "and clients may get either answer. Disks or memory have failed beyond what the service was made to survive, or old copies \
                     of stores were put back. Stop it with `smrcloud down` before it acknowledges more, keep all directories, and find out \
                     which history is the right one."
                };
                format!("{names} {reports} another history up to slot {slot} than the others, {then}")
            }
            Problem::Dumped => format!(
                "A rescue has begun to write its state to disk, and has not finished. `smrcloud rescue {name} --stalled` \
                 continues that."
            ),
            Problem::StateLost { lost, all_ended, others } => {
                let how = if *all_ended { "ended" } else { "ended, halted or lost their memory" };
                let state = match names(others) {
                    None => "and its state is lost".to_owned(),
                    Some(others) => format!(
                        "although {} still have a state in memory: too few replicas know whether it is complete. \
                         `smrcloud rescue {name} --stalled` begins a new service with that state",
                        others.to_lowercase()
                    ),
                };
                format!(
                    "{} {how}, and the service survives the loss of {}. It cannot continue, {state}. `smrcloud down \
                     {name}` removes what is left. `smrcloud up` with the description then begins a new service with a \
                     new key. A service with durability = \"disk\" survives such a loss.",
                    names(lost)?,
                    blueprint.faults
                )
            }
            Problem::Broken { replica, last } => {
                // The supervisor notices a restored directory by itself. No operator can repair a log.
                let then = match last.cause {
                    Cause::Unfit => {
                        " Once that is fixed, `smrcloud up` with its description starts it.".to_owned()
                    }
                    Cause::DirectoryLost if blueprint.faults > 0 && !is_stopped => {
                        let minutes =
                            usize::try_from(replace_after(blueprint, *replica).as_secs() / 60).ok()?;
                        let by_itself =
                            format!(", which the supervisor does after {}", counted(minutes, "minute"));
                        let by_itself = if watch == Watch::Kept { by_itself } else { String::new() };
                        format!(
                            " Or `smrcloud replace {name} {replica}` replaces it with a new replica{by_itself}."
                        )
                    }
                    _ => String::new(),
                };
                let words = last.words.trim_end_matches('.');
                format!("Replica {replica} is not started again: {}. {words}.{then}", last.cause)
            }
            Problem::Ended { last: Some(last), .. } if last.is_out_of_memory() => return None,
            Problem::Ended { replica, last } => match last.as_ref()?.cause {
                Cause::DiskFull => {
                    format!("The disk of replica {replica} is full. Make room, and it continues.")
                }
                Cause::NoApplication => format!(
                    "The application of replica {replica} does not start. `smrcloud logs {name} {replica}` \
                     shows its output."
                ),
                Cause::DiskFailed
                | Cause::StateFlawed
                | Cause::System
                | Cause::OtherProgram { .. }
                | Cause::Panicked => {
                    format!("Replica {replica} exited with: {}.", last.as_ref()?.words.trim_end_matches('.'))
                }
                _ => return None,
            },
            Problem::Unattended(replicas) if replicas.len() == usize::from(blueprint.replicas) => {
                "`smrcloud up` with the description starts it again with all acknowledged commands."
                    .to_owned()
            }
            Problem::Unattended(replicas) => {
                let (has, them) = if replicas.len() == 1 { ("has", "it") } else { ("have", "them") };
                let why = if is_on_disk(blueprint) {
                    format!("no supervisor runs: `smrcloud up` with the description starts {them} again")
                } else {
                    // Only the `up` that started a service in memory can restart its replicas.
                    format!(
                        "no supervisor can start {them} again: the `smrcloud up` that began the service has ended or was detached"
                    )
                };
                format!("{} {has} ended{continues}, and {why}.", names(replicas)?)
            }
            Problem::Memory(shortage) => shortage.advice(),
            Problem::Refused(refusal) => format!("{} {}", refusal.facts(blueprint), refusal.help(blueprint)),
            Problem::ReplayDiffers(differing) => {
                let fetches =
                    "A replica fetches the next checkpoint by itself if the others have kept its history. ";
                format!(
                    "{} {}If no checkpoint forms, and another replica still runs with the earlier results, `smrcloud \
                     rescue {name} --adopt REPLICA` gives its state to all. Otherwise: {}",
                    differing.facts(),
                    if is_stopped { "" } else { fetches },
                    replay_help(blueprint)
                )
            }
            Problem::Halted { replica, why } => format!("Replica {replica} has halted{continues}: {why}."),
            Problem::StateOftenWrong { replica } => format!(
                "Replica {replica} keeps finding its own state wrong, and fetches the right one. {}.",
                suspects(blueprint, &[*replica], "the memory of its machine tested")
            ),
            Problem::Accused { replica } => format!(
                "Replica {replica} has sent bad shares, so it or its trusted core is faulty. {}.",
                suspects(blueprint, &[*replica], "that machine looked at")
            ),
            Problem::NoShare(replicas) => format!(
                "{} cannot sign for the service without a share of its key. {}",
                names(replicas)?,
                deals_again(blueprint, watch)
            ),
            Problem::OldShares(replicas) => format!(
                "{} could not erase earlier shares of the service key. {}",
                names(replicas)?,
                deals_again(blueprint, watch)
            ),
            Problem::Unadmitted(NewIncarnation { replica, .. }) if watch == Watch::Left && !is_stopped => {
                format!(
                    "Replica {replica} lost its votes and must be readmitted: `smrcloud up` with the description does that."
                )
            }
            Problem::CoresLost | Problem::Unadmitted(_) => return None,
            Problem::OutOfReach(replicas) if replicas.iter().all(|replica| is_pod(blueprint, *replica)) => {
                format!(
                    "{} cannot be reached; `kubectl describe pod` shows more. No command is needed once the pod runs and its address leads to it.",
                    names(replicas)?
                )
            }
            Problem::OutOfReach(replicas) if replicas.iter().any(|replica| is_away(blueprint, *replica)) => {
                format!(
                    "{} cannot be reached, and neither can the machine there: it is down or cut off. Check that machine and the network. No command is needed once it is back.",
                    names(replicas)?
                )
            }
            Problem::OutOfReach(replicas) => format!(
                "{} can be asked only where `smrcloud up` was run: in another container, or on another machine that shares this \
                 directory. `smrcloud status {name}` shows more there.",
                names(replicas)?
            ),
            Problem::Silent(replicas) => {
                let (runs, is, it) = match replicas.len() {
                    1 => ("runs, but does not answer", "is it", "it answers"),
                    _ => ("run, but do not answer", "are they", "they answer"),
                };
                let then = match is_stopped {
                    true => format!("; the service continues once {it} again"),
                    false => continues.to_owned(),
                };
                format!(
                    "{} {runs}{then}: {is} paused, cut off, or very busy? `kill -CONT` wakes a paused process.",
                    names(replicas)?
                )
            }
            Problem::CutOff(replicas) => {
                let is = if replicas.len() == 1 { "is" } else { "are" };
                format!("{} {is} cut off from a quorum{continues}. {CHECK_NETWORK}", names(replicas)?)
            }
            Problem::LinksBroken(links) => {
                let links: Vec<String> =
                    links.iter().map(|Link(one, other)| format!("{one}-{other}")).collect();
                format!("These links between replicas are down: {}. {CHECK_NETWORK}", links.join(", "))
            }
            Problem::Lagging(replicas) => format!(
                "{} {} behind the view, the slot or the release of the others. Check for a slow disk, \
                 machine or network; `smrcloud logs {name}` has the details.",
                names(replicas)?,
                if replicas.len() == 1 { "lags" } else { "lag" }
            ),
            Problem::CoreStalled { replica, pid, stall } => {
                let pid = pid.map(|pid| pid.to_string()).unwrap_or_default();
                let (is, help) = match stall {
                    Stall::Stopped => {
                        ("is stopped", format!("`kill -CONT {pid}` resumes it, and the replica with it"))
                    }
                    Stall::Silent { .. } => (
                        "does not answer",
                        format!("is the machine very busy? `ps {pid}` shows what the process does"),
                    ),
                };
                format!(
                    "The trusted core of replica {replica} (process {pid}) {is}, so this replica does not vote{continues}: {help}."
                )
            }
            Problem::ProgramFaults(faults) => format!(
                "The program has mistakes, and each cost a command its reply: {}. All replicas must compute the same, and every \
                 command must end. Fix the program, and name the new one in the description.",
                faults.iter().map(Mistake::to_string).collect::<Vec<_>>().join("; ")
            ),
            Problem::Endless { replica } if watch == Watch::Left || blueprint.faults == 0 => format!(
                "Replica {replica} still computes for a command that the service has ended, at the lowest priority. `smrcloud \
                 down {name}` and `smrcloud up` end that."
            ),
            // The supervisor restarts one replica at a time.
            Problem::Endless { .. } => return None,
            Problem::DiskDamaged(replicas) => format!(
                "{} found damage on disk. Test that disk, or replace it before it fails. Then delete `disk-damages.json` in the \
                 directory of the replica.",
                names(replicas)?
            ),
            Problem::Unconfigured(replicas) => format!(
                "{} may still let in clients that are not listed any more, or use earlier settings. {}",
                names(replicas)?,
                sends_again(watch)
            ),
            Problem::LacksAddresses(replicas) => format!(
                "{} may not know the current addresses of the others. {}",
                names(replicas)?,
                sends_again(watch)
            ),
            Problem::WrongClock { replica, ahead_ms } => {
                let direction = if *ahead_ms > 0 { "ahead of" } else { "behind" };
                format!(
                    "The clock of replica {replica} is {} {direction} those of the others, so it votes for nothing. Set the clock of its \
                     machine; `timedatectl` shows whether it is synchronised.",
                    span(ahead_ms.unsigned_abs())
                )
            }
            Problem::Changing { replicas, replaced } => {
                let replaced =
                    names(replaced).map(|names| format!(", with new ones for {}", names.to_lowercase()));
                let (replaced, then) =
                    (replaced.unwrap_or_default(), continuation(blueprint, watch, verdict));
                format!("Its members are being changed: it is to have {replicas} replicas{replaced}. {then}")
            }
            Problem::Refreshing => format!(
                "Its replicas get new shares of the service key. {}",
                continuation(blueprint, watch, verdict)
            ),
            Problem::Abandoned { replica, place } => format!(
                "A former replica {replica} stays at {place}, which was out of reach, with its data and keys. {} \
                 stops and erases it once the machine is back. If that is lost for good: `smrcloud drain {name} \
                 {place} --abandon`.",
                if watch == Watch::Kept { "The supervisor" } else { "A supervisor" }
            ),
            Problem::Inherited { replica, place } => format!(
                "Replica {replica} of the old service starts by itself if {place} returns, and may answer \
                 clients. {} then stops it, and keeps its files. If that machine is wiped or lost for good: \
                 `smrcloud drain {name} {place} --abandon`.",
                if watch == Watch::Kept { "The supervisor" } else { "A supervisor" }
            ),
            Problem::LeftOut(replicas) => rescued_without(replicas)?,
            Problem::Stalled => format!(
                "Enough replicas run, but they do not agree on anything: are they cut off from each other, or very busy? If it \
                 lasts, `replica.log` in the directory of each replica has the details. If a mistake of the program is the \
                 cause: {}",
                last_resort(blueprint)
            ),
        })
    }
}

/// Explains what a partial restart without these replicas means; `None` if there are none.
pub fn rescued_without<'a>(replicas: impl IntoIterator<Item = &'a ReplicaId>) -> Option<String> {
    let names = names(replicas)?;
    Some(format!(
        "{names} took no part when `up --rescue` continued the service. Commands that no other replica knew are lost, even \
         acknowledged ones."
    ))
}

/// How a replica gets the clients, settings and addresses that it has missed.
fn sends_again(watch: Watch) -> &'static str {
    match watch {
        Watch::Kept => "The supervisor sends them again after the next answer.",
        Watch::Left => "`smrcloud up` with the service's description sends them again.",
    }
}

/// How an unfinished change continues.
fn continuation(blueprint: &Blueprint, watch: Watch, verdict: Verdict) -> String {
    match watch {
        _ if verdict == Verdict::Stopped => {
            "A supervisor continues the change once the service runs again.".to_owned()
        }
        Watch::Kept => "The supervisor continues the change.".to_owned(),
        Watch::Left => format!("`smrcloud apply {}` continues the change.", blueprint.name),
    }
}

/// How the members get new shares of the service key.
fn deals_again(blueprint: &Blueprint, watch: Watch) -> String {
    let by_itself = if watch == Watch::Kept { ", which the supervisor does by itself" } else { "" };
    format!("`smrcloud refresh {}` deals new shares{by_itself}.", blueprint.name)
}
