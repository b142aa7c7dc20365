use smr_crypto::Digest;
use smr_proto::v1::{Operation, operation};
use smr_wire::Slot;

use super::*;

fn place(run: u64) -> Place {
    Place { slot: Slot(run), position: 0, path: Vec::new(), history: Digest::default() }
}

fn asks(run: u64, container: u32) -> Step {
    Step { run, operations: vec![Operation { container, operation: None }], ..Step::default() }
}

fn ends(run: u64) -> Step {
    Step { run, end: Some(End::Reply(Vec::new())), ..Step::default() }
}

impl Dispatcher {
    fn start(&mut self, run: u64) {
        self.turn(RunId(run), place(run), Turn::Start(v1::Start::default()));
    }

    fn grant(&mut self, run: u64) {
        self.turn(RunId(run), place(run), Turn::Result(v1::Result::default()));
    }

    /// Checks the next message, and answers it. Returns how many answers the host gets.
    #[track_caller]
    fn exchange<const N: usize>(&mut self, expected: &str, steps: [Step; N]) -> usize {
        let message = self.next().unwrap_or_default();
        let turns = message.turns.iter().map(|turn| match turn.turn.as_ref().unwrap() {
            Turn::Start(_) => format!("start {}", turn.run),
            Turn::Result(_) => format!("result {}", turn.run),
            Turn::Abort(_) => format!("abort {}", turn.run),
        });
        let memory = message.memory.iter().map(|memory| format!("{memory:?}"));
        assert_eq!(turns.chain(memory).collect::<Vec<_>>().join(", "), expected);
        steps.into_iter().for_each(|step| self.on_step(step).unwrap());
        self.answers().count()
    }

    fn computes(&self) -> Vec<u64> {
        self.computing().keys().map(|place| place.slot.0).collect()
    }
}

fn started(keeper: Keeper, runs: u64) -> Dispatcher {
    let mut dispatcher = Dispatcher::new(keeper);
    (1..=runs).for_each(|run| dispatcher.start(run));
    dispatcher
}

#[test]
fn a_new_process_repeats_the_open_runs_and_the_host_hears_each_step_once() {
    let mut it = started(Keeper::Host, 3);
    assert_eq!(it.exchange("start 1, start 2, start 3", [asks(1, 0), ends(2), asks(3, 0)]), 3);
    it.grant(1);
    it.abort(RunId(3));
    it.exchange("abort 3, result 1", []);
    it.on_end();
    it.start(4);
    assert_eq!(it.exchange("start 1", [asks(1, 0)]), 0);
    assert_eq!(it.exchange("result 1", [ends(1)]), 1);
    assert_eq!(it.exchange("start 4", [ends(4)]), 1);
    it.on_end();
    it.exchange("", []);
}

#[test]
fn a_preview_counts_only_for_the_unanswered_turn_and_not_with_own_memory() {
    for keeper in [Keeper::Host, Keeper::Process] {
        let mut it = started(keeper, 1);
        it.exchange("start 1", [asks(1, 0)]);
        assert!(!it.takes_preview(RunId(1)));
        it.grant(1);
        it.exchange("result 1", []);
        assert_eq!(it.takes_preview(RunId(1)), keeper == Keeper::Host);
        it.on_end();
        it.exchange("start 1", []);
        assert!(!it.takes_preview(RunId(1)));
        it.on_step(asks(1, 0)).unwrap();
        it.exchange("result 1", []);
        assert_eq!(it.takes_preview(RunId(1)), keeper == Keeper::Host);
    }
}

