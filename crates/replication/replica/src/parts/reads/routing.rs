//! Chooses the peers that a contact asks for signatures, so that a slow or silent one delays few reads.
//!
//! In each period the contact asks all peers once, and then those that have signed first. If all replicas
//! must sign and one is missing, reads take the log. One of them in each period is also sent to the peers,
//! and the detour ends if they all respond in time. A peer may respond and still sign nothing, as while it
//! fetches a state. So the detour begins again if a read fails before any has got a proof.

use smr_wire::ReplicaId;

/// Most periods before the first trial. A faulty peer may respond only to the trials.
const PAUSE_PERIODS_MAX: u32 = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Routing {
    quickest: Option<Vec<ReplicaId>>,
    /// Periods until the next trial, while reads take the log.
    detour: Option<u32>,
    /// Doubles with each detour, and decays between them.
    pause_periods: u32,
    /// Whether no read has got a proof since the last detour began.
    lacks_proof: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Route {
    Peers,
    Log,
    /// The log answers the client, and the peers are asked too.
    Trial,
}

impl Routing {
    pub(super) fn route(&mut self) -> Route {
        match &mut self.detour {
            None => Route::Peers,
            Some(periods @ 0) => {
                *periods = 1;
                Route::Trial
            }
            Some(_) => Route::Log,
        }
    }

    /// `None` if all are to be asked.
    pub(super) fn quickest(&self) -> Option<&[ReplicaId]> {
        self.quickest.as_deref()
    }

    /// Notes the first signers of a read for which all were asked.
    pub(super) fn prefer(&mut self, signers: impl Iterator<Item = ReplicaId>) {
        self.quickest = Some(signers.collect());
    }

    pub(super) fn begin_detour(&mut self) {
        if self.detour.is_none() {
            (self.detour, self.lacks_proof) = (Some(self.pause_periods), true);
            self.pause_periods = (2 * self.pause_periods + 4).min(PAUSE_PERIODS_MAX);
        }
    }

    pub(super) fn end_detour(&mut self) {
        self.detour = None;
    }

    pub(super) fn note_proof(&mut self) {
        self.lacks_proof = false;
    }

    /// Notes a read that was declined, or whose answers differ.
    pub(super) fn note_no_proof(&mut self) {
        if self.lacks_proof {
            self.begin_detour();
        }
    }

    pub(super) fn period_passed(&mut self) {
        self.quickest = None;
        let periods = self.detour.as_mut().unwrap_or(&mut self.pause_periods);
        *periods = periods.saturating_sub(1);
    }
}

#[cfg(test)]
mod tests {
    use super::{Route, Routing};

    #[test]
    fn a_declined_read_resumes_a_detour_only_until_the_first_proof() {
        let mut routing = Routing::default();
        routing.note_no_proof();
        assert_eq!(routing.route(), Route::Peers);
        routing.begin_detour();
        routing.end_detour();
        routing.note_no_proof();
        assert_eq!(routing.route(), Route::Log);
        routing.end_detour();
        routing.note_proof();
        routing.note_no_proof();
        assert_eq!(routing.route(), Route::Peers);
    }

    #[test]
    fn a_peer_that_signs_only_trials_gets_ever_fewer() {
        let mut routing = Routing::default();
        let pauses = [(); 7].map(|()| {
            routing.begin_detour();
            let mut periods = 0;
            while routing.route() == Route::Log {
                routing.period_passed();
                periods += 1;
            }
            assert_eq!(routing.route(), Route::Log, "one trial in a period");
            routing.end_detour();
            periods
        });
        assert_eq!(pauses, [0, 4, 12, 28, 60, 64, 64]);
    }
}
