//! The replica's side of a release, and what a replica does whose program the log does not name; see
//! [`crate::programs`].
//!
//! ```text
//!   state restored, another program is named --> resting: slots without commands pass the application by
//!     Release names this program --> the application continues with the restored state
//!     a slot has a command       --> the replica ends, so that the right program is started
//! ```

use smr_consensus::batch::{Batch, EntryBody};
use smr_crypto::Digest;
use smr_exec::SlotWork;
use smr_state::Chunk;
use smr_wire::Slot;

use super::Replica;
use super::confirming::Report;
use super::program_end::has_commands;
use crate::interface::effect::{Effect, WhichHost};
use crate::interface::status::Halt;
use crate::interface::swap::SwapEffect;
use crate::orders::Order;
use crate::state::programs::{Cancelled, OtherProgram, Right, Running};
use crate::state::system::SystemState;

/// The program of this replica, and its part in the service.
#[derive(Clone, Debug, Default)]
pub(super) struct Releasing {
    running: Running,
    /// The application's part of the restored state, while another program is named.
    resting: Option<Vec<Chunk>>,
    /// The slot of a staged release that this replica has followed with another state than the agreed one.
    disputed: Option<Slot>,
}

impl Replica {
    /// Names the program of this replica, before it starts.
    #[must_use]
    pub fn running(mut self, running: Running) -> Replica {
        self.releasing.running = running;
        self
    }

    pub(super) fn running_program(&self) -> Running {
        self.releasing.running
    }

    /// The program that executes the next slot, if it is not that of this replica.
    pub fn other_program(&self) -> Option<OtherProgram> {
        self.other_program_in(&self.system)
    }

    /// Whether the log names another program, or has yet to decide between two.
    pub(super) fn is_unreleased(&self) -> bool {
        self.other_program().is_some() || self.system.confirmation.is_release_tentative || self.is_switching()
    }

    /// Whether the administrator may wait for this replica to finish.
    pub(super) fn should_finish(&self) -> bool {
        let is_cancelled = Cancelled::last(&self.system.programs.released).is_some();
        self.finishing.is_asked() || (is_cancelled && self.other_program().is_some())
    }

    /// Whether this replica executes the next slot in the place of the program that the log names.
    pub(super) fn replaces_program(&self) -> bool {
        let running = self.releasing.running;
        running.right == Right::All
            && self.system.programs.allow(Running { right: Right::Released, ..running }).is_err()
    }

    fn other_program_in(&self, system: &SystemState) -> Option<OtherProgram> {
        system.programs.allow(self.releasing.running).err()
    }

    /// Whether this replica takes no commands: it has to finish, or another program executes them, or it does
    /// not know that yet, or its replay or its migrated state is not confirmed.
    pub(super) fn takes_no_commands(&self) -> bool {
        let replays = self.replaying.withholds_votes() || self.confirming.is_outvoted();
        let is_disputed = self.releasing.disputed > Some(self.checkpoints.stable());
        self.finishing.is_asked()
            || self.restoring.is_some()
            || self.is_unreleased()
            || replays
            || is_disputed
    }

    /// Notes the state that the application restores. It rests if another program is named there.
    pub(super) fn note_restored(&mut self, system: &SystemState, state: &[Chunk]) {
        self.confirming.note_restored(state);
        self.releasing.resting = self.other_program_in(system).map(|_| state.to_vec());
        self.forget_switch();
        if !self.is_successor_in(system) {
            self.effects.extend(self.follow(system));
        }
    }

    pub(super) fn resting_state(&self) -> Option<Vec<Chunk>> {
        self.releasing.resting.clone()
    }

    pub(super) fn note_swapped(&mut self, program: Digest, disputed: Option<Slot>) {
        let disputed = disputed.or(self.releasing.disputed);
        self.releasing =
            Releasing { running: Running { program, right: Right::Released }, resting: None, disputed };
    }

