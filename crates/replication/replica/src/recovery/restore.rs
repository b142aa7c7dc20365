//! The state with which a service continues under its key after a restore.
//!
//! The old service decided slots after its backup, and so did each earlier restore. Clients still hold
//! sessions of these lost histories, and a session has its id from its slot. In a slot that is used again,
//! a command would pass for the repeat of another one. The service key would also sign that slot twice.
//!
//! No file records how far a lost history went, so the clock gives the bound:
//!
//! ```text
//!   backup   old service     first restore       second restore
//!     |------------>   ...   |------>     ...    |------>          slots
//!     |<- SKIPPED_SLOTS + SLOTS_PER_MS for each ms since the backup ->|
//! ```

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_crypto::{Digest, IdentityKey};
use smr_genesis::genesis::Genesis;
use smr_state::{Chunk, Section};
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::orders::Order;
use crate::state::programs::{Begins, Release};
use crate::state::snapshot::Snapshot;
use crate::state::staging::Cancellation;
use crate::state::system::{SystemState, history_after};

/// Slots that are skipped whatever the clock says. A service needs weeks to decide so many.
const SKIPPED_SLOTS: u64 = 1_000_000_000;

/// More slots than a service on disk decides in a millisecond, on average. A larger value takes the ids of
/// sessions sooner beyond 2^53, which some readers of JSON round.
const SLOTS_PER_MS: u64 = 10;

/// The first slot equals the clock, counted in slots, modulo this number. So restores of different backups
/// stay as far apart as those of one. It is a power of two, and lasts five days.
const CYCLE_SLOTS: u64 = 1 << 32;

/// A slot above all that the service can have decided since this state, if it is `clock` now.
pub(crate) fn far_above(system: &SystemState, clock: Timestamp) -> Slot {
    let passed = clock.since(system.time).saturating_mul(SLOTS_PER_MS);
    let least = system.slot.plus(SKIPPED_SLOTS).plus(passed);
    least.plus(clock.0.wrapping_mul(SLOTS_PER_MS).wrapping_sub(least.0) % CYCLE_SLOTS)
}

/// Makes the brake's orders, the policies and the sign-ins of all lost histories obsolete, so that no faulty
/// replica can repeat one. An administrator signs less than one order per second, on average.
pub(crate) fn skip_lost_orders(system: &mut SystemState, clock: Timestamp) {
    let last = u32::try_from(clock.0 / 1000).unwrap_or(0);
    system.timers.order = system.timers.order.max(last);
    system.adoption.revoke_up_to(last);
    // The policy may have API keys that were revoked since. The administrator orders the current one.
    system.web.set_policy(system.web.order.max(last), None);
    system.web.begin_again(clock);
}

/// The state of a backup after empty slots up to one that no history of the service has used. If the log has
/// decided on the next configuration, that one has begun.
#[must_use]
pub fn after_unused_slots(mut system: SystemState, genesis: &Genesis, clock: Timestamp) -> SystemState {
    if let Some(barrier) = system.configurations.barrier() {
        system.end_configuration(barrier.slot, genesis);
    }
    let slot = far_above(&system, clock);
    let skipped = Digest::of("SMRCLOUD-RESTORE-V1", &[]);
    (system.slot, system.history) = (slot, history_after(&system.history, slot, &skipped));
    system.programs.note_checkpoint(slot);
    system.staging.cancel(Cancellation::Interrupted);
    skip_lost_orders(&mut system, clock);
    system
}

/// Has the state name these builds, as the order of `up` would.
pub fn name_builds(system: &mut SystemState, builds: Vec<Digest>, genesis: &Genesis, signer: &IdentityKey) {
    if system.programs.last().is_none_or(|last| last.builds != builds) {
        let number = system.programs.next_number();
        Order::from(Release::sign(signer, genesis.service(), number, Begins::AtOnce, builds))
            .apply(system, genesis);
    }
}

