//! Sends the administrator's order for timers, and waits until it is complete.

use smr_exec::host::timers::TimerChange;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::TimerOrder;
use smr_replica::orders::timers::CHANGE_BYTES_MAX;
use smr_replica::vitals::Vitals;
use tokio::time::{Instant, sleep};

use super::numbered::{OrderError, POLL, Sender, TIMEOUT};
use crate::inventory::reports::reached;

/// Returns once f+1 replicas have applied the change to all timers, so it affects none that is set later.
/// `on_progress` gets the number of timers that they have read.
///
/// # Errors
/// As for [`submit`] and [`complete`].
pub async fn order(
    service: &ServiceDir,
    record: &Record,
    change: TimerChange,
    on_progress: impl FnMut(u64),
) -> Result<(), TimerOrderError> {
    let number = submit(service, record, change).await?;
    complete(service, record, number, on_progress).await
}

/// Returns the number of the order once f+1 replicas have admitted it.
///
/// # Errors
/// The change is too long, or the replicas do not admit it.
pub async fn submit(
    service: &ServiceDir,
    record: &Record,
    change: TimerChange,
) -> Result<u32, TimerOrderError> {
    if smr_wire::encoded_len(&change) > CHANGE_BYTES_MAX {
        return Err(TimerOrderError::TooLong);
    }
    let sign = |key: &_, id, number| {
        let order = TimerOrder::sign(key, id, number, change.clone());
        (order.digest(id), order.into())
    };
    Ok(Sender::new(service, record).submit(sign).await?)
}

/// Waits for the last batch of an admitted order.
///
/// # Errors
/// The replicas make no progress.
pub async fn complete(
    service: &ServiceDir,
    record: &Record,
    number: u32,
    mut on_progress: impl FnMut(u64),
) -> Result<(), TimerOrderError> {
    let (mut sender, mut last, mut advanced) = (Sender::new(service, record), None, Instant::now());
    while advanced.elapsed() < TIMEOUT {
        let reports = sender.round(None).await.map_err(OrderError::from)?;
        match stage(number, reports.iter(), record.blueprint.faults) {
            Some(Stage::Complete) => return Ok(()),
            Some(Stage::Read(count)) if last != Some(count) => {
                (last, advanced) = (Some(count), Instant::now());
                on_progress(count);
            }
            _ => {}
        }
        sleep(POLL).await;
    }
    Err(TimerOrderError::Incomplete)
}

#[derive(Debug, thiserror::Error)]
pub enum TimerOrderError {
    #[error("the names and verbs have more than {CHANGE_BYTES_MAX} bytes: select fewer at a time")]
    TooLong,
    #[error(
        "the log has the order for the timers, but the replicas make no progress with it. They complete it \
         once they execute again: check `smrcloud status`"
    )]
    Incomplete,
    #[error(transparent)]
    Order(#[from] OrderError),
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Stage {
    Read(u64),
    Complete,
}

/// The stage of an order that f+1 replicas have reached.
fn stage<'a>(number: u32, reports: impl Iterator<Item = &'a Vitals>, faults: u16) -> Option<Stage> {
    let begun = reports.filter(|vitals| vitals.timer_order.0 >= number && !vitals.is_changing_timers);
    reached(begun.map(|vitals| vitals.timers.swept.map_or(Stage::Complete, Stage::Read)), faults.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_complete_once_enough_replicas_have_executed_its_last_batch() {
        let report = |order, is_changing_timers, swept| {
            let mut vitals = Vitals { is_changing_timers, ..Vitals::default() };
            (vitals.timer_order.0, vitals.timers.swept) = (order, swept);
            vitals
        };
        let beside_a_liar = |correct| stage(5, [correct, report(5, false, None)].iter(), 1);
        assert_eq!(beside_a_liar(report(4, false, None)), None);
        assert_eq!(beside_a_liar(report(5, true, None)), None);
        assert_eq!(beside_a_liar(report(5, false, Some(70))), Some(Stage::Read(70)));
        assert_eq!(beside_a_liar(report(5, false, None)), Some(Stage::Complete));
    }
}
