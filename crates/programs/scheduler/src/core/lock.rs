//! Locks and semaphores. Each has a number of permits: a mutex or a writer takes all, a reader one. Requests
//! are granted strictly in the order of turns, so writers do not starve.

use std::collections::VecDeque;

use super::*;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Lock {
    permits: u32,
    taken: u32,
    /// The task that holds all permits.
    pub(super) owner: Option<usize>,
    /// Requests that did not fit in their turn, in the order of turns.
    queue: VecDeque<(usize, Share)>,
    /// The last task that queued for exclusive ownership.
    last_alone: Option<usize>,
    /// A semaphore. Its waiting tasks wait for no particular holder, and a task
    /// may acquire it more than once.
    counted: bool,
    pub(super) chain: Chain,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Hold {
    pub(super) lock: LockId,
    pub(super) permits: u32,
}

impl Lock {
    pub(super) const fn new(permits: u32, counted: bool) -> Lock {
        Lock {
            permits,
            taken: 0,
            owner: None,
            queue: VecDeque::new(),
            last_alone: None,
            counted,
            chain: Chain::EMPTY,
        }
    }

    fn fits(&self, share: Share) -> bool {
        match share {
            Share::All => self.taken == 0,
            Share::Part(permits) => self.owner.is_none() && permits <= self.permits - self.taken,
        }
    }

    pub(super) fn is_free(&self) -> bool {
        self.taken == 0 && self.queue.is_empty()
    }

    /// Grants a share that fits.
    pub(super) fn give(
        &mut self,
        lock: LockId,
        share: Share,
        index: usize,
        task: &mut Task,
        trace: &mut Trace,
    ) {
        let permits = match share {
            Share::All => {
                self.owner = Some(index);
                self.permits
            }
            Share::Part(permits) => permits,
        };
        self.taken += permits;
        task.held.push(Hold { lock, permits });
        task.behind = None;
        trace.grant(&mut self.chain, task.rank.unwrap_or(u64::MAX), task.step);
    }

    fn flush(&mut self) {
        self.queue.clear();
        self.last_alone = None;
    }

    /// Whether this is a semaphore, whose waiting tasks wait for no particular holder.
    pub(super) fn is_counted(&self) -> bool {
        self.counted
    }

    pub(super) fn is_shared(&self) -> bool {
        self.taken > 0 && self.owner.is_none()
    }
}

impl Core {
    /// The number of tasks that are queued for `lock`.
    #[must_use]
    pub fn queued(&self, lock: LockId) -> usize {
        self.find_lock(lock).map_or(0, |record| record.queue.len())
    }

    pub(super) fn check_acquire(&self, index: usize, lock: LockId, share: Share) -> Result<(), Misuse> {
        let record = self.find_lock(lock)?;
        if let Share::Part(permits) = share
            && permits > record.permits
        {
            return Err(Misuse::TooManyPermits);
        }
        let held = !record.counted && self.tasks[index].held.iter().any(|hold| hold.lock == lock);
        if held { Err(Misuse::HeldByAsker) } else { Ok(()) }
    }

    /// A primary asks for a lock in its turn.
    pub(super) fn acquire(&mut self, index: usize, lock: LockId, share: Share, effects: &mut Vec<Effect>) {
        let record = &mut self.locks[lock.0];
        if record.queue.is_empty() && record.fits(share) {
            return self.grant(index, lock, share, effects);
        }
        record.queue.push_back((index, share));
        let owner = record.owner;
        let task = &mut self.tasks[index];
        task.phase = Phase::Queued(lock, share);
        task.behind = record.last_alone;
        if share == Share::All {
            record.last_alone = Some(index);
        }
        self.round.holder_queued |= task.holds_any();
        effects.extend(owner.map(|owner| Effect::Wanted(self.id(owner))));
    }

    fn grant(&mut self, index: usize, lock: LockId, share: Share, effects: &mut Vec<Effect>) {
        let id = self.id(index);
        let record = &mut self.locks[lock.0];
        let task = &mut self.tasks[index];
        record.give(lock, share, index, task, &mut self.trace);
        if share == Share::All && !record.queue.is_empty() {
            effects.push(Effect::Wanted(id));
        }
        self.after_grant(index, effects);
    }

    /// Lets a task continue whose request was granted: a primary at once, a displaced task in the next round.
    #[inline]
    pub(super) fn after_grant(&mut self, index: usize, effects: &mut Vec<Effect>) {
        let task = &mut self.tasks[index];
        if task.place.is_some() {
            self.proceed(index, effects);
        } else {
            task.phase = Phase::Resumes;
            self.round.progress = true;
            self.round.returning.push(index);
        }
    }

    /// Takes a share of a lock back from a task. Returns false if the task does not hold it.
    pub(super) fn release(
        &mut self,
        index: usize,
        lock: LockId,
        share: Share,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let permits = match share {
            Share::All => self.locks[lock.0].permits,
            Share::Part(permits) => permits,
        };
        let held = &mut self.tasks[index].held;
        let hold = Hold { lock, permits };
        if held.last() == Some(&hold) {
            held.pop();
        } else {
            let Some(place) = held.iter().rposition(|other| *other == hold) else { return false };
            held.remove(place);
        }
        let record = &mut self.locks[lock.0];
        record.taken -= hold.permits;
        if record.owner == Some(index) {
            record.owner = None;
        }
        self.pass_on(lock, effects);
        self.locks.end_use(lock.0);
        true
    }

    /// Grants the lock to queued requests in order, as long as they fit.
    pub(super) fn pass_on(&mut self, lock: LockId, effects: &mut Vec<Effect>) {
        while let Some((index, share)) = self.next_in_queue(lock) {
            self.grant(index, lock, share, effects);
        }
    }

    fn next_in_queue(&mut self, lock: LockId) -> Option<(usize, Share)> {
        let record = &mut self.locks[lock.0];
        let (_, share) = *record.queue.front()?;
        if record.fits(share) { record.queue.pop_front() } else { None }
    }

    /// Empties the queue of a lock. Its tasks ask again in new turns.
    pub(super) fn flush(&mut self, lock: LockId) {
        if lock == KEYS { self.flush_keys() } else { self.locks[lock.0].flush() }
    }

    /// Removes a task from the queue of a lock.
    pub(super) fn withdraw(&mut self, index: usize, lock: LockId) {
        let record = &mut self.locks[lock.0];
        record.queue.retain(|(other, _)| *other != index);
        if record.last_alone == Some(index) {
            record.last_alone = None;
        }
        for task in &mut self.tasks {
            task.behind = task.behind.filter(|ahead| *ahead != index);
        }
        self.locks.end_use(lock.0);
    }
}
