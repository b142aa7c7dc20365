//! Sessions of clients, so that each command runs at most once.
//!
//! Replicas execute at different speeds, so a session keeps two records. Commands are *judged* when their
//! slot is admitted ([`Sessions::admit`]), by their numbers alone. Outcomes are *stored* when slots end
//! ([`Sessions::ended`]). A repeated command is recognised at once, and gets the stored outcome when its own
//! slot ends.
//!
//! Every client may open sessions. So a new session takes the room of an idle one, and is refused with a
//! certified [`Refusal::Full`] if there is none. [`room`] determines which session is idle. Replayed
//! requests do no harm: an old opening makes at most a session that soon gives way, and a
//! repeated command does not count as use.

pub mod room;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::batch::BATCH_ENTRIES_MAX;
use smr_crypto::Digest;
use smr_genesis::parameters::config::Config;
use smr_state::{Chunk, Section};
use smr_wire::client::CommandId;
use smr_wire::{ClientId, Outcome, Refusal, RequestNumber, SessionId, Slot, Timestamp};

use self::room::Use;
use crate::state::sections;
use crate::state::shared::Shared;

/// Identifies a command among those of all clients.
pub type Key = (ClientId, CommandId);

/// The numbers of the commands whose outcomes each session has.
pub(crate) type StoredReplies = Vec<(SessionId, Vec<RequestNumber>)>;

/// All sessions of the service. They are part of the replicated state. A checkpoint clones them, which is
/// cheap: a session is copied only when it changes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Sessions {
    sessions: BTreeMap<SessionId, Shared<Session>>,
    /// Active sessions, in the order in which they give way.
    by_use: BTreeSet<(Use, SessionId)>,
    /// Sessions that gave way, in the order in which they are deleted.
    retired: BTreeSet<(Use, SessionId)>,
    /// The sessions of each client, with the nonces that opened them.
    by_client: BTreeMap<ClientId, Vec<(u64, SessionId)>>,
    /// Deleted sessions, with the slot of the deletion. Repeats that were admitted earlier need them until
    /// that slot has ended.
    leaving: BTreeMap<SessionId, (Slot, Shared<Session>)>,
}

/// A client's session.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Session {
    id: SessionId,
    client: ClientId,
    /// Chosen by the client, which finds the session again by it.
    nonce: u64,
    window: u16,
    last_use: Use,
    /// The highest admitted number, and all admitted ones above the floor.
    highest: RequestNumber,
    admitted: BTreeSet<RequestNumber>,
    /// The highest number that has ended, and the outcomes above the floor. `None` if an outcome was too
    /// large to be stored.
    highest_ended: RequestNumber,
    ended: BTreeMap<RequestNumber, Option<Arc<Outcome>>>,
    reply_bytes: u64,
}

/// The decision on an ordered command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    Run,
    /// The command was admitted before. Its outcome is looked up when its slot ends.
    Repeat,
    Refused(Refusal),
}

impl Sessions {
    /// Opens the session `fresh` for `client`, or finds the one that the same nonce opened.
    ///
    /// # Errors
    /// [`Refusal::Full`] if all sessions that might make room are in use.
    pub fn open(
        &mut self,
        client: ClientId,
        Opening { nonce, window, fresh }: Opening,
        place: LogPosition,
        config: &Config,
    ) -> Result<SessionId, Refusal> {
        let known = self.by_client.get(&client).and_then(|all| all.iter().find(|(n, _)| *n == nonce));
        if let Some((_, session)) = known.copied() {
            return Ok(session);
        }
        self.make_room(client, place, config)?;
        self.insert(Shared::new(Session {
            id: fresh,
            client,
            nonce,
            window,
            last_use: Use::opened(place),
            highest: RequestNumber(0),
            admitted: BTreeSet::new(),
            highest_ended: RequestNumber(0),
            ended: BTreeMap::new(),
            reply_bytes: 0,
        }));
        Ok(fresh)
    }

    /// Sessions must be added in the order of their ids.
    fn insert(&mut self, session: Shared<Session>) {
        self.order(session.last_use).insert((session.last_use, session.id));
        self.by_client.entry(session.client).or_default().push((session.nonce, session.id));
        self.sessions.insert(session.id, session);
    }

