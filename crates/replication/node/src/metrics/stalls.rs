//! Remembers when this replica could not serve, for a supervisor that did not look then.

use std::collections::VecDeque;
use std::time::Duration;

use smr_replica::vitals::Stall;
use smr_wire::Slot;
use tokio::time::Instant;

/// A shorter one would escape the looks of a supervisor, too.
const STALL_MIN: Duration = Duration::from_secs(2);

const STALLS_MAX: usize = 64;

/// The replica at one look.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Serving {
    Idle,
    /// Commands wait after this decided slot.
    Waits(Slot),
    /// It has links to less than a quorum, or takes no commands because of a release.
    Unable,
}

/// The times between two looks at which the replica served. A frozen process takes no looks.
#[derive(Debug, Default)]
pub(crate) struct Stalls {
    /// `None` until the replica has served once.
    served: Option<(Instant, Serving)>,
    /// The pause between two looks.
    period: Duration,
    ended: VecDeque<(Instant, Instant)>,
}

impl Stalls {
    pub(crate) fn look(&mut self, now: Instant, serving: Serving, period: Duration) {
        let is_stuck = serving != Serving::Idle && self.served.is_some_and(|(_, before)| before == serving);
        if serving != Serving::Unable && !is_stuck {
            self.ended.extend(self.current(now));
            self.ended.drain(..self.ended.len().saturating_sub(STALLS_MAX));
            (self.served, self.period) = (Some((now, serving)), period);
        }
    }

    pub(crate) fn report(&self, now: Instant) -> Vec<Stall> {
        let ago = |then| u64::try_from(now.duration_since(then).as_millis()).unwrap_or(u64::MAX);
        let all = self.ended.iter().copied().chain(self.current(now));
        all.map(|(began, ended)| Stall { began_ms_ago: ago(began), ended_ms_ago: ago(ended) }).collect()
    }

    fn current(&self, now: Instant) -> Option<(Instant, Instant)> {
        let began = self.served?.0 + self.period;
        (now >= began + STALL_MIN).then_some((began, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a second. Returns the seconds since each stall began and ended.
    fn stalls(looks: &str) -> Vec<(u64, u64)> {
        let (mut stalls, mut now, second) = (Stalls::default(), Instant::now(), Duration::from_secs(1));
        for kind in looks.chars() {
            now += second;
            match kind {
                ' ' => {}
                '.' => stalls.look(now, Serving::Idle, second),
                'X' => stalls.look(now, Serving::Unable, second),
                slot => stalls.look(now, Serving::Waits(Slot(slot.into())), second),
            }
        }
        stalls.report(now).iter().map(|it| (it.began_ms_ago / 1000, it.ended_ms_ago / 1000)).collect()
    }

    #[test]
    fn a_stall_lasts_while_the_replica_is_frozen_cut_off_or_without_a_decision() {
        assert_eq!(stalls("XXXX....1234.X."), []);
        assert_eq!(stalls(".   ..XXXX"), [(8, 5), (3, 0)]);
        assert_eq!(stalls(".111112."), [(5, 1)]);
    }
}