    /// Whether `system` switches to the program of this process, which needs no code of the current one.
    pub(super) fn is_successor_in(&self, system: &SystemState) -> bool {
        system.staging.staged.as_ref().is_some_and(|staged| {
            staged.checkpoint().is_some()
                && staged.plan.builds.contains(&self.releasing.running.program)
                && staged.plan.migrating.reverses.is_none()
                && self.other_program_in(system).is_some()
        })
    }

    /// Halts if a switch to the program of this process has ended without its release.
    pub(super) fn leave_cancelled_program(&mut self) {
        if let Some(other) = self.other_program().filter(|_| !self.is_switching()) {
            self.effects.extend(self.follow(&self.system));
            self.halt(Halt::OtherProgram(other));
        }
    }

    fn follow(&self, system: &SystemState) -> Option<Effect> {
        let named = self.other_program_in(system).and(system.programs.last())?;
        Some(Effect::Swap(SwapEffect::Follow(named.builds.clone())))
    }

    /// Hands a slot to the application. A resting application skips it: the slot has no commands. If a
    /// release in the slot named this program, the application continues after it.
    pub(super) fn execute(&mut self, work: SlotWork) {
        let slot = work.slot;
        if self.releasing.resting.is_none() {
            return self.give(work);
        }
        if self.other_program().is_none() && !self.swapping.is_due() {
            self.bring_up_to(slot);
            self.releasing.resting = None;
        }
        self.on_executed(slot, Report::default(), None);
    }

    /// Lets a resting application have its state after `slot`, which no command has changed.
    pub(super) fn bring_up_to(&mut self, slot: Slot) {
        if let Some(chunks) = self.releasing.resting.clone() {
            self.effects.push(Effect::Restore { slot, chunks, host: WhichHost::Same });
        }
    }

    /// Whether another program has to execute the next decided slot.
    pub(super) fn is_barred(&self) -> bool {
        let next = self.decided.front().filter(|_| self.other_program().is_some());
        next.filter(|_| !self.swapping.is_due() && !self.is_successor_in(&self.system)).is_some_and(
            |(_, batch)| {
                self.system.confirmation.has_carried()
                    || self.system.staging.staged.is_some()
                    || has_commands(batch)
                    || self.reverses(batch)
            },
        )
    }

    /// The program that a log needs for its first slots, if it is not that of this replica.
    pub fn barring_builds(&self) -> Option<&[Digest]> {
        let is_stuck = self.releasing.resting.is_some() && (self.is_barred() || self.halted.is_some());
        Some(&self.other_program().filter(|_| is_stuck).and(self.system.programs.last())?.builds)
    }

    /// Whether the batch may reverse migrations, which only the named program can do.
    fn reverses(&self, batch: &Batch) -> bool {
        batch.entries().iter().any(|entry| match entry.body() {
            EntryBody::Client(_) => false,
            EntryBody::System(entry) => matches!(
                Order::read(&entry.payload),
                Some(Order::Reversal(reversal)) if reversal.is_due(&self.system)
            ),
        })
    }

    /// Ends a period. Ends the replica if another program has to continue, as soon as that can begin with the
    /// last checkpoint. Otherwise it would have to execute commands that only this program may execute.
    pub(super) fn tick_program(&mut self) {
        if !self.is_barred() || self.halted.is_some() {
            return;
        }
        let (_, kept) = self.keeping.kept;
        match self.other_program() {
            // The program of a converted state never runs again.
            Some(other) if kept >= self.system.programs.checkpoint() && !self.is_converted() => {
                self.effects.extend(self.follow(&self.system));
                self.halt(Halt::OtherProgram(other));
            }
            _ => self.want_state(self.system.slot.next()),
        }
    }

