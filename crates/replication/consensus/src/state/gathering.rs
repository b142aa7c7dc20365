//! Lets a proposer wait for the clients that its slots have answered. Many of them send their next command at
//! once. Without the wait they would just miss the next slot, and clients would take turns in two or three
//! groups. Each group would wait for the slots of the others, and pay for votes and signatures of its own.
//!
//! ```text
//!   proposed ---- decided ---- settled -- as many commands have come as were decided --> next proposal
//!      '----- time of the slot ---'      '-- or twice that time has passed -----------'
//! ```
//!
//! A lone client with one command at a time never waits, since that command is the awaited one. If clients do
//! not come back, as under a load that does not depend on answers, the proposer waits more and more rarely.

use std::ops::Range;

use smr_wire::{Slot, Timestamp};

/// The longest wait, in times of the last slot.
const WAIT_SLOTS: u64 = 2;

/// A slot that is unsettled for so long, in ms, costs more than a further round of ordering. Beyond that, it
/// may hang.
const LONG_MS: Range<u64> = 20..500;

/// Commands of a slot from which their clients may take longer to come back than the longest wait.
const CROWD: u64 = 64;

/// Strikes for a wait in vain. So many double the number of slots that follow the next one without a wait. A
/// good wait takes one strike back.
const STRIKES_PER_MISS: u32 = 3;

const STRIKES_MAX: u32 = 7 * STRIKES_PER_MISS;

/// What a proposer sees when it could propose.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    pub clock: Timestamp,
    pub decided: Slot,
    /// Whether all its slots are settled.
    pub is_settled: bool,
    /// Number of commands that have reached it since its start.
    pub arrived: u64,
    /// Whether there is something to propose that may wait.
    pub may_wait: bool,
}

/// What follows for the next proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    No,
    /// It waits from now on, at most for this many ms.
    Begins(u64),
    Lasts,
    Ends,
}

#[derive(Clone, Debug, Default)]
pub struct Gathering {
    /// The last proposal and its number of commands, until it is decided.
    open: Option<(Slot, u64)>,
    /// That proposal and its time, until all slots are settled.
    proposed: Option<(Slot, Timestamp)>,
    /// [`Seen::arrived`] once the clients of all decided commands are back.
    awaited: u64,
    /// The latest end of the wait after the last proposal.
    until: Timestamp,
    /// Commands that may still be missing at that time. Many clients of a long slot need more than the
    /// longest wait, and a pause would split them into many groups.
    excused: u64,
    /// Number of commands in the last proposal.
    commands: u64,
    is_waiting: bool,
    /// [`Seen::arrived`] at the end of a wait after which all clients were back, until the slot is decided.
    gathered: Option<u64>,
    strikes: u32,
    /// Proposals that follow without a wait.
    pause: u32,
}

impl Gathering {
    /// Notes a proposal with this many commands.
    pub fn proposed(&mut self, slot: Slot, clock: Timestamp, commands: u64) {
        self.open = (self.pause == 0).then_some((slot, commands));
        (self.proposed, self.until, self.is_waiting) = (Some((slot, clock)), Timestamp(0), false);
        (self.commands, self.pause) = (commands, self.pause.saturating_sub(1));
    }

