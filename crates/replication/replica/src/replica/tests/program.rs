use std::sync::Arc;

use smr_consensus::batch::{Batch, EntryBody, SystemEntry};
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::{Entry, ProtocolName};
use smr_crypto::{Digest, Verifier};
use smr_state::Chunk;
use smr_wire::client::{CommandId, TRY_LATER};
use smr_wire::{Call, ReplicaId, Request, Slot, Timestamp};

use crate::common::{ADMINISTRATOR, genesis, key, secrets};
use crate::interface::effect::{Effect, Event, Input, Timer};
use crate::interface::message::{Message, PeerMessage};
use crate::interface::status::Halt;
use crate::orders::Order;
use crate::orders::reversal::Reversal;
use crate::parts::confirming::Report;
use crate::replica::Replica;
use crate::state::confirmation::{Command, Confirm, Doubt, Interrupted, Mistake, Observed, Work};
use crate::state::programs::{Begins, Cancelled, Release, Right, Running};
use crate::state::staging::StageVote;
use crate::state::staging::tests::plan;
use crate::state::system::{SystemCommand, SystemState};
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
    replica.cx.effects.clear();
    replica
}

fn release(replica: &Replica, number: u32, begins: Begins) -> Release {
    let builds = vec![build(u8::try_from(number).expect("small"))];
    Release::sign(&key(ADMINISTRATOR), replica.cx.service, number, begins, builds)
}

/// The slots of effects on the application, after `slot` was decided.
fn decides(
    replica: &mut Replica,
    slot: u64,
    body: impl IntoIterator<Item = EntryBody>,
) -> Vec<(&'static str, u64)> {
    let entries = body.into_iter().map(Entry::new).collect();
    replica.slots.add_decided(Slot(slot), Batch::new(Timestamp(slot), entries));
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
    replica.cx.effects.drain(..).filter_map(of_application).collect()
}

/// As [`decides`], for an entry that these replicas have offered.
fn orders(
    replica: &mut Replica,
    authors: &[u16],
    entry: &impl borsh::BorshSerialize,
) -> Vec<(&'static str, u64)> {
    let entry = SystemEntry::sign(&replica.cx.local, smr_wire::encode(entry));
    let by = |author: &u16| EntryBody::System(SystemEntry { author: ReplicaId(*author), ..entry.clone() });
    decides(replica, replica.cx.system.slot.next().0, authors.iter().map(by))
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
    let client = Request::sign(&key(50), replica.cx.service, Call::Open { nonce: 1, window: 1 }).client;
    let key = (client, CommandId::opening(1));
    Work::Command(Command { key, caller: key.0, bytes: b"hang".to_vec(), deadline: None, is_reader: false })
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
    assert!(replica.status().unreleased && view!(replica).takes_no_commands(&replica.cx));
    orders(&mut replica, &[1], &confirm(11));
    assert!(!replica.status().unreleased && !view!(replica).takes_no_commands(&replica.cx));
}

#[test]
fn a_checkpoint_waits_for_the_confirmation_of_a_release_but_not_for_a_final_slot() {
    let mut replica = released();
    replica.cx.config.checkpoint_slots = 12;
    replica.on_executed(Slot(11), Report::default(), None);
    let shown = replica.cx.effects.drain(..).find_map(|effect| match effect {
        Effect::Broadcast(Message::Peer(PeerMessage::SlotResult(shown))) => Some(shown.result),
        _ => None,
    });
    let confirmed = confirm_as(11, shown.unwrap());
    assert_eq!(orders(&mut replica, &[1], &confirmed), [("executes", 12), ("checkpoint", 12)]);
    replica.on_executed(Slot(12), Report::default(), None);
    replica.continue_confirming();
    assert_eq!(replica.executed(), Slot(12));
    assert!(!replica.cx.effects.iter().any(|effect| matches!(effect, Effect::Checkpoint { .. })));
}

