//! The current round: its primaries, and whether it made progress.

use super::list::{HEAD, Node};
use super::turns::{Turn, Turns};
use crate::config::Order;

/// Up to `size` primaries and their turns.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Round {
    /// Indices of the tasks that take part, in list order.
    pub(super) primaries: Vec<usize>,
    /// Primaries that run: they have neither stopped at a request nor left.
    pub(super) running: usize,
    /// A marker ended the wait for more primaries: all tasks before it take part.
    pub(super) closed: bool,
    /// The round changed something, so a repetition of it would go another way.
    pub(super) progress: bool,
    /// A task that holds a lock had to queue. Only then can a cycle of waits have closed.
    pub(super) holder_queued: bool,
    /// The last node of the list that the round has reached.
    pub(super) cursor: Node,
    pub(super) turns: Turns,
    pub(super) size: u32,
    /// Newcomers may be admitted to fill the round: when it began, displaced tasks did not take all room.
    pub(super) admits: bool,
    /// Nodes of primaries that have left or wait. They stay until the round ends,
    /// because followers enter behind them.
    pub(super) vacated: Vec<Node>,
    /// Tasks that enter the list when the round ends, each with the node that it follows.
    pub(super) followers: Vec<(Node, usize)>,
    /// Displaced tasks whose requests were granted.
    pub(super) returning: Vec<usize>,
}

impl Round {
    pub(super) fn new(size: u32, order: Order) -> Round {
        Round {
            primaries: Vec::new(),
            running: 0,
            closed: false,
            progress: false,
            holder_queued: false,
            cursor: HEAD,
            turns: Turns::new(order),
            size,
            admits: true,
            vacated: Vec::new(),
            followers: Vec::new(),
            returning: Vec::new(),
        }
    }

    /// Begins the next round, without primaries yet.
    pub(super) fn begin(&mut self, size: u32, order: Order, clock: u64) {
        assert!(self.running == 0, "a round ended while {} primaries ran", self.running);
        self.primaries.clear();
        self.closed = false;
        self.progress = false;
        self.holder_queued = false;
        self.cursor = HEAD;
        self.size = size;
        self.turns.reset(order, clock);
    }

    pub(super) fn is_full(&self) -> bool {
        self.closed || self.primaries.len() >= self.size as usize
    }

    pub(super) fn turn(&self) -> Turn {
        self.turns.next(self.primaries.len(), !self.is_full())
    }

    /// Whether the round is full and stuck. Valid only after all possible turns were served.
    pub(super) fn is_over(&self) -> bool {
        self.is_full() && self.running == 0
    }
}
