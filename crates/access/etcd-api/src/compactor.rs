//! Automatic compaction, on etcd's schedule. Several gateways may run it: a repeated compaction is refused.

use std::collections::VecDeque;
use std::time::Duration;

use smr_etcd_store::{Command, Refusal};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use crate::failure;
use crate::options::Retention;
use crate::store::{Answer, Store};

/// Most time between two periodic compactions.
const INTERVAL_MAX: Duration = Duration::from_hours(1);

/// Time between two compactions by revisions.
const REVISIONS_INTERVAL: Duration = Duration::from_mins(5);

/// Readings of the revision in each interval. A failed compaction is repeated at the next one.
const SAMPLES: u32 = 10;

pub(crate) async fn run(store: &Store) -> ! {
    let options = &store.membership.options;
    let Some(retention) = options.retention else { std::future::pending::<!>().await };
    let (mut schedule, began, mut warned) = (Schedule::new(retention), Instant::now(), Code::Ok);
    loop {
        if let Err(status) = attempt(store, &mut schedule, began).await
            && status.code() != Code::Unavailable
            && std::mem::replace(&mut warned, status.code()) != status.code()
        {
            (options.warn)(&format!("automatic compaction has failed: {}", status.message()));
        }
        sleep(schedule.interval() / SAMPLES).await;
    }
}

async fn attempt(store: &Store, schedule: &mut Schedule, began: Instant) -> Result<(), Status> {
    let Answer { revision, compacted, result: Ok(()) } = store.ask(Command::Revision).await? else {
        return Ok(());
    };
    if let Some(due) = schedule.step(began.elapsed(), revision).filter(|due| *due > compacted) {
        match store.ask(Command::Compact(due)).await?.result {
            Ok(()) | Err(Refusal::Compacted) => schedule.last = began.elapsed(),
            Err(refusal) => return Err(failure::refused(refusal)),
        }
    }
    Ok(())
}

/// Its times count from the start of the gateway.
struct Schedule {
    retention: Retention,
    /// The revisions of the last period, and one before it.
    samples: VecDeque<(Duration, i64)>,
    /// Of the last compaction.
    last: Duration,
}

impl Schedule {
    fn new(retention: Retention) -> Schedule {
        Schedule { retention, samples: VecDeque::new(), last: Duration::ZERO }
    }

    fn interval(&self) -> Duration {
        match self.retention {
            Retention::Period(period) => period.min(INTERVAL_MAX),
            Retention::Revisions(_) => REVISIONS_INTERVAL,
        }
    }

    /// The revision to compact now. An unused store stays as it is.
    fn step(&mut self, now: Duration, revision: i64) -> Option<i64> {
        let oldest = match self.retention {
            Retention::Revisions(count) => revision - count,
            Retention::Period(period) => {
                self.samples.push_back((now, revision));
                let old = self.samples.partition_point(|(at, _)| *at + period <= now);
                self.samples.drain(..old.checked_sub(1)?);
                self.samples[0].1
            }
        };
        (oldest > 1 && now >= self.last + self.interval()).then_some(oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minutes and revisions of the first ones, in a store that gains a revision in each minute.
    fn compactions(retention: Retention) -> Vec<(u64, i64)> {
        let mut schedule = Schedule::new(retention);
        let all = (0..).filter_map(|minute| {
            let now = Duration::from_mins(minute);
            let due = schedule.step(now, 100 + minute.cast_signed())?;
            schedule.last = now;
            Some((minute, due))
        });
        all.take(2).collect()
    }

    #[test]
    fn a_period_is_retained_and_compacted_at_least_hourly() {
        assert_eq!(compactions(Retention::Period(Duration::from_mins(10))), [(10, 100), (20, 110)]);
        assert_eq!(compactions(Retention::Period(Duration::from_hours(5))), [(300, 100), (360, 160)]);
    }

    #[test]
    fn revisions_are_retained_and_compacted_every_five_minutes() {
        assert_eq!(compactions(Retention::Revisions(30)), [(5, 75), (10, 80)]);
        assert_eq!(compactions(Retention::Revisions(200)), [(102, 2), (107, 7)]);
    }
}
