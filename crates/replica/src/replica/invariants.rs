//! What is true of a replica between any two steps. The simulator and debug builds of the runtime check it
//! after each one, so no check walks a collection.

use smr_consensus::Protocol;
use smr_wire::Slot;

use super::Replica;

impl Replica {
    /// Checks that the parts of this replica agree with each other. The error is the invariant that is
    /// broken.
    pub fn check_invariants(&self) -> Result<(), &'static str> {
        // A halted replica may have stopped in the middle of a slot.
        if self.halted.is_some() {
            return Ok(());
        }
        let (admitted, group) = (self.system.slot, &self.local.group);
        let (configurations, ordering) = (&self.system.configurations, self.engine.status());
        let executing = self.executing.keys().copied();
        let decided = self.decided.iter().map(|(slot, _)| *slot);
        let is_state_final = self.restoring.is_none() && self.healing.is_none();
        let invariants = [
            (
                end_of_run(self.executed, executing) == Some(admitted),
                "each admitted slot is executed, or is with the application",
            ),
            (
                !is_state_final || end_of_run(admitted, decided).is_some(),
                "the decided slots follow the admitted ones without a gap",
            ),
            (
                self.draining.is_none_or(|slot| slot == admitted),
                "no slot is admitted while a snapshot is taken",
            ),
            (
                !is_state_final || self.checkpoints.stable() <= self.executed,
                "the stable checkpoint is of an executed slot",
            ),
            (
                configurations.barrier().is_none_or(|barrier| admitted < barrier.slot),
                "the configuration ends at its barrier",
            ),
            (
                configurations.number() <= group.configuration.next(),
                "the state is at most one configuration ahead of the ordering",
            ),
            (
                !self.local.votes
                    || (self.incarnations.votes(self.local.me, group) && ordering.sealed.is_none()),
                "a replica votes only in an unsealed configuration that names its incarnation",
            ),
        ];
        invariants.into_iter().find(|(is_true, _)| !is_true).map_or(Ok(()), |(_, invariant)| Err(invariant))
    }
}

/// The last of the ascending `slots`, or `before` if there are none. `None` unless they follow `before`
/// without a gap.
fn end_of_run(
    before: Slot,
    mut slots: impl DoubleEndedIterator<Item = Slot> + ExactSizeIterator,
) -> Option<Slot> {
    let end = before.plus(slots.len() as u64);
    (slots.next().is_none_or(|first| first == before.next())
        && slots.next_back().is_none_or(|last| last == end))
    .then_some(end)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
    use smr_consensus::{Batch, ProtocolName};
    use smr_crypto::{Digest, Verifier};
    use smr_wire::{ReplicaId, Timestamp};

    use super::*;
    use crate::common::{genesis, key, secrets};

    fn decide(replica: &mut Replica, slot: u64) {
        replica.decided.push_back((Slot(slot), Batch::new(Timestamp(slot), Vec::new())));
    }

    /// Sets a barrier, and returns its slot.
    fn barrier(replica: &mut Replica) -> Slot {
        replica.system.next_configuration(&replica.genesis);
        replica.system.configurations.barrier().expect("just set").slot
    }

    #[test]
    fn each_invariant_can_be_broken() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        let mut sound =
            Replica::new(genesis, ReplicaId(1), secrets(1), key(21).public(), Arc::new(Verifier::new(8)));
        (1..=2).for_each(|slot| decide(&mut sound, slot));
        sound.admit_decided();
        decide(&mut sound, 3);
        assert_eq!(sound.check_invariants(), Ok(()));
        let breaks = |invariant: &str, damage: fn(&mut Replica)| {
            let mut replica = sound.clone();
            damage(&mut replica);
            assert!(
                replica.check_invariants().is_err_and(|broken| broken.contains(invariant)),
                "{invariant}"
            );
        };
        breaks("each admitted slot", |replica| _ = replica.executing.pop_first());
        breaks("each admitted slot", |replica| _ = replica.executing.pop_last());
        breaks("without a gap", |replica| decide(replica, 5));
        breaks("while a snapshot", |replica| replica.draining = Some(Slot(1)));
        breaks("stable checkpoint", |replica| {
            let checkpoint = Checkpoint { slot: Slot(1), digest: Digest::default() };
            replica.checkpoints.stabilise(CheckpointCertificate { checkpoint, votes: Vec::new() });
        });
        breaks("at its barrier", |replica| {
            replica.decided.clear();
            replica.executed = barrier(replica);
            replica.system.slot = replica.executed;
            replica.executing.clear();
        });
        breaks("one configuration ahead", |replica| {
            for _ in 0..2 {
                let end = barrier(replica);
                replica.system.configurations.end_slot(end);
            }
        });
        breaks("names its incarnation", |replica| replica.incarnations = key(50).public().into());
    }
}
