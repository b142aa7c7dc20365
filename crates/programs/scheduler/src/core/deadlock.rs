//! Cycles of waits. At the end of a round, every lock owner has stopped at a request. These requests are the
//! same on all replicas, so the cycles are too.
//!
//! A cycle never resolves by itself, and each of its tasks holds a lock. The search therefore runs only after
//! rounds in which a task that holds a lock has queued.

use super::*;

/// Two tasks of a cycle of waits.
struct Cycle {
    youngest: usize,
    oldest: usize,
}

impl Core {
    /// Ends or undoes the youngest task of every cycle of waits that a primary waits for.
    /// Returns whether there was one.
    pub(super) fn doom_cycles(&mut self) -> bool {
        let before = self.walks;
        let mut found = false;
        for place in 0..self.round.primaries.len() {
            let start = self.round.primaries[place];
            if matches!(self.tasks[start].phase, Phase::Queued(KEYS, _)) && !self.tasks[start].holds_any() {
                // Each cycle has a task that holds a lock.
                continue;
            }
            // The search leaves a task alone once everything that it waits for was
            // visited without finding a cycle.
            while self.tasks[start].walk <= before {
                self.walks += 1;
                match self.cycle_from(start, before) {
                    Some(Cycle { youngest, oldest }) => {
                        if !self.undo(youngest, oldest) {
                            self.doom(youngest);
                        }
                        found = true;
                    }
                    None => break,
                }
            }
        }
        found
    }

    /// A depth-first search from `start`. Returns the first cycle. Tasks that lead to no cycle are marked,
    /// and later searches skip them.
    fn cycle_from(&mut self, start: usize, before: u64) -> Option<Cycle> {
        let mut path: Vec<(usize, Vec<usize>)> = vec![(start, self.blockers(start))];
        while let Some((at, ahead)) = path.last_mut() {
            let at = *at;
            let Some(next) = ahead.pop() else {
                self.tasks[at].walk = self.walks;
                path.pop();
                continue;
            };
            if let Some(first) = path.iter().position(|(on, _)| *on == next) {
                let cycle = || path[first..].iter().map(|(on, _)| *on);
                let rank = |on: &usize| self.tasks[*on].rank;
                return Some(Cycle {
                    youngest: cycle().max_by_key(rank)?,
                    oldest: cycle().min_by_key(rank)?,
                });
            }
            if self.tasks[next].walk <= before {
                let blockers = self.blockers(next);
                path.push((next, blockers));
            }
        }
        None
    }

    /// All tasks for which a task waits, youngest first.
    fn blockers(&self, index: usize) -> Vec<usize> {
        let task = &self.tasks[index];
        let (Phase::Asks(Op::Acquire { lock, share }) | Phase::Queued(lock, share)) = task.phase else {
            return Vec::new();
        };
        if lock == KEYS {
            // A request that has had no turn is not in the table yet.
            let is_queued = matches!(task.phase, Phase::Queued(..));
            return if is_queued { self.key_blockers(index) } else { Vec::new() };
        }
        let record = &self.locks[lock.0];
        if record.is_counted() {
            return Vec::new();
        }
        if let Some(owner) = record.owner {
            return vec![owner];
        }
        if share != Share::All {
            // Readers wait for the writer that queued before them, not for other readers.
            return task.behind.filter(|ahead| self.queues_for(*ahead, lock)).into_iter().collect();
        }
        if !record.is_shared() {
            return Vec::new();
        }
        let reads = |index: &usize| self.tasks[*index].held.iter().any(|hold| hold.lock == lock);
        let mut readers: Vec<usize> = (0..self.tasks.len()).filter(reads).collect();
        readers.sort_by_key(|reader| std::cmp::Reverse(self.tasks[*reader].rank));
        readers
    }

    fn queues_for(&self, index: usize, lock: LockId) -> bool {
        matches!(self.tasks[index].phase, Phase::Queued(at, _) if at == lock)
    }

    /// The youngest task that satisfies `of`.
    pub(super) fn youngest(&self, of: impl Fn(&Task) -> bool) -> Option<usize> {
        (0..self.tasks.len())
            .filter(|index| of(&self.tasks[*index]))
            .max_by_key(|index| self.tasks[*index].rank)
    }

    /// Ends the wait of a blocked task with a fault, which the task learns as a primary.
    pub(super) fn doom(&mut self, index: usize) {
        let task = &mut self.tasks[index];
        let displaced = task.place.is_none() && matches!(task.phase, Phase::Queued(..));
        match std::mem::replace(&mut task.phase, Phase::Denied(Denial::Deadlock)) {
            Phase::Asks(op) => self.end_use(op),
            Phase::Queued(KEYS, _) => self.withdraw_keys(index),
            Phase::Queued(lock, _) => self.withdraw(index, lock),
            phase => unreachable!("a task in phase {phase:?} waits for no lock"),
        }
        self.event(index, trace::Kind::Denied);
        if displaced {
            self.round.returning.push(index);
        }
    }
}
