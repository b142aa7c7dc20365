//! Measures whether the process of a peer runs. [`smr_consensus::absences`] draws the conclusions.
//!
//! A link that has no message to send sends a heartbeat, which waits for no disk. So the pauses on a link
//! depend neither on the disk of the peer nor on its distance. A pause counts only while this replica runs
//! and waits for bytes.

use std::io;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use smr_consensus::absences::{Absence, REPORT_MS};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// A link sends a heartbeat after this pause. It exceeds the default `status_ms`, so an idle service sends
/// none.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(250);

/// The longest pause of a link to a running peer.
const USUAL_PAUSE: Duration = Duration::from_millis(300);

/// A peer that was never reached may be starting for so long. Then it counts as silent: it may have stopped
/// before this replica became a member.
const STARTING: Duration = Duration::from_secs(5);

const REPORT: Duration = Duration::from_millis(REPORT_MS);

/// The state of both links to one peer, shared by their tasks.
#[derive(Default)]
pub(crate) struct Liveness {
    links: Mutex<Links>,
    failed: Notify,
}

impl Liveness {
    /// Another replica takes the number of the peer.
    pub(crate) fn replaced(&self) {
        self.links().outgoing = Outgoing::Unreached;
    }

    pub(crate) fn dialled(&self) {
        self.links().outgoing = Outgoing::Reached;
    }

    pub(crate) fn dial_failed(&self) {
        let mut links = self.links();
        if links.outgoing == Outgoing::Reached {
            links.outgoing = Outgoing::Failed;
            self.failed.notify_one();
        }
    }

    /// Measures the pauses of an incoming link.
    pub(crate) fn accepted<S>(&self, stream: S) -> Measured<'_, S> {
        self.links().has_incoming = true;
        Measured { stream, liveness: self }
    }

    pub(crate) fn incoming_ended(&self) {
        let mut links = self.links();
        links.has_incoming = false;
        links.waits_since.get_or_insert_with(Instant::now);
        self.failed.notify_one();
    }

    /// Waits until the next report is due.
    pub(crate) async fn absence(&self, detector: &mut Detector) -> Absence {
        loop {
            let _ = timeout(detector.pause, self.failed.notified()).await;
            if let Some(absence) = detector.step(*self.links(), Instant::now()) {
                return absence;
            }
        }
    }

    fn links(&self) -> MutexGuard<'_, Links> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone, Copy, Default)]
struct Links {
    outgoing: Outgoing,
    has_incoming: bool,
    /// `None` while this replica is busy with earlier bytes.
    waits_since: Option<Instant>,
}

/// The result of the last dial.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Outgoing {
    /// No dial has succeeded yet. The peer may be starting.
    #[default]
    Unreached,
    Reached,
    Failed,
}

/// Decides from samples of the links whether their peer is absent.
pub(crate) struct Detector {
    sampled: Instant,
    /// The time until the next sample.
    pause: Duration,
    silence: Duration,
    /// The time without any link, if there has been none yet.
    unreached: Duration,
}

impl Detector {
    pub(crate) fn new(now: Instant) -> Detector {
        Detector { sampled: now, pause: USUAL_PAUSE, silence: Duration::ZERO, unreached: Duration::ZERO }
    }

    fn step(&mut self, links: Links, now: Instant) -> Option<Absence> {
        let before = std::mem::replace(&mut self.sampled, now);
        // The delay of a sample is a stall of this replica, in which bytes may have arrived.
        let is_unreached = links.outgoing == Outgoing::Unreached && !links.has_incoming;
        self.unreached =
            if is_unreached { self.unreached + (now - before).min(self.pause) } else { Duration::ZERO };
        self.silence = match links.waits_since.filter(|_| links.outgoing != Outgoing::Unreached) {
            None => self.unreached.saturating_sub(STARTING),
            Some(since) if since > before => (now - since).min(self.pause),
            Some(_) => self.silence + (now - before).min(self.pause),
        };
        let is_closed = links.outgoing == Outgoing::Failed && !links.has_incoming;
        let usual = USUAL_PAUSE.saturating_sub(self.silence);
        self.pause = if is_closed || usual.is_zero() { REPORT } else { usual };
        if is_closed {
            return Some(Absence::Closed);
        }
        let for_ms = u64::try_from(self.silence.as_millis()).unwrap_or(u64::MAX);
        (self.silence > USUAL_PAUSE).then_some(Absence::Silent { for_ms })
    }
}

/// An incoming link that notes since when its reader waits. Bytes count, since a frame may take long.
pub(crate) struct Measured<'a, S> {
    stream: S,
    liveness: &'a Liveness,
}

impl<S: AsyncRead + Unpin> AsyncRead for Measured<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (before, read) = (buffer.filled().len(), Pin::new(&mut self.stream).poll_read(context, buffer));
        let mut links = self.liveness.links();
        let waits = buffer.filled().len() == before;
        links.waits_since = waits.then(|| links.waits_since.unwrap_or_else(Instant::now));
        read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reports of three samples, each `late_ms` late, of links that wait for bytes from the start.
    fn reports(late_ms: u64, change: impl Fn(&mut Links)) -> [Option<Absence>; 3] {
        let mut now = Instant::now();
        let mut detector = Detector::new(now);
        let mut links = Links { outgoing: Outgoing::Reached, has_incoming: true, waits_since: Some(now) };
        change(&mut links);
        [(); 3].map(|()| {
            now += detector.pause + Duration::from_millis(late_ms);
            detector.step(links, now)
        })
    }

    #[test]
    fn silence_counts_only_while_this_replica_runs_and_waits() {
        let silent = [None, Some(Absence::Silent { for_ms: 400 }), Some(Absence::Silent { for_ms: 500 })];
        assert_eq!(reports(0, |_| {}), silent);
        assert_eq!(reports(60_000, |_| {}), silent);
        assert_eq!(reports(0, |links| links.waits_since = None), [None; 3]);
    }

    #[test]
    fn a_peer_that_was_never_reached_is_silent_once_it_has_had_time_to_start() {
        let began = Instant::now();
        let mut detector = Detector::new(began);
        let first =
            (1..100).find(|tenths| detector.step(Links::default(), began + REPORT * *tenths).is_some());
        assert_eq!(first, Some(54));
    }

    #[test]
    fn links_are_closed_once_both_have_ended_and_a_redial_has_failed() {
        let with = |state| reports(0, |links| (links.outgoing, links.has_incoming) = state);
        assert_eq!(with((Outgoing::Failed, false)), [Some(Absence::Closed); 3]);
        assert_eq!(with((Outgoing::Failed, true))[0], None);
        assert_eq!(with((Outgoing::Reached, false))[0], None);
        assert_eq!(with((Outgoing::Unreached, false)), [None; 3]);
    }
}
