//! Recognises reads that have fallen back to the log, so that they count toward no quarantine.
//!
//! The log does not say why it has a command, and a contact could lie about that. So each signer remembers
//! the calls that its snapshots have answered. A read that hangs or exits there is not among them.

use std::collections::BTreeMap;

use smr_crypto::Digest;
use smr_state::call::Call;
use smr_wire::{ClientId, Timestamp};

use super::context::Context;
use crate::state::confirmation::{Observed, Suspect};

/// Most calls in each of the two generations.
const CALLS_MAX: usize = 1 << 15;

/// Time beyond twice `command_ms` for which an answer counts, in ms. On a later state, the call may hang.
const REMEMBERED_MS: u64 = 120_000;

/// The time of the last answer, by caller and command.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answered {
    current: BTreeMap<(ClientId, Digest), Timestamp>,
    previous: BTreeMap<(ClientId, Digest), Timestamp>,
}

impl Answered {
    pub(crate) fn note(&mut self, call: &Call, clock: Timestamp) {
        if self.current.len() >= CALLS_MAX {
            self.previous = std::mem::take(&mut self.current);
        }
        self.current.insert((call.caller, call.command), clock);
    }

    fn time_of(&self, call: &Call) -> Option<Timestamp> {
        let key = (call.caller, call.command);
        self.current.get(&key).or_else(|| self.previous.get(&key)).copied()
    }

    /// Whether a snapshot of this replica has recently answered each suspect.
    pub(crate) fn is_fallback(&self, Observed { suspects, .. }: &Observed, cx: &Context) -> bool {
        let is_recent = |time: Timestamp| cx.clock.since(time) < REMEMBERED_MS + 2 * cx.config.command_ms;
        let is_answered = |it: &Suspect| self.time_of(&it.root.call).is_some_and(is_recent);
        !suspects.is_empty() && suspects.iter().all(is_answered)
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_state::call::Call;
    use smr_wire::{ClientId, Timestamp};

    use super::{Answered, CALLS_MAX};

    #[test]
    fn an_answer_counts_for_its_own_call_during_two_generations() {
        let call = |caller, number: usize| Call::of(ClientId(PublicKey([caller; 32])), &number.to_le_bytes());
        let mut answered = Answered::default();
        (0..=2 * CALLS_MAX).for_each(|number| answered.note(&call(1, number), Timestamp(7)));
        let calls = [call(1, CALLS_MAX), call(2, CALLS_MAX), call(1, CALLS_MAX - 1)];
        assert_eq!(calls.map(|call| answered.time_of(&call)), [Some(Timestamp(7)), None, None]);
    }
}
