//! Keeps the history for a long reader: the changes from its revision on, and the state after each.
//!
//! A sweep begins 10 s after its compaction. The reader looks for compactions far more often, and then delays
//! the sweep. So a hold takes no slot before its revision is compacted, and lapses with its gateway.

use std::time::Duration;

use smr_etcd_store::{Command, Upkeep};
use tokio::time::sleep;

use crate::store::Store;

const PAUSE: Duration = Duration::from_secs(1);

/// Holds a revision while `read` runs.
pub(crate) async fn during<T>(store: &Store, revision: i64, read: impl Future<Output = T>) -> T {
    tokio::select! {
        biased;
        result = read => result,
        never = async { Box::pin(keep(store, revision)).await } => match never {},
    }
}

async fn keep(store: &Store, revision: i64) -> ! {
    let (store, mut is_compacted) = (store.as_gateway(), false);
    loop {
        sleep(PAUSE).await;
        is_compacted =
            is_compacted || store.ask::<()>(Command::Revision).await.is_ok_and(|it| it.compacted > revision);
        if is_compacted {
            // If this fails, the reader may still finish in time. Otherwise its own command fails.
            let _ = store.ask::<()>(Command::Upkeep(Upkeep::Hold(revision))).await;
        }
    }
}
