//! The times at which leases end unless they are renewed. One tick checks many of them, whereas each timer
//! is a command of its own. A renewal leaves the deadline, so it writes only one row.

use smr_state::{State, Table};

/// The times are on the clock of the leases, in ms.
#[derive(Debug)]
pub(crate) struct Deadlines {
    by_time: Table<(u64, i64), ()>,
    by_lease: Table<i64, u64>,
}

impl Deadlines {
    pub(crate) fn new(state: &mut State) -> Deadlines {
        Deadlines {
            by_time: state.optional_table("deadlines"),
            by_lease: state.optional_table("lease_deadlines"),
        }
    }

    /// Saves a command that sets many deadlines a lock for each.
    pub(crate) async fn lock(&self) {
        self.by_lease.view().await;
        self.by_time.view().await;
    }

    pub(crate) async fn set(&self, id: i64, deadline_ms: Option<u64>) {
        let previous = std::mem::replace(&mut *self.by_lease.lock(&id).await, deadline_ms);
        if let Some(previous_ms) = previous {
            self.by_time.remove(&(previous_ms, id)).await;
        }
        if let Some(deadline_ms) = deadline_ms {
            self.by_time.insert(&(deadline_ms, id), &()).await;
        }
    }

    /// The first leases with a deadline up to `until_ms`.
    pub(crate) async fn due(&self, until_ms: u64, count_max: usize) -> Vec<i64> {
        let rows = self.by_time.view().await;
        rows.range(..=(until_ms, i64::MAX)).take(count_max).map(|((_, id), ())| id).collect()
    }
}
