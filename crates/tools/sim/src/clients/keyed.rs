//! Clients with idempotency keys. A call and all its repeats share one record of the history, so the checks
//! of the history and of unique commands find a key that executes twice.

use smr_client::{Event, IdempotencyKey, Ticket};
use smr_wire::frames::Accepts;
use smr_wire::idempotency::KeyHeader;

use super::{Client, NEVER};
use crate::history::{Ask, BankOp, Op, Record};
use crate::setting::Setting;

/// Number of its partner's latest calls among which a repeater chooses.
const RECENT: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// Its calls have no keys.
    Plain,
    /// Each of its calls has a new key.
    Caller,
    /// It repeats calls of the client before it.
    Repeater,
}

impl Role {
    pub(super) fn of(setting: &Setting, index: usize) -> Role {
        match (setting.keyed, index % 2) {
            (false, _) => Role::Plain,
            (true, 0) => Role::Caller,
            (true, _) => Role::Repeater,
        }
    }
}

impl Client {
    /// Repeats a call of the partner, whether it has ended or not. A read without a slot may get a newer
    /// answer, so reads are left out.
    pub(super) fn repeat(&mut self, now_us: u64, history: &mut [Record]) {
        let is_read = |ask: &Ask| matches!(ask, Ask::Kv(_, Op::Get) | Ask::Bank(BankOp::Total));
        let fits = |place: &usize| history[*place].client + 1 == self.index && !is_read(&history[*place].ask);
        let recent: Vec<usize> = (0..history.len()).rev().filter(fits).take(RECENT).collect();
        if let Some(last) = recent.len().checked_sub(1) {
            let choice = usize::try_from(self.rng.within(0, last as u64)).expect("few");
            self.asked += 1;
            self.call_once(recent[choice], now_us, history);
        }
    }

    /// Calls the command at `place` in the history, with that place as its key.
    pub(super) fn call_once(&mut self, place: usize, now_us: u64, history: &mut [Record]) {
        let (ticket, header) =
            (Ticket(self.asked), KeyHeader::new(IdempotencyKey::of(&place.to_le_bytes()), 0));
        self.in_flight.insert(ticket, place);
        let (header, command, limit_ms) = (Some(Box::new(header)), history[place].command(), self.limit_ms);
        let call = Event::CallWithin { ticket, header, command, limit_ms, accepts: Accepts::ReplyKeys };
        self.step(call, now_us, history);
    }
}

/// Whether `answer` is the first one for the key of `record`. A call that did not run is none, since a repeat
/// may run.
///
/// # Panics
/// If the key has had another answer.
pub(super) fn is_first(record: &Record, answer: &str) -> bool {
    if let Some((_, first)) = record.answer.as_ref().filter(|_| answer != NEVER) {
        assert!(first == answer, "a repeat gets {answer:?}: {record:?}");
    }
    record.answer.is_none() && answer != NEVER
}
