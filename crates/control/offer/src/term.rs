//! The time in which this server leads, and the fence that ends its work with that time.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::task::Poll;
use std::time::{Duration, Instant, SystemTime};

use smr_offer_state::commands::LEASE_MS;

/// The rest of the lease covers the drift between this clock and those of the ledger.
const VALID: Duration = Duration::from_millis(LEASE_MS * 4 / 5);

const CHECK_EVERY: Duration = Duration::from_secs(1);

pub(crate) struct Term {
    pub(crate) epoch: u64,
    /// When the last heartbeat that renewed the lease was sent. `None` once the term has ended.
    renewed: Mutex<Option<Moment>>,
}

/// A time by both clocks. The monotonic one stands still while a machine is suspended, and the other one may
/// be set back.
#[derive(Clone, Copy)]
pub(crate) struct Moment(Instant, SystemTime);

impl Moment {
    pub(crate) fn now() -> Moment {
        Moment(Instant::now(), SystemTime::now())
    }

    fn elapsed(self) -> Duration {
        self.0.elapsed().max(self.1.elapsed().unwrap_or_default())
    }
}

impl Term {
    pub(crate) fn begin(epoch: u64, asked: Moment) -> Term {
        Term { epoch, renewed: Mutex::new(Some(asked)) }
    }

    /// An ended term stays ended.
    pub(crate) fn renew(&self, asked: Moment) {
        self.renewed().iter_mut().for_each(|renewed| *renewed = asked);
    }

    pub(crate) fn end(&self) {
        *self.renewed() = None;
    }

    pub(crate) fn lasts(&self) -> bool {
        self.renewed().is_some()
    }

    /// Runs `work` while the term lasts. The check precedes each poll, so a server that was frozen takes no
    /// further step. It can only complete the one that it had begun.
    pub(crate) async fn fenced<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let (mut work, mut checks) = (pin!(work), tokio::time::interval(CHECK_EVERY));
        poll_fn(|context| {
            while checks.poll_tick(context).is_ready() {}
            if self.lasts() { work.as_mut().poll(context).map(Some) } else { Poll::Ready(None) }
        })
        .await
    }

    fn renewed(&self) -> MutexGuard<'_, Option<Moment>> {
        let mut renewed = self.renewed.lock().expect("no holder panics");
        renewed.take_if(|moment| moment.elapsed() >= VALID);
        renewed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_that_becomes_ready_after_its_term_takes_no_step() {
        let term = Term::begin(1, Moment::now());
        let suspended = async {
            term.renew(Moment(Instant::now(), SystemTime::now() - VALID));
            tokio::task::yield_now().await;
        };
        assert_eq!(term.fenced(async {}).await, Some(()));
        assert_eq!(term.fenced(suspended).await, None);
        term.renew(Moment::now());
        assert!(!term.lasts());
    }
}
