//! Divides the room for waiting tasks among their owners.
//!
//! Waits begin and end only in turns, so all replicas deny the same waits.

use std::collections::BTreeMap;

use super::{Core, Misuse, TaskId};

/// The part of [`waiting_max`](crate::Config::waiting_max) that the tasks of one owner may use. All tasks
/// with a quota together may use half of it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct WaitQuota {
    /// Any number that names the owner.
    pub owner: u64,
    /// Most of its tasks that wait at a time.
    pub waiting_max: u32,
}

/// The numbers of waiting tasks with a quota.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Quotas {
    /// Without zeros.
    by_owner: BTreeMap<u64, u32>,
    total: u32,
}

impl Quotas {
    pub(super) fn begin_wait(&mut self, quota: Option<WaitQuota>) {
        let Some(WaitQuota { owner, .. }) = quota else { return };
        self.total += 1;
        *self.by_owner.entry(owner).or_default() += 1;
    }

    pub(super) fn end_wait(&mut self, quota: Option<WaitQuota>) {
        let Some(WaitQuota { owner, .. }) = quota else { return };
        self.total -= 1;
        let waiting = self.by_owner.remove(&owner).expect("only a running task changes its quota");
        self.by_owner.extend((waiting > 1).then_some((owner, waiting - 1)));
    }
}

impl Core {
    /// Counts the later waits of a running task against `quota`.
    ///
    /// # Errors
    /// The task does not run.
    pub fn set_wait_quota(&mut self, task: TaskId, quota: WaitQuota) -> Result<(), Misuse> {
        let index = self.running(task)?;
        self.tasks[index].quota = Some(quota);
        Ok(())
    }

    pub(super) fn may_wait(&self, index: usize) -> bool {
        let Quotas { by_owner, total } = &self.quotas;
        self.counts.waiting < self.config.waiting_max
            && self.tasks[index].quota.is_none_or(|WaitQuota { owner, waiting_max }| {
                *total < self.config.waiting_max / 2 && by_owner.get(&owner).unwrap_or(&0) < &waiting_max
            })
    }
}
