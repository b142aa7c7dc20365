//! Chooses the session that gives way to a new one.
//!
//! ```text
//!   release 0.1.0:  opened, no command yet: at once, the oldest first
//!                   executed at t: after t + session_idle_ms, the lowest t first
//!   since 0.2.0:    active until t: after t, the lowest t first
//!                     --> retired: executes nothing, repeats outcomes
//!                     --> deleted, `Config::session_owed_ms` after its last command
//! ```
//!
//! If all sessions have executed commands, release 0.1.0 deletes the one that was opened last, before its
//! client can use it. Later ones keep each for [`ACTIVE_MS`]. A client that wants to hold all sessions must
//! use all of them that often. A retired session still remembers what it executed.

use std::cmp::Ordering;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::{ClientId, Refusal, SessionId, Slot, Timestamp};

use super::{LogPosition, Sessions};
use crate::parameters::config::Config;
use crate::parameters::version::Version;

/// Shortest time for which a session is active after its opening or a command, in ms of agreed time. A longer
/// time helps slow clients. A replayed opening takes room for as long.
pub const ACTIVE_MS: u64 = 10_000;

/// Time that each command adds to the activity of its session, in ms, up to `session_idle_ms`.
const EARNED_MS: u64 = 1_000;

/// The use of a session. The lowest gives way first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) enum Use {
    /// Release 0.1.0: no command was executed in it. Ids are in the order of opening, so the oldest is first.
    Opened,
    /// Release 0.1.0: the last command was executed at this agreed time.
    Executed(Timestamp),
    /// Opened before the upgrade from 0.1.0, and active until a time. It must repeat outcomes until it is no
    /// longer `owed`.
    Active { until: Timestamp, owed: Timestamp },
    /// It gave way.
    Retired { owed: Timestamp },
    /// As `Active`. The deadlines of its commands count from the agreed time of its opening.
    Timed { until: Timestamp, owed: Timestamp, opened: Timestamp },
}

impl Ord for Use {
    /// Active sessions are compared by their use alone.
    fn cmp(&self, other: &Use) -> Ordering {
        let place = |last_use: &Use| match *last_use {
            Use::Opened => (0, Timestamp(0), Timestamp(0), Timestamp(0)),
            Use::Executed(at) => (1, at, Timestamp(0), Timestamp(0)),
            Use::Active { until, owed } => (2, until, owed, Timestamp(0)),
            Use::Timed { until, owed, opened } => (2, until, owed, opened),
            Use::Retired { owed } => (3, owed, Timestamp(0), Timestamp(0)),
        };
        place(self).cmp(&place(other))
    }
}

impl PartialOrd for Use {
    fn partial_cmp(&self, other: &Use) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Use {
    /// The use of a new session.
    pub(super) fn opened(LogPosition { now, version, .. }: LogPosition) -> Use {
        if version < Version::V0_2_0 {
            return Use::Opened;
        }
        Use::Timed { until: now.plus_ms(ACTIVE_MS), owed: now, opened: now }
    }

    /// The use after one more command. `None` if the session executes nothing more.
    pub(super) fn executed(
        self,
        LogPosition { now, version, .. }: LogPosition,
        config: &Config,
    ) -> Option<Use> {
        if version < Version::V0_2_0 {
            return Some(Use::Executed(now));
        }
        let until = match self {
            Use::Opened | Use::Executed(_) => now,
            Use::Active { until, .. } | Use::Timed { until, .. } => until,
            Use::Retired { .. } => return None,
        };
        let most = config.session_idle_ms;
        let until = until.plus_ms(EARNED_MS).clamp(now.plus_ms(ACTIVE_MS.min(most)), now.plus_ms(most));
        let owed = now.plus_ms(config.session_owed_ms());
        Some(match self {
            Use::Timed { opened, .. } => Use::Timed { until, owed, opened },
            _ => Use::Active { until, owed },
        })
    }

    /// The times until which the session is active, and must repeat outcomes.
    fn ends(self, config: &Config) -> (Timestamp, Timestamp) {
        match self {
            Use::Opened => (Timestamp(0), Timestamp(0)),
            Use::Executed(at) => (at.plus_ms(config.session_idle_ms), at.plus_ms(config.session_owed_ms())),
            Use::Active { until, owed } | Use::Timed { until, owed, .. } => (until, owed),
            Use::Retired { owed } => (Timestamp(0), owed),
        }
    }

    /// The time from which deadlines count. A session of release 0.1.0 has none: its deadlines have all
    /// passed, and its client opens another one.
    pub(super) fn opened_at(self) -> Timestamp {
        match self {
            Use::Timed { opened, .. } => opened,
            _ => Timestamp(0),
        }
    }

    pub(super) fn is_retired(self) -> bool {
        matches!(self, Use::Retired { .. })
    }
}

impl Sessions {
    /// Makes room for one more session of `client`.
    pub(super) fn make_room(
        &mut self,
        client: ClientId,
        place: LogPosition,
        config: &Config,
    ) -> Result<(), Refusal> {
        if place.version < Version::V0_2_0 {
            self.replace_idle(client, place, config)
        } else {
            self.retire_idle(client, place, config)
        }
    }

