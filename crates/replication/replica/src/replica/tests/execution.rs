//! Batches that the tests put into the log themselves, as a faulty primary could.

use std::sync::Arc;

use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::{Barrier, Batch, Entry, ProtocolName};
use smr_crypto::Verifier;
use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection};
use smr_exec::{CommandFault, CommandOutcome, LateOutcome, SlotWork};
use smr_state::Place;
use smr_wire::client::{CommandId, READS_ONLY, STATE_FULL, TRY_LATER, TimedCommand};
use smr_wire::{
    Access, Call, ClientId, Command, Outcome, ReplicaId, Request, RequestNumber, SessionId, Slot, Timestamp,
};

use crate::common::runtime::Runtime;
use crate::common::{ADMINISTRATOR, genesis, key, secrets};
use crate::interface::effect::{Effect, Event};
use crate::orders::Order;
use crate::orders::stage::Stage;
use crate::orders::time::SetTime;
use crate::orders::timers::TimerOrder;
use crate::parts::commands::ending::{end_members, fault_text, outcome_of};
use crate::parts::commands::is_last_with_room;
use crate::parts::confirming::Report;
use crate::parts::context::Offline;
use crate::parts::finishing::has_commands;
use crate::replica::Replica;
use crate::replies::{Member, MemberState};
use crate::state::confirmation::{Stop, Work};
use crate::state::programs::Released;
use crate::state::rights::{Right, Rights};
use crate::state::sessions::Key;
use crate::state::staging::tests::plan;
use crate::state::staging::{StagePlan, StageVote};
use crate::state::system::SystemCommand;
use crate::state::system::state_size::StateSize;

/// A lone replica that has its key.
struct Log(Replica);

impl Runtime for Log {
    fn clock_and_replica(&mut self) -> (Timestamp, &mut Replica) {
        (Timestamp(1000), &mut self.0)
    }

    fn carry_out(&mut self, effect: Effect) -> Option<Event> {
        let Effect::Execute(SlotWork { slot, .. }) = effect else { return None };
        Some(Event::Executed {
            slot,
            outcomes: vec![],
            late: vec![],
            results: vec![],
            words: vec![],
            end: None,
        })
    }
}

impl Log {
    fn new() -> Log {
        let (genesis, verifier) = (genesis(ProtocolName::Solo, 0), Arc::new(Verifier::new(8)));
        let mut log =
            Log(Replica::new(Arc::new(genesis), ReplicaId(0), secrets(0), key(20).public(), verifier));
        log.handle(Event::Start);
        log
    }

    fn next(&self) -> Slot {
        self.0.cx.system.slot.next()
    }

    /// Admits the next slot, a millisecond later. Returns what the application gets for it.
    fn admit(&mut self, entries: Vec<Entry>) -> SlotWork {
        self.0.admit(self.next(), &Batch::new(self.0.cx.system.time.plus_ms(1), entries));
        let given = |effect| if let Effect::Execute(work) = effect { Some(work) } else { None };
        self.0.cx.effects.drain(..).find_map(given).expect("the slot is executed at once")
    }

    fn request(&self, call: Call) -> Entry {
        Entry::new(EntryBody::Client(Request::sign(&key(50), self.0.cx.genesis.service(), call)))
    }

    fn system(&self, command: &impl borsh::BorshSerialize) -> Entry {
        Entry::new(EntryBody::System(SystemEntry::sign(&self.0.cx.local, smr_wire::encode(command))))
    }

    fn open(&mut self) -> SessionId {
        let slot = self.admit(vec![self.request(Call::Open { nonce: 1, window: 8 })]).slot;
        let Outcome::Opened(session) = self.0.slots.executing(&slot).unwrap().members[0].outcome() else {
            panic!("refused")
        };
        *session
    }

    fn command(&self, session: SessionId, number: u64) -> Entry {
        let command = TimedCommand {
            command: Command { number: RequestNumber(number), bytes: vec![7] },
            deadline_ms: 99,
        };
        self.request(Call::TimedCommands { session, access: Access::Ordered, commands: vec![command] })
    }

    /// An entry that lets timers run.
    fn credit(&self) -> Entry {
        let end = self.0.cx.system.slot;
        self.system(&SystemCommand::TimerCredit { end, total: end.0 + 1 })
    }

    fn end_configuration(&mut self) -> Barrier {
        let place = self.0.cx.system.place();
        self.0.cx.system.configurations.next_mut(place, &self.0.cx.genesis);
        self.0.cx.system.configurations.barrier().expect("it was just set")
    }

    /// Stages a second program.
    fn stage(&mut self) {
        self.0.cx.system.programs.released.push(Released { from: Slot(1), number: 1, builds: Vec::new() });
        let now = self.0.cx.system.time;
        self.0.cx.system.staging.stage(1, Some(StagePlan { awaited: 1, ..plan() }), now, now);
    }

    /// Notes a release that begins with the next slot.
    fn release(&mut self) {
        let released = Released { from: self.next(), number: 1, builds: Vec::new() };
        self.0.cx.system.programs.released.push(released);
    }

    fn marker(&self) -> Entry {
        self.system(&SystemCommand::Fill { end: self.0.cx.system.slot })
    }