    /// The list for sessions with this use.
    fn order(&mut self, last_use: Use) -> &mut BTreeSet<(Use, SessionId)> {
        if last_use.is_retired() { &mut self.retired } else { &mut self.by_use }
    }

    fn note_use(&mut self, id: SessionId, last_use: Use) {
        if let Some(session) = self.sessions.get_mut(&id) {
            let before = std::mem::replace(&mut session.change().last_use, last_use);
            self.order(before).remove(&(before, id));
            self.order(last_use).insert((last_use, id));
        }
    }

    /// Judges a command at `place` in the log.
    pub fn admit(
        &mut self,
        client: ClientId,
        id: SessionId,
        number: RequestNumber,
        place: LogPosition,
        config: &Config,
    ) -> Verdict {
        self.take_number(client, id, number, |last_use| last_use.executed(place, config))
    }

    /// Judges a command of a client that has no rights. Its number is used up, so that no copy of it runs
    /// when the client has rights again. But its session gives way as if there had been no command.
    pub fn admit_unlisted(&mut self, client: ClientId, id: SessionId, number: RequestNumber) -> Verdict {
        self.take_number(client, id, number, Some)
    }

    /// `next` returns the use of the session after the command, unless the session executes nothing more.
    fn take_number(
        &mut self,
        client: ClientId,
        id: SessionId,
        number: RequestNumber,
        next: impl FnOnce(Use) -> Option<Use>,
    ) -> Verdict {
        let Some(shared) = self.sessions.get_mut(&id).filter(|session| session.client == client) else {
            return Verdict::Refused(Refusal::SessionGone);
        };
        let session: &Session = shared;
        if session.admitted.contains(&number) {
            return Verdict::Repeat;
        }
        if number <= floor(session.highest, session.window) {
            return Verdict::Refused(Refusal::Stale);
        }
        let Some(last_use) = next(session.last_use) else {
            return Verdict::Refused(Refusal::SessionGone);
        };
        let session = shared.change();
        session.highest = session.highest.max(number);
        session.admitted.insert(number);
        let floor = floor(session.highest, session.window);
        while session.admitted.first().is_some_and(|oldest| *oldest <= floor) {
            session.admitted.pop_first();
        }
        if last_use != session.last_use {
            self.note_use(id, last_use);
        }
        Verdict::Run
    }

    /// The agreed time of a deadline that a client has counted from the opening of its session.
    pub fn deadline(&self, id: SessionId, deadline_ms: u64) -> Timestamp {
        let opened = self.sessions.get(&id).map(|session| session.last_use.opened_at());
        opened.unwrap_or_default().plus_ms(deadline_ms)
    }

    /// Stores the outcome of a command. Called in the order of slots, and of the members in a slot.
    pub fn ended(&mut self, session: SessionId, number: RequestNumber, outcome: &Outcome, config: &Config) {
        let leaving = self.leaving.get_mut(&session).map(|(_, session)| session);
        if let Some(session) = self.sessions.get_mut(&session).or(leaving) {
            session.change().remember(number, outcome, config.session_reply_bytes());
        }
    }

    /// The outcome of a command that was admitted before. Called in the same order as [`Sessions::ended`].
    pub fn outcome(&self, session: SessionId, number: RequestNumber) -> Outcome {
        let leaving = self.leaving.get(&session).map(|(_, session)| session);
        let session = self.sessions.get(&session).or(leaving);
        let known = session.and_then(|session| session.ended.get(&number)?.as_deref());
        known.cloned().unwrap_or(Outcome::Refused(Refusal::Stale))
    }

    /// Whether a client may repeat a command whose outcome its session had no room for.
    pub fn lacks_outcome(&self, CommandId { session, number }: CommandId) -> bool {
        self.sessions.get(&session).is_some_and(|session| matches!(session.ended.get(&number), Some(None)))
    }

    /// It includes outcomes that had no room.
    pub(crate) fn stored_replies(&self) -> StoredReplies {
        let used = self.iter().filter(|session| !session.ended.is_empty());
        used.map(|session| (session.id, session.ended.keys().copied().collect())).collect()
    }

    /// Drops these outcomes. Their numbers stay, so no repeat runs.
    pub(crate) fn purge(&mut self, replies: &StoredReplies) {
        for (id, numbers) in replies {
            let Some(session) = self.sessions.get_mut(id).map(Shared::change) else { continue };
            for number in numbers {
                let outcome = session.ended.get_mut(number).and_then(Option::take);
                session.reply_bytes -= outcome.as_deref().map_or(0, bytes_of);
            }
        }
    }

