//! Pauses verbs that keep failing, since each culprit delays all other commands. The administrator can
//! pause a verb too.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::call::{Call, Scope, verb_of};
use smr_wire::client::TRY_LATER;
use smr_wire::{ClientId, Timestamp};

/// Time for which a culprit or an expired quarantine counts against its verb, in ms.
const REMEMBERED_MS: u64 = 600_000;

/// The first quarantine of a verb, and the longest, in ms.
const PAUSE_MS_MIN: u64 = 60_000;
const PAUSE_MS_MAX: u64 = 3_600_000;

/// Most verbs with recent culprits. Beyond that, the one that would expire first is dropped.
const VERBS_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Quarantines {
    verbs: BTreeMap<String, Record>,
    /// The verbs that the administrator has paused.
    ordered: BTreeSet<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Record {
    /// The narrowest one that covers the recent culprits.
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
        let current = self.verbs.values().filter(move |record| now < record.until);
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
        let Record { scope, until, .. } = self.verbs.get(&*verb)?;
        (now < *until && scope.covers(caller, command)).then(|| {
            let seconds = until.since(now).div_ceil(1000);
            format!("{TRY_LATER}it failed repeatedly, and is in quarantine for another {seconds} s")
        })
    }

    /// Whether the administrator has paused the verb of `command`.
    pub(crate) fn is_ordered(&self, command: &[u8]) -> bool {
        self.ordered.contains(&*verb_of(command))
    }

    /// The verbs with recent culprits.
    pub(super) fn struck(&self) -> impl Iterator<Item = &String> {
        self.verbs.keys()
    }

    /// Counts a culprit.
    pub(crate) fn strike(&mut self, call: &Call, now: Timestamp) {
        self.expire(now);
        match self.verbs.get_mut(&call.verb) {
            Some(record) => record.pause(call, now),
            None => self.add(Record { scope: exact(call), until: now, pause_ms: 0 }),
        }
    }

    /// Renews a recent quarantine that covers all `suspects`, whichever of them is the culprit.
    pub(super) fn relapse(&mut self, suspects: &[Call], now: Timestamp) {
        self.expire(now);
        if let Some(record) = suspects.first().and_then(|first| self.verbs.get_mut(&first.verb))
            && record.pause_ms > 0
            && suspects.iter().all(|call| widened(&record.scope, call) == record.scope)
        {
            suspects.iter().for_each(|call| record.pause(call, now));
        }
    }

    /// Forgets all culprits, since another program runs, or the replicas adopt a state.
    pub(crate) fn lift(&mut self) {
        self.verbs.clear();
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
        self.verbs.remove(verb);
    }

    pub(super) fn set_time_back(&mut self, by_ms: u64) {
        self.verbs.values_mut().for_each(|record| record.until.0 = record.until.0.saturating_sub(by_ms));
    }

    fn add(&mut self, record: Record) {
        let first = self.verbs.values().min_by_key(|record| record.until).map(|it| it.scope.verb.clone());
        if let Some(verb) = first.filter(|_| self.verbs.len() >= VERBS_MAX) {
            self.verbs.remove(&verb);
        }
        self.verbs.insert(record.scope.verb.clone(), record);
    }

    fn expire(&mut self, now: Timestamp) {
        self.verbs.retain(|_, record| now.since(record.until) < REMEMBERED_MS);
    }
}

impl Record {
    fn pause(&mut self, call: &Call, now: Timestamp) {
        let wider = widened(&self.scope, call);
        // Commands that are no text have nothing else in common.
        let is_all = wider.verb.is_empty() && wider.caller.is_none() && wider.command.is_none();
        // Otherwise one caller could renew a quarantine of all callers for ever.
        let has_expired = self.pause_ms > 0 && now >= self.until;
        self.scope = if is_all || has_expired { exact(call) } else { wider };
        if now >= self.until {
            self.pause_ms = (2 * self.pause_ms).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
        }
        self.until = now.plus_ms(self.pause_ms);
    }
}

fn exact(call: &Call) -> Scope {
    Scope { verb: call.verb.clone(), caller: Some(call.caller.party()), command: Some(call.command) }
}

/// The scope of the verb of `call` that keeps what it shares with `scope`.
fn widened(scope: &Scope, call: &Call) -> Scope {
    Scope {
        verb: call.verb.clone(),
        caller: scope.caller.filter(|caller| *caller == call.caller.party()),
        command: scope.command.filter(|command| *command == call.command),
    }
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
            quarantines.strike(&Call::of(anonymous(seed), format!("find {seed}").as_bytes()), now);
        });
        let callers = [anonymous(9), Identity::ApiKey("job".into()).id(), ClientId(PublicKey([1; 32]))];
        assert_eq!(callers.map(|it| quarantines.refusal(it, b"find x", now).is_some()), [true, false, false]);
    }
}
