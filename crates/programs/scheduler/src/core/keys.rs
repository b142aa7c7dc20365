//! Locks on keys and on ranges of keys, for strict two-phase locking. A task keeps them until it leaves or
//! waits on a condition.
//!
//! A request enters the table in its turn. It is granted once no request of an earlier turn conflicts with
//! it, whether that one is granted or queued. So it makes no difference whether an earlier task leaves before
//! or after the turn.
//!
//! If the youngest task of a cycle of waits waits here and holds no other lock, it is *undone*, not ended: it
//! loses its key locks and its place in the list. It returns when the oldest task of the cycle has left or
//! waits. So an older task makes progress between two attempts of a task. The victims of one task return one
//! after the other, since together they would probably collide again.

use std::collections::BTreeMap;
use std::ops::Range;

use super::trace::Kind;
use super::*;

/// Stands for all key locks in the phase of a task. It has no record.
pub(super) const KEYS: LockId = LockId(usize::MAX);

/// The keys of a lock. Keys are bytes, in lexicographic order.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Span {
    /// One key.
    Key(Vec<u8>),
    /// All keys in a range. Each request is compared with all ranges, so a task should lock few.
    Range(Range<Vec<u8>>),
}

/// The tasks with which a task shares its keys.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Access {
    /// All others that read.
    Read,
    /// None.
    Write,
}

/// A request for key locks. They are granted together.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct KeyRequest {
    spans: Vec<Span>,
    access: Access,
}

impl KeyRequest {
    /// A request for all of `spans`.
    #[must_use]
    pub fn new(mut spans: Vec<Span>, access: Access) -> KeyRequest {
        spans.retain(|span| !matches!(span, Span::Range(range) if range.is_empty()));
        KeyRequest { spans, access }
    }
}

/// The key locks of one task.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct TaskKeys {
    held: Vec<Span>,
    /// The request that is not granted yet.
    wanted: Option<KeyRequest>,
    /// The turn in which that request entered the table; 0 after a grant. Turns count from 1.
    turn: u64,
    is_undone: bool,
}

/// The granted and the queued requests of all tasks.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct KeyTable {
    /// The requests for each key, in the order of turns.
    keys: BTreeMap<Vec<u8>, Vec<Asker>>,
    ranges: Vec<(Range<Vec<u8>>, Asker)>,
    /// Queued tasks in the order of turns, each with one task that it waits for.
    queue: Vec<(usize, usize)>,
    undone: Vec<Undone>,
    /// Tasks that were undone in this round. They lose their locks when it ends.
    victims: Vec<usize>,
    turns: u64,
}

/// An undone task.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Undone {
    task: usize,
    /// The rank of the oldest task of its cycle.
    winner: Option<u64>,
    /// That task, or the youngest of its older victims.
    awaits: usize,
}

/// A request in the table.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Asker {
    task: usize,
    turn: u64,
    access: Access,
    /// Whether it asks for nothing but one key.
    is_single: bool,
}

impl KeyTable {
    /// The requests that overlap `span`. Those for one key come latest first.
    fn overlapping<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = Asker> {
        let keys = match span {
            Span::Key(key) => self.keys.range::<Vec<u8>, _>(key..=key),
            Span::Range(range) => self.keys.range::<Vec<u8>, _>(&range.start..&range.end),
        };
        let ranges = self.ranges.iter().rev().filter(move |(other, _)| match span {
            Span::Key(key) => other.contains(key),
            Span::Range(range) => other.start < range.end && range.start < other.end,
        });
        keys.flat_map(|(_, askers)| askers.iter().rev()).chain(ranges.map(|(_, asker)| asker)).copied()
    }

    /// The requests of other tasks for which the request of `task` has to wait.
    fn conflicts<'a>(&'a self, task: usize, own: &'a TaskKeys) -> impl Iterator<Item = Asker> {
        let KeyRequest { spans, access } = own.wanted.as_ref().expect(WANTED);
        let is_exclusive = move |other: &Asker| *access == Access::Write || other.access == Access::Write;
        let overlapping = spans.iter().flat_map(|span| self.overlapping(span));
        overlapping.filter(move |other| other.task != task && other.turn < own.turn && is_exclusive(other))
    }

    fn insert(&mut self, span: &Span, asker: Asker) {
        match span {
            Span::Key(key) => match self.keys.get_mut(key) {
                Some(askers) => askers.push(asker),
                None => drop(self.keys.insert(key.clone(), vec![asker])),
            },
            Span::Range(range) => self.ranges.push((range.clone(), asker)),
        }
    }

    /// Removes the requests at `span` that satisfy `goes`.
    fn remove(&mut self, span: &Span, goes: impl Fn(&Asker) -> bool) {
        match span {
            Span::Key(key) => {
                let Some(askers) = self.keys.get_mut(key) else { return };
                askers.retain(|asker| !goes(asker));
                if askers.is_empty() {
                    self.keys.remove(key);
                }
            }
            Span::Range(_) => self.ranges.retain(|(_, asker)| !goes(asker)),
        }
    }
}

