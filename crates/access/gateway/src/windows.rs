//! Chooses the session for each command, so that commands that wait do not hold up the others.
//!
//! The window of a session cannot pass a command in progress. If quick commands used up the numbers behind a
//! `pay` that waits, the `deposit` for which it waits could never be sent. So a session belongs to the verb
//! of its oldest command in progress, and a new command goes to the first of these that has room:
//!
//! 1. a session of its verb;
//! 2. an idle session, and then the one with most room, unless its verb has its share of sessions.
//!
//! A read without a slot runs on its contact, and each session prefers another one. So a busy verb of such
//! reads takes a further session while half of all are idle. Writes would only get smaller batches by that.
//!
//! A read that shares its request with a write enters the log. So reads and writes share a session last, and
//! each kind leaves one to the other.
//!
//! A signed envelope can be sent again under another number, so the window does pass it. One that waits takes
//! only its own place. A gateway sends either such envelopes or other commands.

use std::collections::BTreeMap;

use smr_crypto::Digest;
use smr_exec::declared::MARK;
use smr_wire::Slot;
use smr_wire::client::SESSION_WINDOW_MAX;
use smr_wire::frames::Accepts;
use smr_wire::web::{Content, Envelope, Sender};

/// Half of the sessions that a service gives to one key. The rest is for other gateways with that key.
pub(crate) const SESSIONS: usize = 8;

/// The share of one verb.
const VERB_SESSIONS_MAX: usize = SESSIONS / 2;

/// Reads in progress from which a session is busy. Fewer would make batches smaller. Writes occupy the other
/// replicas too, so each one adds to this number, up to twice as much.
const BUSY: usize = 32;

/// Most verbs that are known to read. Beyond that, they are learnt again.
const READING_MAX: usize = 1024;

/// Replies with a new slot in a row after which a verb no longer counts as reading. A release may have
/// changed it, or a restore may have set the slots back.
const READING_REPLIES: u16 = 1024;

pub(crate) const WINDOW: u16 = SESSION_WINDOW_MAX;

const VERB: &str = "SMRCLOUD-GATEWAY-VERB";

/// The commands in progress in all sessions.
#[derive(Default)]
pub(crate) struct Windows {
    all: [Window; SESSIONS],
    /// The slot of the last reply.
    seen: Slot,
    /// The verbs that were answered without a slot, each with its remaining replies. It is only a hint.
    reading: BTreeMap<Digest, u16>,
}

impl Windows {
    /// A place at which `command` can be sent at once.
    pub(crate) fn take(&mut self, command: &[u8]) -> Option<Place> {
        self.place(Digest::of(VERB, &[verb_of(command)]), Sender::Client)
    }

    /// The same for a call that may need the signature of the service, and so a slot.
    pub(crate) fn take_accepting(&mut self, command: &[u8], accepts: Accepts) -> Option<Place> {
        match accepts {
            Accepts::ReplyKeys => self.take(command),
            _ => self.place(with_slot(command), Sender::Client),
        }
    }

    /// A place in the sessions of [`Lane::Bulk`].
    pub(crate) fn take_bulk(&mut self) -> Option<Place> {
        self.place(Digest::of(VERB, &[b"in bulk"]), Sender::Client)
    }

    /// A read with a proof or a key takes a slot. It counts as another verb, and so stays with the writes.
    pub(crate) fn take_for(&mut self, envelope: &Envelope) -> Option<Place> {
        let verb = match &envelope.content {
            Content::Call { once: None, command } if !envelope.wants_proof => {
                Digest::of(VERB, &[verb_of(command)])
            }
            Content::Call { command, .. } => with_slot(command),
            _ => Digest::of(VERB, &[]),
        };
        self.place(verb, envelope.sender)
    }

    /// A place for receipts that leave with `command`. They share the session of a write, and so open no
    /// further one. They avoid that of a read, which they could take into the log.
    pub(crate) fn take_beside(&mut self, command: &[u8]) -> Option<Place> {
        let verb = Digest::of(VERB, &[verb_of(command)]);
        self.place(if self.is_reading(verb) { with_slot(command) } else { verb }, Sender::Client)
    }

    fn is_reading(&self, verb: Digest) -> bool {
        self.reading.get(&verb).is_some_and(|left| *left > 0)
    }

