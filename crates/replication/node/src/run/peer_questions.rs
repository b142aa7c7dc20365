//! Questions of peers that may cost much more to answer than to ask, so each peer has budgets.
//!
//! - Questions for consensus are answered at once or, beyond the budget, dropped. The peer repeats them with
//!   its current needs.
//! - Questions for state wait in a bounded queue. Some are answered even under load, the others while the
//!   replica has nothing to execute. So a lagging replica gets a large state as fast as possible, and clients
//!   hardly notice it.

use std::collections::VecDeque;
use std::time::Duration;

use smr_wire::ReplicaId;
use tokio::time::Instant;

use crate::net::budget::Budget;
use crate::net::limits::Limits;

/// Maximum number of waiting questions of one peer. A correct peer has fewer in progress.
const WAITING_MAX: usize = 64;

/// A replica that had nothing to execute for this time is idle. Answers also take processor time from the
/// execution of commands.
const QUIET: Duration = Duration::from_millis(10);

/// The budget that an answer is charged to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Account {
    Consensus,
    /// Parts of a state, answered even under load.
    State,
    /// Parts of a state, answered while the replica is idle.
    Idle,
}

/// The waiting questions and the budgets of all peers.
#[derive(Debug)]
pub(crate) struct Questions<Q> {
    peers: Vec<Peer<Q>>,
    /// The peer that comes first in the next turn.
    first: usize,
    /// When the replica last had something to execute.
    executed: Option<Instant>,
}

#[derive(Debug)]
struct Peer<Q> {
    consensus: Budget,
    state: Budget,
    idle: Budget,
    waiting: VecDeque<Q>,
}

impl<Q> Questions<Q> {
    pub(crate) fn new(size: usize, limits: &Limits, now: Instant) -> Questions<Q> {
        let mut questions = Questions { peers: Vec::new(), first: 0, executed: None };
        questions.grow(size, limits, now);
        questions
    }

    /// Adds further members, so that there are `size`.
    pub(crate) fn grow(&mut self, size: usize, limits: &Limits, now: Instant) {
        let peer = || Peer {
            consensus: Budget::new(limits.answers, now),
            state: Budget::new(limits.state_answers, now),
            idle: Budget::new(limits.idle_answers, now),
            waiting: VecDeque::new(),
        };
        self.peers.resize_with(self.peers.len().max(size), peer);
    }

    /// Answers the successor of the replica `me` under load as fast as at rest. It has no other source, and
    /// must outrun the changes of the state.
    pub(crate) fn favouring(mut self, me: ReplicaId, limits: &Limits, now: Instant) -> Questions<Q> {
        self.grow(me.index() + 1, limits, now);
        self.peers[me.index()].state = Budget::new(limits.idle_answers, now);
        self
    }

    /// Whether a consensus question is within the budget.
    pub(crate) fn allows(&mut self, asker: ReplicaId, now: Instant) -> bool {
        self.peers[asker.index()].consensus.allows(now)
    }

    /// Queues a question for state; false if the queue of the peer is full.
    pub(crate) fn put(&mut self, asker: ReplicaId, question: Q) -> bool {
        let waiting = &mut self.peers[asker.index()].waiting;
        let has_room = waiting.len() < WAITING_MAX;
        if has_room {
            waiting.push_back(question);
        }
        has_room
    }

    /// Notes that the replica has something to execute.
    pub(crate) fn executes(&mut self, now: Instant) {
        self.executed = Some(now);
    }

    /// The earliest time to answer a waiting question, if the replica stays idle until then.
    pub(crate) fn next(&mut self, now: Instant) -> Option<Instant> {
        let waiting = self.peers.iter_mut().filter(|peer| !peer.waiting.is_empty());
        let allowed = waiting.map(|peer| peer.idle.allows_at(now)).min()?;
        Some(self.executed.map_or(allowed, |executed| allowed.max(executed + QUIET)))
    }

    /// The next question that `account` allows, taken from the peers in rotation.
    pub(crate) fn take(&mut self, now: Instant, account: Account) -> Option<Q> {
        let size = self.peers.len();
        for index in (self.first..size).chain(0..self.first) {
            let peer = &mut self.peers[index];
            if !peer.waiting.is_empty() && peer.budget(account).allows(now) {
                self.first = (index + 1) % size;
                return peer.waiting.pop_front();
            }
        }
        None
    }

