//! Sends the administrator's order for timers, and waits until the log has it.

use std::time::Duration;

use smr_app::host::timers::TimerChange;
use smr_crypto::Digest;
use smr_node::operator::Client;
use smr_replica::orders::timers::CHANGE_BYTES_MAX;
use smr_replica::{TimerOrder, Version};
use tokio::time::{Instant, sleep};

use crate::inventory::collection::{ASK_TIMEOUT, ask_all};
use crate::state::record::Record;
use crate::state::service::{ServiceDir, ServiceError};

const TIMEOUT: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(50);

/// Returns once f+1 replicas have admitted the change. Each later command and checkpoint follows it.
pub(crate) async fn order(
    service: &ServiceDir,
    record: &Record,
    change: TimerChange,
) -> Result<(), TimerOrderError> {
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
            Next::Done => return Ok(()),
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
    #[error(transparent)]
    Service(#[from] ServiceError),
}

/// The number and the digest of an order.
type OrderId = (u32, Digest);

#[derive(PartialEq, Eq, Debug)]
enum Next {
    Sign(u32),
    Wait,
    Done,
}

/// `reports` has the version and the last order of each replica that answers.
fn next(reports: &[(Version, OrderId)], faults: u16, own: Option<OrderId>) -> Result<Next, TimerOrderError> {
    let is_confirmed = |report: &&_| reports.iter().filter(|other| other == report).count() > faults.into();
    let Some(&(version, last @ (number, _))) = reports.iter().filter(is_confirmed).max() else {
        return Ok(Next::Wait);
    };
    match own {
        None if version < Version::V0_4_0 => Err(TimerOrderError::NotUpgraded(version)),
        Some(own) if own == last => Ok(Next::Done),
        Some((own, _)) if own > number => Ok(Next::Wait),
        // Later orders hide whether this one took effect, and it must not take effect twice.
        Some((own, _)) if own < number => Err(TimerOrderError::Unconfirmed),
        _ => Ok(Next::Sign(number.saturating_add(1))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_for_timers_is_signed_again_only_if_another_one_has_its_number() {
        let [earlier, own, rival, later] =
            [(4, 0), (5, 1), (5, 2), (6, 3)].map(|(at, it)| (at, Digest([it; 32])));
        let after = |last: [OrderId; 3], own| next(&last.map(|last| (Version::LATEST, last)), 1, own).ok();
        assert_eq!(after([earlier, earlier, later], None), Some(Next::Sign(5)));
        assert_eq!(after([earlier, earlier, own], Some(own)), Some(Next::Wait));
        assert_eq!(after([earlier, own, own], Some(own)), Some(Next::Done));
        assert_eq!(after([rival; 3], Some(own)), Some(Next::Sign(6)));
        assert_eq!(after([later; 3], Some(own)), None);
        assert!(next(&[(Version::V0_3_0, earlier)], 0, None).is_err());
    }
}