    /// Notes that all slots up to `slot` have ended.
    pub fn end_slot(&mut self, slot: Slot) {
        self.leaving.retain(|_, (given_up, _)| *given_up > slot);
    }

    /// The sections for a checkpoint: the number of sessions, then each in sections of its own. So an
    /// unchanged session has the same sections as in the checkpoint before.
    ///
    /// # Panics
    /// If a slot is in progress in which a session was deleted.
    pub fn sections(&self) -> Vec<Section> {
        assert!(self.leaving.is_empty(), "a checkpoint in the middle of a slot");
        let mut sections = sections::sections_of(&self.sessions.len());
        sections.extend(self.sessions.values().flat_map(Shared::sections));
        sections
    }

    /// Decodes the sessions at the start of `chunks`. Also returns the chunks after them.
    ///
    /// # Errors
    /// The chunks contain no sessions. The text is for people.
    pub fn read(chunks: &[Chunk]) -> Result<(Sessions, &[Chunk]), String> {
        let (count, mut others) = sections::read_first::<u64>(chunks)?;
        let mut sessions = Sessions::default();
        for _ in 0..count {
            let session: Session;
            (session, others) = sections::read_first(others)?;
            sessions.insert(Shared::new(session));
        }
        Ok((sessions, others))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Session> {
        self.sessions.values().map(|session| &**session)
    }

    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    fn give_up(&mut self, id: SessionId, slot: Slot) {
        let Some(session) = self.sessions.remove(&id) else {
            return;
        };
        self.order(session.last_use).remove(&(session.last_use, id));
        if let Some(all) = self.by_client.get_mut(&session.client) {
            all.retain(|(_, other)| *other != id);
            if all.is_empty() {
                self.by_client.remove(&session.client);
            }
        }
        self.leaving.insert(id, (slot, session));
    }
}

/// A client's request for a session.
#[derive(Clone, Copy, Debug)]
pub struct Opening {
    pub nonce: u64,
    /// Most commands that the client has in progress.
    pub window: u16,
    /// The id for a new session. Later ones are higher.
    pub fresh: SessionId,
}

/// A slot, with the agreed time there.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogPosition {
    pub slot: Slot,
    pub now: Timestamp,
}

impl Session {
    pub fn id(&self) -> SessionId {
        self.id
    }

    pub fn client(&self) -> ClientId {
        self.client
    }

    /// The agreed time up to which the session does not give way.
    pub fn active_until(&self) -> Timestamp {
        self.last_use.ends().0
    }

    fn remember(&mut self, number: RequestNumber, outcome: &Outcome, bytes_max: u64) {
        self.highest_ended = self.highest_ended.max(number);
        let bytes = bytes_of(outcome);
        let kept = (bytes <= bytes_max).then(|| Arc::new(outcome.clone()));
        self.reply_bytes += kept.as_deref().map_or(0, bytes_of);
        self.ended.insert(number, kept);
        let floor = floor(self.highest_ended, self.window);
        while let Some(entry) = self.ended.first_entry().filter(|entry| *entry.key() <= floor) {
            self.reply_bytes -= entry.remove().as_deref().map_or(0, bytes_of);
        }
        // The oldest replies are dropped until the rest fits. The new one fits by itself.
        for (_, kept) in self.ended.iter_mut().filter(|(other, _)| **other != number) {
            if self.reply_bytes <= bytes_max {
                return;
            }
            self.reply_bytes -= kept.take().as_deref().map_or(0, bytes_of);
        }
    }
}

/// The id of the session that entry `index` of a slot opens. `history` covers the log up to that slot.
///
/// A service whose disks were all set back uses slots again without knowing it, and clients still hold
/// sessions of the lost slots. So the ids of a slot begin at an offset that depends on its history.
pub(crate) fn fresh_id(slot: Slot, history: &Digest, index: u16) -> SessionId {
    const LEAST: u16 = SessionId::INDEX_MIN;
    let offsets = u16::try_from((1 << 16) - BATCH_ENTRIES_MAX).expect("a batch has entries") - LEAST;
    let offset = LEAST + u16::from_le_bytes([history.0[0], history.0[1]]) % offsets;
    SessionId::opened(slot, offset + index)
}