    /// Halts because the application cannot read a certified state: this is the wrong program for it.
    pub(super) fn cannot_read(&mut self, system: &SystemState, why: String) {
        match self.other_program_in(system) {
            Some(other) => self.halt(Halt::OtherProgram(OtherProgram { unreadable: Some(why), ..other })),
            None => self.cannot_restore(why),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::batch::SystemEntry;
    use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
    use smr_consensus::{Entry, ProtocolName};
    use smr_crypto::Verifier;
    use smr_wire::client::{CommandId, TRY_LATER};
    use smr_wire::{Call, ReplicaId, Request, Timestamp};

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key, secrets};
    use crate::interface::effect::{Event, Input, Timer};
    use crate::interface::message::{Message, PeerMessage};
    use crate::orders::reversal::Reversal;
    use crate::state::confirmation::{Command, Confirm, Doubt, Interrupted, Mistake, Observed, Work};
    use crate::state::programs::{Begins, Release, Right};
    use crate::state::staging::{StageVote, tests::plan};
    use crate::state::system::SystemCommand;
    use crate::swap::StandbyReport;
    use crate::{Interruption, Stage};

    const fn build(seed: u8) -> Digest {
        Digest([seed; 32])
    }

    /// A replica with program 2 that has restored the state after slot 8. Program 1 executes from there on.
    fn resting() -> Replica {
        restored(2)
    }

    fn restored(program: u8) -> Replica {
        let genesis = Arc::new(genesis(ProtocolName::Paxos, 1));
        let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
        let replica = Replica::new(genesis.clone(), ReplicaId(1), secrets(1), incarnation, verifier);
        let mut replica = replica.running(Running { program: build(program), right: Right::Released });
        let mut system = SystemState { slot: Slot(8), ..SystemState::new(&genesis) };
        assert!(system.programs.release(&release(&replica, 1, Begins::AtOnce), Slot(5)));
        system.programs.note_checkpoint(Slot(8));
        replica.note_restored(&system, &[Chunk::new(b"state".to_vec())]);
        let checkpoint = Checkpoint { slot: Slot(8), digest: Digest::default() };
        replica.install(Slot(8), CheckpointCertificate { checkpoint, votes: Vec::new() }, system);
        replica.effects.clear();
        replica
    }

    fn release(replica: &Replica, number: u32, begins: Begins) -> Release {
        let builds = vec![build(u8::try_from(number).expect("small"))];
        Release::sign(&key(ADMINISTRATOR), replica.service, number, begins, builds)
    }

    /// The slots of effects on the application, after `slot` was decided.
    fn decides(
        replica: &mut Replica,
        slot: u64,
        body: impl IntoIterator<Item = EntryBody>,
    ) -> Vec<(&'static str, u64)> {
        let entries = body.into_iter().map(Entry::new).collect();
        replica.decided.push_back((Slot(slot), Batch::new(Timestamp(slot), entries)));
        replica.admit_decided();
        replica.continue_confirming();
        let of_application = |effect| match effect {
            Effect::Execute(work) if work.rules.reverses.as_deref() == Some("m") => {
                Some(("reverses", work.slot.0))
            }
            Effect::Checkpoint { slot, .. } => Some(("checkpoint", slot.0)),
            Effect::Execute(work) => Some(("executes", work.slot.0)),
            Effect::Restore { slot, .. } => Some(("restores", slot.0)),
            _ => None,
        };
        replica.effects.drain(..).filter_map(of_application).collect()
    }

    /// As [`decides`], for an entry that these replicas have offered.
    fn orders(
        replica: &mut Replica,
        authors: &[u16],
        entry: &impl borsh::BorshSerialize,
    ) -> Vec<(&'static str, u64)> {
        let entry = SystemEntry::sign(&replica.local, smr_wire::encode(entry));
        let by =
            |author: &u16| EntryBody::System(SystemEntry { author: ReplicaId(*author), ..entry.clone() });
        decides(replica, replica.system.slot.next().0, authors.iter().map(by))
    }

    fn confirm(slot: u64) -> SystemCommand {
        confirm_as(slot, Digest::default())
    }

    fn confirm_as(slot: u64, result: Digest) -> SystemCommand {
        let digest = Confirm::chained(Digest::default(), &result);
        SystemCommand::Confirm(Confirm { slot: Slot(slot), results: vec![result], digest, votes: Vec::new() })
    }

    fn differs(slot: u64) -> SystemCommand {
        let observed = Some(Observed { mistake: Mistake::Changes, suspects: Vec::new() });
        SystemCommand::Doubt(Doubt {
            slot: Slot(slot),
            observed,
            is_fallback: false,
            disputed: Vec::new(),
            has_waited: true,
        })
    }

    fn command(replica: &Replica) -> Work {
        let client = Request::sign(&key(50), replica.service, Call::Open { nonce: 1, window: 1 }).client;
        let key = (client, CommandId::opening(1));
        Work::Command(Command {
            key,
            caller: key.0,
            bytes: b"hang".to_vec(),
            deadline: None,
            is_reader: false,
        })
    }

    /// Program 2 in the first slot of its release, 11.
    fn released() -> Replica {
        let mut replica = restored(2);
        assert!(decides(&mut replica, 9, None).is_empty());
        assert_eq!(replica.status().executed, Slot(9));
        let release = Order::from(release(&replica, 2, Begins::After(Slot(8))));
        assert_eq!(orders(&mut replica, &[1], &release), [("restores", 10)]);
        assert_eq!(decides(&mut replica, 11, None), [("executes", 11)]);
        replica
    }

    #[test]
    fn a_program_executes_nothing_before_its_release_and_takes_commands_once_that_is_confirmed() {
        let mut replica = released();
        assert!(replica.status().unreleased && replica.takes_no_commands());
        orders(&mut replica, &[1], &confirm(11));
        assert!(!replica.status().unreleased && !replica.takes_no_commands());
    }

    #[test]
    fn a_checkpoint_waits_for_the_confirmation_of_a_release_but_not_for_a_final_slot() {
        let mut replica = released();
        replica.config.checkpoint_slots = 12;
        replica.on_executed(Slot(11), Report::default(), None);
        let shown = replica.effects.drain(..).find_map(|effect| match effect {
            Effect::Broadcast(Message::Peer(PeerMessage::SlotResult(shown))) => Some(shown.result),
            _ => None,
        });
        let confirmed = confirm_as(11, shown.unwrap());
        assert_eq!(orders(&mut replica, &[1], &confirmed), [("executes", 12), ("checkpoint", 12)]);
        replica.on_executed(Slot(12), Report::default(), None);
        replica.continue_confirming();
        assert_eq!(replica.executed, Slot(12));
        assert!(!replica.effects.iter().any(|effect| matches!(effect, Effect::Checkpoint { .. })));
    }

    #[test]
    fn migrations_that_differ_cancel_their_release_and_carried_commands_wait_for_the_old_program() {
        let mut replica = released();
        replica.system.confirmation.push(command(&replica));
        assert_eq!(orders(&mut replica, &[0, 1], &differs(11)), [("restores", 12), ("checkpoint", 12)]);
        let programs = &replica.system.programs;
        let cancelled = Cancelled { slot: Slot(12), builds: &[build(2)] };
        assert_eq!((Cancelled::last(&programs.released), programs.next_number()), (Some(cancelled), 3));
        assert_eq!(replica.other_program().map(|other| other.needs), Some(build(1)));
        assert!(decides(&mut replica, 13, None).is_empty() && replica.is_barred());
    }

    #[test]
    fn a_confirmed_state_that_cannot_be_restored_after_an_abort_is_fetched() {
        // Without the state before the open slot, it executes the log again.
        for (chunks, slot) in [(vec![Chunk::new(b"state".to_vec())], 10), (Vec::new(), 0)] {
            let mut replica = restored(1);
            replica.config.confirm = 1;
            replica.confirming.note_restored(&chunks);
            replica.system.confirmation.push(command(&replica));
            decides(&mut replica, 9, None);
            assert_eq!(orders(&mut replica, &[0, 1], &differs(9))[0], ("restores", slot));
            replica.on_restored(Slot(slot), Err("a chunk is no page".into()));
            assert!(replica.halted.is_none() && replica.is_silent() && replica.transfer.is_wanted());
        }
    }

    fn reverse(replica: &mut Replica) -> Vec<(&'static str, u64)> {
        let order = Order::from(Reversal::sign(&key(ADMINISTRATOR), replica.service, Slot(8), "m".into()));
        orders(replica, &[1], &order)
    }

    #[test]
    fn only_the_named_program_reverses_migrations_and_a_checkpoint_follows() {
        let mut other = resting();
        assert!(reverse(&mut other).is_empty() && other.is_barred());
        for (entry, is_reversed) in [(confirm(9), true), (differs(9), false)] {
            let mut named = restored(1);
            assert_eq!(reverse(&mut named), [("reverses", 9)]);
            orders(&mut named, &[0, 1], &entry);
            assert_eq!(named.system.programs.rests_after(), Some(Slot(10)));
            assert_eq!(named.vitals(Timestamp(1)).is_reversed, Some(is_reversed));
        }
    }

    #[test]
    fn an_interruption_aborts_commands_and_timers_but_no_migration() {
        let interrupt = |replica: &mut Replica, last, tasks| {
            let order = Interruption::sign(&key(ADMINISTRATOR), replica.service, Slot(last), tasks);
            orders(replica, &[1], &Order::from(order)).iter().any(|(effect, _)| *effect == "checkpoint")
        };
        assert!(!interrupt(&mut released(), 8, Interrupted::AreRefused));
        let carried = |tasks| -> Vec<Work> {
            let mut replica = restored(1);
            replica.config.confirm = 1;
            replica.system.confirmation.push(command(&replica));
            replica.system.confirmation.push(Work::Timers { budget: 1, parked: Vec::new() });
            decides(&mut replica, 9, None);
            assert_eq!([7, 9, 8].map(|last| interrupt(&mut replica, last, tasks)), [false, false, true]);
            replica.system.confirmation.carried().cloned().collect()
        };
        assert!(matches!(carried(Interrupted::RunAgain)[..], [Work::Command(_), Work::Timers { .. }]));
        let refused = carried(Interrupted::AreRefused);
        assert!(matches!(&refused[..], [Work::Refused { why, .. }] if why.starts_with(TRY_LATER)));
    }

    #[test]
    fn a_fetched_state_is_installed_though_a_configuration_with_another_scheduler_could_begin() {
        let mut replica = restored(1);
        replica.system.next_configuration(&replica.genesis);
        let end = replica.system.configurations.barrier().unwrap().slot;
        replica.system.configurations.end_slot(end);
        (replica.system.slot, replica.hosted.steps) = (end, 99);
        let checkpoint = |slot| Checkpoint { slot, digest: Digest::default() };
        let at = |slot| CheckpointCertificate { checkpoint: checkpoint(slot), votes: Vec::new() };
        replica.keep_fetched(at(end.next()), crate::Snapshot::new(&replica.system, Vec::new()));
        replica.on_stable(at(end));
        assert!(replica.is_at_the_end() && replica.awaits_host());
    }

    /// Program 1 after the order to stage program 2.
    fn staged() -> Replica {
        let mut replica = restored(1);
        replica.on_kept(Slot(8));
        let order = Stage::sign(
            &key(ADMINISTRATOR),
            replica.service,
            1,
            Some(crate::staging::StagePlan { awaited: 2, ..plan() }),
        );
        orders(&mut replica, &[1], &Order::from(order));
        replica
    }

    fn votes(replica: &mut Replica, vote: StageVote) {
        orders(replica, &[0, 2], &SystemCommand::Staged { order: 1, vote });
    }

    #[test]
    fn the_process_of_the_next_program_restores_no_state_for_another_scheduler() {
        let restores = |program| {
            let mut replica = staged();
            votes(&mut replica, StageVote::Ready);
            let mut replica = replica.running(Running { program: build(program), right: Right::Released });
            let checkpoint = Checkpoint { slot: replica.system.slot, digest: Digest::default() };
            let image = Arc::new(crate::Snapshot::new(&replica.system, Vec::new()));
            replica.checkpoints.take(&CheckpointCertificate { checkpoint, votes: Vec::new() }, image);
            replica.hosted.steps = 99;
            replica.replace_host(checkpoint.slot);
            replica.effects.iter().any(|effect| matches!(effect, Effect::Restore { .. }))
        };
        assert_eq!([1, 2].map(restores), [true, false]);
    }

    #[test]
    fn no_other_program_begins_with_a_checkpoint_before_a_cancelled_release() {
        let mut replica = staged();
        votes(&mut replica, StageVote::Failed(String::new()));
        assert!(replica.system.staging.cancelled.is_some());
        assert_eq!((replica.finished(), replica.system.programs.rests_after()), (None, None));
    }

    #[test]
    fn a_late_standby_with_another_state_waits_for_a_transfer_and_then_serves_no_client() {
        let mut replica = staged();
        votes(&mut replica, StageVote::Ready);
        replica.draining = None;
        votes(&mut replica, StageVote::Switched(build(7)));
        (9..=11).for_each(|slot| replica.on_executed(Slot(slot), Report::default(), None));
        replica.continue_confirming();
        let after = |replica: &mut Replica, ms: u64| {
            for _ in 0..ms / replica.config.repeat_ms {
                replica.tick_swapping();
                replica.continue_swapping();
            }
            (replica.status().program, replica.transfer.is_wanted(), replica.takes_no_commands())
        };
        assert_eq!(after(&mut replica, 20_000), (build(1), true, true));
        replica.on_standby(
            1,
            StandbyReport::Switched {
                program: build(2),
                state: smr_exec::host::tentative::SlotEnd::default(),
            },
        );
        assert_eq!(after(&mut replica, 5000), (build(1), true, true));
        assert_eq!(after(&mut replica, 6000), (build(2), true, true));
    }

    #[test]
    fn a_replica_that_holds_a_reversal_has_not_finished_before_it() {
        let mut replica = resting();
        replica.step(Input { clock: Timestamp(1), event: Event::Kept(Slot(8)) }, &mut Vec::new());
        assert_eq!(replica.finished(), Some(Slot(8)));
        let order = Order::from(Reversal::sign(&key(ADMINISTRATOR), replica.service, Slot(8), "m".into()));
        let entry =
            Entry::new(EntryBody::System(SystemEntry::sign(&replica.local, smr_wire::encode(&order))));
        let batch = Batch::new(Timestamp(9), vec![entry]);
        replica.finishing.note_record(&smr_consensus::Record::Held { slot: Slot(9), batch });
        assert_eq!(replica.finished(), None);
    }

    #[test]
    fn a_replica_ends_before_a_command_of_another_program_once_its_last_checkpoint_is_on_disk() {
        let mut replica = resting();
        let request = Request::sign(&key(50), replica.service, Call::Open { nonce: 1, window: 1 });
        assert!(decides(&mut replica, 9, Some(EntryBody::Client(request))).is_empty());
        let mut step = |event| replica.step(Input { clock: Timestamp(1), event }, &mut Vec::new());
        step(Event::Timer(Timer::Repeat));
        step(Event::TimersDue);
        step(Event::Kept(Slot(8)));
        assert_eq!(replica.halted(), None, "the next program could not begin there yet");
        replica.step(Input { clock: Timestamp(1), event: Event::Timer(Timer::Repeat) }, &mut Vec::new());
        assert_eq!(replica.status().executed, Slot(8));
        let Some(Halt::OtherProgram(other)) = replica.halted() else { panic!("{:?}", replica.halted()) };
        assert_eq!((other.runs, other.needs, other.from), (build(2), build(1), Slot(6)));
    }
}
