//! Decides when the application needs a system command: `Fill` when running commands wait for later ones, or
//! `Timers` when a timed command is due. The host is checked only while it could need one.
//!
//! One command serves all replicas, and each costs a slot. So the primary orders it first. The other replicas
//! see the same need at about the same time, and order it only if the primary does not. If machines
//! may lie, timers need the [credit](smr_replica::timers) of others too.

use std::time::Duration;

use smr_exec::AnyHost;
use smr_wire::Timestamp;
use tokio::time::Instant;

/// How long the application starves before the primary orders a `Fill`. Short, because clients wait for it.
/// Long enough for the next batch of a busy service to arrive.
const FILL_AFTER: Duration = Duration::from_millis(2);

/// Additional delay of the other replicas: longer than ordering takes between nearby replicas. Between
/// distant ones, some `Fill` are superfluous.
const OTHERS_LATER: Duration = Duration::from_millis(20);

/// Time before the command is ordered again: about the time of ordering between distant replicas.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Care {
    next: Option<Instant>,
    fill: Need,
    timers: Need,
}

/// System commands that the application needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Needs {
    pub(super) fill: bool,
    pub(super) timers: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Looker {
    Primary,
    Other,
}

impl Care {
    /// Time of the next check.
    pub(super) fn next(&self) -> Option<Instant> {
        self.next
    }

    /// Whether to check the host, which has `given` unreported operations. A check that is planned for a
    /// distant timer would come too late for operations given since.
    pub(super) fn is_time(&self, now: Instant, given: u32) -> bool {
        self.next.is_none_or(|next| now >= next || (given > 0 && next > now + FILL_AFTER))
    }

    /// Timers are running. The next ones are a new need, which does not wait for [`ASK_AGAIN_AFTER`].
    pub(super) fn note_timers_run(&mut self) {
        self.timers = Need::default();
    }

    /// Checks the host, which has `given` unreported operations.
    pub(super) fn look(
        &mut self,
        now: Instant,
        clock: Timestamp,
        looker: Looker,
        given: u32,
        host: &dyn AnyHost,
    ) -> Needs {
        let starves = given > 0 && host.scheduler().is_starving();
        let due = host.observe().due();
        let needs = self.judge(now, looker, starves, due.is_some_and(|due| due <= clock));
        let soon = (given > 0).then_some(now + FILL_AFTER);
        let timed = due.map(|due| now + Duration::from_millis(due.since(clock)).max(FILL_AFTER));
        self.next = soon.into_iter().chain(timed).min();
        needs
    }

    fn judge(&mut self, now: Instant, looker: Looker, starves: bool, due: bool) -> Needs {
        let later = match looker {
            Looker::Primary => Duration::ZERO,
            Looker::Other => OTHERS_LATER,
        };
        Needs {
            fill: self.fill.ask(now, starves, FILL_AFTER + later),
            timers: self.timers.ask(now, due, later),
        }
    }
}

/// Since when a command is needed, and when it was last ordered.
#[derive(Debug, Default)]
struct Need {
    since: Option<Instant>,
    asked: Option<Instant>,
}

impl Need {
    /// Whether to order the command now: once it was `wanted` for the time `after`, and again at intervals.
    fn ask(&mut self, now: Instant, wanted: bool, after: Duration) -> bool {
        if !wanted {
            *self = Need::default();
            return false;
        }
        let long = now >= *self.since.get_or_insert(now) + after;
        let asks = long && self.asked.is_none_or(|asked| now >= asked + ASK_AGAIN_AFTER);
        if asks {
            self.asked = Some(now);
        }
        asks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(care: &mut Care, began: Instant, looker: Looker) -> impl FnMut(u64, bool) -> bool + '_ {
        move |after_ms, starves| {
            care.judge(began + Duration::from_millis(after_ms), looker, starves, false).fill
        }
    }

    #[test]
    fn new_work_is_not_delayed_by_a_look_planned_for_a_distant_timer() {
        let now = Instant::now();
        let care = Care { next: Some(now + Duration::from_secs(86_400)), ..Care::default() };
        assert!(!care.is_time(now, 0));
        assert!(care.is_time(now, 1));
        let soon = Care { next: Some(now + FILL_AFTER), ..Care::default() };
        assert!(!soon.is_time(now, 1));
    }

    #[test]
    fn a_starving_application_asks_once_and_again_only_later() {
        let mut care = Care::default();
        let mut fill = fill(&mut care, Instant::now(), Looker::Primary);
        assert_eq!([fill(0, true), fill(1, true), fill(2, true)], [false, false, true]);
        assert_eq!([fill(4, true), fill(51, true), fill(52, true)], [false, false, true]);
        assert_eq!([fill(60, false), fill(61, true), fill(63, true)], [false, false, true]);
    }

    #[test]
    fn a_backup_asks_if_the_primary_does_not() {
        let mut care = Care::default();
        let mut fill = fill(&mut care, Instant::now(), Looker::Other);
        assert_eq!([fill(0, true), fill(2, true), fill(21, true)], [false; 3]);
        assert_eq!([fill(22, true), fill(30, false), fill(31, true)], [true, false, false]);
    }

    #[test]
    fn timed_commands_are_asked_for_at_once() {
        let (began, mut care) = (Instant::now(), Care::default());
        let mut timers = |after_ms, due| {
            care.judge(began + Duration::from_millis(after_ms), Looker::Primary, false, due).timers
        };
        assert_eq!(
            [timers(0, false), timers(1, true), timers(2, true), timers(60, true)],
            [false, true, false, true]
        );
    }
}
