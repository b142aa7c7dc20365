//! The figures of a replica that show whether its service will keep running, and their limits. `status` and
//! the alerts both judge by [`Vitals::shows`].

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use smr_exec::host::timers::{HeldTimer, TimerSummary};
use smr_genesis::membership::pairing::{Inherited, Pairing};
use smr_genesis::parameters::config::ENDLESS_MS;
use smr_genesis::parameters::primary_choice::PrimaryMove;
use smr_wire::delivery::StreamStatus;
use smr_wire::{ClientId, Slot, Timestamp};

use crate::state::confirmation::{Confirmation, Mistake, Quarantines};
use crate::state::staging::Cancellation;
use crate::state::system::purging::Purges;
use crate::state::web::WebStatus;

/// A write to the log that takes this long has cost the replica its votes. It equals the time after which
/// `status` calls a service stalled, so the cause is known by then.
pub const LOG_STALLS_MS: u64 = 3_000;

/// One sync of a checkpoint may have to write a large file.
const CHECKPOINT_STALLS_MS: u64 = 60_000;

/// Votes also differ for a moment before the replicas adopt one state.
const DIFFERS_MS: u64 = 2_000;

/// Time for the other replicas to vote for a snapshot, apart from hashing it.
const LATE_MS: u64 = 30_000;

/// Hashing on a slow and busy machine.
pub(crate) const HASHED_BYTES_PER_MS: u64 = 10_000;

/// A single endless command is stopped well before this.
const EXECUTION_STALLS_MS: u64 = 3 * ENDLESS_MS;

const OVERDUE_MS: u64 = 30_000;

/// More aborts than it takes to put one verb into quarantine, and the time in which they count.
const FREQUENT_ABORTS: usize = 5;
const ABORT_COUNTS_MS: u64 = 60_000;

/// A field that a status lacks has its default, which shows no risk.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Vitals {
    /// For how long the replica has had a snapshot while no checkpoint became stable.
    pub checkpoint_wait_ms: u64,
    /// Whether the votes for such a snapshot differ so much that it can get no certificate.
    pub are_votes_split: bool,
    /// The number of the last [order to adopt a state](crate::Adopt), and the slot of the last adoption.
    pub adoption: (u32, smr_wire::Slot),
    pub state_bytes: u64,
    pub agreed_time: Timestamp,
    /// How far the agreed time is ahead of the replica's clock.
    pub time_ahead_ms: u64,
    pub skew_max_ms: u64,
    /// The number and the digest of the last [order for timers](crate::TimerOrder), a verb or the time.
    pub timer_order: (u32, smr_crypto::Digest),
    /// Whether such an order has yet to reach the timers.
    pub is_changing_timers: bool,
    pub is_log_full: bool,
    pub mistakes: MistakeVitals,
    /// Whether this process has admitted a [reversal](crate::Reversal), and no command or release since.
    pub is_reversed: Option<bool>,
    /// For how long the current write to the log has lasted.
    pub log_write_ms: u64,
    /// The same for the files of checkpoints.
    pub checkpoint_write_ms: u64,
    /// For how long the first timer has been due while this process ran.
    pub timer_delay_ms: u64,
    /// For how long commands have computed without finishing a new slot.
    pub execution_wait_ms: u64,
    pub timers: TimerVitals,
    pub streams: Vec<StreamStatus>,
    pub web: WebStatus,
    /// Why the last attempt to fetch the keys of a provider has failed, by issuer.
    pub fetch_failures: BTreeMap<String, String>,
    /// The planned replacement in which the replica takes part.
    pub pairing: Option<Pairing>,
    pub inherited: Inherited,
    /// The last ones of this process, the oldest first.
    pub stalls: Vec<Stall>,
    /// `None` if the status lacks it.
    pub staging: Option<StagingVitals>,
    pub purges: Purges,
    /// The move that made the current primary, if the replica consented to it.
    pub primary_move: Option<PrimaryMove>,
}

/// The last [staged release](crate::staging).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct StagingVitals {
    /// The number of its order.
    pub order: u32,
    pub is_under_way: bool,
    pub cancelled: Option<Cancellation>,
    /// The rows that the next program has converted at this replica.
    pub rows: u64,
}

/// A time in which a replica could not serve. It counts back from the report, so clocks need not agree.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Stall {
    pub began_ms_ago: u64,
    /// 0 if it still lasts.
    pub ended_ms_ago: u64,
}