    /// Admits a fill marker, and returns whether a checkpoint follows its slot.
    fn checkpoints(&mut self) -> bool {
        self.0.admit(self.next(), &Batch::new(self.0.cx.system.time, vec![self.marker()]));
        let is_draining = self.0.slots.is_draining();
        self.0.slots.end_draining();
        is_draining
    }

    /// Ends a slot whose commands have these outcomes. Returns the outcomes in its block.
    fn end(&mut self, members: &[(u64, MemberState)], report: Report, stops: &[Stop]) -> Vec<Outcome> {
        let members = members.iter().cloned().map(|(number, state)| {
            let (client, about) = command_key(number);
            Member { client, about, state, ran: None }
        });
        let ended = end_members(
            self.next(),
            members.collect(),
            (report.outcomes, report.late),
            stops,
            &self.0.slots,
            &self.0.replies,
            &mut self.0.cx,
        );
        ended.iter().map(|member| member.outcome().clone()).collect()
    }
}

fn command_key(number: u64) -> Key {
    (ClientId(key(50).public()), CommandId { session: SessionId(1), number: RequestNumber(number) })
}

#[test]
fn the_log_counts_a_command_and_closes_its_session() {
    let mut log = Log::new();
    let session = log.open();
    let work = log.admit(vec![log.command(session, 1)]);
    assert_eq!((work.commands.len(), work.rules.deadlines.len(), log.0.cx.system.commands), (1, 1, 1));
    assert_eq!(log.0.slots.executing(&work.slot).unwrap().members.len(), 1, "replies");
    log.admit(vec![log.request(Call::Close { session })]);
    assert!(log.0.cx.system.sessions.is_empty());
}

#[test]
fn an_entry_of_an_unknown_kind_has_no_effect() {
    let mut log = Log::new();
    let entries = Vec::from([2_u8, 6, 7, 17].map(|kind| log.system(&(kind, log.0.cx.system.slot))));
    assert!(!has_commands(&Batch::new(Timestamp(1), entries.clone())));
    assert!(!log.admit(entries).timers && !log.0.slots.is_draining());
}

#[test]
fn no_request_and_no_timer_runs_in_a_reserved_or_void_slot() {
    for is_void in [false, true] {
        let mut log = Log::new();
        let session = log.open();
        let work = log.admit(vec![log.command(session, 1), log.credit()]);
        assert_eq!((work.commands.len(), work.timers), (1, true));
        if is_void {
            log.0.cx.offline =
                Some(Offline { last: log.next(), void_from: log.next(), accepts_changes: false });
        } else {
            log.0.cx.system.slot = log.end_configuration().requests;
        }
        let work = log.admit(vec![log.command(session, 2), log.credit()]);
        assert_eq!((work.commands.len(), work.timers), (0, false));
    }
}

#[test]
fn timers_have_a_budget_and_run_upon_a_credit_or_an_order() {
    let mut log = Log::new();
    let work = log.admit(Vec::new());
    assert_eq!((work.timers, work.rules.timers.budget, log.0.runs_timers()), (false, 0, false));
    log.admit(vec![log.credit()]);
    assert!(log.0.runs_timers());
    let change = TimerChange { action: TimerAction::Cancel, selection: TimerSelection::default() };
    let order = Order::from(TimerOrder::sign(&key(ADMINISTRATOR), log.0.cx.genesis.service(), 1, change));
    assert!(log.admit(vec![log.system(&order)]).timers);
}

#[test]
fn an_order_sets_the_time_back_to_that_of_its_batch() {
    let mut log = Log::new();
    let order = Order::from(SetTime::sign(&key(ADMINISTRATOR), log.0.cx.genesis.service(), 1, Timestamp(5)));
    log.0.admit(log.next(), &Batch::new(Timestamp(500), vec![log.system(&order)]));
    assert_eq!(log.0.cx.system.time, Timestamp(500));
}

#[test]
fn a_slot_without_commands_is_a_change_for_purges_if_the_application_has_other_work() {
    let is_change = |prepare: fn(&mut Log)| {
        let mut log = Log::new();
        log.admit(Vec::new());
        assert!(!log.0.cx.system.purging.is_blank(), "the first slot counts in any case");
        prepare(&mut log);
        let before = log.0.cx.system.purging.clone();
        log.0.admit(log.next(), &Batch::new(log.0.cx.system.time.plus_ms(1), Vec::new()));
        log.0.cx.system.purging != before
    };
    assert!(!is_change(|_| {}));
    assert!(is_change(Log::stage) && is_change(Log::release));
    assert!(is_change(|log| log.0.cx.system.confirmation.push(Work::Release)));
}

#[test]
fn the_slot_that_stages_a_program_counts_as_work_of_the_current_one() {
    let mut log = Log::new();
    log.release();
    let before = log.0.cx.system.programs.clone();
    let order = Order::from(Stage::sign(&key(ADMINISTRATOR), log.0.cx.genesis.service(), 1, Some(plan())));
    log.admit(vec![log.system(&order)]);
    assert_ne!(log.0.cx.system.programs, before);
}

