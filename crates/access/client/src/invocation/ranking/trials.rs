//! A trial gives the next few requests to a rival of the current contact. The rival keeps them if its median
//! is a fifth shorter. A nearer rival only has to be as quick.
//!
//! Trials use the caller's commands. A faulty contact would recognise a probe, and a copy of a request would
//! profit from the work of the other contact. A lost trial delays these commands. So a rival gets none if its
//! distance rules out a win, and the pause between trials doubles until the current contact turns slow.

use smr_wire::Timestamp;

use super::{Candidate, Ranking, nearest, with_gain_ms};
use crate::invocation::contacts::{Contacts, doubled};
use crate::invocation::event::ContactId;
use crate::invocation::pace::Pace;

/// Pauses count samples, so that trials take the same share of the commands of rare and of busy callers.
const PAUSE_SAMPLES: u64 = 32;
const PAUSE_SAMPLES_MAX: u64 = 2048;

#[derive(Clone, Debug)]
pub(super) struct Trials {
    current: Option<Trial>,
    /// Since the contact last turned slow.
    held: u32,
    pause_samples: u64,
    /// The first median after the last trial.
    usual_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Trial {
    incumbent: ContactId,
    rival: ContactId,
    goal_ms: u64,
}

impl Default for Trials {
    fn default() -> Trials {
        Trials { current: None, held: 0, pause_samples: PAUSE_SAMPLES, usual_ms: None }
    }
}

impl Trials {
    pub(super) fn rival(&self) -> Option<ContactId> {
        self.current.map(|trial| trial.rival)
    }
}

impl Ranking {
    /// Begins or decides a trial after a new sample of `id`.
    pub(super) fn sampled(&mut self, clock: Timestamp, id: ContactId, contacts: &Contacts) {
        if let Some(trial) = self.trials.current {
            match self.get(trial.rival).and_then(|rival| rival.pace.meets(trial.goal_ms)) {
                Some(true) => self.win_trial(trial),
                Some(false) => self.lose_trial(trial.rival),
                None => {}
            }
        } else if self.best(clock, contacts) == Some(id) {
            self.shorten_pause(id);
            if self.trials.pause_samples == 0
                && self.has_distant()
                && let Some(trial) = self.next_trial(clock, id, contacts)
            {
                let pause_samples = doubled(PAUSE_SAMPLES, self.trials.held, PAUSE_SAMPLES_MAX);
                let held = self.trials.held.saturating_add(1);
                self.trials = Trials { current: Some(trial), held, pause_samples, usual_ms: None };
                self.with(trial.rival, |rival| rival.pace = Pace::default());
            }
        }
    }

    /// Ends the trial of `id`, if it has one.
    pub(super) fn lose_trial(&mut self, id: ContactId) {
        if self.trials.current.take_if(|trial| trial.rival == id).is_some() {
            self.with(id, |rival| rival.trials_lost = rival.trials_lost.saturating_add(1));
        }
    }

    /// A contact that is down is not beaten, so the client returns to it if it is nearer.
    fn win_trial(&mut self, trial: Trial) {
        self.trials.current = None;
        for candidate in &mut self.candidates {
            candidate.is_beaten |= candidate.failures == 0 || candidate.id == trial.incumbent;
        }
        self.with(trial.rival, |rival| rival.is_beaten = false);
    }

    fn shorten_pause(&mut self, id: ContactId) {
        let Some(Candidate { pace, .. }) = self.candidates.iter().find(|it| it.id == id) else { return };
        self.trials.pause_samples = self.trials.pause_samples.saturating_sub(1);
        self.trials.usual_ms = self.trials.usual_ms.or(pace.median_ms());
        if self.trials.usual_ms.is_some_and(|usual_ms| pace.has_slowed_from(usual_ms)) {
            self.trials = Trials { pause_samples: 0, ..Trials::default() };
            self.candidates.iter_mut().for_each(|candidate| candidate.trials_lost = 0);
        }
    }

    /// Rivals take turns, the nearest first.
    fn next_trial(&self, clock: Timestamp, id: ContactId, contacts: &Contacts) -> Option<Trial> {
        let incumbent = self.get(id)?;
        let median_ms = incumbent.pace.median_ms()?;
        let goal_ms = |rival: &Candidate| {
            if rival.is_nearer_than(incumbent) { median_ms } else { with_gain_ms(median_ms) }
        };
        let may_win = |rival: &&Candidate| {
            rival.is_nearer_than(incumbent)
                || self.least_reply_ms(rival).is_some_and(|ms| ms <= goal_ms(rival))
        };
        let rivals = self.available(clock, contacts).filter(|rival| rival.id != id).filter(may_win);
        let fewest_lost = rivals.clone().map(|rival| rival.trials_lost).min()?;
        let rival = nearest(rivals.filter(|rival| rival.trials_lost == fewest_lost))?;
        Some(Trial { incumbent: id, rival: rival.id, goal_ms: goal_ms(rival) })
    }

    /// A reply takes the round trip to its contact, and one from there to another replica. The second is at
    /// least the difference of their distances from the client.
    fn least_reply_ms(&self, contact: &Candidate) -> Option<u64> {
        let own_ms = contact.round_trip_ms?;
        let others_ms =
            self.candidates.iter().filter(|it| it.id != contact.id).filter_map(|it| it.round_trip_ms);
        Some(own_ms.saturating_add(others_ms.map(|other_ms| other_ms.abs_diff(own_ms)).min()?))
    }
}
