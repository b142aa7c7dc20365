//! Chooses the session that gives way to a new one.
//!
//! ```text
//!   active until t: after t, the lowest t first
//!     --> retired: executes nothing, repeats outcomes
//!     --> deleted, `Config::session_owed_ms` after its last command
//! ```
//!
//! Each session stays for [`ACTIVE_MS`], so that its client can use it. A client that wants to hold all
//! sessions must use all of them that often. A retired session still remembers what it executed.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_genesis::parameters::config::Config;
use smr_wire::{ClientId, Refusal, SessionId, Slot, Timestamp};

use super::{LogPosition, Sessions};

/// Shortest time for which a session is active after its opening or a command, in ms of agreed time. A longer
/// time helps slow clients. A replayed opening takes room for as long.
pub const ACTIVE_MS: u64 = 10_000;

/// Time that each command adds to the activity of its session, in ms, up to `session_idle_ms`.
const EARNED_MS: u64 = 1_000;

/// The use of a session. Of two with the same variant, the lower gives way first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub(super) enum Use {
    /// It gave way, and must repeat outcomes until it is no longer `owed`.
    Retired { owed: Timestamp } = 3,
    /// It is active `until` a time. The deadlines of its commands count from the agreed time of its opening.
    Timed { until: Timestamp, owed: Timestamp, opened: Timestamp } = 4,
}

impl Use {
    /// The use of a new session.
    pub(super) fn opened(LogPosition { now, .. }: LogPosition) -> Use {
        Use::Timed { until: now.plus_ms(ACTIVE_MS), owed: now, opened: now }
    }

    /// The use after one more command. `None` if the session executes nothing more.
    pub(super) fn executed(self, LogPosition { now, .. }: LogPosition, config: &Config) -> Option<Use> {
        let Use::Timed { until, opened, .. } = self else { return None };
        let most = config.session_idle_ms;
        let until = until.plus_ms(EARNED_MS).clamp(now.plus_ms(ACTIVE_MS.min(most)), now.plus_ms(most));
        Some(Use::Timed { until, owed: now.plus_ms(config.session_owed_ms()), opened })
    }

    /// The times until which the session is active, and must repeat outcomes.
    pub(super) fn ends(self) -> (Timestamp, Timestamp) {
        match self {
            Use::Timed { until, owed, .. } => (until, owed),
            Use::Retired { owed } => (Timestamp(0), owed),
        }
    }

    /// The time from which deadlines count.
    pub(super) fn opened_at(self) -> Timestamp {
        match self {
            Use::Timed { opened, .. } => opened,
            Use::Retired { .. } => Timestamp(0),
        }
    }

    pub(super) fn is_retired(self) -> bool {
        matches!(self, Use::Retired { .. })
    }
}

impl Sessions {
    /// Makes room for one more session of `client`. The settings limit active sessions. With retired ones,
    /// there are at most twice as many.
    pub(super) fn make_room(
        &mut self,
        client: ClientId,
        place: LogPosition,
        config: &Config,
    ) -> Result<(), Refusal> {
        while let Some((last_use, id)) = self.retired.first().copied()
            && last_use.ends().1 < place.now
        {
            self.give_up(id, place.slot);
        }
        let (max, own_max) = (config.sessions_max as usize, config.client_sessions_max as usize);
        let mut own = self.own(client);
        if own.len() >= 2 * own_max || self.sessions.len() >= 2 * max {
            return Err(Refusal::Full);
        }
        own.retain(|(last_use, _)| !last_use.is_retired());
        if own.len() >= own_max {
            self.retire(own.into_iter().min(), place)?;
        }
        if self.by_use.len() >= max {
            self.retire(self.by_use.first().copied(), place)?;
        }
        Ok(())
    }