    /// Whether the next proposal waits.
    pub fn wait(&mut self, seen: Seen, wait_max_ms: u64) -> Wait {
        if let Some((_, commands)) = self.open.take_if(|(slot, _)| *slot <= seen.decided) {
            // Any load brings enough commands in the end. The wait was good if none has come since.
            if self.gathered.take() == Some(seen.arrived) {
                self.strikes = self.strikes.saturating_sub(1);
            }
            // Clients of the slot before may still be on their way.
            self.awaited = self.awaited.max(seen.arrived) + commands;
        }
        if !seen.is_settled {
            return Wait::No;
        }
        if let Some((_, proposed)) = self.proposed.take() {
            let wanted_ms = WAIT_SLOTS * seen.clock.since(proposed);
            self.until = seen.clock.plus_ms(wanted_ms.min(wait_max_ms));
            self.excused =
                if wanted_ms > wait_max_ms && self.commands >= CROWD { self.commands / 2 } else { 0 };
        }
        let (are_back, left_ms) = (seen.arrived >= self.awaited, self.until.since(seen.clock));
        // The clock may have jumped back.
        let has_time = (1..=wait_max_ms).contains(&left_ms);
        let is_miss = !has_time && seen.arrived + self.excused < self.awaited;
        if !has_time {
            self.awaited = 0;
        }
        let waits = seen.may_wait && has_time && !are_back;
        match (std::mem::replace(&mut self.is_waiting, waits), waits) {
            (false, false) => Wait::No,
            (false, true) => Wait::Begins(left_ms),
            (true, true) => Wait::Lasts,
            (true, false) => {
                self.gathered = are_back.then_some(seen.arrived);
                if is_miss {
                    self.pause = (1 << (self.strikes / STRIKES_PER_MISS)) - 1;
                    self.strikes = (self.strikes + STRIKES_PER_MISS).min(STRIKES_MAX);
                }
                Wait::Ends
            }
        }
    }

    /// Whether the clients of a long slot are still to come. A system command, such as the confirmation of
    /// that slot, then takes no requests along: they would form a second group. That ends once the slot is
    /// `settled`, because a backlog of timers keeps later slots open with one system command after the other.
    pub(super) fn awaits_long_slot(&self, clock: Timestamp, arrived: u64, settled: Slot) -> bool {
        let is_long = |(slot, proposed)| slot > settled && LONG_MS.contains(&clock.since(proposed));
        self.pause == 0 && arrived < self.awaited && self.proposed.is_some_and(is_long)
    }