    /// The rule of release 0.1.0. It must not change, because replicas execute old logs again.
    fn replace_idle(&mut self, client: ClientId, place: LogPosition, config: &Config) -> Result<(), Refusal> {
        let may_go = |(last_use, _): &(Use, SessionId)| match last_use {
            Use::Executed(at) => place.now.since(*at) > config.session_idle_ms,
            _ => true,
        };
        let own = self.own(client);
        if own.len() >= config.client_sessions_max as usize {
            let (_, id) = own.into_iter().min().filter(may_go).ok_or(Refusal::Full)?;
            self.give_up(id, place.slot);
        }
        if self.sessions.len() >= config.sessions_max as usize {
            let (_, id) = self.by_use.first().copied().filter(may_go).ok_or(Refusal::Full)?;
            self.give_up(id, place.slot);
        }
        Ok(())
    }

    /// The settings limit active sessions. With retired ones, there are at most twice as many.
    fn retire_idle(&mut self, client: ClientId, place: LogPosition, config: &Config) -> Result<(), Refusal> {
        while let Some((last_use, id)) = self.retired.first().copied()
            && last_use.ends(config).1 < place.now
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
            self.retire(own.into_iter().min(), place, config)?;
        }
        if self.by_use.len() >= max {
            self.retire(self.by_use.first().copied(), place, config)?;
        }
        Ok(())
    }

