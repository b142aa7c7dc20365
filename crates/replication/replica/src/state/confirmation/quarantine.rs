//! Pauses the commands that keep failing, since each culprit delays all others. The administrator can pause a
//! whole verb.
//!
//! | recent culprits of a verb | quarantine of that verb |
//! | --- | --- |
//! | two with equal bytes, of one caller | for these bytes of that caller |
//! | two of one visitor, or of the timers of one caller | for that caller |
//! | eight of one client key, with no confirmed command between them | for that key |
//! | those of four callers | for all |

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::call::{Call, Scope, verb_of};
use smr_wire::client::TRY_LATER;
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Timestamp};

/// Time for which a culprit or an expired quarantine counts against its verb, in ms.
const REMEMBERED_MS: u64 = 600_000;

/// The first quarantine of a verb, and the longest, in ms.
const PAUSE_MS_MIN: u64 = 60_000;
const PAUSE_MS_MAX: u64 = 3_600_000;

/// Most culprits and quarantines that count. Beyond that, the one that would expire first is dropped.
const RECORDS_MAX: usize = 128;

/// The number of callers whose culprits show that a verb fails for all.
const CALLERS_MAX: usize = 4;

/// For how many callers the caller of a culprit may stand.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Callers {
    One,
    /// A client key, which all callers of a gateway share.
    Many,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Quarantines {
    /// Each with its verb.
    records: Vec<(String, Record)>,
    /// The verbs that the administrator has paused.
    ordered: BTreeSet<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Record {
    /// That of a single culprit loses its caller once a command of that client key is confirmed.
    scope: Scope,
    /// The end of the last quarantine, or the time of the only culprit.
    until: Timestamp,
    /// The length of that quarantine, or 0.
    pause_ms: u64,
}

impl Quarantines {
    /// Most verbs that the administrator can pause. Each slot carries them to the host.
    pub const ORDERED_MAX: usize = 64;

    /// The end of the administrator's pauses.
    pub(crate) const UNTIL_RESUMED: Timestamp = Timestamp(u64::MAX);

    /// The commands that do not start at `now`, each until a time.
    pub fn paused(&self, now: Timestamp) -> impl Iterator<Item = (Scope, Timestamp)> {
        let current = self.records.iter().map(|(_, record)| record).filter(move |record| now < record.until);
        let current = current.filter(|record| !self.ordered.contains(&record.scope.verb));
        let ordered = self.ordered.iter().cloned().map(|verb| Scope { verb, caller: None, command: None });
        let ordered = ordered.map(|scope| (scope, Quarantines::UNTIL_RESUMED));
        ordered.chain(current.map(|record| (record.scope.clone(), record.until)))
    }

    /// The fault of a command that is paused.
    pub(crate) fn refusal(&self, caller: ClientId, command: &[u8], now: Timestamp) -> Option<String> {
        let verb = verb_of(command);
        if self.ordered.contains(&*verb) {
            return Some(format!("{TRY_LATER}the administrator has paused its verb"));
        }
        let current =
            self.of(&verb).filter(|record| now < record.until && record.scope.covers(caller, command));
        let seconds = current.map(|record| record.until).max()?.since(now).div_ceil(1000);
        Some(format!("{TRY_LATER}it failed repeatedly, and is in quarantine for another {seconds} s"))
    }

    /// Whether the administrator has paused the verb of `command`.
    pub(crate) fn is_ordered(&self, command: &[u8]) -> bool {
        self.ordered.contains(&*verb_of(command))
    }

    /// The verbs with recent culprits.
    pub(super) fn struck(&self) -> impl Iterator<Item = &String> {
        self.records.iter().map(|(verb, _)| verb)
    }

    /// Counts a culprit.
    pub(crate) fn strike(&mut self, call: &Call, callers: Callers, now: Timestamp) {
        self.expire(now);
        match self.scope_after(call, callers, now) {
            Some(scope) => self.quarantine(scope, now),
            None => self.add(Record { scope: exact(call), until: now, pause_ms: 0 }),
        }
    }

    /// Renews a recent quarantine that covers all `suspects`, whichever of them is the culprit. One caller
    /// cannot renew that of all.
    pub(super) fn relapse(&mut self, suspects: &[Call], now: Timestamp) {
        self.expire(now);
        let Some(first) = suspects.first() else { return };
        let are_several = suspects.iter().any(|call| call.caller.party() != first.caller.party());
        let fits = |Record { scope, pause_ms, .. }: &&Record| {
            *pause_ms > 0
                && (scope.caller.is_some() || are_several)
                && suspects.iter().all(|call| includes(scope, &exact(call)))
        };
        let scope = self.of(&first.verb).find(fits).map(|record| record.scope.clone());
        scope.into_iter().for_each(|scope| self.quarantine(scope, now));
    }

    /// Notes a confirmed command of a client key. So the earlier culprits of its verb may have been those of
    /// other callers, and count only against their bytes.
    pub(crate) fn succeed(&mut self, client: ClientId, command: &[u8], now: Timestamp) {
        let is_own = |record: &Record| record.scope.caller == Some(client) && record.until <= now;
        self.records.retain_mut(|(verb, record)| {
            let is_refuted = is_own(record) && *verb == verb_of(command);
            record.scope.caller.take_if(|_| is_refuted);
            !is_refuted || record.scope.command.is_some()
        });
    }

    /// Forgets all culprits, since another program runs, or the replicas adopt a state.
    pub(crate) fn lift(&mut self) {
        self.records.clear();
    }

    /// Has no effect beyond [`Quarantines::ORDERED_MAX`].
    pub(crate) fn pause(&mut self, verb: &str) {
        if self.ordered.len() < Quarantines::ORDERED_MAX {
            self.ordered.insert(verb.to_owned());
        }
    }

    /// Also forgets the culprits of the verb.
    pub(crate) fn resume(&mut self, verb: &str) {
        self.ordered.remove(verb);
        self.records.retain(|(other, _)| other != verb);
    }

    pub(super) fn set_time_back(&mut self, by_ms: u64) {
        self.records.iter_mut().for_each(|(_, record)| record.until.0 = record.until.0.saturating_sub(by_ms));
    }

    fn of(&self, verb: &str) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(move |(other, _)| other == verb).map(|(_, record)| record)
    }

    /// What this culprit and the earlier ones put into quarantine.
    fn scope_after(&self, call: &Call, callers: Callers, now: Timestamp) -> Option<Scope> {
        let (exact, scopes) = (exact(call), || self.of(&call.verb).map(|record| &record.scope));
        let (of_caller, all) = (
            Scope { command: None, ..exact.clone() },
            Scope { caller: None, command: None, ..exact.clone() },
        );
        let parties = BTreeSet::from_iter(scopes().filter_map(|scope| scope.caller).chain(exact.caller));
        let others = scopes().filter(|scope| **scope != exact && includes(&of_caller, scope)).count();
        // Commands that are no text have nothing in common.
        if (parties.len() >= CALLERS_MAX && !call.verb.is_empty())
            || self.of(&call.verb).any(|record| record.scope == all && now < record.until)
        {
            Some(all)
        } else if others + 1 >= callers.culprits_max() || scopes().any(|scope| *scope == of_caller) {
            Some(of_caller)
        } else {
            scopes().any(|scope| scope.command.is_some() && includes(scope, &exact)).then_some(exact)
        }
    }

    /// Replaces the records within `scope`. The pause doubles, unless one of them still lasts.
    fn quarantine(&mut self, scope: Scope, now: Timestamp) {
        let is_within = |it: &Scope| includes(&scope, it) || (it.command.is_some() && includes(it, &scope));
        let within = self.records.extract_if(.., |(_, record)| is_within(&record.scope));
        let next_ms = |(_, it): (String, Record)| if now < it.until { it.pause_ms } else { 2 * it.pause_ms };
        let pause_ms = within.map(next_ms).max().unwrap_or_default().clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
        self.add(Record { scope, until: now.plus_ms(pause_ms), pause_ms });
    }

    fn add(&mut self, record: Record) {
        let first = (0..self.records.len()).min_by_key(|index| self.records[*index].1.until);
        if let Some(first) = first.filter(|_| self.records.len() >= RECORDS_MAX) {
            self.records.remove(first);
        }
        self.records.push((record.scope.verb.clone(), record));
    }

    fn expire(&mut self, now: Timestamp) {
        self.records.retain(|(_, record)| now.since(record.until) < REMEMBERED_MS);
    }
}

