//! Limits the requests that a contact accepts at once to about as many as the service answered lately.
//! Further ones would only wait in the queues. Then clients would repeat them at other contacts, and a
//! correct primary would be blamed for the delay.
//!
//! ```text
//!   request --> room, at once or in its turn --> signature --> event loop --> reply: its room is free again
//!          \--> no room soon --> Busy, and the client comes again after a pause
//! ```

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use crate::metrics::answer_times::AnswerTimes;

/// How long a request may wait for room. Together with [`ANSWERED_WITHIN`], this is shorter than the silence
/// after which a client asks another contact.
const TURN: Duration = Duration::from_millis(100);

/// A contact accepts as many requests as the service answers within this time, or within twice the usual
/// reply time if the replicas are far apart.
const ANSWERED_WITHIN: Duration = Duration::from_millis(200);

/// Upper limit of that time. After a longer delay, replicas vote for a view change.
const ANSWERED_WITHIN_MAX: Duration = Duration::from_secs(1);

/// Room for a request in addition to its bytes, in KiB.
const REQUEST_KIB: u32 = 4;

/// Minimum of the room, in KiB: 32 small requests.
const ROOM_LEAST_KIB: u32 = 32 * REQUEST_KIB;

/// How often the room is adapted.
const PERIOD: Duration = Duration::from_millis(250);

/// Divisor for the weight of the last reply in the usual reply time.
const SHARE_OF_NEW: u32 = 8;

#[derive(Debug)]
pub(crate) struct Admission {
    room: Arc<Semaphore>,
    pace: Mutex<Pace>,
}

/// The room of a request. Dropping it frees the room.
#[derive(Debug)]
pub(crate) struct Admitted {
    admission: Arc<Admission>,
    room: Option<OwnedSemaphorePermit>,
    came: Instant,
    /// Whether few other requests were in progress. Then the reply time shows the distance between the
    /// replicas.
    is_calm: bool,
    /// Whether other requests took as much room as 16 small ones.
    pub(crate) is_in_crowd: bool,
    is_answered: AtomicBool,
}

/// The rate of the replies, and the room that follows from it.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Pace {
    room_kib: u32,
    /// Room that has to go, but is still taken.
    surplus_kib: u32,
    since: Instant,
    answered_kib: u32,
    /// Smoothed reply time while few requests are in progress.
    usual: Duration,
    times: AnswerTimes,
}

impl Default for Admission {
    fn default() -> Admission {
        let (room, pace) = (Semaphore::new(ROOM_LEAST_KIB as usize), Pace::new(Instant::now()));
        Admission { room: Arc::new(room), pace: Mutex::new(pace) }
    }
}

impl Admission {
    /// Waits for room for a request of `bytes` bytes; `None` if there is none within [`TURN`].
    pub(crate) async fn enter(self: &Arc<Self>, bytes: usize) -> Option<Admitted> {
        let kib = u32::try_from(bytes >> 10).unwrap_or(u32::MAX).saturating_add(REQUEST_KIB);
        // A request that is larger than the minimum takes only that.
        let turn = self.room.clone().acquire_many_owned(kib.min(ROOM_LEAST_KIB));
        let came = Instant::now();
        let room = timeout(TURN, turn).await.ok()?.ok()?;
        let taken_kib = (self.pace().room_kib as usize).saturating_sub(self.room.available_permits());
        let is_calm = taken_kib <= ROOM_LEAST_KIB as usize / 2;
        let is_in_crowd = taken_kib.saturating_sub(room.num_permits()) >= ROOM_LEAST_KIB as usize / 2;
        let (admission, room, is_answered) = (self.clone(), Some(room), AtomicBool::new(false));
        Some(Admitted { admission, room, came, is_calm, is_in_crowd, is_answered })
    }

    pub(crate) fn answer_median_us(&self) -> Option<u64> {
        let times = self.pace().times.clone();
        times.median_us(Instant::now())
    }

    fn pace(&self) -> MutexGuard<'_, Pace> {
        self.pace.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Admitted {
    /// Notes a reply to the request.
    pub(crate) fn answered(&self) {
        self.is_answered.store(true, Ordering::Relaxed);
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let Some(mut room) = self.room.take() else { return };
        let (now, kib) = (Instant::now(), u32::try_from(room.num_permits()).unwrap_or(u32::MAX));
        let mut pace = self.admission.pace();
        if self.is_answered.load(Ordering::Relaxed) {
            let more_kib = pace.answered(kib, self.came, self.is_calm.then(|| now - self.came), now);
            self.admission.room.add_permits(more_kib as usize);
        }
        let gone_kib = pace.surplus_kib.min(kib) as usize;
        room.split(gone_kib).into_iter().for_each(OwnedSemaphorePermit::forget);
        drop(room);
        // Waiting requests take the rest of this room first. Then free room has to go as well.
        let rest_kib = pace.surplus_kib as usize - gone_kib;
        let rest_kib = rest_kib - self.admission.room.forget_permits(rest_kib);
        pace.surplus_kib = u32::try_from(rest_kib).unwrap_or(u32::MAX);
    }
}

impl Pace {
    fn new(now: Instant) -> Pace {
        let (usual, times) = (Duration::ZERO, AnswerTimes::default());
        Pace { room_kib: ROOM_LEAST_KIB, surplus_kib: 0, since: now, answered_kib: 0, usual, times }
    }

