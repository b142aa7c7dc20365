//! Chooses the primary under which the clients of distant replicas wait least.
//!
//! ```text
//!   each round: a report to all --> the gain of each candidate --> the best one, once its gain has lasted
//! ```
//!
//! Each replica chooses for itself. The primary moves once n-f have [consented](smr_consensus::consents). A
//! client prefers a near contact, so the contact stands for its place.
//!
//! As in AWARE (Berger et al., 2020), the latency is predicted from reported round trips. Unlike there, the
//! reports take no slots, and the contacts count by their load.

mod bars;
mod gain;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use smr_wire::{ConfigurationNumber, ReplicaId, View};

use self::bars::Bars;
use self::gain::WHOLE;
pub use self::gain::{LoadReport, PrimaryMove, Service};

/// Periods of `repeat_ms` in a round: 4.8 s.
const ROUND_PERIODS: u64 = 16;

/// A report covers the commands of this many rounds.
const LOAD_ROUNDS: usize = 3;

/// With fewer commands in these rounds, a service is idle.
const COMMANDS_MIN: u64 = 5;

/// A report expires after this many rounds.
const REPORT_ROUNDS: u64 = 2;

/// A gain must last for this many rounds, so that a burst moves nothing.
const LASTING_ROUNDS: u64 = 8;

#[derive(Clone, Debug, Default)]
pub struct PrimaryChoice {
    periods: u64,
    /// The current round is first.
    counts: [Count; LOAD_ROUNDS],
    /// The last one of each replica, with the round of its arrival.
    reports: BTreeMap<ReplicaId, (LoadReport, u64)>,
    /// The candidates that would gain, each with the round since which it would.
    gaining: BTreeMap<ReplicaId, u64>,
    bars: Bars,
    term: Option<Term>,
    chosen: Option<PrimaryMove>,
    reason: Option<PrimaryMove>,
}

impl PrimaryChoice {
    /// Ends a period. Returns whether that ends a round, so that a report and a choice are due.
    pub fn tick(&mut self) -> bool {
        self.periods += 1;
        let round = self.round();
        self.reports.retain(|_, (_, arrived)| round - *arrived <= REPORT_ROUNDS);
        self.periods.is_multiple_of(ROUND_PERIODS)
    }

    /// Counts ordered commands.
    pub fn count(&mut self, Count { all, own }: Count) {
        self.counts[0].all += all;
        self.counts[0].own += own;
    }

    /// Ends the count of a round. Returns this replica's report, unless the service is idle or all replicas
    /// are near.
    pub fn report(&mut self, round_trips_ms: Vec<u16>) -> Option<LoadReport> {
        let (all, own) = self.counts.iter().fold((0, 0), |(all, own), it| (all + it.all, own + it.own));
        self.counts.rotate_right(1);
        self.counts[0] = Count::default();
        let share = u16::try_from((own * u64::from(WHOLE)).checked_div(all)?).ok()?;
        let report = LoadReport { share, round_trips_ms };
        // A replica between two distant ones may be near both.
        let is_spread = report.has_far_link() || self.reports.values().any(|(it, _)| it.has_far_link());
        (is_spread && all >= COMMANDS_MIN).then_some(report)
    }

    /// Takes the report of a member, which may be this replica.
    pub fn add(&mut self, from: ReplicaId, report: LoadReport) {
        self.reports.insert(from, (report, self.round()));
    }

    /// The move that this replica consents to at the end of a round. It needs its own report of that round.
    pub fn choose(&mut self, me: ReplicaId, service: &Service) -> Option<PrimaryMove> {
        let round = self.round();
        let has_reported = self.reports.get(&me).is_some_and(|(_, arrived)| *arrived == round);
        let reports = self.reports.iter().map(|(replica, (report, _))| (*replica, report)).collect();
        let term = self.term.filter(|_| has_reported);
        let mut moves = term.map_or_else(Vec::new, |term| service.gaining_moves(term.primary, &reports));
        moves.retain(|it| !self.bars.contains(it.to, round));
        let since = |it: &PrimaryMove| (it.to, self.gaining.get(&it.to).copied().unwrap_or(round));
        self.gaining = moves.iter().map(since).collect();
        self.chosen = moves.first().copied().filter(|best| round - self.gaining[&best.to] >= LASTING_ROUNDS);
        self.chosen
    }

    /// Notes the view that this replica is in, or on its way to.
    pub fn enter(&mut self, term: Term) {
        let Some(before) = self.term.replace(term).filter(|before| *before != term) else { return };
        // Each configuration begins with replica 0, which says nothing about the last primary.
        if before.configuration == term.configuration {
            self.bars.add(before.primary, self.round());
        }
        self.gaining.clear();
        self.reason = self.chosen.filter(|chosen| chosen.to == term.primary);
    }

    /// The move that made the current primary, if this replica consented to it.
    pub fn reason(&self) -> Option<PrimaryMove> {
        self.reason
    }

    fn round(&self) -> u64 {
        self.periods / ROUND_PERIODS
    }
}

/// Commands of clients in the log.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    pub all: u64,
    /// Those whose contact is this replica.
    pub own: u64,
}

/// A view with its primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Term {
    pub configuration: ConfigurationNumber,
    pub view: View,
    pub primary: ReplicaId,
}