impl Callers {
    /// Those behind the command that a host gets for `caller`.
    pub(crate) fn of(caller: ClientId, bytes: &[u8]) -> Callers {
        if Visitor::split(caller, bytes).0.is_some() { Callers::One } else { Callers::Many }
    }

    /// The number of different culprits that pause a verb for them.
    fn culprits_max(self) -> usize {
        match self {
            Callers::One => 2,
            Callers::Many => 8,
        }
    }
}

fn exact(call: &Call) -> Scope {
    Scope { verb: call.verb.clone(), caller: Some(call.caller.party()), command: Some(call.command) }
}

/// Whether `outer` covers all commands that `inner` does.
fn includes(outer: &Scope, inner: &Scope) -> bool {
    outer.verb == inner.verb
        && (outer.caller.is_none() || outer.caller == inner.caller)
        && (outer.command.is_none() || outer.command == inner.command)
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_wire::web::Identity;

    use super::*;

    #[test]
    fn anonymous_culprits_pause_their_verb_for_all_anonymous_visitors_and_for_no_other_caller() {
        let (mut quarantines, now) = (Quarantines::default(), Timestamp(1));
        let anonymous = |seed| Identity::Anonymous(PublicKey([seed; 32])).id();
        (1..9).for_each(|seed| {
            quarantines.strike(
                &Call::of(anonymous(seed), format!("find {seed}").as_bytes()),
                Callers::One,
                now,
            );
        });
        let callers = [anonymous(9), Identity::ApiKey("job".into()).id(), ClientId(PublicKey([1; 32]))];
        assert_eq!(callers.map(|it| quarantines.refusal(it, b"find x", now).is_some()), [true, false, false]);
    }
}