#[test]
fn own_memory_is_rebuilt_from_the_snapshot_in_the_order_of_the_locks() {
    let mut it = started(Keeper::Process, 1);
    it.exchange("start 1", [ends(1)]);
    it.ask(Memory::Snapshot(Nothing {}));
    it.exchange("Snapshot(Nothing)", []);
    it.on_end();
    it.exchange("start 1", [ends(1)]);
    it.exchange("Snapshot(Nothing)", []);
    it.on_memory(Outcome::Snapshot(vec![7])).unwrap();
    (2..=3).for_each(|run| it.start(run));
    it.exchange("start 2, start 3", [asks(2, 0), asks(3, 0)]);
    for run in [3, 2] {
        it.grant(run);
        it.exchange(&format!("result {run}"), [ends(run)]);
    }
    it.on_end();
    it.exchange("Restore([7])", []);
    it.on_memory(Outcome::Restored(Nothing {})).unwrap();
    let again =
        [("start 2", asks(2, 0)), ("start 3", asks(3, 0)), ("result 3", ends(3)), ("result 2", ends(2))];
    for (turn, step) in again {
        assert_eq!(it.exchange(turn, [step]), 0);
    }
}

#[test]
fn only_the_command_that_hangs_alone_is_given_up() {
    let mut it = started(Keeper::Host, 3);
    it.exchange("start 1, start 2, start 3", []);
    assert_eq!(it.computes(), [1, 2, 3]);
    assert_eq!(it.on_time(SILENCE_MAX), Err(Unfit::Silent(SILENCE_MAX)));
    assert!(it.computes().is_empty());
    it.on_end();
    it.exchange("start 1", [ends(1)]);
    it.exchange("start 2", []);
    it.on_time(SILENCE_MAX).unwrap();
    let computing = it.computing();
    assert_eq!(it.computes(), [2]);
    it.on_time(ALONE_MAX).unwrap_err();
    it.on_end();
    it.exchange("start 3", [ends(3)]);
    assert_eq!((it.computing(), it.given_up()), (computing, Some(&place(2))));
}

#[test]
fn a_command_that_ends_each_process_is_given_up_without_an_answer() {
    let mut it = started(Keeper::Host, 1);
    for _ in 0..=CRASHES_MAX {
        assert_eq!(it.given_up(), None);
        it.exchange("start 1", []);
        it.on_end();
    }
    assert_eq!(it.exchange("", []), 0);
    assert_eq!(it.computes(), [1]);
}

fn reading(runs: u64) -> Dispatcher {
    let mut it = Dispatcher::new(Keeper::Host);
    it.limit_reads(2 * ALONE_MAX);
    let read = Place { slot: NO_SLOT, ..place(1) };
    (1..=runs).for_each(|run| it.turn(RunId(run), read.clone(), Turn::Start(v1::Start::default())));
    it
}

#[test]
fn a_read_that_hangs_is_given_up_although_its_process_answers_others() {
    let mut it = reading(2);
    it.exchange("start 1, start 2", []);
    it.on_time(ALONE_MAX).unwrap();
    assert_eq!(it.exchange("", [ends(2)]), 1);
    it.on_time(ALONE_MAX).unwrap_err();
    it.on_end();
    assert_eq!(Vec::from_iter(it.answers()), [Answer::GivenUp(RunId(1), Abandoned::Hangs)]);
}

#[test]
fn a_read_that_has_only_waited_for_an_endless_one_is_not_blamed() {
    let mut it = reading(2);
    for message in ["start 1, start 2", "start 1"] {
        assert_eq!(it.exchange(message, []), 0);
        it.on_time(2 * ALONE_MAX).unwrap_err();
        it.on_end();
    }
    assert_eq!(
        Vec::from_iter(it.answers()),
        [(1, Abandoned::Hangs), (2, Abandoned::Interrupted)]
            .map(|(run, why)| Answer::GivenUp(RunId(run), why))
    );
}

#[test]
fn the_time_of_a_read_begins_when_the_earlier_ones_are_answered() {
    let mut it = reading(3);
    it.exchange("start 1, start 2, start 3", []);
    for run in 1..=3 {
        it.on_time(ALONE_MAX).unwrap();
        assert_eq!(it.exchange("", [ends(run)]), 1);
    }
}