    /// Retires the session that is `least` in use, unless it is active.
    fn retire(&mut self, least: Option<(Use, SessionId)>, place: LogPosition) -> Result<(), Refusal> {
        let (last_use, id) = least.ok_or(Refusal::Full)?;
        let (until, owed) = last_use.ends();
        if until >= place.now {
            return Err(Refusal::Full);
        }
        if owed < place.now {
            self.give_up(id, place.slot);
        } else {
            self.note_use(id, Use::Retired { owed });
        }
        Ok(())
    }

    pub fn close(&mut self, client: ClientId, id: SessionId, slot: Slot) {
        if self.has(client, id) {
            self.give_up(id, slot);
        }
    }

    pub(crate) fn close_all(&mut self, slot: Slot) {
        while let Some(&id) = self.sessions.keys().next() {
            self.give_up(id, slot);
        }
    }

    pub fn has(&self, client: ClientId, id: SessionId) -> bool {
        self.sessions.get(&id).is_some_and(|session| session.client == client)
    }

    /// Whether a session of `client` cannot give way up to the time `until`.
    pub fn is_active(&self, client: ClientId, id: SessionId, until: Timestamp) -> bool {
        let session = self.sessions.get(&id).filter(|session| session.client == client);
        session.is_some_and(|session| session.last_use.ends().0 >= until)
    }

