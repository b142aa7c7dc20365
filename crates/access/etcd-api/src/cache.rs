//! Fetches each value once for all its readers, and keeps those that were used last.
//!
//! Each fetch is a task. A stream is not polled while its caller does not read, and would stall the others.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{Semaphore, watch};
use tonic::Status;

use crate::failure;

/// Most fetches in progress. Further ones wait while they have a reader or an entry.
const FETCHES_MAX: usize = 16;

pub(crate) struct Cache<K, V, E> {
    /// In the order of their last use.
    entries: Mutex<VecDeque<(K, Outcome<V, E>)>>,
    entries_max: usize,
    fetches: Arc<Semaphore>,
}

type Outcome<V, E> = watch::Receiver<Option<Result<Arc<V>, E>>>;

impl<K: PartialEq, V: Send + Sync + 'static, E: From<Status> + Clone + Send + Sync + 'static> Cache<K, V, E> {
    pub(crate) fn new(entries_max: usize) -> Self {
        Cache { entries: Mutex::default(), entries_max, fetches: Arc::new(Semaphore::new(FETCHES_MAX)) }
    }

    /// Runs `fetch` unless an earlier one for this key runs or has succeeded.
    pub(crate) async fn get(
        &self,
        key: K,
        fetch: impl Future<Output = Result<V, E>> + Send + 'static,
    ) -> Result<Arc<V>, E> {
        let mut outcome = {
            let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
            let known = entries.iter().rposition(|it| it.0 == key).and_then(|index| entries.remove(index));
            let known = known.map(|it| it.1).filter(|it| !matches!(*it.borrow(), Some(Err(_))));
            let outcome = known.unwrap_or_else(|| self.spawn(fetch));
            entries.push_back((key, outcome.clone()));
            if entries.len() > self.entries_max {
                entries.pop_front();
            }
            outcome
        };
        let result = outcome.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        result.unwrap_or_else(|| Err(failure::stopped().into()))
    }

    fn spawn(&self, fetch: impl Future<Output = Result<V, E>> + Send + 'static) -> Outcome<V, E> {
        let ((done, outcome), fetches) = (watch::channel(None), Arc::clone(&self.fetches));
        tokio::spawn(async move {
            let _permit = tokio::select! {
                permit = fetches.acquire() => permit,
                () = done.closed() => return,
            };
            done.send_replace(Some(fetch.await.map(Arc::new)));
        });
        outcome
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_value_is_fetched_again_only_after_a_failure_or_its_eviction() {
        let cache = Cache::<char, u8, Status>::new(2);
        let get = async |key, value| *cache.get(key, ready(Ok(value))).await.unwrap();
        assert!(cache.get('a', ready(Err(failure::timed_out()))).await.is_err());
        assert_eq!(get('a', 1).now_or_never(), None, "the first reader leaves early");
        assert_eq!([get('a', 2).await, get('b', 3).await, get('a', 4).await], [1, 3, 1]);
        assert_eq!([get('c', 5).await, get('a', 6).await, get('b', 7).await], [5, 1, 7]);
    }
}
