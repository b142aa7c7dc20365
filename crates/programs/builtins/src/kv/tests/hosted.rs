//! The store in a host: reads at rest, snapshots and rules.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use smr_crypto::{Digest, PublicKey};
use smr_exec::{
    AnyHost, CommandFault, CommandOutcome, HostCommand, HostConfig, HostEvent, SlotResult, SlotRules,
    SlotWork, Strategy,
};
use smr_scheduler::{Seeded, preset};
use smr_state::{Section, state_bytes};
use smr_wire::{ClientId, Slot, Timestamp};

struct Bench {
    host: Box<dyn AnyHost>,
    events: Receiver<HostEvent>,
    executor: Seeded,
}

impl Bench {
    fn new() -> Bench {
        let (sender, events) = channel();
        let sink = Arc::new(move |event| sender.send(event).unwrap());
        let host = crate::find("kv").unwrap().start(HostConfig::new(preset::sequential()), sink).unwrap();
        Bench { host, events, executor: Seeded::new(3) }
    }

    fn run(&mut self) -> Vec<HostEvent> {
        self.executor.run(self.host.scheduler());
        self.events.try_iter().collect()
    }

    fn outcomes(&mut self) -> Vec<Option<CommandOutcome>> {
        match &self.run()[..] {
            [HostEvent::Executed(SlotResult { outcomes, late, .. })] if late.is_empty() => outcomes.clone(),
            events => panic!("{events:?}"),
        }
    }

    fn replies(&mut self, slot: u64, commands: &[&str]) -> Vec<String> {
        self.host.execute(work(slot, commands)).unwrap();
        let text = |outcome| match outcome {
            Some(CommandOutcome::Answer(bytes)) => String::from_utf8(bytes).unwrap(),
            other => panic!("{other:?}"),
        };
        self.outcomes().into_iter().map(text).collect()
    }
}

fn work(slot: u64, commands: &[&str]) -> SlotWork {
    let caller = ClientId(PublicKey([7; 32]));
    let commands =
        commands.iter().map(|text| HostCommand { caller, command: text.as_bytes().to_vec() }).collect();
    let (time, seed) = (Timestamp(1000 + slot), Digest::of("TEST", &[]));
    SlotWork {
        slot: Slot(slot),
        time,
        seed,
        commands,
        timers: false,
        fill: false,
        rules: SlotRules::default(),
    }
}

#[test]
fn the_key_value_store_answers_through_the_host() {
    let mut bench = Bench::new();
    assert_eq!(bench.replies(1, &["put k v w", "get k"]), ["ok", "v w"]);
    assert_eq!(bench.replies(2, &["cas k \"v w\" x", "scan \"\" 10", "size"]), ["ok", "k x\n", "1"]);
    assert!(bench.replies(3, &["help"])[0].starts_with("get KEY"));
}

#[test]
fn reads_at_rest_are_answered_as_in_a_slot_but_only_from_the_named_state() {
    let mut bench = Bench::new();
    let reads = |bench: &Bench, slot| {
        let answers = bench.host.read().at_rest(Slot(slot), &work(0, &["get a", "get b"]).commands);
        answers.into_iter().map(|answer| String::from_utf8(answer).unwrap()).collect::<Vec<_>>()
    };
    let in_a_slot = bench.replies(1, &["put a 1", "get a", "get b"]);
    assert_eq!(reads(&bench, 1), in_a_slot[1..]);
    assert!(reads(&bench, 0).is_empty() && reads(&bench, 2).is_empty());
    bench.host.execute(work(2, &["put b 2"])).unwrap();
    assert!(reads(&bench, 1).is_empty() && reads(&bench, 2).is_empty(), "a command runs");
    bench.run();
    assert_eq!(reads(&bench, 2), ["1", "2"]);
    let kinds =
        ["get a", "put a 1", "size", "get"].map(|text| bench.host.read().fits_at_rest(text.as_bytes()));
    assert_eq!(kinds, [true, false, false, false]);
}

#[test]
fn a_restored_host_continues_like_the_one_that_gave_the_snapshot() {
    let mut first = Bench::new();
    first.replies(1, &["put a 1", "put \"b c\" 2"]);
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let Some(HostEvent::Checkpointed { state, .. }) = first.run().pop() else { panic!("no state") };
    let chunks = Section::flat(&state.sections().unwrap());
    let mut second = Bench::new();
    second.host.restore(Slot(1), chunks);
    assert_eq!(second.run(), [HostEvent::Restored { slot: Slot(1), result: Ok(()) }]);
    let more = ["scan \"\" 9", "delete a", "put d"];
    assert_eq!(second.replies(2, &more), first.replies(2, &more));
    first.host.checkpoint(Slot(2), Strategy::Quiescent).unwrap();
    second.host.checkpoint(Slot(2), Strategy::Quiescent).unwrap();
    assert_eq!(first.run(), second.run());
}

#[test]
fn a_state_has_one_size_under_both_strategies_and_in_its_chunks() {
    let mut bench = Bench::new();
    bench.replies(1, &[&format!("put k {}", "v".repeat(1000))]);
    let sizes = [Strategy::Rolling, Strategy::Quiescent].map(|strategy| {
        bench.host.checkpoint(Slot(1), strategy).unwrap();
        let Some(HostEvent::Checkpointed { state, .. }) = bench.run().pop() else { panic!("no state") };
        let bytes = state.state_bytes();
        let chunks = Section::flat(&state.sections().unwrap());
        assert_eq!(state_bytes(&chunks), bytes);
        bytes
    });
    assert!(sizes[0] == sizes[1] && sizes[0] > 0, "{sizes:?}");
}

#[test]
fn growth_counts_from_the_last_snapshot_or_restore() {
    let mut bench = Bench::new();
    bench.replies(1, &["put k 12345"]);
    assert_eq!(bench.host.observe().growth(), Some(11), "a page with a key of 1 byte and a value of 5");
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let Some(HostEvent::Checkpointed { state, .. }) = bench.run().pop() else { panic!("no state") };
    bench.replies(2, &["delete k"]);
    assert_eq!(bench.host.observe().growth(), Some(-11));
    bench.host.restore(Slot(1), Section::flat(&state.sections().unwrap()));
    bench.run();
    bench.replies(2, &["put k 123"]);
    assert_eq!(bench.host.observe().growth(), Some(-2));
}

#[test]
fn a_command_that_may_write_does_not_run_for_a_client_that_may_only_read() {
    let mut bench = Bench::new();
    let rules = SlotRules { readers: [0, 2, 3].into(), ..SlotRules::default() };
    let commands = ["put k refused", "put k v", "get k", "delete k", "get k"];
    bench.host.execute(SlotWork { rules, ..work(1, &commands) }).unwrap();
    let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
    let refused = Some(CommandOutcome::Fault(CommandFault::ReadsOnly));
    let outcomes = vec![refused.clone(), answer("ok"), answer("v"), refused, answer("v")];
    assert_eq!(bench.outcomes(), outcomes);
}

#[test]
fn beyond_the_limit_only_commands_run_that_read_or_free_space() {
    let mut bench = Bench::new();
    let rules = SlotRules { over_limit: (1..=5).collect(), ..SlotRules::default() };
    let commands = ["put k v", "put k w", "cas k v w", "get k", "delete k", "get k"];
    bench.host.execute(SlotWork { rules, ..work(1, &commands) }).unwrap();
    let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
    let refused = Some(CommandOutcome::Fault(CommandFault::ReadsOnly));
    let outcomes = vec![answer("ok"), refused.clone(), refused, answer("v"), answer("ok"), answer("(none)")];
    assert_eq!(bench.outcomes(), outcomes);
}