    fn own(&self, client: ClientId) -> Vec<(Use, SessionId)> {
        let own = self.by_client.get(&client).map_or(&[][..], Vec::as_slice);
        own.iter().map(|(_, id)| (self.sessions[id].last_use, *id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use smr_crypto::PublicKey;
    use smr_wire::{RequestNumber, SessionId};
    use smr_wire_fuzz::Dice;

    use super::*;
    use crate::state::sessions::{Opening, Verdict};

    /// Sessions, and the agreed time.
    struct Bench {
        sessions: Sessions,
        config: Config,
        place: LogPosition,
        opened: u64,
    }

    impl Bench {
        /// With room for as many.
        fn of(sessions_max: u32) -> Bench {
            let config = Config { sessions_max, client_sessions_max: 2, ..Config::default() };
            let place = LogPosition { slot: Slot(1), now: Timestamp(1_000_000) };
            Bench { sessions: Sessions::default(), config, place, opened: 0 }
        }

        /// The same with a session of each of the first clients, which had a command.
        fn taken(sessions_max: u32) -> Bench {
            let mut bench = Bench::of(sessions_max);
            for client in 1..=sessions_max {
                let session = bench.open(u8::try_from(client).expect("few")).expect("there is room");
                assert_eq!(bench.command(client.try_into().expect("few"), session, 1), Verdict::Run);
            }
            bench
        }

        fn open(&mut self, client: u8) -> Result<SessionId, Refusal> {
            self.opened += 1;
            let opening = Opening { nonce: self.opened, window: 8, fresh: SessionId(self.opened) };
            self.sessions.open(of(client), opening, self.place, &self.config)
        }

        fn command(&mut self, client: u8, session: SessionId, number: u64) -> Verdict {
            self.sessions.admit(of(client), session, RequestNumber(number), self.place, &self.config)
        }

        fn pass(&mut self, ms: u64) {
            self.place.now = self.place.now.plus_ms(ms);
        }
    }

    fn of(client: u8) -> ClientId {
        ClientId(PublicKey([client; 32]))
    }

    const GONE: Verdict = Verdict::Refused(Refusal::SessionGone);

    #[test]
    fn new_sessions_replace_only_idle_ones() {
        let mut bench = Bench::taken(4);
        bench.pass(bench.config.session_idle_ms + 1);
        let newcomers = [11, 12].map(|client| (client, bench.open(client).expect("others are idle")));
        assert_eq!(bench.command(11, newcomers[0].1, 1), Verdict::Run);
        assert_eq!(bench.command(12, newcomers[1].1, 1), Verdict::Run);
    }

    #[test]
    fn a_session_is_active_for_longer_only_if_it_is_used_more() {
        let lasts_ms = |commands| {
            let mut bench = Bench::taken(1);
            (2..=commands)
                .for_each(|number| assert_eq!(bench.command(1, SessionId(1), number), Verdict::Run));
            (0..).step_by(1000).find(|ms| {
                let later = LogPosition { now: bench.place.now.plus_ms(*ms), ..bench.place };
                bench.sessions.clone().make_room(of(9), later, &bench.config).is_ok()
            })
        };
        assert_eq!([1, 5, 50].map(lasts_ms), [Some(12_000), Some(16_000), Some(31_000)]);
    }

    #[test]
    fn a_new_session_is_refused_while_all_are_active_and_unused_ones_give_way_soon() {
        let mut bench = Bench::of(4);
        (1..=4).for_each(|client| assert!(bench.open(client).is_ok()));
        bench.pass(ACTIVE_MS);
        assert_eq!(bench.open(5), Err(Refusal::Full));
        bench.pass(1);
        (5..=8).for_each(|client| assert!(bench.open(client).is_ok()));
        assert_eq!((bench.open(9), bench.sessions.len()), (Err(Refusal::Full), 4));
    }

    #[test]
    fn a_session_that_is_closed_gives_its_room_at_once_and_only_its_client_closes_it() {
        let mut bench = Bench::taken(1);
        bench.sessions.close(of(2), SessionId(1), Slot(1));
        assert_eq!(bench.open(2), Err(Refusal::Full));
        bench.sessions.close(of(1), SessionId(1), Slot(1));
        assert!(bench.open(2).is_ok());
        assert_eq!(bench.command(1, SessionId(1), 2), GONE);
    }

    #[test]
    fn a_session_that_gave_way_answers_repeats_for_as_long_as_clients_send_them() {
        // The default deadline of clients.
        const DEADLINE_MS: u64 = 30_000;
        let mut bench = Bench::taken(2);
        let began = bench.place.now;
        for (ms, repeated) in [
            (ACTIVE_MS + EARNED_MS + 1, Verdict::Repeat),
            (DEADLINE_MS, Verdict::Repeat),
            (DEADLINE_MS + 1, GONE),
        ] {
            bench.place.now = began.plus_ms(ms);
            assert!(bench.open(3).is_ok(), "another session gives way");
            assert_eq!(bench.command(1, SessionId(1), 2), GONE, "it gave way first");
            assert_eq!(bench.command(1, SessionId(1), 1), repeated, "after {ms} ms");
        }
    }

    /// Checks the promise of [`smr_wire::client::SESSION_KEPT_MS`] for random clients.
    #[test]
    fn a_session_remembers_its_outcomes_as_long_as_clients_may_repeat_commands() {
        let mut dice = Dice::new(7);
        let mut bench = Bench::of(4);
        let (mut owners, mut ran, mut gone) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        let (mut refused, mut repeated) = (0, 0);
        for _ in 0..20_000 {
            bench.pass(dice.draw() % 2_000);
            let client = u8::try_from(dice.below(8)).expect("few");
            if dice.chance(300) {
                match bench.open(client) {
                    Ok(session) => _ = owners.insert(session, client),
                    Err(_) => refused += 1,
                }
            }
            let session = SessionId(bench.opened.saturating_sub(dice.draw() % 8));
            let client = owners.get(&session).copied().unwrap_or(client);
            let number = 1 + dice.draw() % 6;
            let (key, now) = ((session, number), bench.place.now);
            match bench.command(client, session, number) {
                Verdict::Run => {
                    assert!(!gone.contains(&session), "{session} was gone");
                    assert_eq!(ran.insert(key, now), None, "{key:?} ran twice");
                }
                Verdict::Repeat => repeated += 1,
                Verdict::Refused(_) => {
                    if let Some(at) = ran.get(&key) {
                        assert!(now.since(*at) > bench.config.session_owed_ms(), "{key:?} is forgotten");
                    }
                    gone.insert(session);
                }
            }
            assert!(bench.sessions.by_use.len() <= 4 && bench.sessions.len() <= 8);
        }
        let seen = (refused, repeated, ran.len());
        assert!(refused > 100 && repeated > 100 && ran.len() > 1000, "only {seen:?} happened");
    }
}
