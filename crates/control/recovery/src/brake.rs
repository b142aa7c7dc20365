//! Pauses and resumes verbs, and sets a wrong agreed time back.

use serde::Serialize;
use smr_machines::Provider;
use smr_node::clock;
use smr_orchestrator::numbered::OrderError;
use smr_orchestrator::numbered::Sender;
use smr_orchestrator::reports::reached;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::confirmation::Quarantines;
pub use smr_replica::orders::pause::PauseAction;
use smr_replica::orders::pause::{PauseOrder, is_verb};
use smr_replica::orders::time::SetTime;
use smr_replica::vitals::{RiskKind, Vitals};
use smr_state::call::VERB_BYTES_MAX;
use smr_wire::Timestamp;

use super::held_timers;
use super::timers::TimersError;

/// Returns once f+1 replicas follow the order.
///
/// # Errors
/// [`BrakeError`].
pub async fn pause(
    service: &ServiceDir,
    record: &Record,
    action: PauseAction,
    verb: &str,
) -> Result<PauseReport, BrakeError> {
    if !is_verb(verb) {
        return Err(BrakeError::NoVerb(verb.to_owned()));
    }
    let (mut sender, paused) = (Sender::new(service, record), action == PauseAction::Pause);
    let before = sender.vitals().await?;
    let (lists, faults) = (before.iter().map(|it| &it.mistakes.paused), record.blueprint.faults.into());
    let others =
        lists.clone().map(|all| all.iter().filter(|it| !it.is_quarantine() && it.verb != verb).count());
    if paused && reached(others, faults) >= Some(Quarantines::ORDERED_MAX) {
        return Err(BrakeError::TooMany);
    }
    let was_paused = lists.filter(|all| all.iter().any(|it| it.verb == verb)).count() > faults;
    let sign = |key: &_, id, number| {
        let order = PauseOrder::sign(key, id, number, action, verb.to_owned());
        (order.digest(id), order.into())
    };
    sender.submit(sign).await?;
    Ok(PauseReport { verb: Some(verb.to_owned()), paused, was_paused, timers_started: 0 })
}

/// Ends the pause of a verb, and starts its timers that a restore holds back. Without a verb, it starts all
/// of those timers.
///
/// # Errors
/// [`BrakeError`].
pub async fn resume(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    verb: Option<&str>,
) -> Result<PauseReport, BrakeError> {
    let report = match verb {
        Some(verb) => pause(service, record, PauseAction::Resume, verb).await?,
        None => PauseReport::default(),
    };
    // The listing of timers needs a checkpoint, which a stalled service does not take.
    if verb.is_some() && !(record.has_initial_state && has_parked_timers(service, record).await?) {
        return Ok(report);
    }
    Ok(PauseReport { timers_started: held_timers::start(service, record, provider, verb).await?, ..report })
}

async fn has_parked_timers(service: &ServiceDir, record: &Record) -> Result<bool, BrakeError> {
    let reports = Sender::new(service, record).vitals().await?;
    Ok(reports.iter().any(|it| it.shows(RiskKind::TimersParked)))
}

/// Returns once f+1 replicas have the time of the clocks. It orders nothing if they had it before.
///
/// # Errors
/// [`BrakeError`].
pub async fn set_time(service: &ServiceDir, record: &Record) -> Result<TimeReport, BrakeError> {
    let mut sender = Sender::new(service, record);
    let (before, now) = (sender.vitals().await?, clock());
    let set_back_ms = lead_ms(&before, record.blueprint.faults, now)?;
    if set_back_ms > 0 {
        let sign = |key: &_, id, number| {
            let order = SetTime::sign(key, id, number, now);
            (order.digest(id), order.into())
        };
        sender.submit(sign).await?;
    }
    Ok(TimeReport { set_back_ms })
}

#[derive(Debug, Default, Serialize)]
pub struct PauseReport {
    pub verb: Option<String>,
    pub paused: bool,
    /// Also by a quarantine.
    pub was_paused: bool,
    /// The number of timers that have waited since a restore, and are scheduled again.
    pub timers_started: u64,
}

#[derive(Debug, Serialize)]
pub struct TimeReport {
    /// By the clock of this machine. 0 if the time was not ahead.
    pub set_back_ms: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum BrakeError {
    #[error("{0:?} is no verb: give the first word of the command, of at most {VERB_BYTES_MAX} bytes")]
    NoVerb(String),
    #[error("{} verbs are paused already, which is the limit: resume one first", Quarantines::ORDERED_MAX)]
    TooMany,
    #[error(
        "the agreed time stays, because the clock of this machine differs from those of the replicas: set \
         the wrong clocks first"
    )]
    ClocksDiffer,
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Timers(#[from] TimersError),
}

/// How far the agreed time is ahead of `now`, if `status` would report that. The order cannot be undone, so
/// this machine and f+1 replicas must agree on the time.
fn lead_ms(reports: &[Vitals], faults: u16, now: Timestamp) -> Result<u64, BrakeError> {
    let lead = |it: &Vitals| it.agreed_time.since(now);
    let agreeing =
        reports.iter().filter(|it| lead(it).abs_diff(it.time_ahead_ms) <= it.skew_max_ms.saturating_mul(2));
    let leads = agreeing.map(|it| if it.shows(RiskKind::TimeAhead) { lead(it) } else { 0 });
    reached(leads, faults.into()).ok_or(BrakeError::ClocksDiffer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_goes_back_only_if_this_machine_and_the_replicas_find_it_ahead() {
        let report = |time_ahead_ms| Vitals {
            agreed_time: Timestamp(1000),
            time_ahead_ms,
            skew_max_ms: 10,
            ..Vitals::default()
        };
        let lead = |ahead: [u64; 3], now| lead_ms(&ahead.map(report), 1, Timestamp(now)).ok();
        assert_eq!(lead([900, 905, 0], 100), Some(900));
        assert_eq!(lead([900, 5, 0], 995), Some(0));
        assert_eq!([lead([900, 0, 0], 100), lead([900; 3], 1000)], [None; 2]);
    }
}
