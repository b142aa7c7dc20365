//! Finds the quickest contact of a client that has a distant one.
//!
//! 1. While all measured contacts are near, the ranking chooses and dials none. Clients stay spread.
//! 2. Otherwise the client measures the round trips to all, and uses the nearest one. Equally near contacts
//!    keep their random order.
//! 3. A contact that fails rests for some seconds. The client then returns to it, over a new channel if the
//!    old one has stayed silent.
//! 4. A near contact may answer slowly, so [`trials`] compare the times of verified replies.
//!
//! The ranking only chooses the first contact of a request. Repeats go round all [`Contacts`], so a wrong
//! ranking costs time and never an answer.

mod trials;

use smr_wire::Timestamp;
use smr_wire::stream::SUBSCRIBED_MS;

use self::trials::Trials;
use super::contacts::{Contacts, Link, doubled};
use super::event::ContactId;
use super::pace::Pace;

/// The longest round trip within one region.
const NEAR_MS: u64 = 5;

/// Smaller differences between two times are noise.
const GAIN_MS_MIN: u64 = 3;

/// Round trips until a channel is up: TCP, TLS and the welcome.
const HANDSHAKE_ROUND_TRIPS: u64 = 3;

/// Most time that a handshake gets for its distance. A faulty contact can seem as far as it likes.
const HANDSHAKE_MS_MAX: u64 = 1000;

/// The rest after a failure. It doubles until the contact answers in time.
const REST_MS: u64 = 1000;
const REST_MS_MAX: u64 = 10_000;

/// The client dials in the background only for this time after a reply. An idle one would otherwise renew
/// each connection that a contact closes.
const ACTIVE_MS: u64 = 60_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Ranking {
    /// In the order in which the client would try them without a ranking.
    candidates: Vec<Candidate>,
    /// Whether reply times or earlier round trips suggest that the unmeasured contacts are distant.
    suspects_distance: bool,
    active_until: Timestamp,
    trials: Trials,
}

#[derive(Clone, Debug)]
struct Candidate {
    id: ContactId,
    round_trip_ms: Option<u64>,
    pace: Pace,
    /// When the latest request that it has answered was sent.
    answered_up_to: Timestamp,
    /// When the latest request that it has missed was sent.
    missed: Option<Timestamp>,
    failures: u32,
    rests_until: Timestamp,
    /// Its channel may carry replies or pushes until then.
    needed_until: Timestamp,
    /// Whether another contact has won a trial while this one was at hand.
    is_beaten: bool,
    trials_lost: u32,
}

impl Ranking {
    /// Follows a change of the set of contacts.
    pub(super) fn set(&mut self, contacts: &Contacts) {
        self.candidates.retain(|candidate| contacts.ids().any(|id| id == candidate.id));
        for id in contacts.ids() {
            if self.get(id).is_none() {
                self.candidates.push(Candidate::new(id));
            }
        }
        if self.trials.rival().is_some_and(|rival| self.get(rival).is_none()) {
            self.trials = Trials::default();
        }
    }

    /// Notes the round trip of a new channel.
    pub(super) fn measured(&mut self, clock: Timestamp, id: ContactId, round_trip_ms: u64) {
        if self.candidates.iter().all(|candidate| candidate.round_trip_ms.is_none()) {
            self.active_until = clock.plus_ms(ACTIVE_MS);
        }
        self.with(id, |candidate| candidate.round_trip_ms = Some(round_trip_ms));
    }

    /// Forgets the round trip of a contact that may be elsewhere now.
    pub(super) fn moved(&mut self, id: ContactId) {
        self.suspects_distance |= self.has_distant();
        self.with(id, |candidate| candidate.round_trip_ms = None);
        self.lose_trial(id);
    }

    /// Keeps the channel to `id` for as long as a subscription there would last.
    pub(super) fn used(&mut self, clock: Timestamp, id: ContactId) {
        self.with(id, |candidate| candidate.needed_until = clock.plus_ms(SUBSCRIBED_MS));
    }