    fn place(&mut self, verb: Digest, sender: Sender) -> Option<Place> {
        let is_own = |window: &Window| window.oldest().is_some_and(|oldest| oldest.verb == verb);
        let may_spread = self.all.iter().filter(|window| is_own(window)).count() < VERB_SESSIONS_MAX;
        let is_read = self.is_reading(verb);
        let idle = self.all.iter().filter(|window| window.pending.is_empty()).count();
        let of_other_kind =
            |window: &Window| if is_read { window.pending.len() - window.reads } else { window.reads };
        let others: usize = self.all.iter().map(of_other_kind).sum();
        let is_last_reserved = idle == 1 && others == 0 && !self.reading.is_empty();
        let is_busy = |pending| is_read && idle > SESSIONS / 2 && pending >= BUSY + others.min(BUSY);
        let rank = |window: &Window| match (window.pending.len(), u64::from(WINDOW) - window.room()) {
            (_, used) if of_other_kind(window) > 0 && !is_own(window) => Rank::OtherKind { used },
            (0, used) if is_last_reserved => Rank::OtherKind { used },
            (_, used) if !is_own(window) => Rank::OtherVerb { used },
            (pending, _) if is_busy(pending) => Rank::Busy { pending },
            (pending, _) => Rank::Own { pending },
        };
        let windows = self.all.iter_mut().enumerate();
        let (session, window) = windows
            .filter(|(_, window)| window.room() > 0 && (may_spread || is_own(window)))
            .min_by_key(|(_, window)| rank(window))?;
        window.reads += usize::from(is_read);
        Some(Place { session, is_read, position: window.push(verb, sender), verb, seen: self.seen })
    }

    /// A command of the log has a later slot than each reply before it.
    pub(crate) fn note_reply(&mut self, place: Place, slot: Slot) {
        self.seen = slot;
        if slot > place.seen {
            self.reading.entry(place.verb).and_modify(|left| *left = left.saturating_sub(1));
        } else if self.reading.insert(place.verb, READING_REPLIES).is_none()
            && self.reading.len() > READING_MAX
        {
            self.reading.clear();
        }
    }

    pub(crate) fn release(&mut self, place: Place) {
        let window = &mut self.all[place.session];
        window.pending.remove(&place.position);
        window.reads -= usize::from(place.is_read);
    }

    pub(crate) fn pending(&self) -> usize {
        self.all.iter().map(|window| window.pending.len()).sum()
    }
}

/// The commands with which a call shares its sessions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lane {
    /// Those with the same first word.
    OfVerb,
    /// Those with large replies. They count as one further verb.
    Bulk,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    pub(crate) session: usize,
    /// Whether the command will likely take no slot.
    pub(crate) is_read: bool,
    position: u64,
    verb: Digest,
    /// The slot of the last reply before the command.
    seen: Slot,
}

/// The session with the lowest gets a command.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Own { pending: usize },
    OtherVerb { used: u64 },
    Busy { pending: usize },
    OtherKind { used: u64 },
}

#[derive(Default)]
struct Window {
    next: u64,
    pending: BTreeMap<u64, Pending>,
    /// Of the `pending`.
    reads: usize,
}

struct Pending {
    verb: Digest,
    /// The oldest position in progress when this command came. The client may number concurrent commands in
    /// any order, so the window counts from there. `None` if the window passes the command.
    floor: Option<u64>,
}

impl Window {
    fn oldest(&self) -> Option<&Pending> {
        self.pending.values().next()
    }

    fn room(&self) -> u64 {
        let floor = self.oldest().and_then(|oldest| oldest.floor);
        u64::from(WINDOW) - floor.map_or(self.pending.len() as u64, |floor| self.next - floor)
    }

    fn push(&mut self, verb: Digest, sender: Sender) -> u64 {
        let position = self.next;
        let floor = self.pending.keys().next().copied().unwrap_or(position);
        self.pending.insert(position, Pending { verb, floor: (sender == Sender::Client).then_some(floor) });
        self.next += 1;
        position
    }
}

fn with_slot(command: &[u8]) -> Digest {
    Digest::of(VERB, &[verb_of(command), b"with a slot"])
}