#[test]
fn migrations_that_differ_cancel_their_release_and_carried_commands_wait_for_the_old_program() {
    let mut replica = released();
    replica.cx.system.confirmation.push(command(&replica));
    assert_eq!(orders(&mut replica, &[0, 1], &differs(11)), [("restores", 12), ("checkpoint", 12)]);
    let programs = &replica.cx.system.programs;
    let cancelled = Cancelled { slot: Slot(12), builds: &[build(2)] };
    assert_eq!((Cancelled::last(&programs.released), programs.next_number()), (Some(cancelled), 3));
    assert_eq!(replica.other_program().map(|other| other.needs), Some(build(1)));
    assert!(
        decides(&mut replica, 13, None).is_empty() && replica.releases.is_barred(&replica.slots, &replica.cx)
    );
}

#[test]
fn a_confirmed_state_that_cannot_be_restored_after_an_abort_is_fetched() {
    // Without the state before the open slot, it executes the log again.
    for (chunks, slot) in [(vec![Chunk::new(b"state".to_vec())], 10), (Vec::new(), 0)] {
        let mut replica = restored(1);
        replica.cx.config.confirm = 1;
        replica.confirming.note_restored(&chunks);
        replica.cx.system.confirmation.push(command(&replica));
        decides(&mut replica, 9, None);
        assert_eq!(orders(&mut replica, &[0, 1], &differs(9))[0], ("restores", slot));
        replica.on_restored(Slot(slot), Err("a chunk is no page".into()));
        assert!(!replica.health.is_halted() && replica.health.is_silent() && replica.transfer.is_wanted());
    }
}

fn reverse(replica: &mut Replica) -> Vec<(&'static str, u64)> {
    let order = Order::from(Reversal::sign(&key(ADMINISTRATOR), replica.cx.service, Slot(8), "m".into()));
    orders(replica, &[1], &order)
}

#[test]
fn only_the_named_program_reverses_migrations_and_a_checkpoint_follows() {
    let mut other = resting();
    assert!(reverse(&mut other).is_empty() && other.releases.is_barred(&other.slots, &other.cx));
    for (entry, is_reversed) in [(confirm(9), true), (differs(9), false)] {
        let mut named = restored(1);
        assert_eq!(reverse(&mut named), [("reverses", 9)]);
        orders(&mut named, &[0, 1], &entry);
        assert_eq!(named.cx.system.programs.rests_after(), Some(Slot(10)));
        assert_eq!(named.vitals(Timestamp(1)).is_reversed, Some(is_reversed));
    }
}

#[test]
fn an_interruption_aborts_commands_and_timers_but_no_migration() {
    let interrupt = |replica: &mut Replica, last, tasks| {
        let order = Interruption::sign(&key(ADMINISTRATOR), replica.cx.service, Slot(last), tasks);
        orders(replica, &[1], &Order::from(order)).iter().any(|(effect, _)| *effect == "checkpoint")
    };
    assert!(!interrupt(&mut released(), 8, Interrupted::AreRefused));
    let carried = |tasks| -> Vec<Work> {
        let mut replica = restored(1);
        replica.cx.config.confirm = 1;
        replica.cx.system.confirmation.push(command(&replica));
        replica.cx.system.confirmation.push(Work::Timers { budget: 1, parked: Vec::new() });
        decides(&mut replica, 9, None);
        assert_eq!([7, 9, 8].map(|last| interrupt(&mut replica, last, tasks)), [false, false, true]);
        replica.cx.system.confirmation.carried().cloned().collect()
    };
    assert!(matches!(carried(Interrupted::RunAgain)[..], [Work::Command(_), Work::Timers { .. }]));
    let refused = carried(Interrupted::AreRefused);
    assert!(matches!(&refused[..], [Work::Refused { why, .. }] if why.starts_with(TRY_LATER)));
}

