//! When an agent starts its replica again by itself.

use std::time::Duration;

use smr_node::Cause;

use crate::back_off::{BackOff, WELL_AFTER, is_cured_by_restart};

/// An agent is this much later than a supervisor, which also records why the replica has exited.
const SUPERVISOR_FIRST: Duration = Duration::from_secs(3);

/// The facts about a replica whose process has exited.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exit {
    /// `None` without an exit report.
    pub(super) cause: Option<Cause>,
    /// Without it, the replica has lost its keys, or the command that creates it reports the exit.
    pub(super) has_genesis: bool,
    /// Whether its store is ready for another program. A restart would write to it.
    pub(super) has_finished: bool,
}

impl Exit {
    fn is_curable(self) -> bool {
        // An agent has no further program, and cannot readmit a replica that lost its store.
        let is_cured = |cause| is_cured_by_restart(cause, 0) && !matches!(cause, Cause::OtherProgram { .. });
        self.has_genesis && !self.has_finished && self.cause.is_none_or(is_cured)
    }
}

/// The starts of a replica since the administrator last stopped it. Times are monotonic.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Restarts {
    back_off: BackOff,
    started: Option<Duration>,
    /// When the last process was first seen to have exited.
    exited: Option<Duration>,
}

impl Restarts {
    /// Notes an attempt to start the replica, also one that a supervisor asked for.
    pub(super) fn attempted(&mut self, now: Duration) {
        if self.started.is_some() {
            self.back_off.attempted(now);
        }
        (self.started, self.exited) = (Some(now), None);
    }

    /// Whether the replica has to start now.
    pub(super) fn is_due(&mut self, exit: Exit, now: Duration) -> bool {
        let exited = *self.exited.get_or_insert(now);
        if self.started.is_some_and(|started| exited >= started + WELL_AFTER) {
            self.back_off = BackOff::default();
        }
        exit.is_curable() && now >= exited.max(self.back_off.next_after(exit.cause)) + SUPERVISOR_FIRST
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;

    use super::*;

    const KILLED: Exit =
        Exit { cause: Some(Cause::Killed { signal: 9 }), has_genesis: true, has_finished: false };

    /// The seconds at which a replica restarts that starts at 0, and exits whenever it does not `run`.
    fn starts(exit: Exit, run: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut restarts = Restarts::default();
        restarts.attempted(Duration::ZERO);
        let starts = |second: &u64| {
            let now = Duration::from_secs(*second);
            let is_due = !run(*second) && restarts.is_due(exit, now);
            if is_due {
                restarts.attempted(now);
            }
            is_due
        };
        (1..220).filter(starts).collect()
    }

    #[test]
    fn pauses_grow_until_the_replica_has_run_for_a_minute() {
        assert_eq!(starts(KILLED, |_| false), [4, 8, 13, 20, 31, 50, 85, 148, 211]);
        let recovers = starts(KILLED, |second| (86..146).contains(&second));
        assert_eq!(recovers[6..10], [85, 149, 153, 158]);
        assert_eq!(starts(Exit { cause: None, ..KILLED }, |_| false)[0], 4);
    }

    #[test]
    fn the_first_pauses_stay_short_if_the_program_ends_the_replica() {
        let aborted = Exit { cause: Some(Cause::Killed { signal: 6 }), ..KILLED };
        assert_eq!(starts(aborted, |_| false)[..6], [4, 8, 12, 16, 20, 24]);
    }

    #[test]
    fn a_replica_stays_down_if_a_restart_would_harm_or_not_help() {
        let needs = Digest::default();
        let causes = [Cause::OtherProgram { needs }, Cause::Unfit, Cause::LogLost, Cause::LogDamaged];
        let exits = causes.map(|cause| Exit { cause: Some(cause), ..KILLED });
        for exit in exits
            .into_iter()
            .chain([Exit { has_genesis: false, ..KILLED }, Exit { has_finished: true, ..KILLED }])
        {
            assert!(starts(exit, |_| false).is_empty(), "{exit:?}");
        }
    }
}