    /// Notes a verified reply to a request that only `id` has got.
    pub(super) fn answered(&mut self, clock: Timestamp, id: ContactId, sent: Timestamp, contacts: &Contacts) {
        self.active_until = clock.plus_ms(ACTIVE_MS);
        let Some(candidate) = self.candidates.iter_mut().find(|it| it.id == id) else { return };
        (candidate.failures, candidate.answered_up_to) = (0, candidate.answered_up_to.max(sent));
        if candidate.pace.answered(sent, clock) {
            self.suspects_distance |= candidate.pace.has_slowed_over_distance();
            self.sampled(clock, id, contacts);
        }
    }

    /// Notes any timeout of a request. Once it has been at half of the contacts, its command probably waits.
    pub(super) fn timed_out(&mut self, id: ContactId, sent: Timestamp, sends: u32) {
        if sends as usize <= self.candidates.len() / 2 {
            self.with(id, |candidate| candidate.missed = candidate.missed.max(Some(sent)));
        }
    }

    /// Notes the first timeout of a request. If `id` has answered a later one, the command probably waits.
    pub(super) fn missed(&mut self, clock: Timestamp, id: ContactId, sent: Timestamp, contacts: &Contacts) {
        if self.get(id).is_none_or(|candidate| clock < candidate.rests_until) {
            return;
        }
        self.delayed(clock, id, clock.since(sent), contacts);
        if self.get(id).is_some_and(|candidate| candidate.answered_up_to <= sent) {
            self.failed(clock, id);
        }
    }

    /// Counts a request that has to be repeated as a reply after `time_ms`.
    pub(super) fn delayed(&mut self, clock: Timestamp, id: ContactId, time_ms: u64, contacts: &Contacts) {
        self.with(id, |candidate| candidate.pace.add(time_ms));
        self.sampled(clock, id, contacts);
    }

    /// Notes that `id` was silent, refused a request, sent a wrong reply or lost its channel.
    pub(super) fn failed(&mut self, clock: Timestamp, id: ContactId) {
        self.with(id, |candidate| {
            if candidate.rests_until <= clock {
                candidate.rests_until = clock.plus_ms(doubled(REST_MS, candidate.failures, REST_MS_MAX));
                candidate.failures = candidate.failures.saturating_add(1);
            }
        });
        self.lose_trial(id);
    }

    /// The best connected contact. `None` leaves the choice to [`Contacts`].
    pub(super) fn choose(&self, clock: Timestamp, contacts: &Contacts) -> Option<ContactId> {
        let connected = self.available(clock, contacts).filter(|it| contacts.link(it.id) == Link::Up);
        let heard = connected.clone().filter(|candidate| !candidate.is_silent(clock, contacts));
        self.has_distant().then(|| self.best_of(heard).or_else(|| self.best_of(connected))).flatten()
    }

    /// The best contact, connected or not.
    pub(super) fn best(&self, clock: Timestamp, contacts: &Contacts) -> Option<ContactId> {
        self.best_of(self.available(clock, contacts))
    }

    /// The time that the distance of `id` adds to a handshake, as far as it is known.
    pub(super) fn handshake_ms(&self, id: ContactId) -> u64 {
        let round_trip_ms = self.get(id).and_then(|candidate| candidate.round_trip_ms).unwrap_or_default();
        round_trip_ms.saturating_mul(HANDSHAKE_ROUND_TRIPS).min(HANDSHAKE_MS_MAX)
    }

    /// The contacts to dial in the background: the best one, and those without a round trip.
    pub(super) fn wanted(&self, clock: Timestamp, contacts: &Contacts) -> Vec<ContactId> {
        if !self.dials_at(clock) {
            return Vec::new();
        }
        let best = self.best(clock, contacts).and_then(|id| self.get(id));
        let may_find_nearer = best.is_none_or(Candidate::is_distant);
        let is_wanted = |candidate: &&Candidate| match candidate.round_trip_ms {
            Some(_) => self.has_distant() && best.is_some_and(|best| best.id == candidate.id),
            None => candidate.failures == 0 || may_find_nearer,
        };
        let wanted = self.available(clock, contacts).filter(is_wanted).map(|candidate| candidate.id);
        wanted.filter(|id| contacts.link(*id) == Link::Down).collect()
    }