#[test]
fn a_batch_that_is_given_up_is_forgotten() {
    let (mut it, batch) = (Dispatcher::new(Keeper::Host), || Place { slot: NO_SLOT, ..place(1) });
    it.turn(RunId(1), batch(), Turn::Start(v1::Start::default()));
    it.exchange("start 1", [asks(1, 0)]);
    it.turn(RunId(1), batch(), Turn::Result(v1::Result::default()));
    for _ in 0..CRASHES_MAX {
        it.exchange("result 1", []);
        it.on_end();
        it.exchange("start 1", [asks(1, 0)]);
    }
    it.exchange("result 1", []);
    it.on_end();
    assert_eq!(Vec::from_iter(it.answers()), [Answer::GivenUp(RunId(1), Abandoned::Exits)]);
    assert!(it.given_up().is_none() && it.computes().is_empty());
    it.turn(RunId(2), batch(), Turn::Start(v1::Start::default()));
    assert_eq!(it.exchange("start 2", [ends(2)]), 1);
}

#[test]
fn a_run_that_asks_a_new_process_for_something_else_fails() {
    let mut it = started(Keeper::Host, 1);
    it.exchange("start 1", [asks(1, 0)]);
    it.on_end();
    it.exchange("start 1", [asks(1, 9)]);
    it.grant(1);
    assert_eq!(it.answers().collect::<Vec<_>>(), [divergence(RunId(1))]);
    it.exchange("", []);
}

#[test]
fn a_process_has_a_limited_number_of_turns_and_may_answer_only_those() {
    let last = TURNS_MAX as u64 + 1;
    let mut it = started(Keeper::Host, last);
    assert_eq!(it.next().unwrap().turns.len(), TURNS_MAX);
    assert_eq!(it.on_step(ends(last)), Err(Unfit::Unasked));
    assert_eq!(it.on_memory(Outcome::Restored(Nothing {})), Err(Unfit::Unasked));
    it.exchange("", [ends(1)]);
    it.exchange(&format!("start {last}"), []);
}

#[test]
fn own_memory_is_not_used_if_a_repeated_command_fails_where_it_had_replied() {
    let mut it = started(Keeper::Process, 1);
    it.exchange("start 1", [ends(1)]);
    it.on_end();
    it.exchange("start 1", []);
    assert_eq!(it.on_step(Step { end: Some(End::Failure(String::new())), ..ends(1) }), Err(Unfit::Diverged));
    it.on_end();
    it.exchange("start 1", [ends(1)]);
}

#[test]
fn a_new_process_unwinds_no_run_again_and_repeats_none_that_waited() {
    let mut it = started(Keeper::Process, 2);
    let mut waits = asks(1, 0);
    waits.operations[0].operation = Some(operation::Operation::Wait(v1::Wait::default()));
    it.exchange("start 1, start 2", [waits, asks(2, 0)]);
    (1..=2).for_each(|run| it.abort(RunId(run)));
    it.start(3);
    it.exchange("abort 2, abort 1, start 3", []);
    it.on_end();
    it.exchange("start 2", [asks(2, 0)]);
    it.exchange("start 3", [ends(3)]);
    it.exchange("", []);
}

#[test]
fn a_command_of_a_tentative_slot_computes_for_as_long_as_the_replica_allows() {
    let mut it = started(Keeper::Host, 2);
    it.set_mode(SlotMode::Tentative);
    it.exchange("start 1, start 2", []);
    assert_eq!((it.on_time(2 * ANSWER_TIMEOUT), it.computes()), (Ok(()), vec![1, 2]));
}

#[test]
fn the_second_exit_in_a_tentative_slot_names_all_unanswered_commands() {
    let mut it = started(Keeper::Host, 2);
    it.set_mode(SlotMode::Tentative);
    it.exchange("start 1, start 2", []);
    it.on_end();
    assert_eq!(it.fatal(), []);
    it.start(3);
    it.exchange("start 1, start 2, start 3", [ends(1)]);
    it.on_end();
    assert_eq!(it.fatal(), [place(2), place(3)]);
    // Other replicas may have confirmed the slot.
    assert_eq!(it.exchange("start 2, start 3", [ends(2), ends(3)]), 2);
    assert_eq!(it.fatal(), []);
}
