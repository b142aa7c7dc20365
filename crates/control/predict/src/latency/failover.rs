//! The time without answers after the primary has fallen silent.
//!
//! ```text
//!   the client leaves a lost contact --> three timeout periods --> view change --> the answer
//! ```

use smr_consensus::Config;

use super::{Group, NEAR_MS, Proposers, count};
use crate::Estimate;

/// Round trips to a quorum in a tuned timeout, as in `smr_replica::tuning`.
const TIMEOUT_ROUND_TRIPS: f64 = 3.0;

/// A replica votes for the next view once a command has waited for this many periods of the timeout.
const PERIODS: f64 = 3.0;

/// Status periods after which a replica counts as silent. As a new primary, it then has a quarter of the
/// time.
const SILENT_PERIODS: f64 = 7.0;

/// Timeouts double with each failed view, at most this often.
const DOUBLINGS_MAX: i32 = 6;

/// The first and the longest wait of a client for a silent contact, as in `smr_client::Config`. Each wait is
/// up to a quarter longer.
const RETRY_MS: f64 = 400.0;
const RETRY_MAX_MS: f64 = 5000.0;
const JITTER: f64 = 1.25;

/// Disk syncs and signatures of a view change.
const WORK_MS: f64 = 100.0;

/// Added to the bound, for slower disks and busier processors than those of the simulator.
const SLACK_MS: f64 = 300.0;

impl Group {
    /// The time without answers after the primary has failed. `timeout_ms` is the setting `patience_ms`.
    ///
    /// `expected` is for the loss of one replica. `high` is for a lone client that loses its contact together
    /// with f-1 replicas that were next in turn. That client is no farther from a replica than the replicas
    /// are from each other.
    #[must_use]
    pub fn failover_ms(&self, timeout_ms: f64) -> Estimate {
        let tuned_ms = |round_trip_ms: f64| timeout_ms.max(TIMEOUT_ROUND_TRIPS * round_trip_ms);
        let (usual_ms, longest_ms) = (self.slowest_ms(0), self.slowest_ms(self.faults.into()));
        // Votes, view change, new view, and the command's own way.
        let view_change_ms = |round_trip_ms: f64| (3.0 + f64::from(self.rounds())) * round_trip_ms + WORK_MS;
        // A proposer in turn notices an undecided slot a period sooner.
        let periods = PERIODS - f64::from(self.proposers() == Proposers::InTurn);
        let expected = self.leaving_ms() + periods * tuned_ms(usual_ms) + view_change_ms(usual_ms);
        let first_ms = PERIODS * tuned_ms(longest_ms) + view_change_ms(longest_ms);
        let further_ms = self.further_views_ms(timeout_ms, tuned_ms(longest_ms), view_change_ms(longest_ms));
        let low = (PERIODS - 1.0) * timeout_ms;
        Estimate {
            low,
            expected,
            high: self.finding_a_contact_ms(longest_ms) + first_ms + further_ms + SLACK_MS,
        }
    }

    /// The part of the expected failover in which a client leaves the primary for another contact. Distant
    /// replicas have their primary near the load, so most clients need it.
    #[must_use]
    pub fn leaving_ms(&self) -> f64 {
        let round_trip_ms = self.slowest_ms(0);
        if round_trip_ms > NEAR_MS { RETRY_MS + 3.0 * round_trip_ms } else { 0.0 }
    }

    /// The longest round trip of a replica to a quorum.
    fn slowest_ms(&self, lost: usize) -> f64 {
        (0..self.size()).map(|replica| self.to_quorum_ms(replica, lost)).fold(0.0, f64::max)
    }

    /// The views that fail because f-1 further replicas are lost.
    fn further_views_ms(&self, timeout_ms: f64, tuned_ms: f64, view_change_ms: f64) -> f64 {
        let defaults = Config::default();
        let is_silent = PERIODS * timeout_ms >= SILENT_PERIODS * count(defaults.status_ms);
        let deadline_ms = count(defaults.new_view_ms).max(2.0 * tuned_ms) / if is_silent { 4.0 } else { 1.0 };
        let doubled = |ms: f64, views: i32| ms * 2.0_f64.powi(views.min(DOUBLINGS_MAX));
        let faults = i32::from(self.faults);
        let skipping_ms = |views| doubled(deadline_ms, views) + view_change_ms / 2.0;
        let excluding_ms = |views| match self.proposers() {
            Proposers::Primary => 0.0,
            // Each view takes the turns of one lost replica only.
            Proposers::InTurn => doubled(PERIODS * tuned_ms, faults - 1 + views) + view_change_ms,
        };
        (1..faults).map(|views| skipping_ms(views) + excluding_ms(views)).sum()
    }

    /// Until a client has sent its command to a replica that runs.
    fn finding_a_contact_ms(&self, round_trip_ms: f64) -> f64 {
        let answer_ms = round_trip_ms + self.reply_ms(0, &self.decided_ms(0));
        let (first_ms, connect_ms) = (RETRY_MS.max(3.0 * answer_ms), 3.0 * round_trip_ms);
        // If a new connection is late, the client returns to a lost contact, to which it is still connected.
        let waits = i32::from(self.faults) + i32::from(connect_ms >= RETRY_MS / 4.0);
        let wait_ms = |earlier| JITTER * (first_ms * 2.0_f64.powi(earlier)).min(RETRY_MAX_MS) + connect_ms;
        (0..waits).map(wait_ms).sum()
    }
}
