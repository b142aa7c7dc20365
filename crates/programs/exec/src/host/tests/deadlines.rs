//! Deadlines of commands, and waits with a limit.

use super::*;

/// Executes a slot with timers, whose first command may have a deadline.
fn timed(bench: &mut Bench, work: SlotWork, deadline: Option<u64>) -> Vec<HostEvent> {
    let deadlines = deadline.into_iter().map(|deadline| (0, Timestamp(deadline))).collect();
    let rules = SlotRules { deadlines, ..SlotRules::default() };
    bench.host.execute(SlotWork { timers: true, rules, ..work }).unwrap();
    bench.run()
}

fn late_outcomes(events: &[HostEvent]) -> Vec<CommandOutcome> {
    let late = events.iter().flat_map(|event| match event {
        HostEvent::Executed(SlotResult { late, .. }) => late.clone(),
        _ => Vec::new(),
    });
    late.map(|late| late.outcome).collect()
}

const EXPIRED: CommandOutcome = CommandOutcome::Fault(CommandFault::Expired);

#[test]
fn a_command_that_waits_at_its_deadline_ends_without_effect() {
    let mut bench = Bench::sequential();
    timed(&mut bench, work(1, &["pay 1 5"]), Some(1004));
    assert_eq!(bench.host.observe().due(), Some(Timestamp(1004)));
    assert_eq!(late_outcomes(&timed(&mut bench, work(2, &[]), None)), []);
    assert_eq!(late_outcomes(&timed(&mut bench, work(3, &[]), None)), []);
    assert_eq!(late_outcomes(&timed(&mut bench, work(4, &[]), None)), [EXPIRED]);
    assert_eq!(bench.host.observe().due(), None);
    assert_eq!(bench.replies(5, &["move 0 1 9", "move 0 1 0"]), ["9", "9"], "nothing was paid");
}

#[test]
fn a_command_that_another_one_wakes_after_its_deadline_does_not_run() {
    let mut bench = Bench::sequential();
    timed(&mut bench, work(1, &["pay 1 5"]), Some(1003));
    let too_late = SlotWork { time: Timestamp(1003), ..work(2, &["move 0 1 9"]) };
    bench.host.execute(too_late).unwrap();
    assert_eq!(late_outcomes(&bench.run()), [EXPIRED]);
    assert_eq!(bench.replies(3, &["move 0 1 0"]), ["9"]);
}

#[test]
fn deadlines_and_times_of_waiting_commands_survive_checkpoints_and_restores() {
    let mut first = Bench::new(HostConfig::new(preset::rounds(3, 2)));
    timed(&mut first, SlotWork { fill: true, ..work(1, &["pay 1 5", "pay 2 5"]) }, Some(1004));
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let (_, chunks) = taken(&first.run()[0]);
    let mut second = Bench::new(HostConfig::new(preset::rounds(3, 2)));
    second.host.restore(Slot(1), chunks);
    second.run();
    assert!(second.host.observe().due() <= Some(Timestamp(1004)), "a slot opens for it");
    let rest = |bench: &mut Bench| {
        let mut events = Vec::new();
        for slot in 2..6 {
            events.extend(timed(bench, SlotWork { fill: true, ..work(slot, &[]) }, None));
        }
        bench.host.checkpoint(Slot(5), Strategy::Quiescent).unwrap();
        events.extend(bench.run());
        events
    };
    let events = rest(&mut first);
    assert_eq!(rest(&mut second), events);
    assert_eq!(late_outcomes(&events), [EXPIRED], "the other one still waits");
}

/// Waits for 2 ms, and replies with the time at which it was decided.
struct Waiter(smr_scheduler::Mutex<()>, smr_scheduler::Condvar);

impl Application for Waiter {
    async fn execute(&self, ctx: &Context, _: &[u8]) -> Vec<u8> {
        let (_guard, is_over) = self.1.wait_until(self.0.lock().await, ctx.decided().plus_ms(2).0).await;
        assert!(is_over, "nothing else wakes it");
        format!("{} {}", ctx.decided(), ctx.now()).into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&self, _: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }
}

#[test]
fn a_wait_of_the_application_ends_at_its_limit_also_after_a_restore() {
    let bench = || {
        let (sink, events) = collect();
        let waiter = Waiter(smr_scheduler::Mutex::new(()), smr_scheduler::Condvar::new());
        let host = Host::new(waiter, HostConfig::new(preset::sequential()), sink).unwrap();
        Bench { host: Box::new(host), events, executor: Seeded::new(3) }
    };
    let mut first = bench();
    timed(&mut first, work(1, &["wait"]), None);
    assert_eq!(first.host.observe().due(), Some(Timestamp(1003)));
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let (_, chunks) = taken(&first.run()[0]);
    let mut second = bench();
    second.host.restore(Slot(1), chunks);
    second.run();
    for bench in [&mut first, &mut second] {
        assert_eq!(late_outcomes(&timed(bench, work(2, &[]), None)), []);
        assert_eq!(bench.host.observe().due(), Some(Timestamp(1003)));
        let late = late_outcomes(&timed(bench, work(3, &[]), None));
        assert_eq!(late, [CommandOutcome::Answer(b"1001 1003".to_vec())]);
    }
}

#[test]
fn the_empty_parts_at_the_end_of_a_header_take_no_bytes() {
    let place = Place { slot: Slot(1), position: 2, path: vec![3], history: Digest::default() };
    let command = PendingCommand::child(place, ClientId(PublicKey([7; 32])), b"pay".to_vec());
    let kept = HostState::new(vec![Arc::new(command)], &Timers::new(false));
    let bytes = Chunk::split_others(&kept.header()).unwrap().0;
    let expected = [
        &0_u64.to_le_bytes()[..],
        &1_u32.to_le_bytes(),
        &1_u64.to_le_bytes(),
        &2_u32.to_le_bytes(),
        &1_u32.to_le_bytes(),
        &3_u32.to_le_bytes(),
        &[0; 32],
        &[7; 32],
        &3_u32.to_le_bytes(),
        b"pay",
        &0_u32.to_le_bytes(),
    ];
    assert_eq!(bytes[..], expected.concat());
}
