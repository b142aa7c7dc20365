//! The calls that wait for the first position of a [`queue`]: Lock and Campaign. Each waits only for the key
//! before its own. It runs as a task, which removes its key if the caller has gone.
//! It joins with the caller's rights. It waits and leaves as the gateway, since a token may end meanwhile.

use std::sync::Arc;

use prost::Message;
use smr_gateway::Part;
use smr_proto::etcd::{CampaignRequest, CampaignResponse, Header, LeaderKey, LockRequest, LockResponse};
use tokio::sync::{Semaphore, oneshot, watch};
use tonic::Status;

use crate::deletions::Deletions;
use crate::failure;
use crate::feed::Feeds;
use crate::queue::{self, Joined};
use crate::rosters::Rosters;
use crate::store::Store;

/// Most waiters. They do not count as requests in progress.
const WAITERS_MAX: usize = 32_768;

/// A waiter counts once more for so many bytes of its name.
const NAME_BYTES: usize = 1 << 10;

/// Most waiters that list their queue at once, so that a burst of them leaves the service to other callers.
const LISTS_MAX: usize = 64;

pub(crate) struct Locks {
    store: Arc<Store>,
    feeds: Arc<Feeds>,
    deletions: Deletions,
    rosters: Rosters,
    waiters: Semaphore,
    lists: Semaphore,
    is_stopped: watch::Receiver<bool>,
}

pub(crate) enum Contest {
    Lock(LockRequest),
    Campaign(CampaignRequest),
}

type Caller = oneshot::Sender<Result<Vec<u8>, Status>>;

impl Locks {
    pub(crate) fn new(store: Arc<Store>, feeds: Arc<Feeds>, is_stopped: watch::Receiver<bool>) -> Locks {
        Locks {
            store,
            feeds,
            deletions: Deletions::default(),
            rosters: Rosters::default(),
            waiters: Semaphore::new(WAITERS_MAX),
            lists: Semaphore::new(LISTS_MAX),
            is_stopped,
        }
    }

    /// The encoded response. The part of the request's `body` is freed before the wait.
    pub(crate) async fn acquire(
        self: Arc<Self>,
        store: Store,
        contest: Contest,
        body: Part,
    ) -> Result<Vec<u8>, Status> {
        let (mut caller, response) = oneshot::channel();
        tokio::spawn(async move {
            let result = self.serve(&store, contest, body, &mut caller).await;
            let _unread = caller.send(result.map_err(failure::of_queue));
        });
        response.await.map_err(|_| failure::stopped())?
    }

    async fn serve(
        &self,
        store: &Store,
        contest: Contest,
        body: Part,
        caller: &mut Caller,
    ) -> Result<Vec<u8>, Status> {
        let (Contest::Lock(LockRequest { name, .. }) | Contest::Campaign(CampaignRequest { name, .. })) =
            &contest;
        let weight = u32::try_from(1 + name.len() / NAME_BYTES).map_err(|_| failure::too_large())?;
        let _permit = self.waiters.try_acquire_many(weight).map_err(|_| failure::too_many_requests())?;
        Ok(match contest {
            Contest::Lock(request) => self.lock(store, request, body, caller).await?.encode_to_vec(),
            Contest::Campaign(request) => self.campaign(store, request, body, caller).await?.encode_to_vec(),
        })
    }

    async fn lock(
        &self,
        store: &Store,
        request: LockRequest,
        body: Part,
        caller: &mut Caller,
    ) -> Result<LockResponse, Status> {
        let request = CampaignRequest { name: request.name, lease: request.lease, value: Vec::new() };
        let Joined { mut header, contender, is_first, .. } = self.join(store, request, caller).await?;
        drop(body);
        if !is_first {
            header = Some(self.wait(&contender, caller).await?);
        }
        Ok(LockResponse { header, key: contender.key })
    }

    async fn campaign(
        &self,
        store: &Store,
        request: CampaignRequest,
        body: Part,
        caller: &mut Caller,
    ) -> Result<CampaignResponse, Status> {
        let value = request.value.clone();
        let Joined { header, contender, is_first, previous } = self.join(store, request, caller).await?;
        if let Some(value) = previous.is_some_and(|previous| previous != value).then_some(value) {
            self.or_leave(&contender, queue::proclaim(store, &contender, value).await).await?;
        }
        drop(body);
        if !is_first {
            self.wait(&contender, caller).await?;
        }
        Ok(CampaignResponse { header, leader: Some(contender) })
    }

    async fn join(&self, store: &Store, request: CampaignRequest, caller: &Caller) -> Result<Joined, Status> {
        let _turn = self.lists.acquire().await;
        if caller.is_closed() { Err(failure::cancelled()) } else { queue::join(store, request).await }
    }

    /// Fails if the key is gone at its turn. etcd lets such a Campaign succeed, beside the next leader.
    async fn wait(&self, contender: &LeaderKey, caller: &mut Caller) -> Result<Header, Status> {
        let mut is_stopped = self.is_stopped.clone();
        let result = tokio::select! {
            biased;
            () = caller.closed() => Err(failure::cancelled()),
            _ = is_stopped.wait_for(|is| *is) => Err(failure::stopped()),
            result = self.advance(contender) => result,
        };
        self.or_leave(contender, result).await?.ok_or_else(failure::session_expired)
    }

    /// Returns when all older keys are deleted. `None` if the key of `contender` is deleted too.
    async fn advance(&self, contender: &LeaderKey) -> Result<Option<Header>, Status> {
        let (store, feed) = (&self.store, self.feeds.join(&self.store));
        let list = || async {
            let _turn = self.lists.acquire().await;
            Box::pin(queue::list(store, &contender.name)).await
        };
        let roster = self.rosters.join(&contender.name);
        roster.refresh(contender.rev, list()).await?;
        while let Some(older) = roster.predecessor(contender.rev) {
            let mut deletion = self.deletions.subscribe(&older.key);
            let confirm = || queue::confirm(store, &older.key, older.created);
            if confirm().await?.is_none() {
                // Any number of keys may have gone without a waiter of this gateway behind them.
                roster.refresh(store.revision(), list()).await?;
            } else {
                deletion.next(&feed).await;
                while confirm().await?.is_some() {
                    deletion.next(&feed).await;
                }
            }
            roster.remove(&older);
        }
        queue::confirm(store, &contender.key, contender.rev).await
    }

    async fn or_leave<T>(&self, contender: &LeaderKey, result: Result<T, Status>) -> Result<T, Status> {
        if result.is_err() {
            // If this fails too, the key stays until its lease ends.
            let _failed = queue::leave(&self.store, contender).await;
        }
        result
    }
}
