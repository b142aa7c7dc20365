//! Watches for commands that compute for long without an operation on a lock. The log settles them.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_app::Computing;
use smr_replica::Event;
use smr_replica::config::{COMMAND_MS, ENDLESS_MS};
use tokio::time::Instant;

use crate::run::applications::Commands;

/// Time between two looks at the threads that execute commands.
const PERIOD: Duration = Duration::from_millis(100);

/// The commands that computed at the last look, each with the time for which it has done so.
#[derive(Debug, Default)]
pub(super) struct Overtime {
    commands: Commands,
    last: Option<Instant>,
    computing: BTreeMap<Computing, Duration>,
}

impl Overtime {
    pub(super) fn of(commands: Commands) -> Overtime {
        Overtime { commands, ..Overtime::default() }
    }

    /// The time of the next look, while the application has work.
    pub(super) fn next(&self, now: Instant) -> Instant {
        self.last.map_or(now, |last| last + PERIOD)
    }

    /// Events for commands that have just exceeded a limit, given the commands that compute now.
    ///
    /// The time between two looks counts as two periods at most. So a machine that slept takes no command
    /// for an endless one.
    pub(super) fn look(&mut self, now: Instant, computing: Vec<Computing>) -> Vec<Event> {
        let passed = self.last.replace(now).map_or(Duration::ZERO, |last| (now - last).min(2 * PERIOD));
        if self.commands == Commands::Finite {
            return Vec::new();
        }
        let mut events = Vec::new();
        let before = std::mem::take(&mut self.computing);
        for command in computing {
            let was = before.get(&command).copied();
            let is = was.map_or(Duration::ZERO, |was| was + passed);
            let was = was.unwrap_or_default();
            let exceeds = |ms| (Duration::from_millis(ms), was < Duration::from_millis(ms));
            if let (limit, true) = exceeds(COMMAND_MS)
                && is >= limit
            {
                events.push(Event::Slow(command.clone()));
            }
            // Repeated, because the replica may be unable to act on the first one.
            let rounds = |time: Duration| time.as_millis() / u128::from(ENDLESS_MS);
            if rounds(is) > rounds(was) {
                events.push(Event::Endless(command.clone()));
            }
            self.computing.insert(command, is);
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use smr_app::Place;
    use smr_crypto::Digest;
    use smr_wire::Slot;

    use super::*;
    use crate::run::applications::Applications;

    fn command(operations: u64) -> Computing {
        let place = Place { slot: Slot(1), position: 0, path: vec![], history: Digest::default() };
        Computing { block: Slot(1), place, operations, word: "spin".into() }
    }

    /// The names of the events at looks in these intervals, while the command computes after `operations`.
    fn reports(interval: Duration, looks: u32, operations: impl Fn(u32) -> u64) -> Vec<(u32, &'static str)> {
        let (began, mut overtime) = (Instant::now(), Overtime::default());
        let look = |count: u32| {
            let events = overtime.look(began + interval * count, vec![command(operations(count))]);
            let name = |event| if matches!(event, Event::Slow(_)) { "slow" } else { "endless" };
            events.into_iter().map(move |event| (count, name(event))).collect::<Vec<_>>()
        };
        (0..looks).flat_map(look).collect()
    }

    #[test]
    fn a_command_is_slow_once_and_endless_again_and_again() {
        assert_eq!(reports(PERIOD, 101, |_| 3), [(5, "slow"), (50, "endless"), (100, "endless")]);
    }

    #[test]
    fn an_operation_resets_the_time() {
        assert_eq!(reports(PERIOD, 200, |look| (look / 4).into()), []);
    }

    #[test]
    fn a_machine_that_slept_for_an_hour_takes_no_command_for_endless() {
        assert_eq!(reports(Duration::from_secs(3600), 3, |_| 3), []);
    }

    #[test]
    fn a_command_of_a_built_in_application_may_take_any_time() {
        let reports = |applications: Applications| {
            let (began, mut overtime) = (Instant::now(), Overtime::of(applications.commands("etcd")));
            (0..60).flat_map(|look| overtime.look(began + PERIOD * look, vec![command(3)])).count()
        };
        assert_eq!(reports(Applications::builtin()), 0);
        assert_eq!(reports(Applications::of("etcd", smr_app::builtin::bank::Bank::default)), 2);
    }
}