    /// The connected contacts that the client has no use for.
    pub(super) fn spare(&self, clock: Timestamp, contacts: &Contacts) -> Vec<ContactId> {
        if !self.dials_at(clock) {
            return Vec::new();
        }
        // While no contact answers, a silent one may only be waiting for a view change.
        let answered = self.candidates.iter().map(|candidate| candidate.answered_up_to).max();
        let is_gone = |it: &Candidate| it.missed < answered && it.is_silent(clock, contacts);
        let is_unused = |it: &&Candidate| it.needed_until <= clock || is_gone(it);
        let unused = self.available(clock, contacts).filter(is_unused);
        let is_kept = |id| self.choose(clock, contacts).or_else(|| contacts.connected_one()) == Some(id);
        unused.map(|it| it.id).filter(|id| contacts.link(*id) == Link::Up && !is_kept(*id)).collect()
    }

    /// The next time at which a further contact may be [wanted](Ranking::wanted).
    pub(super) fn due(&self, clock: Timestamp, contacts: &Contacts) -> Option<Timestamp> {
        let ends = self.candidates.iter().map(|candidate| candidate.available_from(contacts));
        self.dials_at(clock).then(|| ends.filter(|at| *at > clock).min()).flatten()
    }

    fn dials_at(&self, clock: Timestamp) -> bool {
        (self.suspects_distance || self.has_distant()) && clock < self.active_until
    }

    pub(super) fn has_distant(&self) -> bool {
        self.candidates.iter().any(Candidate::is_distant)
    }

    fn available(&self, clock: Timestamp, contacts: &Contacts) -> impl Iterator<Item = &Candidate> + Clone {
        self.candidates.iter().filter(move |candidate| candidate.available_from(contacts) <= clock)
    }

    fn best_of<'a>(&self, among: impl Iterator<Item = &'a Candidate> + Clone) -> Option<ContactId> {
        let rival = among.clone().find(|candidate| Some(candidate.id) == self.trials.rival());
        let unbeaten = nearest(among.clone().filter(|candidate| !candidate.is_beaten));
        rival.or(unbeaten).or_else(|| nearest(among)).map(|candidate| candidate.id)
    }

    fn get(&self, id: ContactId) -> Option<&Candidate> {
        self.candidates.iter().find(|candidate| candidate.id == id)
    }

    fn with(&mut self, id: ContactId, change: impl FnOnce(&mut Candidate)) {
        if let Some(candidate) = self.candidates.iter_mut().find(|candidate| candidate.id == id) {
            change(candidate);
        }
    }
}

impl Candidate {
    fn new(id: ContactId) -> Candidate {
        Candidate {
            id,
            round_trip_ms: None,
            pace: Pace::default(),
            answered_up_to: Timestamp(0),
            missed: None,
            failures: 0,
            rests_until: Timestamp(0),
            needed_until: Timestamp(0),
            is_beaten: false,
            trials_lost: 0,
        }
    }

    fn available_from(&self, contacts: &Contacts) -> Timestamp {
        self.rests_until.max(contacts.free_from(self.id))
    }

    /// Whether nothing has come since a request that it has missed. Its machine may be gone.
    fn is_silent(&self, clock: Timestamp, contacts: &Contacts) -> bool {
        self.missed.is_some_and(|sent| contacts.silent_ms(clock, self.id) >= clock.since(sent))
    }

    fn is_distant(&self) -> bool {
        self.round_trip_ms > Some(NEAR_MS)
    }

    fn is_nearer_than(&self, other: &Candidate) -> bool {
        let both_ms = self.round_trip_ms.zip(other.round_trip_ms);
        other.is_distant() && both_ms.is_some_and(|(own_ms, other_ms)| own_ms <= with_gain_ms(other_ms))
    }
}

/// The first one that is about as near as any.
fn nearest<'a>(among: impl Iterator<Item = &'a Candidate> + Clone) -> Option<&'a Candidate> {
    let mut measured = among.filter(|candidate| candidate.round_trip_ms.is_some());
    let least = measured.clone().min_by_key(|candidate| candidate.round_trip_ms)?;
    measured.find(|candidate| !least.is_nearer_than(candidate))
}

/// The longest time that is worth a change from `time_ms`: a fifth less.
fn with_gain_ms(time_ms: u64) -> u64 {
    time_ms.saturating_sub((time_ms / 5).max(GAIN_MS_MIN))
}