    /// Retires the session that is `least` in use, unless it is active.
    fn retire(
        &mut self,
        least: Option<(Use, SessionId)>,
        place: LogPosition,
        config: &Config,
    ) -> Result<(), Refusal> {
        let (last_use, id) = least.ok_or(Refusal::Full)?;
        let (until, owed) = last_use.ends(config);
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
    pub fn is_active(&self, client: ClientId, id: SessionId, until: Timestamp, config: &Config) -> bool {
        let session = self.sessions.get(&id).filter(|session| session.client == client);
        session.is_some_and(|session| session.last_use.ends(config).0 >= until)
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

    const BOTH: [Version; 2] = [Version::V0_1_0, Version::LATEST];

    /// Sessions under a version, and the agreed time there.
    struct Bench {
        sessions: Sessions,
        config: Config,
        place: LogPosition,
        opened: u64,
    }

    impl Bench {
        /// With room for as many.
        fn of(version: Version, sessions_max: u32) -> Bench {
            let config = Config { sessions_max, client_sessions_max: 2, ..Config::default() };
            let place = LogPosition { slot: Slot(1), now: Timestamp(1_000_000), version };
            Bench { sessions: Sessions::default(), config, place, opened: 0 }
        }

        /// The same with a session of each of the first clients, which had a command.
        fn taken(version: Version, sessions_max: u32) -> Bench {
            let mut bench = Bench::of(version, sessions_max);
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
    fn after_the_first_release_new_sessions_replace_only_idle_ones() {
        for (version, first_of_newcomer) in BOTH.into_iter().zip([GONE, Verdict::Run]) {
            let mut bench = Bench::taken(version, 4);
            bench.pass(bench.config.session_idle_ms + 1);
            let newcomers = [11, 12].map(|client| (client, bench.open(client).expect("others are idle")));
            assert_eq!(bench.command(11, newcomers[0].1, 1), first_of_newcomer, "{version}");
            assert_eq!(bench.command(12, newcomers[1].1, 1), Verdict::Run);
        }
    }

    #[test]
    fn after_the_first_release_a_session_is_active_for_longer_only_if_it_is_used_more() {
        let lasts_ms = |version, commands| {
            let mut bench = Bench::taken(version, 1);
            (2..=commands)
                .for_each(|number| assert_eq!(bench.command(1, SessionId(1), number), Verdict::Run));
            (0..).step_by(1000).find(|ms| {
                let later = LogPosition { now: bench.place.now.plus_ms(*ms), ..bench.place };
                bench.sessions.clone().make_room(of(9), later, &bench.config).is_ok()
            })
        };
        assert_eq!([1, 5, 50].map(|commands| lasts_ms(Version::V0_1_0, commands)), [Some(31_000); 3]);
        for version in [Version::V0_2_0, Version::LATEST] {
            let by_use = [1, 5, 50].map(|commands| lasts_ms(version, commands));
            assert_eq!(by_use, [Some(12_000), Some(16_000), Some(31_000)]);
        }
    }

    #[test]
    fn a_new_session_is_refused_while_all_are_active_and_unused_ones_give_way_soon() {
        let mut bench = Bench::of(Version::LATEST, 4);
        (1..=4).for_each(|client| assert!(bench.open(client).is_ok()));
        bench.pass(ACTIVE_MS);
        assert_eq!(bench.open(5), Err(Refusal::Full));
        bench.pass(1);
        (5..=8).for_each(|client| assert!(bench.open(client).is_ok()));
        assert_eq!((bench.open(9), bench.sessions.len()), (Err(Refusal::Full), 4));
    }

    #[test]
    fn sessions_from_before_and_after_an_upgrade_give_way_by_their_use_alone() {
        let mut bench = Bench::taken(Version::V0_1_0, 2);
        bench.place.version = Version::LATEST;
        for client in [1, 2] {
            assert_eq!(bench.command(client, SessionId(client.into()), 2), Verdict::Run);
        }
        bench.pass(ACTIVE_MS + EARNED_MS + 1);
        let third = bench.open(3).expect("the first is idle");
        assert_eq!(bench.command(2, SessionId(2), 3), Verdict::Run);
        bench.pass(ACTIVE_MS);
        assert!(bench.open(4).is_err(), "both were used since");
        bench.pass(1);
        assert!(bench.open(4).is_ok());
        assert_eq!(bench.command(3, third, 1), GONE);
        assert_eq!(bench.command(2, SessionId(2), 4), Verdict::Run);
    }

    #[test]
    fn a_session_that_is_closed_gives_its_room_at_once_and_only_its_client_closes_it() {
        let mut bench = Bench::taken(Version::LATEST, 1);
        bench.sessions.close(of(2), SessionId(1), Slot(1));
        assert_eq!(bench.open(2), Err(Refusal::Full));
        bench.sessions.close(of(1), SessionId(1), Slot(1));
        assert!(bench.open(2).is_ok());
        assert_eq!(bench.command(1, SessionId(1), 2), GONE);
    }

    #[test]
    fn sessions_of_the_first_release_give_way_as_before_and_earn_their_time_from_then_on() {
        let mut bench = Bench::taken(Version::V0_1_0, 2);
        bench.place.version = Version::LATEST;
        bench.pass(bench.config.session_idle_ms);
        assert_eq!(bench.open(3), Err(Refusal::Full));
        assert_eq!(bench.command(1, SessionId(1), 2), Verdict::Run);
        bench.pass(1);
        assert!(bench.open(3).is_ok());
        assert_eq!(bench.open(4), Err(Refusal::Full));
    }

    #[test]
    fn a_session_that_gave_way_answers_repeats_for_as_long_as_clients_send_them() {
        // The default deadline of clients.
        const DEADLINE_MS: u64 = 30_000;
        let mut bench = Bench::taken(Version::LATEST, 2);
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
        for version in BOTH {
            let mut dice = Dice::new(7);
            let mut bench = Bench::of(version, 4);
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
            assert!(refused > 100 && repeated > 100 && ran.len() > 1000, "{version}: only {seen:?} happened");
        }
    }
}
