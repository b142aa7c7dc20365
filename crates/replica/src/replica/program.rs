//! The replica's side of a release, and what a replica does whose program the log does not name; see
//! [`crate::programs`].
//!
//! ```text
//!   state restored, another program is named --> resting: slots without commands pass the application by
//!     Release names this program --> the application continues with the restored state
//!     a slot has a command       --> the replica ends, so that the right program is started
//! ```

use smr_app::state::Chunk;
use smr_app::{SlotRules, SlotWork};
use smr_consensus::batch::{Batch, EntryBody};
use smr_wire::Slot;

use super::Replica;
use super::confirming::Report;
use super::program_end::has_commands;
use crate::interface::effect::{Effect, WhichHost};
use crate::interface::status::Halt;
use crate::orders::Order;
use crate::state::programs::{OtherProgram, Right, Running};
use crate::state::system::SystemState;

/// The program of this replica, and its part in the service.
#[derive(Clone, Debug, Default)]
pub(super) struct Releasing {
    running: Running,
    /// The application's part of the restored state, while another program is named.
    resting: Option<Vec<Chunk>>,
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
    /// not know that yet, or its replay is not confirmed.
    pub(super) fn takes_no_commands(&self) -> bool {
        let replays = self.replaying.withholds_votes() || self.confirming.is_outvoted();
        self.finishing.is_asked() || self.restoring.is_some() || self.other_program().is_some() || replays
    }

    /// Notes the state that the application restores. It rests if another program is named there.
    pub(super) fn note_restored(&mut self, system: &SystemState, state: &[Chunk]) {
        self.confirming.note_restored(state);
        self.releasing.resting = self.other_program_in(system).map(|_| state.to_vec());
    }

    /// Hands a slot to the application. A resting application skips it: the slot has no commands. If a
    /// release in the slot named this program, the application continues after it.
    pub(super) fn execute(&mut self, work: SlotWork, rules: SlotRules) {
        let slot = work.slot;
        if self.releasing.resting.is_none() {
            return self.give(work, rules);
        }
        if self.other_program().is_none() {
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
        next.is_some_and(|(_, batch)| {
            self.system.confirmation.has_carried()
                || has_commands(batch, self.system.version)
                || self.reverses(batch)
        })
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
            Some(other) if kept >= self.system.programs.checkpoint() => {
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
    use smr_crypto::{Digest, Verifier};
    use smr_wire::{Call, ReplicaId, Request, Timestamp};

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key, secrets};
    use crate::interface::effect::{Event, Input, Timer};
    use crate::orders::reversal::Reversal;
    use crate::state::programs::{Begins, Release, Right};

    const fn build(seed: u8) -> Digest {
        Digest([seed; 32])
    }

    /// A replica with program 2 that has restored the state after slot 8. Program 1 executes from there on.
    fn resting() -> Replica {
        let genesis = Arc::new(genesis(ProtocolName::Paxos, 1));
        let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
        let replica = Replica::new(genesis.clone(), ReplicaId(1), secrets(1), incarnation, verifier);
        let mut replica = replica.running(Running { program: build(2), right: Right::Released });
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
    fn decides(replica: &mut Replica, slot: u64, body: Option<EntryBody>) -> Vec<(&'static str, u64)> {
        let entries = body.into_iter().map(Entry::new).collect();
        replica.decided.push_back((Slot(slot), Batch::new(Timestamp(slot), entries)));
        replica.admit_decided();
        let of_application = |effect| match effect {
            Effect::Execute(work, _) => Some(("executes", work.slot.0)),
            Effect::Restore { slot, .. } => Some(("restores", slot.0)),
            _ => None,
        };
        replica.effects.drain(..).filter_map(of_application).collect()
    }

    #[test]
    fn a_program_executes_nothing_before_its_release_and_everything_after_it() {
        let mut replica = resting();
        assert!(decides(&mut replica, 9, None).is_empty());
        assert_eq!(replica.status().executed, Slot(9));
        let command = Order::from(release(&replica, 2, Begins::After(Slot(8))));
        let entry = SystemEntry::sign(&replica.local, smr_wire::encode(&command));
        assert_eq!(decides(&mut replica, 10, Some(EntryBody::System(entry))), [("restores", 10)]);
        assert_eq!(decides(&mut replica, 11, None), [("executes", 11)]);
    }

    #[test]
    fn only_the_named_program_reverses_migrations_and_a_checkpoint_follows() {
        let reversal = |replica: &Replica| {
            let order =
                Order::from(Reversal::sign(&key(ADMINISTRATOR), replica.service, Slot(8), "m".into()));
            Some(EntryBody::System(SystemEntry::sign(&replica.local, smr_wire::encode(&order))))
        };
        let mut other = resting();
        let body = reversal(&other);
        assert!(decides(&mut other, 9, body).is_empty() && other.is_barred());
        let mut named = resting();
        named.releasing =
            Releasing { running: Running { program: build(1), right: Right::Released }, resting: None };
        let entries = reversal(&named).into_iter().map(Entry::new).collect();
        named.decided.push_back((Slot(9), Batch::new(Timestamp(9), entries)));
        named.admit_decided();
        let [Effect::Execute(_, rules), Effect::Checkpoint { slot: Slot(9), .. }] = &named.effects[..] else {
            panic!("{:?}", named.effects);
        };
        assert_eq!(rules.reverses.as_deref(), Some("m"));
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
