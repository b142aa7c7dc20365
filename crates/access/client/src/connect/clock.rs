//! Time since the client began. It counts the time in which the machine sleeps, since the service does not
//! pause. Otherwise a client that slept for an hour could repeat a command that the service executed and
//! forgot. It does not follow changes of the system time, which could end all calls at once.

use std::time::Duration;

pub(super) struct Clock {
    began: Duration,
}

impl Clock {
    pub(super) fn new() -> Clock {
        Clock { began: read() }
    }

    /// Never decreases.
    pub(super) fn now(&self) -> Duration {
        read().saturating_sub(self.began)
    }
}

#[cfg(unix)]
fn read() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    // Only on Linux is it certain that this clock also counts sleep.
    #[cfg(target_os = "linux")]
    const CLOCK: ClockId = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    const CLOCK: ClockId = ClockId::Monotonic;
    clock_gettime(CLOCK).try_into().expect("the clock begins at zero and does not run backwards")
}

#[cfg(not(unix))]
fn read() -> Duration {
    static BEGAN: std::sync::LazyLock<std::time::Instant> = std::sync::LazyLock::new(std::time::Instant::now);
    BEGAN.elapsed()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_clock_is_the_one_that_counts_sleep_and_is_never_set() {
        let uptime = || {
            let text = std::fs::read_to_string("/proc/uptime").unwrap();
            Duration::from_secs_f64(text.split(' ').next().unwrap().parse().unwrap())
        };
        let (before, now, after) = (uptime(), read(), uptime());
        let rounded = Duration::from_millis(10);
        assert!(before <= now && now <= after + rounded, "{before:?} {now:?} {after:?}");
    }
}