const WANTED: &str = "a task that asks for keys has a request";

impl Core {
    /// A running task asks for key locks in its next turn, and stops. [`Effect::Granted`] lets it continue.
    /// After [`Effect::Denied`], [`Core::take_undone`] indicates whether it may try again.
    ///
    /// # Errors
    /// The task does not run.
    pub fn lock_keys(
        &mut self,
        task: TaskId,
        request: KeyRequest,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Misuse> {
        let index = self.running(task)?;
        self.tasks[index].keys.get_or_insert_default().wanted = Some(request);
        self.ask(index, Op::Acquire { lock: KEYS, share: Share::All }, effects);
        Ok(())
    }

    /// Whether the last request of a task was denied because the task was undone. It then holds no lock.
    /// Returns true once.
    pub fn take_undone(&mut self, task: TaskId) -> bool {
        self.tasks[task.index].keys.take_if(|keys| keys.is_undone).is_some()
    }

    /// The first key of each queued request for keys.
    pub fn queued_keys(&self) -> impl Iterator<Item = &[u8]> {
        let wanted =
            self.keys.queue.iter().filter_map(|(index, _)| self.tasks[*index].keys.as_ref()?.wanted.as_ref());
        wanted.filter_map(|request| request.spans.first()).map(|span| match span {
            Span::Key(key) | Span::Range(Range { start: key, .. }) => key.as_slice(),
        })
    }

    /// A primary asks for keys in its turn.
    pub(super) fn acquire_keys(&mut self, index: usize, effects: &mut Vec<Effect>) {
        self.keys.turns += 1;
        let task = &mut self.tasks[index];
        let own = task.keys.as_mut().expect(WANTED);
        own.turn = self.keys.turns;
        let blocker = self.keys.conflicts(index, own).next();
        let KeyRequest { spans, access } = own.wanted.as_ref().expect(WANTED);
        let is_single = matches!(spans[..], [Span::Key(_)]);
        let asker = Asker { task: index, turn: own.turn, access: *access, is_single };
        spans.iter().for_each(|span| self.keys.insert(span, asker));
        let Some(blocker) = blocker else { return self.grant_keys(index, effects) };
        task.phase = Phase::Queued(KEYS, Share::All);
        self.round.holder_queued |= task.holds_any();
        self.keys.queue.push((index, blocker.task));
    }

    fn grant_keys(&mut self, index: usize, effects: &mut Vec<Effect>) {
        let own = self.tasks[index].keys.as_mut().expect(WANTED);
        own.held.extend(own.wanted.take().expect(WANTED).spans);
        own.turn = 0;
        self.event(index, Kind::LockedKeys);
        self.after_grant(index, effects);
    }

    /// Frees the key locks of a task that leaves or waits, and recalls the tasks that were undone for it.
    #[inline]
    pub(super) fn finish_with_keys(&mut self, index: usize, effects: &mut Vec<Effect>) {
        if let Some(own) = self.tasks[index].keys.take() {
            self.release_keys(index, &own.held, effects);
        }
        if !self.keys.undone.is_empty() {
            self.recall_undone(index);
        }
    }

    fn release_keys(&mut self, index: usize, held: &[Span], effects: &mut Vec<Effect>) {
        held.iter().for_each(|span| self.keys.remove(span, |asker| asker.task == index));
        let mut queue = std::mem::take(&mut self.keys.queue);
        queue.retain_mut(|(waiter, blocker)| {
            if *blocker != index {
                return true;
            }
            let own = self.tasks[*waiter].keys.as_ref().expect(WANTED);
            let next = self.keys.conflicts(*waiter, own).next();
            match next {
                Some(next) => *blocker = next.task,
                None => self.grant_keys(*waiter, effects),
            }
            next.is_some()
        });
        self.keys.queue = queue;
    }

    /// Empties the queue. Its tasks ask again in new turns.
    pub(super) fn flush_keys(&mut self) {
        let tasks = &self.tasks;
        for (index, _) in std::mem::take(&mut self.keys.queue) {
            for span in &tasks[index].keys.as_ref().and_then(|own| own.wanted.as_ref()).expect(WANTED).spans {
                self.keys.remove(span, |asker| is_queued(tasks, asker));
            }
        }
    }

    /// Removes the request of a queued task from the table. The tasks behind it continue when the round ends.
    pub(super) fn withdraw_keys(&mut self, index: usize) {
        let own = self.tasks[index].keys.as_ref().expect(WANTED);
        for span in &own.wanted.as_ref().expect(WANTED).spans {
            self.keys.remove(span, |asker| asker.turn == own.turn);
        }
        self.keys.queue.retain(|(waiter, _)| *waiter != index);
        self.keys.victims.push(index);
    }

    /// All tasks for which a queued task waits, youngest first.
    pub(super) fn key_blockers(&self, index: usize) -> Vec<usize> {
        let own = self.tasks[index].keys.as_ref().expect(WANTED);
        let KeyRequest { spans, access } = own.wanted.as_ref().expect(WANTED);
        // A task that queued for the same key waits only for tasks that this one waits for too. Leaving it
        // out keeps it from becoming a victim that frees nothing.
        let is_own = |other: Asker| other.task == index && other.turn < own.turn;
        let is_plain = matches!(spans[..], [Span::Key(_)])
            && *access == Access::Write
            && !self.keys.overlapping(&spans[0]).any(is_own);
        let counts = |other: &Asker| !(is_plain && other.is_single && is_queued(&self.tasks, other));
        let mut blockers: Vec<usize> =
            self.keys.conflicts(index, own).filter(counts).map(|other| other.task).collect();
        blockers.sort_by_key(|blocker| std::cmp::Reverse(self.tasks[*blocker].rank));
        blockers.dedup();
        blockers
    }

    /// Undoes the youngest task of a cycle, if it waits for keys and holds no other lock. Returns whether it
    /// does.
    pub(super) fn undo(&mut self, youngest: usize, oldest: usize) -> bool {
        let task = &self.tasks[youngest];
        if !matches!(task.phase, Phase::Queued(KEYS, _)) || !task.held.is_empty() {
            return false;
        }
        self.withdraw_keys(youngest);
        self.tasks[youngest].phase = Phase::Undone;
        let rank = |index: &usize| self.tasks[*index].rank;
        let winner = rank(&oldest);
        let others = self.keys.undone.iter().filter(|other| other.winner == winner).map(|other| other.task);
        let awaits = others.filter(|other| rank(other) < rank(&youngest)).max_by_key(rank).unwrap_or(oldest);
        self.keys.undone.push(Undone { task: youngest, winner, awaits });
        self.event(youngest, Kind::Undone);
        true
    }

    /// Takes the locks from the tasks that were undone. No task is a primary now, so under
    /// [`crate::Blocked::KeepsPlace`] the oldest task that wants a key asks first.
    pub(super) fn release_victims(&mut self) {
        while let Some(index) = self.keys.victims.pop() {
            let task = &mut self.tasks[index];
            let own = task.keys.as_mut().expect(WANTED);
            let held = if task.phase == Phase::Undone { std::mem::take(&mut own.held) } else { Vec::new() };
            // A task without locks has read nothing, so it only repeats its request.
            own.is_undone = !held.is_empty();
            let mut effects = Vec::new();
            self.release_keys(index, &held, &mut effects);
            assert!(effects.is_empty(), "{effects:?} between two rounds");
        }
    }

    fn recall_undone(&mut self, finished: usize) {
        for Undone { task: index, .. } in self.keys.undone.extract_if(.., |undone| undone.awaits == finished)
        {
            let task = &mut self.tasks[index];
            task.phase = if task.keys.as_ref().expect(WANTED).is_undone {
                Phase::Denied(Denial::Deadlock)
            } else {
                Phase::Asks(Op::Acquire { lock: KEYS, share: Share::All })
            };
            self.round.returning.push(index);
        }
    }
}

impl Task {
    /// Whether it holds a lock of any kind.
    pub(super) fn holds_any(&self) -> bool {
        !self.held.is_empty() || self.keys.as_ref().is_some_and(|keys| !keys.held.is_empty())
    }
}

fn is_queued(tasks: &[Task], asker: &Asker) -> bool {
    tasks[asker.task].keys.as_ref().is_some_and(|keys| keys.turn == asker.turn)
}