    /// Notes a reply to a request with room `kib`. `calm` is the reply time if few requests were in progress.
    /// Returns the additional room.
    fn answered(&mut self, kib: u32, came: Instant, calm: Option<Duration>, now: Instant) -> u32 {
        self.answered_kib = self.answered_kib.saturating_add(kib);
        if let Some(took) = calm {
            self.usual = self.usual - self.usual / SHARE_OF_NEW + took / SHARE_OF_NEW;
        }
        let period = now - self.since;
        if period < PERIOD {
            return 0;
        }
        self.times.sample(now, now - came);
        let within = (2 * self.usual).clamp(ANSWERED_WITHIN, ANSWERED_WITHIN_MAX);
        let answered_kib = u128::from(self.answered_kib) * within.as_micros() / period.as_micros();
        // After a pause of the service, the room shrinks gradually.
        let least_kib = ROOM_LEAST_KIB.max(self.room_kib / 2);
        let room_kib = u32::try_from(answered_kib).unwrap_or(u32::MAX).max(least_kib);
        (self.since, self.answered_kib) = (now, 0);
        let (more_kib, less_kib) =
            (room_kib.saturating_sub(self.room_kib), self.room_kib.saturating_sub(room_kib));
        self.room_kib = room_kib;
        // Room that had to go and is still taken counts as new room.
        let stays_kib = self.surplus_kib.min(more_kib);
        self.surplus_kib = self.surplus_kib - stays_kib + less_kib;
        more_kib - stays_kib
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The room after a second in which a request of `kib` was answered every `every`, each after `took`.
    fn room_kib(kib: u32, every: Duration, took: Duration) -> u32 {
        let began = Instant::now();
        let mut pace = Pace::new(began);
        let count = u32::try_from(Duration::from_secs(1).as_micros() / every.as_micros()).unwrap();
        (1..=count).for_each(|step| {
            pace.answered(kib, began, Some(took), began + step * every);
        });
        pace.room_kib
    }

    #[test]
    fn the_room_follows_the_rate_of_answers_and_the_distance_of_replicas() {
        let ms = Duration::from_millis;
        assert_eq!(room_kib(4, ms(100), ms(10)), ROOM_LEAST_KIB, "little was asked");
        assert_eq!(room_kib(4, ms(1), ms(10)), 800, "what is answered in a fifth of a second");
        let far = room_kib(4, ms(1), ms(400));
        assert!((2000..=3200).contains(&far), "{far}");
    }

    #[test]
    fn the_time_of_a_reply_is_sampled_once_in_a_period() {
        let (began, took) = (Instant::now(), Duration::from_millis(3));
        let mut pace = Pace::new(began);
        for now in (1..=5).map(|step| began + step * PERIOD) {
            for came in [now - took, began, began] {
                pace.answered(REQUEST_KIB, came, None, now);
            }
        }
        assert_eq!(pace.times.median_us(began + 5 * PERIOD), Some(3000));
    }

    #[tokio::test]
    async fn a_request_waits_for_room_and_is_refused_if_that_takes_long() {
        let admission = Arc::new(Admission::default());
        let large = (ROOM_LEAST_KIB as usize) << 10;
        let first = admission.enter(large).await.expect("nobody is there");
        assert!(admission.enter(0).await.is_none());
        let (second, ()) = tokio::join!(admission.enter(0), async { drop(first) });
        assert!(second.is_some());
    }

    #[tokio::test]
    async fn room_that_shrinks_while_it_is_taken_does_not_come_back() {
        let admission = Arc::new(Admission::default());
        admission.room.add_permits(300);
        admission.pace().room_kib += 300;
        let places = [admission.enter(100 << 10).await.unwrap(), admission.enter(100 << 10).await.unwrap()];
        admission.pace().since -= 8 * PERIOD;
        for place in places {
            place.answered();
        }
        let room_kib = admission.pace().room_kib;
        assert_eq!(room_kib, (ROOM_LEAST_KIB + 300) / 2, "half of what there was");
        assert_eq!(admission.room.available_permits(), room_kib as usize);
    }
}
