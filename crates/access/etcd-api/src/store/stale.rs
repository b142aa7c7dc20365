//! Serializable reads, if machines do not lie. They are linearizable while the service answers the gateway.
//! Once it is silent, one replica answers them from its own state, as a member of etcd does.
//!
//! Each page of a list decides that by itself. It names its point, and a replica that lacks it refuses.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use smr_etcd_store::{Caller, Command, Reply};
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::Store;

/// Silence with which a stall begins.
const SILENCE: Duration = Duration::from_millis(500);

/// Duration of a stall from which a lagging replica may answer. A change of the primary usually ends before.
const LAGGING_AFTER: Duration = Duration::from_millis(2500);

/// Time for an answer of any replica.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The number of answers before the last stall, and its start. The next answer ends it.
#[derive(Default)]
pub(super) struct Stall(Mutex<Option<(u64, Instant)>>);

impl Stall {
    /// Returns whether it is new.
    fn begin(&self, answers: u64) -> bool {
        let mut last = self.last();
        let is_new = last.is_none_or(|(before, _)| before < answers);
        if is_new {
            *last = Some((answers, Instant::now()));
        }
        is_new
    }

    fn duration(&self, answers: u64) -> Option<Duration> {
        self.last().filter(|(before, _)| *before == answers).map(|(_, start)| start.elapsed())
    }

    fn last(&self) -> MutexGuard<'_, Option<(u64, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reply of `linearizable`, or else that of one replica to `command`.
pub(super) async fn read(
    store: &Store,
    command: &[u8],
    linearizable: impl Future<Output = Result<Reply, Status>>,
) -> Result<Reply, Status> {
    if let Some(reply) = during_stall(store, command).await {
        return Ok(reply);
    }
    tokio::select! {
        reply = linearizable => reply,
        reply = after_silence(store, command) => Ok(reply),
    }
}

async fn after_silence(store: &Store, command: &[u8]) -> Reply {
    loop {
        let answers = store.activity().0;
        sleep(SILENCE).await;
        if store.activity().0 == answers && store.stall.begin(answers) {
            tokio::spawn(probe_until_answered(store.as_gateway(), answers));
        }
        if let Some(reply) = during_stall(store, command).await {
            return reply;
        }
    }
}

/// A stall would never end otherwise at a gateway that has only serializable reads.
async fn probe_until_answered(store: Store, answers: u64) {
    while store.activity().0 == answers && store.probe().await.is_none() {
        sleep(SILENCE).await;
    }
}

async fn during_stall(store: &Store, command: &[u8]) -> Option<Reply> {
    let stalled = store.stall.duration(store.activity().0)?;
    let command = match &store.caller {
        Caller::Token(digest) => Command::with_caller(command, &Caller::UnrefreshedToken(*digest)),
        other => Command::with_caller(command, other),
    };
    let reply: Reply = borsh::from_slice(&store.gateway.read_stale(command, TIMEOUT).await.ok()?).ok()?;
    let seen = store.revision.fetch_max(reply.revision, Relaxed);
    (stalled >= LAGGING_AFTER || !may_lag(&reply, seen)).then_some(reply)
}

/// A refusal may concern a token or a point that the replica lacks. A later page has the revision 0.
fn may_lag(reply: &Reply, seen: i64) -> bool {
    reply.result.is_err() || (1..seen).contains(&reply.revision)
}

#[cfg(test)]
mod tests {
    use smr_etcd_store::Refusal;

    use super::*;

    #[test]
    fn a_stall_begins_once_and_ends_with_the_next_answer() {
        let stall = Stall::default();
        assert_eq!([7, 7, 6].map(|answers| stall.begin(answers)), [true, false, false]);
        assert!(stall.duration(7).is_some() && stall.duration(8).is_none());
    }

    #[test]
    fn a_replica_may_lag_if_it_refuses_or_is_behind_the_gateway() {
        let lags = |revision, result| may_lag(&Reply { revision, compacted: 0, result }, 5);
        assert_eq!([0, 4, 5, 6].map(|revision| lags(revision, Ok(Vec::new()))), [false, true, false, false]);
        assert!(lags(0, Err(Refusal::FutureRevision)));
    }
}
