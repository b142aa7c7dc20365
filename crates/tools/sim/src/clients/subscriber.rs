//! The subscription of a simulated client: the follower of production, and what it has given out.

use smr_client::{Certified, Event, Failure, Follower, StreamEvent, Ticket};
use smr_wire::Timestamp;
use smr_wire::stream::{Answer, Push, Start, StreamError};

use crate::events::EVENTS;

/// No command of a client has it.
pub(super) const READ: Ticket = Ticket(u64::MAX);

#[derive(Debug)]
pub struct Subscriber {
    follower: Follower,
    /// Each event with the time of its arrival, in microseconds.
    pub seen: Vec<(u64, StreamEvent)>,
    /// How often the service has refused its cursor. It began again with the oldest event then.
    pub diverged: usize,
    /// How many of its events have come without a read.
    pub pushed: usize,
    pub reads: u64,
}

impl Subscriber {
    pub(super) fn new() -> Subscriber {
        Subscriber {
            follower: Follower::new(EVENTS, Start::Oldest),
            seen: Vec::new(),
            diverged: 0,
            pushed: 0,
            reads: 0,
        }
    }

    pub(super) fn due_us(&self) -> Option<u64> {
        self.follower.due().map(|due| due.0 * 1000)
    }

    pub(super) fn read_if_due(&mut self, now_us: u64) -> Option<Event> {
        self.due_us().filter(|due_us| *due_us <= now_us)?;
        self.reads += 1;
        Some(Event::Call { ticket: READ, command: self.follower.read().command() })
    }

    pub(super) fn on_read(&mut self, result: Result<Certified, Failure>, now_us: u64) {
        let now = Timestamp(now_us / 1000);
        match result.map(|certified| (certified.slot, Answer::of(&certified.outcome))) {
            Ok((slot, Answer::Page(page))) => {
                self.seen
                    .extend(self.follower.on_page(now, slot, page).into_iter().map(|event| (now_us, event)));
            }
            Ok((_, Answer::Refused(StreamError::Diverged))) => {
                *self = Subscriber { diverged: self.diverged + 1, ..Subscriber::new() };
            }
            _ => self.follower.on_failure(now),
        }
    }

    pub(super) fn on_push(&mut self, push: &Push, now_us: u64) {
        let events = self.follower.on_push(Timestamp(now_us / 1000), push);
        self.pushed += events.len();
        self.seen.extend(events.into_iter().map(|event| (now_us, event)));
    }
}
