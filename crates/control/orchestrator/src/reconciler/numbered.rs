//! Sends an order for timers, a verb or the time. It needs only the reports of replicas, so it also works
//! while the service executes nothing.

use std::time::Duration;

use smr_crypto::{Digest, IdentityKey};
use smr_node::operator::Client;
use smr_records::blueprint::needed;
use smr_records::record::Record;
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::Order;
use smr_replica::vitals::Vitals;
use smr_wire::ServiceId;
use tokio::time::{Instant, sleep};

use crate::inventory::collection::{ASK_TIMEOUT, ask_all};

pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const POLL: Duration = Duration::from_millis(50);

/// A silent replica delays each round by this. It doubles while too few replicas answer.
const FIRST_LIMIT: Duration = Duration::from_millis(250);

pub struct Sender<'a> {
    service: &'a ServiceDir,
    record: &'a Record,
    limit: Duration,
}

impl<'a> Sender<'a> {
    pub fn new(service: &'a ServiceDir, record: &'a Record) -> Sender<'a> {
        Sender { service, record, limit: FIRST_LIMIT }
    }

    /// The vitals of n-f replicas or more.
    ///
    /// # Errors
    /// Too few replicas answer.
    pub async fn vitals(&mut self) -> Result<Vec<Vitals>, OrderError> {
        let needed = needed(&self.record.blueprint);
        loop {
            let is_last = self.limit == ASK_TIMEOUT;
            let reports = self.round(None).await?;
            if reports.len() >= needed {
                return Ok(reports);
            }
            if is_last {
                return Err(OrderError::TooFew { answer: reports.len(), needed });
            }
        }
    }

    /// Returns the number of the order once f+1 replicas have admitted it. `sign` gives its digest too.
    ///
    /// # Errors
    /// The order cannot be signed, or the replicas do not admit it in time.
    pub async fn submit(
        &mut self,
        sign: impl Fn(&IdentityKey, ServiceId, u32) -> (Digest, Order),
    ) -> Result<u32, OrderError> {
        let ((key, id), began) = (self.service.signer(self.record)?, Instant::now());
        let (mut own, mut pending) = (None, None);
        while began.elapsed() < TIMEOUT {
            let reports = self.round(pending.clone()).await?;
            match next(&last_orders(&reports), self.record.blueprint.faults, own)? {
                Next::Done(number) => return Ok(number),
                Next::Wait => sleep(POLL).await,
                Next::Sign(number) => {
                    let (digest, order) = sign(&key, id, number);
                    (own, pending) = (Some((number, digest)), Some(order));
                }
            }
        }
        Err(OrderError::Unconfirmed)
    }

    pub(super) async fn round(&mut self, pending: Option<Order>) -> Result<Vec<Vitals>, ServiceError> {
        let question = move |mut client: Client| async move {
            if let Some(order) = pending {
                client.submit(order).await?;
            }
            client.status().await.map(|status| status.vitals)
        };
        let answers = ask_all(self.service, self.record, self.limit, |_| true, question).await?;
        let reports: Vec<_> = answers.into_iter().filter_map(|(_, answer)| answer.ok()).collect();
        // A liar or a lagging replica may be among the fast ones.
        let last = last_orders(&reports);
        let is_unclear = matches!(next(&last, self.record.blueprint.faults, None), Ok(Next::Wait));
        if is_unclear || reports.len() < needed(&self.record.blueprint) {
            self.limit = ASK_TIMEOUT.min(2 * self.limit);
        }
        Ok(reports)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    #[error(
        "only {answer} replicas answer, and an order needs {needed}: `smrcloud status` says why, and \
         `smrcloud up` starts a stopped service"
    )]
    TooFew { answer: usize, needed: usize },
    #[error(
        "the replicas have not confirmed the order, and it may still take effect: check `smrcloud status` \
         before you repeat it"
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
    Done(u32),
}

/// `reports` has the last order of each replica that answers.
fn next(reports: &[OrderId], faults: u16, own: Option<OrderId>) -> Result<Next, OrderError> {
    let is_confirmed = |report: &&_| reports.iter().filter(|other| other == report).count() > faults.into();
    let Some(&(number, digest)) = reports.iter().filter(is_confirmed).max() else {
        return Ok(Next::Wait);
    };
    match own {
        Some(own) if own == (number, digest) => Ok(Next::Done(number)),
        Some((own, _)) if own > number => Ok(Next::Wait),
        // Later orders hide whether this one took effect, and it must not take effect twice.
        Some((own, _)) if own < number => Err(OrderError::Unconfirmed),
        _ => Ok(Next::Sign(number.saturating_add(1))),
    }
}

fn last_orders(reports: &[Vitals]) -> Vec<OrderId> {
    reports.iter().map(|vitals| vitals.timer_order).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_signed_again_only_if_another_one_has_its_number() {
        let [earlier, own, rival, later] =
            [(4, 0), (5, 1), (5, 2), (6, 3)].map(|(at, it)| (at, Digest([it; 32])));
        let after = |last: [OrderId; 3], own| next(&last, 1, own).ok();
        assert_eq!(after([earlier, earlier, later], None), Some(Next::Sign(5)));
        assert_eq!(after([earlier, earlier, own], Some(own)), Some(Next::Wait));
        assert_eq!(after([earlier, own, own], Some(own)), Some(Next::Done(5)));
        assert_eq!(after([rival; 3], Some(own)), Some(Next::Sign(6)));
        assert_eq!(after([later; 3], Some(own)), None);
    }
}
