//! How long a change of members waits for a single member that is behind the others. A faulty member could
//! claim that for ever, and the supervisor starts a refresh on the word of one member.

use smr_node::clock;
use smr_replica::OldShares;
use smr_wire::{ConfigurationNumber, ReplicaId, Timestamp};

use crate::change::{Change, Changing};
use crate::error::DeployError;
use crate::present::Present;
use crate::replica_health::{Part, ReplicaHealth, ReplicaState};

/// Longest wait in each configuration for an erasure, and in a refresh also for a member that catches up.
/// Other changes wait until it has, since a transfer may take long.
const PATIENCE_MS: u64 = 30_000;

impl Changing<'_> {
    /// What a member has yet to do before the next step, in words that follow "waiting until".
    pub(crate) fn waits_for_member(
        &mut self,
        present: &Present,
        replicas: &[ReplicaHealth],
    ) -> Result<Option<String>, DeployError> {
        let Some(change) = &self.record.change else { return Ok(None) };
        // A replica that is to be replaced may be unable to follow.
        let first = |is_behind: &dyn Fn(&ReplicaHealth) -> bool| -> Option<ReplicaId> {
            self.members(present).find(|of| !change.anew.contains(of) && is_behind(&replicas[of.index()]))
        };
        let coming = first(&comes).map(|of| format!("replica {of} has caught up with the others"));
        if coming.is_some() && !change.only_refreshes(&self.record.blueprint) {
            return Ok(coming);
        }
        let erasing =
            first(&|of| erases(of, present)).map(|of| format!("replica {of} has erased its earlier share"));
        let Some(until) = coming.or(erasing) else { return Ok(None) };
        let change = self.record.change.as_mut().expect("looked at above");
        let before = change.waits;
        let is_patient = change.is_patient(present.configuration, clock());
        if change.waits != before {
            self.service.keep(&self.record)?;
        }
        Ok(is_patient.then_some(until))
    }
}

impl Change {
    /// Whether the wait in this configuration goes on. The first call begins it.
    fn is_patient(&mut self, configuration: ConfigurationNumber, now: Timestamp) -> bool {
        self.waits.take_if(|(begun_in, _)| *begun_in != configuration);
        let (_, since) = self.waits.get_or_insert((configuration, now));
        now.0.abs_diff(since.0) < PATIENCE_MS
    }
}

/// Whether a member runs, and will soon take part fully.
fn comes(replica: &ReplicaHealth) -> bool {
    match &replica.state {
        // Without its certificate, it serves no clients.
        ReplicaState::Up { status } => {
            status.halted.is_none() && (replica.part() != Part::Full || !status.certified)
        }
        ReplicaState::Down { is_away, .. } => !is_away,
        ReplicaState::Ended { .. } => false,
    }
}

/// Whether a member runs, and will soon erase its share of before the last resharing.
fn erases(replica: &ReplicaHealth, present: &Present) -> bool {
    let status = replica.status().filter(|status| status.halted.is_none());
    status.is_some_and(|status| status.old_shares == OldShares::Erasing || status.epoch < present.epoch)
}

/// Whether a member reports that it has only the present share.
pub(crate) fn has_erased(replica: &ReplicaHealth, present: &Present) -> bool {
    replica
        .status()
        .is_some_and(|status| status.old_shares == OldShares::Erased && status.epoch >= present.epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::tests::blueprint;

    #[test]
    fn a_change_waits_for_a_limited_time_in_each_configuration() {
        let mut change = Change::to(blueprint("kv", 1));
        let looks = [(3, 500), (3, 499 + PATIENCE_MS), (3, 500 + PATIENCE_MS), (4, 501 + PATIENCE_MS)];
        let waits = looks.map(|(number, now)| change.is_patient(ConfigurationNumber(number), Timestamp(now)));
        assert_eq!(waits, [true, true, false, true]);
    }
}
