//! Gathers the small commands of a crowd into bundles, which cost the replicas far less.
//!
//! A bundle leaves when it has a share of all calls in progress, so several are always under way. Few callers
//! wait for nothing.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use smr_etcd_store::{Bundle, Command, Reply};
use smr_gateway::Lane;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::Status;

use super::Store;
use crate::failure;

/// Fewest calls in progress that make a crowd.
const CROWD: usize = 16;

/// The number of bundles into which a crowd is divided.
const SHARES: usize = 3;

/// Longest wait for further commands.
const WAIT: Duration = Duration::from_millis(10);

/// The commands of one kind.
pub(super) struct Bundler {
    /// Each call in progress holds a reference.
    calls: Arc<()>,
    /// A bundle leaves from this size on. No command in it is longer than a quarter of that.
    full_bytes: usize,
    open: Mutex<Option<Open>>,
}

struct Open {
    members: Vec<Member>,
    bytes: usize,
    /// To the task that sends the bundle.
    due: oneshot::Sender<Vec<Member>>,
}

/// A command, and the way to its caller. Without a reply, it has not run.
type Member = (Vec<u8>, oneshot::Sender<Result<Option<Vec<u8>>, Status>>);

impl Bundler {
    /// A read of more than 4 KiB would take a slot.
    pub(super) fn of(kind: Bundle) -> Bundler {
        let full_bytes = if kind == Bundle::Lookups { 3 << 10 } else { 32 << 10 };
        Bundler { calls: Arc::default(), full_bytes, open: Mutex::default() }
    }

    /// If the member begins a bundle, a task has to [await](Bundler::gathered) the result.
    fn add(&self, member: Member, calls: usize) -> Option<oneshot::Receiver<Vec<Member>>> {
        let (mut open, mut begun) = (self.open(), None);
        let bundle = open.get_or_insert_with(|| {
            let (due, members) = oneshot::channel();
            begun = Some(members);
            Open { members: Vec::new(), bytes: 0, due }
        });
        bundle.bytes += smr_wire::encoded_len(&member.0);
        bundle.members.push(member);
        let wanted = (calls / SHARES).min(Bundle::COMMANDS_MAX);
        if let Some(full) = open.take_if(|it| it.members.len() >= wanted || it.bytes >= self.full_bytes) {
            let _stopped = full.due.send(full.members);
        }
        begun
    }

    async fn gathered(&self, mut due: oneshot::Receiver<Vec<Member>>) -> Vec<Member> {
        if let Ok(members) = timeout(WAIT, &mut due).await {
            return members.unwrap_or_default();
        }
        let mut open = self.open();
        due.try_recv().ok().or_else(|| Some(open.take()?.members)).unwrap_or_default()
    }

    fn open(&self) -> MutexGuard<'_, Option<Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store {
    pub(super) async fn exchange_in(&self, kind: Bundle, bytes: &[u8]) -> Result<Reply, Status> {
        let bundler = self.bundler(kind);
        let call = Arc::clone(&bundler.calls);
        let calls = Arc::strong_count(&call) - 1;
        if calls >= CROWD && bytes.len() <= bundler.full_bytes / 4 {
            let (caller, reply) = oneshot::channel();
            if let Some(due) = bundler.add((bytes.to_vec(), caller), calls) {
                tokio::spawn(self.as_gateway().send_bundle(kind, due));
            }
            if let Some(reply) = reply.await.map_err(|_| failure::timed_out())?? {
                return self.receive(&reply);
            }
        }
        Box::pin(self.exchange(Lane::OfVerb, bytes, kind == Bundle::Lookups)).await
    }

    fn bundler(&self, kind: Bundle) -> &Bundler {
        if kind == Bundle::Lookups { &self.lookups } else { &self.writes }
    }

    async fn send_bundle(self, kind: Bundle, due: oneshot::Receiver<Vec<Member>>) {
        let (commands, callers): (Vec<_>, Vec<_>) =
            self.bundler(kind).gathered(due).await.into_iter().unzip();
        let mut replies = self.replies(kind, commands).await.map(Vec::into_iter);
        for caller in callers {
            let _gone = caller.send(replies.as_mut().map(Iterator::next).map_err(|status| status.clone()));
        }
    }

    async fn replies(&self, kind: Bundle, commands: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, Status> {
        let bytes = Command::Bundle(kind, commands).encode();
        if !self.gateway.takes(bytes.len()).await {
            return Ok(Vec::new());
        }
        let reply = self.exchange(Lane::OfVerb, &bytes, kind == Bundle::Lookups).await?;
        borsh::from_slice(&reply.result.map_err(failure::refused)?).map_err(|_| failure::other_application())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_bundle_leaves_with_its_share_of_the_crowd_or_full_or_after_its_wait() {
        for (calls, bytes, sizes) in
            [(120, 10, &[40, 40, 20][..]), (999, 10, &[96, 4]), (999, 60, &[48, 48, 4])]
        {
            let bundler = Bundler::of(Bundle::Lookups);
            let add = |_| bundler.add((vec![0; bytes], oneshot::channel().0), calls);
            let mut found = Vec::new();
            for due in Vec::from_iter((0..100).filter_map(add)) {
                found.push(bundler.gathered(due).await.len());
            }
            assert_eq!(found, sizes);
        }
    }
}