    /// Charges an answer to the budget of the peer.
    pub(crate) fn answered(&mut self, asker: ReplicaId, account: Account, bytes: usize) {
        self.peers[asker.index()].budget(account).charge(bytes);
    }
}

impl<Q> Peer<Q> {
    fn budget(&mut self, account: Account) -> &mut Budget {
        match account {
            Account::Consensus => &mut self.consensus,
            Account::State => &mut self.state,
            Account::Idle => &mut self.idle,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::budget::BudgetLimits;

    const ONE: ReplicaId = ReplicaId(1);
    const TWO: ReplicaId = ReplicaId(2);

    fn questions(now: Instant) -> Questions<u32> {
        let mut limits = Limits::for_config(&smr_replica::Config::default(), 4);
        limits.answers = BudgetLimits { bytes_per_second: 10, burst_bytes: 100 };
        limits.state_answers = BudgetLimits { bytes_per_second: 10, burst_bytes: 100 };
        limits.idle_answers = BudgetLimits { bytes_per_second: 1000, burst_bytes: 200 };
        Questions::new(3, &limits, now)
    }

    #[test]
    fn questions_beyond_a_budget_wait_for_idle_time_and_peers_take_turns() {
        let now = Instant::now();
        let mut questions = questions(now);
        assert!([11, 12, 13].into_iter().all(|question| questions.put(ONE, question)));
        assert_eq!(questions.take(now, Account::State), Some(11));
        questions.answered(ONE, Account::State, 150);
        assert!(questions.put(TWO, 21));
        assert_eq!(questions.take(now, Account::State), Some(21), "another's budget is its own");
        questions.answered(TWO, Account::State, 100);
        assert!(questions.put(TWO, 22));
        assert_eq!(questions.next(now), Some(now));
        assert_eq!(questions.take(now, Account::State), None);
        assert_eq!([(); 3].map(|()| questions.take(now, Account::Idle)), [Some(12), Some(22), Some(13)]);
        assert_eq!((questions.take(now, Account::Idle), questions.next(now)), (None, None));
    }

    #[test]
    fn a_state_transfer_takes_nothing_from_the_budget_of_consensus() {
        let now = Instant::now();
        let mut questions = questions(now);
        questions.answered(ONE, Account::State, 1_000_000);
        questions.answered(ONE, Account::Idle, 1_000_000);
        assert!(questions.allows(ONE, now), "a lagging replica fetches decisions after the state");
        questions.answered(ONE, Account::Consensus, 150);
        assert!(!questions.allows(ONE, now) && questions.allows(TWO, now));
    }

    #[test]
    fn a_waiting_question_has_its_turn_without_idle_time() {
        let now = Instant::now();
        let mut questions = questions(now);
        questions.answered(ONE, Account::State, 109);
        assert!(questions.put(ONE, 1));
        assert_eq!(questions.take(now + Duration::from_millis(900), Account::State), None);
        assert_eq!(questions.take(now + Duration::from_secs(1), Account::State), Some(1));
    }

    #[test]
    fn a_replica_that_executes_is_not_idle() {
        let now = Instant::now();
        let mut questions = questions(now);
        questions.executes(now);
        assert_eq!(questions.next(now), None, "nothing waits");
        assert!(questions.put(ONE, 1));
        assert_eq!(questions.next(now), Some(now + QUIET));
        assert_eq!(questions.next(now + 2 * QUIET), Some(now + 2 * QUIET));
    }

    #[test]
    fn idle_answers_and_waiting_questions_are_limited_too() {
        let now = Instant::now();
        let mut questions = questions(now);
        questions.answered(ONE, Account::Idle, 300);
        assert!((0..64).all(|question| questions.put(ONE, question)));
        assert!(!questions.put(ONE, 64));
        assert_eq!(questions.take(now, Account::Idle), None);
        let then = questions.next(now).unwrap();
        assert!(then > now + Duration::from_millis(100) && then < now + Duration::from_millis(103));
        assert_eq!((questions.take(then, Account::Idle), questions.next(then)), (Some(0), Some(then)));
    }
}
