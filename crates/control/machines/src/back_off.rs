//! Whether and when a replica that has exited starts again. Supervisors and agents follow the same rules.

use std::time::Duration;

use rustix::process::Signal;
use smr_node::Cause;

/// The first pause between two restarts of a replica. It doubles each time.
const BACK_OFF: Duration = Duration::from_secs(1);
const BACK_OFF_MAX: Duration = Duration::from_secs(60);

/// So many restarts keep the first pause if the program has ended the replica. The log needs up to four
/// exits to find a command that does so, and two such commands for a quarantine.
const PROMPT_ATTEMPTS: u32 = 16;

/// After a replica has worked for this time, its next exit counts as a new problem.
pub const WELL_AFTER: Duration = Duration::from_secs(60);

/// The recent restarts of one replica. Times are monotonic.
#[derive(Clone, Copy, Debug, Default)]
pub struct BackOff {
    attempts: u32,
    last: Duration,
    /// The earliest time for the next one.
    next: Duration,
}

impl BackOff {
    pub fn attempted(&mut self, now: Duration) {
        self.next = now + BACK_OFF.saturating_mul(1 << self.attempts.min(16)).min(BACK_OFF_MAX);
        self.attempts = self.attempts.saturating_add(1);
        self.last = now;
    }

    /// The earliest time for the next restart after an exit of this `cause`.
    pub fn next_after(&self, cause: Option<Cause>) -> Duration {
        let is_by_program = match cause {
            Some(Cause::Killed { signal }) => signal != Signal::KILL.as_raw(),
            other => matches!(other, Some(Cause::Failed { .. })),
        };
        if is_by_program && self.attempts < PROMPT_ATTEMPTS { self.last + BACK_OFF } else { self.next }
    }
}

/// `faults` is the number of replicas that the service can do without.
pub fn is_cured_by_restart(cause: Cause, faults: u16) -> bool {
    match cause {
        Cause::Told
        | Cause::Orphaned
        | Cause::DiskFull
        | Cause::DiskFailed
        | Cause::StateFlawed
        | Cause::CoreLost
        | Cause::NoApplication
        | Cause::System
        | Cause::Panicked
        // The next start uses the copy that the replica needs.
        | Cause::OtherProgram { .. }
        | Cause::Killed { .. }
        | Cause::Failed { .. } => true,
        // The replica starts with an empty store, and the others readmit it.
        Cause::LogDamaged | Cause::LogLost => faults > 0,
        Cause::Unfit | Cause::DirectoryLost => false,
    }
}
