//! The decisions of the log on single commands, and the rules of a slot.

use super::*;

/// An application whose instances differ, and whose command `loop` takes a lock for ever.
struct Unequal {
    state: smr_state::State,
    entries: smr_state::Table<String, u64>,
    number: u64,
}

impl Unequal {
    fn new(number: u64) -> Unequal {
        let mut state = smr_state::State::new();
        let entries = state.table("entries");
        Unequal { state, entries, number }
    }
}

impl Application for Unequal {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let text = str::from_utf8(command).unwrap();
        match text.split(' ').collect::<Vec<_>>()[..] {
            ["differ", key] => self.entries.insert(key, &self.number).await,
            ["set", key] => self.entries.insert(key, &5).await,
            ["get", key] => return format!("{:?}", self.entries.get(key).await).into_bytes(),
            ["loop"] => loop {
                self.entries.lock("a").await;
            },
            _ => {}
        }
        b"ok".to_vec()
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&smr_state::State> {
        Some(&self.state)
    }
}

fn unequal(number: u64) -> Bench {
    Bench::of(Unequal::new(number), HostConfig::new(preset::rounds(2, 1)))
}

fn place(slot: u64, position: u32) -> Place {
    Place { slot: Slot(slot), position, path: vec![], history: work(slot, &[]).seed }
}

#[test]
fn results_show_which_command_wrote_differently_and_a_replay_names_it() {
    let [(one, unnamed), (other, words)] = [(1, false), (2, true)].map(|(number, is_replay)| {
        let (mut bench, rules) = (unequal(number), SlotRules { is_replay, ..SlotRules::default() });
        bench
            .host
            .execute(SlotWork { fill: true, rules, ..work(1, &["set a", "differ b", "get a"]) })
            .unwrap();
        let Some(HostEvent::Executed(SlotResult { results, words, .. })) = bench.run().pop() else {
            panic!("not executed")
        };
        (results, words)
    });
    assert!(one.iter().zip(other).map(|(one, other)| *one == other).eq([true, false, true]));
    assert!(unnamed.is_empty());
    assert_eq!(words, ["set", "differ", "get"]);
}

#[test]
fn reading_a_marked_entry_is_a_fault_until_it_is_written() {
    let mut bench = Bench::of(Unequal::new(1), HostConfig::new(preset::sequential()));
    bench.host.restore(Slot(1), marked("entries", smr_state::STRIPES, b"c"));
    let fault = CommandFault::ReadsDiffering.to_string();
    assert_eq!(bench.replies(2, &["get c", "set c", "get c"]), [&fault, "ok", "Some(5)"]);
}

#[test]
fn a_command_that_never_ends_does_not_begin_once_the_log_has_stopped_it() {
    let mut bench = unequal(1);
    let rules = SlotRules { stops: vec![place(1, 0)], ..SlotRules::default() };
    bench.host.execute(SlotWork { fill: true, rules, ..work(1, &["set a", "set b"]) }).unwrap();
    let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
    let endless = Some(CommandOutcome::Fault(CommandFault::Endless));
    assert_eq!(plain(bench.run()), [executed(1, vec![endless, answer("ok")], vec![])]);
    bench.host.execute(SlotWork { fill: true, ..work(2, &["get a", "get b"]) }).unwrap();
    assert_eq!(plain(bench.run()), [executed(2, vec![answer("None"), answer("Some(5)")], vec![])]);
}

#[test]
fn a_loop_around_a_lock_ends() {
    let mut bench = unequal(1);
    bench.host.execute(SlotWork { fill: true, ..work(1, &["loop", "set b"]) }).unwrap();
    let endless = Some(CommandOutcome::Fault(CommandFault::Endless));
    let answer = Some(CommandOutcome::Answer(b"ok".to_vec()));
    assert_eq!(plain(bench.run()), [executed(1, vec![endless, answer], vec![])]);
}

#[test]
fn by_default_no_command_runs_for_a_client_that_may_only_read() {
    let mut bench = Bench::sequential();
    let rules = SlotRules { readers: [0].into(), ..SlotRules::default() };
    bench.host.execute(SlotWork { rules, ..work(1, &["move 0 1 0"]) }).unwrap();
    let refused = vec![Some(CommandOutcome::Fault(CommandFault::ReadsOnly))];
    assert_eq!(plain(bench.run()), [executed(1, refused, vec![])]);
}