/// Lets the state of a backup continue with `builds`, which may have another engine or be another program.
/// These usually wait for their release. But carried tasks would start before it, so then they are named now.
/// Their migrations cannot be cancelled then, which loses nothing: a restore has no earlier program.
pub fn admit_builds(system: &mut SystemState, builds: Vec<Digest>, genesis: &Genesis, signer: &IdentityKey) {
    if system.confirmation.has_carried() {
        name_builds(system, builds, genesis, signer);
    }
}

/// Ends all that was under way in a state from a point in time, so that the restored service adds nothing by
/// itself. Returns the number of commands that were ordered, but had not run.
pub fn drop_unfinished(system: &mut SystemState) -> usize {
    let refused = system.confirmation.refuse_carried();
    if system.confirmation.ends_release() {
        system.programs.cancel(system.slot);
    }
    system.staging.cancel(Cancellation::Interrupted);
    refused
}

/// A `replayed` state with the members and key shares of its `base`. Only their keys are at hand, and all
/// shares belong to one service key.
#[must_use]
pub fn with_members_of(base: SystemState, replayed: SystemState) -> SystemState {
    let SystemState {
        configurations, ceremony, attempt, key, endpoints, resharing, erasure, reply_keys, ..
    } = base;
    SystemState {
        configurations,
        ceremony,
        attempt,
        key,
        endpoints,
        resharing,
        erasure,
        reply_keys,
        ..replayed
    }
}

