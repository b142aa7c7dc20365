//! Detects a trusted core that neither answers nor ends. Its replica looks healthy to others but cannot vote,
//! so `status` has to report it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_os::process::{Stat, State};
use tokio::time::Instant;

use crate::trusted::CoreStatus;

/// A trusted core that owes answers and is silent for longer is reported. It normally answers in less than a
/// millisecond, and in a few on a loaded machine. With a core this slow, no replica votes in time.
pub const SILENT_AFTER: Duration = Duration::from_secs(1);

/// Why a trusted core does not answer, as far as its replica knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "why", rename_all = "snake_case")]
pub enum Stall {
    /// Its process was stopped by a signal and not continued.
    Stopped,
    /// It runs and owes answers, but gave none for longer than [`SILENT_AFTER`].
    Silent {
        /// Duration of the silence.
        for_ms: u64,
    },
}

impl Stall {
    /// Why `core` does not answer, after it was silent for `silent`; `None` if it is healthy.
    pub(crate) fn of(core: &CoreStatus, silent: Option<Duration>) -> Option<Stall> {
        if core.pid.is_some_and(is_stopped) {
            return Some(Stall::Stopped);
        }
        let long = silent.filter(|silent| *silent > SILENT_AFTER)?;
        Some(Stall::Silent { for_ms: u64::try_from(long.as_millis()).unwrap_or(u64::MAX) })
    }
}

/// Whether a process is stopped by a signal or a debugger.
fn is_stopped(pid: u32) -> bool {
    Stat::of(pid).is_some_and(|stat| matches!(stat.state, State::Stopped | State::Traced))
}

/// Measures for how long a trusted core has owed answers without giving any.
#[derive(Debug, Default)]
pub(crate) struct Silence {
    owed: u64,
    since: Option<Instant>,
}

impl Silence {
    pub(crate) fn asked(&mut self, now: Instant) {
        self.owed += 1;
        self.since.get_or_insert(now);
    }

    pub(crate) fn answered(&mut self, now: Instant) {
        self.owed = self.owed.saturating_sub(1);
        self.since = (self.owed > 0).then_some(now);
    }

    /// Duration of the silence; `None` while no answer is owed.
    pub(crate) fn lasts(&self, now: Instant) -> Option<Duration> {
        self.since.map(|since| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trusted::{BackingName, Precautions};

    #[test]
    fn silence_begins_with_a_question_or_the_last_answer_and_ends_when_nothing_is_owed() {
        let (began, mut silence) = (Instant::now(), Silence::default());
        let at = |ms| began + Duration::from_millis(ms);
        assert_eq!(silence.lasts(at(5_000)), None);
        silence.asked(at(0));
        silence.asked(at(100));
        assert_eq!(silence.lasts(at(300)), Some(Duration::from_millis(300)));
        silence.answered(at(400));
        assert_eq!(silence.lasts(at(500)), Some(Duration::from_millis(100)));
        silence.answered(at(600));
        assert_eq!(silence.lasts(at(9_000)), None);
    }

    #[test]
    fn a_core_stalls_once_it_has_been_silent_for_long() {
        let core = CoreStatus {
            backing: BackingName::Process,
            pid: Some(std::process::id()),
            precautions: Precautions::default(),
            boot: None,
        };
        assert_eq!(Stall::of(&core, None), None);
        assert_eq!(Stall::of(&core, Some(SILENT_AFTER)), None);
        let long = SILENT_AFTER + Duration::from_millis(1);
        assert_eq!(Stall::of(&core, Some(long)), Some(Stall::Silent { for_ms: 1001 }));
    }
}