fn verb_of(command: &[u8]) -> &[u8] {
    command.strip_prefix(MARK).unwrap_or(command).split(u8::is_ascii_whitespace).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_schema::form::named;
    use smr_wire::ServiceId;

    use super::*;
    use crate::client_question;

    fn signed(verb: &str) -> Envelope {
        let question = client_question(ServiceId(Digest::default()), named(verb, "{}"));
        Envelope { sender: Sender::Login(PublicKey([1; 32])), wants_proof: false, ..question }
    }

    #[test]
    fn a_signed_envelope_that_waits_takes_only_its_own_place() {
        let (mut windows, pay) = (Windows::default(), signed("pay"));
        while let Some(quick) = windows.take_for(&pay) {
            windows.release(quick);
            windows.take_for(&pay);
        }
        assert_eq!(windows.pending(), VERB_SESSIONS_MAX * usize::from(WINDOW));
    }

    #[test]
    fn envelopes_count_by_their_verb_and_a_read_with_a_proof_is_a_write() {
        let mut windows = Windows::default();
        let first = windows.take_for(&signed("browse")).unwrap();
        windows.note_reply(first, Slot(0));
        let later = [signed("browse"), Envelope { wants_proof: true, ..signed("browse") }, signed("order")];
        let places = later.map(|envelope| windows.take_for(&envelope).unwrap());
        let kinds = places.map(|place| (place.is_read, place.session == first.session));
        assert_eq!(kinds, [(true, true), (false, false), (false, false)]);
        assert!(!windows.take_accepting(b"browse", Accepts::ServiceKey).unwrap().is_read);
    }

    #[test]
    fn receipts_share_the_session_of_a_write_and_avoid_that_of_a_read() {
        let mut windows = Windows::default();
        let [read, write] = [b"get", b"put"].map(|command| windows.take(command).unwrap());
        windows.note_reply(read, Slot(0));
        assert_eq!(windows.take_beside(b"put").unwrap().session, write.session);
        assert_ne!(windows.take_beside(b"get").unwrap().session, read.session);
    }

    #[test]
    fn commands_that_wait_fill_their_share_and_others_continue() {
        let mut windows = Windows::default();
        while windows.take(b"pay ann bob 5").is_some() {
            for _ in 0..3 {
                let place = windows.take(b"deposit carl 1").unwrap();
                windows.release(place);
            }
        }
        assert_eq!(windows.pending(), VERB_SESSIONS_MAX * usize::from(WINDOW));
    }

    #[test]
    fn bulk_leaves_sessions_to_other_commands() {
        let mut windows = Windows::default();
        let bulk = Vec::from_iter(std::iter::from_fn(|| windows.take_bulk()).map(|place| place.session));
        assert!(!bulk.contains(&windows.take(b"renew").unwrap().session));
    }

    #[test]
    fn a_window_counts_from_the_lowest_number_that_a_waiting_command_may_have() {
        let mut windows = Windows::default();
        let [quick, waiting] = [b"pay 1", b"pay 2"].map(|command| windows.take(command).unwrap());
        windows.release(quick);
        for position in 2..2 * WINDOW {
            let place = windows.take(b"pay 3").unwrap();
            assert_eq!(place.session == waiting.session, position < WINDOW, "{position}");
            windows.release(place);
        }
    }

    #[test]
    fn only_busy_reads_spread_and_they_leave_sessions_for_others() {
        let mut windows = Windows::default();
        for (verb, count) in [("order", 2 * BUSY), ("browse", 6 * BUSY)] {
            let first = windows.take(verb.as_bytes()).unwrap();
            windows.note_reply(first, Slot(1));
            (1..count).for_each(|_| _ = windows.take(verb.as_bytes()).unwrap());
        }
        assert_eq!(windows.all.map(|window| window.pending.len() / BUSY), [2, 2, 2, 2, 0, 0, 0, 0]);
    }

    #[test]
    fn reads_and_writes_of_many_verbs_share_no_session() {
        for kinds in [["read", "write"], ["write", "read"]] {
            let mut windows = Windows::default();
            let verbs = |kind| (0..3 * SESSIONS).map(move |number| format!("{kind}{number}").into_bytes());
            for verb in verbs("read") {
                let place = windows.take(&verb).unwrap();
                windows.note_reply(place, Slot(0));
                windows.release(place);
            }
            kinds.repeat(2).into_iter().flat_map(verbs).for_each(|verb| _ = windows.take(&verb).unwrap());
            assert!(windows.all.iter().all(|window| [0, window.pending.len()].contains(&window.reads)));
        }
    }

    #[test]
    fn a_verb_that_takes_slots_again_stops_counting_as_a_read() {
        let mut windows = Windows::default();
        let reads = (0..2 * u64::from(READING_REPLIES)).filter(|slot| {
            let place = windows.take(b"browse").unwrap();
            windows.note_reply(place, Slot(*slot));
            windows.release(place);
            place.is_read
        });
        assert_eq!(reads.count(), usize::from(READING_REPLIES));
    }

    #[test]
    fn both_forms_of_a_verb_share_a_session() {
        let mut windows = Windows::default();
        let commands =
            [b"pay 1".to_vec(), named("pay", r#"{"n":2}"#), named("pay", r#"{"n":3}"#), named("a", "{}")];
        let [first, second, third, other] = commands.map(|command| windows.take(&command).unwrap().session);
        assert!(first == second && first == third && first != other);
    }

    #[test]
    fn more_verbs_than_sessions_share_all_windows() {
        let mut windows = Windows::default();
        let taken = (0..u32::MAX).map_while(|verb| windows.take(verb.to_string().as_bytes())).count();
        assert_eq!(taken, SESSIONS * usize::from(WINDOW));
    }
}