    /// Ends the wait, whatever the clock says.
    pub(super) fn time_is_up(&mut self) {
        self.until = Timestamp(0);
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;

    use super::*;

    /// A slot is decided after 2 ms, and settled after 5.
    const DECIDED_MS: u64 = 2;
    const SETTLED_MS: u64 = 5;

    /// Runs a proposer for 10 s. `first` are the times of commands that depend on no answer. Each command of
    /// a slot is followed by another one `back_ms` after the slot is settled. Returns the mean size of a
    /// batch, and the mean time from a command's arrival to the end of its slot.
    fn run(first: impl IntoIterator<Item = u64>, back_ms: Option<u64>, wait_max_ms: u64) -> (f64, f64) {
        let mut coming: Vec<u64> = first.into_iter().collect();
        let mut gathering = Gathering::default();
        let (mut arrived, mut slots, mut commands, mut took_ms) = (0, 0u32, 0u32, 0u32);
        let (mut waiting, mut proposed) = (Vec::new(), None);
        for now in 1..10_000 {
            for at in coming.extract_if(.., |at| *at <= now) {
                arrived += 1;
                waiting.push(at);
            }
            let is_past = |ms| proposed.is_none_or(|proposed| now >= proposed + ms);
            let decided = Slot(u64::from(slots) - u64::from(!is_past(DECIDED_MS)));
            let (clock, is_settled, may_wait) = (Timestamp(now), is_past(SETTLED_MS), !waiting.is_empty());
            let wait = gathering.wait(Seen { clock, decided, is_settled, arrived, may_wait }, wait_max_ms);
            if is_settled && may_wait && matches!(wait, Wait::No | Wait::Ends) {
                (slots, proposed) = (slots + 1, Some(now));
                gathering.proposed(Slot(slots.into()), clock, waiting.len() as u64);
                for at in waiting.drain(..) {
                    commands += 1;
                    took_ms += u32::try_from(now + SETTLED_MS - at).unwrap();
                    coming.extend(back_ms.map(|ms| now + SETTLED_MS + ms));
                }
            }
        }
        (f64::from(commands) / f64::from(slots), f64::from(took_ms) / f64::from(commands))
    }

    #[test]
    fn clients_that_come_back_share_one_slot_and_are_answered_sooner() {
        for back_ms in [1, 3] {
            let (without, with) = (run(1..=12, Some(back_ms), 0), run(1..=12, Some(back_ms), 20));
            assert!(without.0 < 6.1 && with.0 > 11.9, "batches: {without:?}, {with:?}");
            assert!(with.1 < 5.1 && without.1 > 6.9, "times: {without:?}, {with:?}");
        }
    }

    #[test]
    fn a_lone_client_never_waits() {
        for back_ms in [1, 4, 100] {
            assert_eq!(run([1], Some(back_ms), 20), run([1], Some(back_ms), 0));
        }
    }

    #[test]
    fn commands_that_do_not_depend_on_answers_are_hardly_delayed() {
        for gap_ms in [1, 2, 3, 5, 10, 30] {
            let chance = |at: &u64| Digest::plain(&[&at.to_le_bytes()]).0[0].is_multiple_of(gap_ms);
            let times = || (1..10_000).filter(chance);
            let (without, with) = (run(times(), None, 0), run(times(), None, 20));
            assert!(with.1 < 1.1 * without.1, "one in {gap_ms} ms: {without:?}, {with:?}");
        }
        let (without, with) = (run(1..=90, Some(80), 0), run(1..=90, Some(80), 20));
        assert!(with.1 < 1.1 * without.1, "distant clients: {without:?}, {with:?}");
    }

    #[test]
    fn a_wait_ends_with_its_timer_or_when_the_clock_jumps_back() {
        let seen = |clock| Seen {
            clock: Timestamp(clock),
            decided: Slot(1),
            is_settled: true,
            arrived: 9,
            may_wait: true,
        };
        let mut gathering = Gathering::default();
        gathering.proposed(Slot(1), Timestamp(1000), 8);
        assert_eq!(gathering.wait(seen(1050), 20), Wait::Begins(20));
        assert_eq!(gathering.wait(seen(1069), 20), Wait::Lasts);
        assert_eq!(gathering.clone().wait(seen(500), 20), Wait::Ends);
        gathering.time_is_up();
        assert_eq!(gathering.wait(seen(1069), 20), Wait::Ends);
        assert_eq!(gathering.wait(seen(1069), 20), Wait::No);
    }

    #[test]
    fn a_wait_that_is_too_short_for_a_crowd_is_no_miss_if_half_of_it_is_back() {
        let is_miss = |(slot_ms, commands, back)| {
            let seen = |ms, arrived| Seen {
                clock: Timestamp(ms),
                decided: Slot(1),
                is_settled: true,
                arrived,
                may_wait: true,
            };
            let mut gathering = Gathering::default();
            gathering.proposed(Slot(1), Timestamp(0), commands);
            gathering.wait(seen(slot_ms, commands), 20);
            assert_eq!(gathering.wait(seen(slot_ms + 20, commands + back), 20), Wait::Ends);
            gathering.strikes > 0
        };
        let cases = [(30, 200, 100), (30, 200, 99), (10, 200, 199), (30, 8, 7)];
        assert_eq!(cases.map(is_miss), [false, true, true, true]);
    }

    #[test]
    fn only_a_long_slot_whose_clients_are_away_keeps_requests_from_a_system_command() {
        let (mut gathering, clock) = (Gathering::default(), Timestamp(0));
        gathering.proposed(Slot(1), clock, 8);
        gathering.wait(Seen { clock, decided: Slot(1), is_settled: false, arrived: 8, may_wait: false }, 20);
        let awaits = |(ms, arrived)| gathering.awaits_long_slot(Timestamp(ms), arrived, Slot(0));
        assert_eq!([(5, 9), (40, 9), (40, 16), (900, 9)].map(awaits), [false, true, false, false]);
        assert!(!gathering.awaits_long_slot(Timestamp(40), 9, Slot(1)));
    }
}