/// The snapshot of a state that the administrator has computed, certified with the identity keys of its
/// members. The caller gives at least n-f `keys`, in the order of the members.
pub fn certified<'a>(
    system: &SystemState,
    application: &[Chunk],
    genesis: &Genesis,
    keys: impl IntoIterator<Item = (ReplicaId, &'a IdentityKey)>,
) -> (CheckpointCertificate, Snapshot) {
    let snapshot = Snapshot::new(system, Section::of_all(application));
    let checkpoint = Checkpoint { slot: system.slot, digest: snapshot.digest() };
    let group = system.configurations.current().group(genesis.service());
    let statement = checkpoint.statement(&group);
    let keys = keys.into_iter().take(group.checkpoint_votes());
    let votes = keys.map(|(member, key)| (member, key.sign(&statement))).collect();
    (CheckpointCertificate { checkpoint, votes }, snapshot)
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection};
    use smr_wire::client::CommandId;
    use smr_wire::{ClientId, ConfigurationNumber, SessionId};

    use super::*;
    use crate::TimerOrder;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::state::configuration::tests::readmission;
    use crate::state::confirmation::{Command, Work};
    use crate::state::programs::Running;

    const MADE: Timestamp = Timestamp(1_800_000_000_000);

    const DAY_MS: u64 = 86_400_000;

    fn first_slot(slot: u64, made: Timestamp, clock: Timestamp) -> Slot {
        let system = SystemState::new(&genesis(ProtocolName::Pbft, 1));
        far_above(&SystemState { slot: Slot(slot), time: made, ..system }, clock)
    }

    #[test]
    fn each_restore_of_a_backup_begins_above_all_that_the_earlier_ones_can_have_decided() {
        let mut earlier = (Slot(70), MADE);
        for later_ms in [1, 1_000, DAY_MS, 4 * DAY_MS, 6 * DAY_MS, 100 * DAY_MS] {
            let clock = MADE.plus_ms(later_ms);
            let slot = first_slot(70, MADE, clock);
            assert!(slot >= earlier.0.plus(clock.since(earlier.1) * SLOTS_PER_MS), "{later_ms}");
            assert!(SessionId::opened(slot, 0).0 < 1 << 53, "{later_ms}");
            earlier = (slot, clock);
        }
    }

    #[test]
    fn restores_of_different_backups_begin_apart_though_the_backups_are_equally_old() {
        let (first, second) = (MADE, MADE.plus_ms(5_000));
        let [first, second] = [first, second].map(|made| first_slot(70, made, made.plus_ms(60_000)));
        assert!(first.0.abs_diff(second.0) >= 5_000 * SLOTS_PER_MS);
    }

    #[test]
    fn a_clock_that_is_behind_the_backup_still_gives_other_slots_far_above_it() {
        let [first, second] = [0, 1_000].map(|clock| first_slot(70, MADE, Timestamp(clock)));
        assert!(first > Slot(SKIPPED_SLOTS) && second == first.plus(1_000 * SLOTS_PER_MS));
    }

    #[test]
    fn a_configuration_whose_end_is_decided_ends_below_the_skipped_slots() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let mut system = SystemState::new(&genesis);
        let (order, place) = (readmission(&genesis, 99, 1, 0, 50), system.place());
        assert!(system.configurations.readmit(ReplicaId(1), &order, place, &genesis));
        let system = after_unused_slots(system, &genesis, MADE);
        let configurations = &system.configurations;
        assert_eq!((configurations.number(), configurations.barrier()), (ConfigurationNumber(1), None));
        let keys = [0, 1, 2, 3].map(key);
        let (certificate, snapshot) = certified(&system, &[], &genesis, (0..).map(ReplicaId).zip(&keys));
        assert_eq!((certificate.checkpoint.slot, certificate.votes.len()), (system.slot, 3));
        // A snapshot gives the size of the state when it is read.
        let size = crate::state::system::state_size::StateSize::new(&system, 0);
        assert_eq!(snapshot.read().expect("a state").0, SystemState { size, ..system });
    }

    #[test]
    fn neither_a_carried_command_nor_an_unconfirmed_release_outlasts_the_point_of_a_restore() {
        let mut system = SystemState::new(&genesis(ProtocolName::Pbft, 1));
        let ([old, new], caller) = ([1, 2].map(|build| vec![Digest([build; 32])]), ClientId(key(7).public()));
        system.programs.swap(old.clone(), Slot(1));
        system.programs.swap(new, Slot(2));
        system.confirmation.is_release_tentative = true;
        system.confirmation.push(Work::Release);
        let key = (caller, CommandId::opening(1));
        system.confirmation.push(Work::Command(Command {
            key,
            caller,
            bytes: Default::default(),
            deadline: None,
            is_reader: false,
        }));
        assert_eq!(drop_unfinished(&mut system), 1);
        assert!(matches!(Vec::from_iter(system.confirmation.carried())[..], [Work::Refused { .. }]));
        assert_eq!(system.programs.last().unwrap().builds, old);
    }

    #[test]
    fn other_builds_continue_a_backup_with_carried_tasks_and_otherwise_wait_for_their_release() {
        let (genesis, [old, new]) = (genesis(ProtocolName::Pbft, 1), [1, 2].map(|build| Digest([build; 32])));
        let mut system = SystemState::new(&genesis);
        system.programs.swap(vec![old], Slot(1));
        let executes = |mut system: SystemState| {
            admit_builds(&mut system, vec![new], &genesis, &key(ADMINISTRATOR));
            system.programs.allow(Running { program: new, ..Running::default() }).is_ok()
        };
        assert!(!executes(system.clone()));
        let key = (ClientId(key(7).public()), CommandId::opening(1));
        system.confirmation.push(Work::Refused { key, why: String::new() });
        assert!(executes(system));
    }

    #[test]
    fn an_order_of_a_lost_history_cancels_no_restored_timer() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let change = TimerChange { action: TimerAction::Cancel, selection: TimerSelection::default() };
        let mut system = SystemState::new(&genesis);
        for clock in [MADE, MADE.plus_ms(DAY_MS)] {
            let number = system.timers.order + 1;
            let lost =
                Order::from(TimerOrder::sign(&key(ADMINISTRATOR), genesis.service(), number, change.clone()));
            assert!(lost.apply(&mut system, &genesis).is_some());
            system = after_unused_slots(SystemState::new(&genesis), &genesis, clock);
            assert!(lost.apply(&mut system, &genesis).is_none());
        }
    }
}