/// Commands up to this number are no longer accepted, or their outcomes no longer stored.
fn floor(highest: RequestNumber, window: u16) -> RequestNumber {
    RequestNumber(highest.0.saturating_sub(u64::from(window)))
}

/// Bytes of an outcome's content.
pub(crate) fn bytes_of(outcome: &Outcome) -> u64 {
    match outcome {
        Outcome::Answer(bytes) => bytes.len() as u64,
        Outcome::Fault(text) => text.len() as u64,
        Outcome::Opened(_) | Outcome::Refused(_) => 0,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use smr_crypto::PublicKey;

    const CLIENT: ClientId = ClientId(PublicKey([1; 32]));

    fn with_session(window: u16) -> (Sessions, SessionId) {
        let mut sessions = Sessions::default();
        let opening = Opening { nonce: 7, window, fresh: SessionId(100) };
        let id = sessions.open(CLIENT, opening, at(0), &Config::default()).expect("room");
        (sessions, id)
    }

    pub(super) fn at(now_ms: u64) -> LogPosition {
        LogPosition { slot: Slot(1), now: Timestamp(now_ms) }
    }

    fn client(number: u8) -> ClientId {
        ClientId(PublicKey([number; 32]))
    }

    fn opening(nonce: u64, fresh: u64) -> Opening {
        Opening { nonce, window: 4, fresh: SessionId(fresh) }
    }

    fn admit(sessions: &mut Sessions, id: SessionId, number: u64) -> Verdict {
        sessions.admit(CLIENT, id, RequestNumber(number), at(0), &tight())
    }

    fn answer(text: &str) -> Outcome {
        Outcome::Answer(text.as_bytes().to_vec())
    }

    const STALE: Verdict = Verdict::Refused(Refusal::Stale);
    const GONE: Verdict = Verdict::Refused(Refusal::SessionGone);

    #[test]
    fn a_command_runs_once_and_a_repeat_gets_the_same_outcome() {
        let (mut sessions, id) = with_session(4);
        assert_eq!(admit(&mut sessions, id, 1), Verdict::Run);
        assert_eq!(admit(&mut sessions, id, 1), Verdict::Repeat);
        sessions.ended(id, RequestNumber(1), &answer("x"), &Config::default());
        assert_eq!(admit(&mut sessions, id, 1), Verdict::Repeat);
        assert_eq!(sessions.outcome(id, RequestNumber(1)), answer("x"));
    }

    #[test]
    fn a_slot_gives_other_ids_in_another_history() {
        let last = u16::try_from(BATCH_ENTRIES_MAX - 1).expect("small");
        let id = |history, index| fresh_id(Slot(1), &Digest([history; 32]), index);
        assert_ne!(id(7, 3), id(8, 3));
        assert_eq!(id(255, 3), SessionId::opened(Slot(1), 49_154), "stored logs rely on it");
        for history in 0..=u8::MAX {
            let [first, last] = [0, last].map(|index| id(history, index));
            assert!(SessionId::opened(Slot(1), SessionId::INDEX_MIN) <= first);
            assert!(first < last && last < SessionId::opened(Slot(2), 0));
        }
    }

    #[test]
    fn a_gap_may_be_filled_late_but_not_below_the_window() {
        let (mut sessions, id) = with_session(4);
        assert_eq!(admit(&mut sessions, id, 5), Verdict::Run);
        assert_eq!(admit(&mut sessions, id, 3), Verdict::Run);
        assert_eq!(admit(&mut sessions, id, 1), STALE);
        assert_eq!(admit(&mut sessions, id, 9), Verdict::Run);
        assert_eq!(admit(&mut sessions, id, 5), STALE, "fell out of the window, though it was executed");
    }

    #[test]
    fn another_client_and_an_unknown_session_are_refused() {
        let (mut sessions, id) = with_session(4);
        assert_eq!(sessions.admit(client(2), id, RequestNumber(1), at(0), &tight()), GONE);
        assert_eq!(admit(&mut sessions, SessionId(5), 1), GONE);
    }

    #[test]
    fn opening_again_with_the_same_nonce_finds_the_session() {
        let (mut sessions, id) = with_session(4);
        let config = Config::default();
        assert_eq!(sessions.open(CLIENT, opening(7, 200), at(0), &config), Ok(id));
        assert_eq!(sessions.open(CLIENT, opening(8, 200), at(0), &config), Ok(SessionId(200)));
        assert_eq!(sessions.len(), 2);
    }

    /// Room for three sessions, two of each client; in use for 100 ms after a command.
    fn tight() -> Config {
        Config { sessions_max: 3, client_sessions_max: 2, session_idle_ms: 100, ..Config::default() }
    }

    #[test]
    fn large_replies_are_forgotten_oldest_first_and_never_executed_again() {
        let config = Config { session_reply_bytes_max: 10, ..Config::default() };
        let (mut sessions, id) = with_session(8);
        for number in 1..=3 {
            assert_eq!(admit(&mut sessions, id, number), Verdict::Run);
            sessions.ended(id, RequestNumber(number), &answer("123456"), &config);
        }
        assert_eq!(admit(&mut sessions, id, 1), Verdict::Repeat);
        assert_eq!(sessions.outcome(id, RequestNumber(1)), Outcome::Refused(Refusal::Stale));
        assert_eq!(sessions.outcome(id, RequestNumber(3)), answer("123456"));
        assert_eq!(admit(&mut sessions, id, 4), Verdict::Run);
        sessions.ended(id, RequestNumber(4), &answer("12345678901"), &config);
        assert_eq!(sessions.outcome(id, RequestNumber(4)), Outcome::Refused(Refusal::Stale), "too large");
        assert_eq!(sessions.outcome(id, RequestNumber(3)), answer("123456"), "and costs no other");
    }

    #[test]
    fn as_many_of_the_latest_replies_are_kept_as_have_room() {
        let config = Config { session_reply_bytes_max: 10, ..Config::default() };
        let (mut sessions, id) = with_session(8);
        let reply = |bytes| Outcome::Answer(vec![1; bytes]);
        for (number, bytes) in (1..).zip([4, 4, 6, 4]) {
            assert_eq!(admit(&mut sessions, id, number), Verdict::Run);
            sessions.ended(id, RequestNumber(number), &reply(bytes), &config);
        }
        let kept = [1, 2, 3, 4].map(|number| sessions.outcome(id, RequestNumber(number)));
        let gone = Outcome::Refused(Refusal::Stale);
        assert_eq!(kept, [gone.clone(), gone, reply(6), reply(4)]);
    }

    #[test]
    fn equal_histories_have_equal_encodings() {
        let make = || {
            let (mut sessions, id) = with_session(4);
            admit(&mut sessions, id, 2);
            admit(&mut sessions, id, 1);
            sessions.ended(id, RequestNumber(2), &answer("x"), &Config::default());
            sessions.sections()
        };
        assert_eq!(make(), make());
    }

    #[test]
    fn a_checkpoint_has_all_of_the_sessions() {
        let (mut sessions, id) = with_session(4);
        for (client, fresh) in [(client(2), 200), (CLIENT, 300), (client(2), 400)] {
            sessions.open(client, opening(fresh, fresh), at(0), &Config::default()).expect("room");
        }
        admit(&mut sessions, id, 1);
        sessions.ended(id, RequestNumber(1), &answer("x"), &Config::default());
        let mut chunks = Section::flat(&sessions.sections());
        chunks.push(Chunk::new(b"what comes next".to_vec()));
        let (read, others) = Sessions::read(&chunks).expect("sessions");
        assert_eq!(read, sessions);
        assert_eq!(others, &chunks[chunks.len() - 1..]);
        assert!(Sessions::read(&chunks[..3]).is_err(), "some are missing");
    }

    #[test]
    fn judging_ahead_of_execution_changes_neither_verdicts_nor_outcomes() {
        let config = Config { session_reply_bytes_max: 10, ..Config::default() };
        let numbers = [1, 2, 1, 6, 2, 3, 6];
        let run = |ahead: usize| {
            let (mut sessions, id) = with_session(4);
            let (mut verdicts, mut outcomes) = (Vec::new(), Vec::new());
            for step in 0..numbers.len() + ahead {
                if let Some(number) = numbers.get(step) {
                    verdicts.push(admit(&mut sessions, id, *number));
                }
                let Some(end) = step.checked_sub(ahead) else { continue };
                let number = RequestNumber(numbers[end]);
                match &verdicts[end] {
                    Verdict::Run => sessions.ended(id, number, &answer("123456"), &config),
                    Verdict::Repeat => outcomes.push(sessions.outcome(id, number)),
                    Verdict::Refused(_) => {}
                }
            }
            (verdicts, outcomes, sessions.sections())
        };
        for ahead in 1..7 {
            assert_eq!(run(0), run(ahead), "{ahead} slots ahead");
        }
    }

    #[test]
    fn replies_that_leave_the_window_make_room_for_later_ones() {
        let config = Config { session_reply_bytes_max: 4 * 6, ..Config::default() };
        let (mut sessions, id) = with_session(4);
        let reply = |number| Outcome::Answer(vec![number; 6]);
        for number in 1..=20 {
            assert_eq!(admit(&mut sessions, id, number.into()), Verdict::Run);
            sessions.ended(id, RequestNumber(number.into()), &reply(number), &config);
            for kept in number.saturating_sub(3).max(1)..=number {
                assert_eq!(sessions.outcome(id, RequestNumber(kept.into())), reply(kept));
            }
        }
        assert_eq!(sessions.outcome(id, RequestNumber(16)), Outcome::Refused(Refusal::Stale));
    }

    #[test]
    fn old_requests_that_come_again_keep_no_session_active() {
        let (mut sessions, id) = with_session(4);
        assert_eq!(admit(&mut sessions, id, 5), Verdict::Run);
        let before = sessions.clone();
        assert_eq!(sessions.admit(CLIENT, id, RequestNumber(5), at(90), &tight()), Verdict::Repeat);
        assert_eq!(sessions.admit(CLIENT, id, RequestNumber(1), at(90), &tight()), STALE);
        assert_eq!(sessions.open(CLIENT, opening(7, 500), at(90), &tight()), Ok(id));
        assert_eq!(sessions, before);
    }

    #[test]
    fn a_session_that_was_given_up_repeats_outcomes_until_that_slot_has_ended() {
        let (mut sessions, id) = with_session(4);
        assert_eq!(admit(&mut sessions, id, 1), Verdict::Run);
        sessions.close(CLIENT, id, Slot(7));
        assert_eq!(admit(&mut sessions, id, 1), GONE);
        // Slots before it end later than it is admitted; repeats in them are owed an outcome.
        sessions.ended(id, RequestNumber(1), &answer("x"), &tight());
        sessions.end_slot(Slot(6));
        assert_eq!(sessions.outcome(id, RequestNumber(1)), answer("x"));
        sessions.end_slot(Slot(7));
        assert_eq!(sessions.outcome(id, RequestNumber(1)), Outcome::Refused(Refusal::Stale));
    }

    #[test]
    fn of_two_sessions_of_a_client_the_one_that_stays_is_found_by_its_nonce() {
        let (mut sessions, first) = with_session(4);
        let second = sessions.open(CLIENT, opening(8, 200), at(0), &tight()).expect("room");
        sessions.close(CLIENT, second, Slot(1));
        assert_eq!(sessions.open(CLIENT, opening(7, 300), at(0), &tight()), Ok(first));
        assert_eq!(sessions.open(CLIENT, opening(8, 400), at(0), &tight()), Ok(SessionId(400)));
    }

    #[test]
    fn a_purge_drops_a_stored_outcome_and_frees_its_room() {
        let config = Config { session_reply_bytes_max: 10, ..Config::default() };
        let (mut sessions, id) = with_session(4);
        let about = |number| CommandId { session: id, number: RequestNumber(number) };
        sessions.ended(id, RequestNumber(1), &answer("0123456789"), &config);
        assert!(!sessions.lacks_outcome(about(1)));
        sessions.purge(&sessions.stored_replies());
        assert!(sessions.lacks_outcome(about(1)) && sessions.iter().all(|session| session.reply_bytes == 0));
    }

    #[test]
    fn a_session_stores_one_window_of_outcomes() {
        let (mut sessions, id) = with_session(4);
        (1..=5)
            .for_each(|number| sessions.ended(id, RequestNumber(number), &answer("x"), &Config::default()));
        let outcomes = [1, 2].map(|number| sessions.outcome(id, RequestNumber(number)));
        assert_eq!(outcomes, [Outcome::Refused(Refusal::Stale), answer("x")]);
    }
}
