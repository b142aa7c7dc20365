//! One list of each [`queue`](crate::queue) for all its waiters. New keys are younger than every waiter, so
//! any list since a waiter has joined includes all keys before it. A handover therefore needs no new list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_proto::etcd::RangeResponse;
use tonic::Status;

#[derive(Default)]
pub(crate) struct Rosters(Mutex<ByName>);

impl Rosters {
    pub(crate) fn join<'a>(&'a self, name: &'a [u8]) -> Roster<'a> {
        let mut by_name = locked(&self.0);
        let (waiters, list) = by_name.entry(name.to_vec()).or_default();
        *waiters += 1;
        Roster { rosters: self, name, list: Arc::clone(list) }
    }
}

/// A waiter's reference to the list of its queue.
pub(crate) struct Roster<'a> {
    rosters: &'a Rosters,
    name: &'a [u8],
    list: Arc<List>,
}

impl Roster<'_> {
    /// Runs `read` if the list is older than `revision`.
    pub(crate) async fn refresh(
        &self,
        revision: i64,
        read: impl Future<Output = Result<RangeResponse, Status>>,
    ) -> Result<(), Status> {
        let mut listed = self.list.revision.lock().await;
        if *listed < revision {
            let RangeResponse { header, kvs, .. } = read.await?;
            let keys = kvs.into_iter().map(|kv| Queued { created: kv.create_revision, key: kv.key });
            *locked(&self.list.keys) = keys.collect();
            *listed = header.unwrap_or_default().revision;
        }
        Ok(())
    }

    /// The youngest key from before the revision `created`. It may be deleted already.
    pub(crate) fn predecessor(&self, created: i64) -> Option<Queued> {
        locked(&self.list.keys).range(..Queued { created, key: Vec::new() }).next_back().cloned()
    }

    pub(crate) fn remove(&self, deleted: &Queued) {
        locked(&self.list.keys).remove(deleted);
    }
}

impl Drop for Roster<'_> {
    fn drop(&mut self) {
        let mut by_name = locked(&self.rosters.0);
        match by_name.get_mut(self.name) {
            Some((waiters @ 2.., _)) => *waiters -= 1,
            _ => drop(by_name.remove(self.name)),
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Queued {
    pub(crate) created: i64,
    pub(crate) key: Vec<u8>,
}

/// Each list has the number of its waiters.
type ByName = BTreeMap<Vec<u8>, (usize, Arc<List>)>;

#[derive(Default)]
struct List {
    /// The waiter that reads the queue holds this lock. A handover does not wait for it.
    revision: tokio::sync::Mutex<i64>,
    keys: Mutex<BTreeSet<Queued>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use smr_proto::etcd::{Header, KeyValue};

    use super::*;

    #[tokio::test]
    async fn waiters_share_a_list_that_is_not_older_than_their_keys() {
        let read = async |revision| {
            let kvs =
                (2..=revision).map(|create_revision| KeyValue { create_revision, ..Default::default() });
            let header = Some(Header { revision, ..Header::default() });
            Ok(RangeResponse { header, kvs: kvs.collect(), ..RangeResponse::default() })
        };
        let rosters = Rosters::default();
        let [one, other] = [b"door"; 2].map(|name| rosters.join(name));
        one.refresh(3, read(4)).await.unwrap();
        one.remove(&one.predecessor(4).unwrap());
        other.refresh(4, read(9)).await.unwrap();
        assert_eq!(other.predecessor(4).unwrap().created, 2);
        other.refresh(7, read(9)).await.unwrap();
        assert_eq!(other.predecessor(7).unwrap().created, 6);
        drop((one, other));
        assert!(locked(&rosters.0).is_empty());
    }
}