#[test]
fn a_fetched_state_is_installed_though_a_configuration_with_another_scheduler_could_begin() {
    let mut replica = restored(1);
    replica.cx.system.next_configuration(&replica.cx.genesis);
    let end = replica.cx.system.configurations.barrier().unwrap().slot;
    replica.cx.system.configurations.end_slot(end);
    replica.cx.system.slot = end;
    replica.releases.set_hosted(crate::Scheduling { steps: 99, ..replica.releases.hosted().clone() });
    let checkpoint = |slot| Checkpoint { slot, digest: Digest::default() };
    let at = |slot| CheckpointCertificate { checkpoint: checkpoint(slot), votes: Vec::new() };
    replica.keep_fetched(at(end.next()), crate::Snapshot::new(&replica.cx.system, Vec::new()));
    replica.on_stable(at(end));
    assert!(replica.cx.is_at_the_end() && replica.releases.awaits_host(&replica.health, &replica.cx));
}

/// Program 1 after the order to stage program 2.
fn staged() -> Replica {
    let mut replica = restored(1);
    replica.on_kept(Slot(8));
    let order = Stage::sign(
        &key(ADMINISTRATOR),
        replica.cx.service,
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
        let checkpoint = Checkpoint { slot: replica.cx.system.slot, digest: Digest::default() };
        let image = Arc::new(crate::Snapshot::new(&replica.cx.system, Vec::new()));
        replica.checkpoints.take(&CheckpointCertificate { checkpoint, votes: Vec::new() }, image);
        replica.releases.set_hosted(crate::Scheduling { steps: 99, ..replica.releases.hosted().clone() });
        replica.replace_host(checkpoint.slot);
        replica.cx.effects.iter().any(|effect| matches!(effect, Effect::Restore { .. }))
    };
    assert_eq!([1, 2].map(restores), [true, false]);
}

#[test]
fn no_other_program_begins_with_a_checkpoint_before_a_cancelled_release() {
    let mut replica = staged();
    votes(&mut replica, StageVote::Failed(String::new()));
    assert!(replica.cx.system.staging.cancelled.is_some());
    assert_eq!((replica.finished(), replica.cx.system.programs.rests_after()), (None, None));
}

#[test]
fn a_late_standby_with_another_state_waits_for_a_transfer_and_then_serves_no_client() {
    let mut replica = staged();
    votes(&mut replica, StageVote::Ready);
    replica.slots.end_draining();
    votes(&mut replica, StageVote::Switched(build(7)));
    (9..=11).for_each(|slot| replica.on_executed(Slot(slot), Report::default(), None));
    replica.continue_confirming();
    let after = |replica: &mut Replica, ms: u64| {
        for _ in 0..ms / replica.cx.config.repeat_ms {
            replica.tick_swapping();
            replica.continue_swapping();
        }
        (
            replica.status().program,
            replica.transfer.is_wanted(),
            view!(replica).takes_no_commands(&replica.cx),
        )
    };
    assert_eq!(after(&mut replica, 20_000), (build(1), true, true));
    replica.releases.on_standby(
        1,
        StandbyReport::Switched { program: build(2), state: smr_exec::host::tentative::SlotEnd::default() },
    );
    assert_eq!(after(&mut replica, 5000), (build(1), true, true));
    assert_eq!(after(&mut replica, 6000), (build(2), true, true));
}

#[test]
fn a_replica_that_holds_a_reversal_has_not_finished_before_it() {
    let mut replica = resting();
    replica.step(Input { clock: Timestamp(1), event: Event::Kept(Slot(8)) }, &mut Vec::new());
    assert_eq!(replica.finished(), Some(Slot(8)));
    let order = Order::from(Reversal::sign(&key(ADMINISTRATOR), replica.cx.service, Slot(8), "m".into()));
    let entry = Entry::new(EntryBody::System(SystemEntry::sign(&replica.cx.local, smr_wire::encode(&order))));
    let batch = Batch::new(Timestamp(9), vec![entry]);
    replica.finishing.note_record(&smr_consensus::Record::Held { slot: Slot(9), batch });
    assert_eq!(replica.finished(), None);
}

#[test]
fn a_replica_ends_before_a_command_of_another_program_once_its_last_checkpoint_is_on_disk() {
    let mut replica = resting();
    let request = Request::sign(&key(50), replica.cx.service, Call::Open { nonce: 1, window: 1 });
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