impl Vitals {
    pub fn shows(&self, risk: RiskKind) -> bool {
        match risk {
            RiskKind::DiskStalled => {
                self.is_log_stalled() || self.checkpoint_write_ms >= CHECKPOINT_STALLS_MS
            }
            RiskKind::StatesDiffer => self.are_votes_split && self.checkpoint_wait_ms >= DIFFERS_MS,
            RiskKind::CheckpointLate => {
                !self.are_votes_split
                    && self.checkpoint_wait_ms >= LATE_MS + self.state_bytes / HASHED_BYTES_PER_MS
            }
            // A proposal may be one skew ahead of a voter, whose clock may be one ahead of this one.
            RiskKind::TimeAhead => self.time_ahead_ms > self.skew_max_ms.saturating_mul(2),
            RiskKind::TimersOverdue => self.timer_delay_ms >= OVERDUE_MS,
            RiskKind::ExecutionStalled => self.execution_wait_ms >= EXECUTION_STALLS_MS,
            RiskKind::FrequentAborts => self.mistakes.recent_aborts >= FREQUENT_ABORTS,
            RiskKind::VerbQuarantined => self.mistakes.paused.iter().any(PausedVerb::is_quarantine),
            RiskKind::VerbPaused => !self.mistakes.paused.iter().all(PausedVerb::is_quarantine),
            RiskKind::StreamFull => self.streams.iter().any(|stream| stream.full),
            RiskKind::TimersWaiting => self.timers.counts.waiting > 0,
            RiskKind::TimersParked => self.timers.counts.parked > 0,
        }
    }

    /// Whether the replica cannot vote, because its promises do not reach the disk.
    pub fn is_log_stalled(&self) -> bool {
        self.log_write_ms >= LOG_STALLS_MS
    }
}

/// What the log has done about the mistakes of the program.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MistakeVitals {
    pub paused: Vec<PausedVerb>,
    pub recent_aborts: usize,
    /// The slots of the listed faults whose commands have had no effect.
    pub undone: Vec<Slot>,
    /// Those of them in which the process of the program exited.
    pub exited: Vec<Slot>,
}

impl MistakeVitals {
    pub(crate) fn of(confirmation: &Confirmation, now: Timestamp) -> MistakeVitals {
        let paused = confirmation.quarantines.paused(now).map(|(scope, until)| PausedVerb {
            until_ms: (until != Quarantines::UNTIL_RESUMED).then_some(until.0),
            client: scope.caller,
            one_command: scope.command.is_some(),
            verb: scope.verb,
        });
        let exits = confirmation.mistakes().filter(|(_, mistake)| *mistake == Mistake::Exit);
        MistakeVitals {
            paused: paused.collect(),
            recent_aborts: confirmation.aborts().filter(|at| now.since(*at) < ABORT_COUNTS_MS).count(),
            undone: confirmation.mistakes().map(|(slot, _)| slot).collect(),
            exited: exits.map(|(slot, _)| slot).collect(),
        }
    }
}

/// A verb whose calls are refused, and whose timers wait.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PausedVerb {
    /// Empty for the commands that are no text.
    pub verb: String,
    /// The agreed time at which a quarantine ends. `None` for a pause of the administrator.
    pub until_ms: Option<u64>,
    /// It covers only this client.
    pub client: Option<ClientId>,
    /// It covers only the arguments that have failed.
    pub one_command: bool,
}

impl PausedVerb {
    pub fn is_quarantine(&self) -> bool {
        self.until_ms.is_some()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TimerVitals {
    pub counts: TimerCounts,
    /// Its verb and its reason, in words.
    pub first_waiting: Option<String>,
    pub first_parked: Option<String>,
    /// While an order for timers is incomplete, the number of timers that it has read.
    pub swept: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TimerCounts {
    pub scheduled: u64,
    pub waiting: u64,
    pub parked: u64,
}

impl From<TimerSummary> for TimerVitals {
    fn from(summary: TimerSummary) -> TimerVitals {
        let TimerSummary { scheduled, waiting, parked, swept, .. } = summary;
        let words = |HeldTimer { verb, reason, .. }| format!("`{verb}`: {reason}");
        TimerVitals {
            counts: TimerCounts { scheduled, waiting, parked },
            first_waiting: summary.first_waiting.map(words),
            first_parked: summary.first_parked.map(words),
            swept,
        }
    }
}

/// A reason why a service may stop, or leaves work undone, although its replicas run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RiskKind {
    DiskStalled,
    StatesDiffer,
    CheckpointLate,
    ExecutionStalled,
    TimeAhead,
    FrequentAborts,
    VerbQuarantined,
    VerbPaused,
    StreamFull,
    TimersWaiting,
    TimersParked,
    TimersOverdue,
}

impl RiskKind {
    /// A cause comes before its effects.
    pub const ALL: &[RiskKind] = &[
        RiskKind::DiskStalled,
        RiskKind::StatesDiffer,
        RiskKind::CheckpointLate,
        RiskKind::ExecutionStalled,
        RiskKind::TimeAhead,
        RiskKind::FrequentAborts,
        RiskKind::VerbQuarantined,
        RiskKind::VerbPaused,
        RiskKind::StreamFull,
        RiskKind::TimersWaiting,
        RiskKind::TimersParked,
        RiskKind::TimersOverdue,
    ];
}

impl fmt::Display for RiskKind {
    /// The same word as in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
