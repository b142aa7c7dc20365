//! Sends the administrator's order for timers, and waits until it is complete.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_app::host::timers::TimerChange;
use smr_crypto::Digest;
use smr_node::operator::Client;
use smr_replica::orders::timers::CHANGE_BYTES_MAX;
use smr_replica::{TimerOrder, Version};
use smr_wire::{ReplicaId, Slot};
use tokio::time::{Instant, sleep};

use crate::inventory::collection::{ASK_TIMEOUT, ask_all};
use crate::inventory::reports::reached;
use crate::state::record::Record;
use crate::state::service::{ServiceDir, ServiceError};

const TIMEOUT: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(50);

/// Returns once f+1 replicas have applied the change to all timers, so it affects none that is set later.
/// `on_progress` gets the number of timers that they have read.
pub(crate) async fn order(
    service: &ServiceDir,
    record: &Record,
    change: TimerChange,
    mut on_progress: impl FnMut(u64),
) -> Result<(), TimerOrderError> {
    let number = submit(service, record, change).await?;
    let mut completion = Completion { number, decided: BTreeMap::new() };
    let (mut last, mut advanced) = (None, Instant::now());
    while advanced.elapsed() < TIMEOUT {
        let question = |mut client: Client| async move {
            client.report().await.map(|(status, vitals)| Report {
                order: vitals.timer_order.0,
                decided: status.decided,
                executed: status.executed,
                swept: vitals.timers.swept,
            })
        };
        let answers = ask_all(service, record, ASK_TIMEOUT, |_| true, question).await?;
        let reports = answers.into_iter().filter_map(|(replica, answer)| Some((replica, answer.ok()?)));
        match completion.stage(reports, record.blueprint.faults) {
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

/// Returns the number of the order once f+1 replicas have admitted it.
async fn submit(service: &ServiceDir, record: &Record, change: TimerChange) -> Result<u32, TimerOrderError> {
    if smr_wire::encoded_len(&change) > CHANGE_BYTES_MAX {
        return Err(TimerOrderError::TooLong);
    }
    let ((key, id), began) = (service.signer(record)?, Instant::now());
    let mut sent: Option<TimerOrder> = None;
    while began.elapsed() < TIMEOUT {
        let pending = sent.clone();
        let question = move |mut client: Client| async move {
            if let Some(order) = pending {
                client.submit(order).await?;
            }
            client.report().await.map(|(status, vitals)| (status.version, vitals.timer_order))
        };
        let answers = ask_all(service, record, ASK_TIMEOUT, |_| true, question).await?;
        let reports: Vec<_> = answers.into_iter().filter_map(|(_, answer)| answer.ok()).collect();
        let own = sent.as_ref().map(|order| (order.number, order.digest(id)));
        match next(&reports, record.blueprint.faults, own)? {
            Next::Done(number) => return Ok(number),
            Next::Wait => sleep(POLL).await,
            Next::Sign(number) => sent = Some(TimerOrder::sign(&key, id, number, change.clone())),
        }
    }
    Err(TimerOrderError::Unconfirmed)
}

#[derive(Debug, thiserror::Error)]
pub enum TimerOrderError {
    #[error("the service behaves as under {0}, which cannot change timers: upgrade it with `smrcloud up`")]
    NotUpgraded(Version),
    #[error("the names and verbs have more than {CHANGE_BYTES_MAX} bytes: select fewer at a time")]
    TooLong,
    #[error(
        "the replicas have not confirmed the order for the timers, and it may still take effect: check \
         `smrcloud status` and `smrcloud timers` before you repeat it"
    )]
    Unconfirmed,
    #[error(
        "the log has the order for the timers, but the replicas make no progress with it. They complete it \
         once they execute again: check `smrcloud status`"
    )]
    Incomplete,
    #[error(transparent)]
    Service(#[from] ServiceError),
}

/// The number and the digest of an order.
type OrderId = (u32, Digest);

#[derive(PartialEq, Eq, Debug)]
enum Next {
    Sign(u32),
    Wait,
    Done(u32),
}

/// `reports` has the version and the last order of each replica that answers.
fn next(reports: &[(Version, OrderId)], faults: u16, own: Option<OrderId>) -> Result<Next, TimerOrderError> {
    let is_confirmed = |report: &&_| reports.iter().filter(|other| other == report).count() > faults.into();
    let Some(&(version, last @ (number, _))) = reports.iter().filter(is_confirmed).max() else {
        return Ok(Next::Wait);
    };
    match own {
        None if version < Version::V0_4_0 => Err(TimerOrderError::NotUpgraded(version)),
        Some(own) if own == last => Ok(Next::Done(number)),
        Some((own, _)) if own > number => Ok(Next::Wait),
        // Later orders hide whether this one took effect, and it must not take effect twice.
        Some((own, _)) if own < number => Err(TimerOrderError::Unconfirmed),
        _ => Ok(Next::Sign(number.saturating_add(1))),
    }
}

/// Follows the execution of an admitted order.
struct Completion {
    number: u32,
    /// The last decided slot of each replica when it first reported the order. The order lies at or below it.
    decided: BTreeMap<ReplicaId, Slot>,
}

struct Report {
    order: u32,
    decided: Slot,
    executed: Slot,
    swept: Option<u64>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Stage {
    Read(u64),
    Complete,
}

impl Completion {
    /// The stage that f+1 replicas have reached.
    fn stage(&mut self, reports: impl Iterator<Item = (ReplicaId, Report)>, faults: u16) -> Option<Stage> {
        let mut stages = Vec::new();
        for (replica, report) in reports.filter(|(_, report)| report.order >= self.number) {
            if report.executed >= *self.decided.entry(replica).or_insert(report.decided) {
                stages.push(report.swept.map_or(Stage::Complete, Stage::Read));
            }
        }
        reached(stages, faults.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_complete_once_enough_replicas_have_executed_its_last_batch() {
        let mut completion = Completion { number: 5, decided: BTreeMap::new() };
        let mut beside_a_liar = |order, decided, executed, swept| {
            let correct = Report { order, decided: Slot(decided), executed: Slot(executed), swept };
            let lie = Report { order: 5, decided: Slot(0), executed: Slot(0), swept: None };
            completion.stage([(ReplicaId(0), correct), (ReplicaId(1), lie)].into_iter(), 1)
        };
        assert_eq!(beside_a_liar(4, 8, 8, None), None);
        assert_eq!(beside_a_liar(5, 9, 8, None), None);
        assert_eq!(beside_a_liar(5, 11, 9, Some(70)), Some(Stage::Read(70)));
        assert_eq!(beside_a_liar(5, 14, 12, None), Some(Stage::Complete));
    }

    #[test]
    fn an_order_for_timers_is_signed_again_only_if_another_one_has_its_number() {
        let [earlier, own, rival, later] =
            [(4, 0), (5, 1), (5, 2), (6, 3)].map(|(at, it)| (at, Digest([it; 32])));
        let after = |last: [OrderId; 3], own| next(&last.map(|last| (Version::LATEST, last)), 1, own).ok();
        assert_eq!(after([earlier, earlier, later], None), Some(Next::Sign(5)));
        assert_eq!(after([earlier, earlier, own], Some(own)), Some(Next::Wait));
        assert_eq!(after([earlier, own, own], Some(own)), Some(Next::Done(5)));
        assert_eq!(after([rival; 3], Some(own)), Some(Next::Sign(6)));
        assert_eq!(after([later; 3], Some(own)), None);
        assert!(next(&[(Version::V0_3_0, earlier)], 0, None).is_err());
    }
}