#[test]
fn the_end_of_a_configuration_fills_each_slot_and_takes_a_checkpoint_after_the_last_request() {
    let mut log = Log::new();
    assert!(!log.admit(Vec::new()).fill);
    let barrier = log.end_configuration();
    assert_eq!(
        [barrier.requests, barrier.slot].map(|slot| is_last_with_room(slot, &log.0.cx)),
        [false, true]
    );
    log.0.cx.system.slot = barrier.requests.minus(3);
    assert!(log.admit(Vec::new()).fill);
    assert_eq!([log.checkpoints(), log.checkpoints()], [false, true]);
}

#[test]
fn a_checkpoint_follows_enough_bytes_unless_the_replicas_switch_to_another_program() {
    let mut log = Log::new();
    log.0.slots.set_bytes_since_checkpoint(0);
    log.0.cx.config.checkpoint_bytes = 2 * Batch::new(Timestamp(1), vec![log.marker()]).bytes() as u64;
    assert_eq!([log.checkpoints(), log.checkpoints()], [false, true]);

    log.stage();
    let (slot, now) = (log.0.cx.system.slot, log.0.cx.system.time);
    let staging = &mut log.0.cx.system.staging;
    staging.vote(ReplicaId(0), 1, StageVote::Ready);
    staging.advance(now, &log.0.cx.local.group);
    staging.note_checkpoint(slot, now);
    assert_eq!(staging.switches_after(), Some(slot));
    assert_eq!([log.checkpoints(), log.checkpoints()], [false, false]);
}

#[test]
fn the_public_gateways_may_have_half_of_all_sessions() {
    let mut log = Log::new();
    (log.0.cx.config.sessions_max, log.0.cx.config.client_sessions_max) = (10, 1);
    log.0.cx.system.rights = Rights { order: 1, clients: Some([(key(50).public(), Right::Relay)].into()) };
    log.admit((0..8).map(|nonce| log.request(Call::Open { nonce, window: 1 })).collect());
    assert_eq!(log.0.cx.system.sessions.len(), 5);
}

#[test]
fn a_command_that_the_host_does_not_allow_fails_with_the_reason_of_a_full_state() {
    let mut log = Log::new();
    log.0.cx.config.state_bytes_max = 1;
    log.0.cx.system.size = StateSize::new(&log.0.cx.system, 2);
    let session = log.open();
    assert_eq!(log.admit(vec![log.command(session, 1)]).rules.over_limit, [0].into());

    let faults = [CommandFault::ReadsOnly, CommandFault::ReadsOnly, CommandFault::Endless];
    let report =
        Report { outcomes: faults.map(|it| Some(CommandOutcome::Fault(it))).into(), ..Report::default() };
    let members = [
        (1, MemberState::Running(0)),
        (2, MemberState::RunningOverLimit(1)),
        (3, MemberState::RunningOverLimit(2)),
    ];
    let texts = [READS_ONLY.into(), STATE_FULL.into(), fault_text(CommandFault::Endless)];
    assert_eq!(log.end(&members, report, &[]), texts.map(Outcome::Fault));
}

#[test]
fn a_waiting_command_that_is_stopped_or_paused_fails_with_its_own_reason() {
    let stop = |position, why: &str| Stop {
        place: Place { slot: Slot(1), position, path: vec![], history: Default::default() },
        why: why.into(),
    };
    let stops = [stop(1, "of another command"), stop(0, "its own reason")];
    let woken = |fault| {
        let mut log = Log::new();
        log.0.cx.system.parked.park(Slot(1), 0, command_key(1));
        let late = vec![LateOutcome { slot: Slot(1), position: 0, outcome: CommandOutcome::Fault(fault) }];
        log.end(&[], Report { late, ..Report::default() }, &stops).remove(0)
    };
    assert_eq!(woken(CommandFault::Endless), Outcome::Fault("its own reason".into()));
    assert!(matches!(woken(CommandFault::ReadsOnly), Outcome::Fault(why) if why.starts_with(TRY_LATER)));
}

#[test]
fn a_command_from_the_queue_no_longer_waits_when_it_has_run() {
    let mut log = Log::new();
    log.0.cx.system.parked.carry(command_key(1));
    let report = Report { outcomes: vec![Some(CommandOutcome::Answer(vec![]))], ..Report::default() };
    log.end(&[(1, MemberState::Running(0))], report, &[]);
    assert!(!log.0.cx.system.parked.contains(&command_key(1)));
}

#[test]
fn results_are_kept_for_a_comparison_only_if_slots_are_not_confirmed() {
    for confirm in [0, 1] {
        let mut log = Log::new();
        let slot = log.admit(Vec::new()).slot;
        log.0.cx.config.confirm = confirm;
        let before = format!("{:?}", log.0.comparing);
        log.0.end_slot(slot, Report::default());
        assert_eq!(format!("{:?}", log.0.comparing) != before, confirm == 0);
    }
}

#[test]
fn an_answer_can_stand_for_a_fault() {
    let raised = smr_exec::declared::raised("KeyError").unwrap();
    assert!(matches!(outcome_of(CommandOutcome::Answer(raised)), Outcome::Fault(_)));
}
