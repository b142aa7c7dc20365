//! Declared commands, and replies that stand for faults.

use super::*;
use crate::declared::{Declared, Executing, Origin, decode, raised};

const LOOKS_RAISED: &[u8] = b"error: \xffsmrcloud\xffE";

/// Has declarations and its own `execute`.
struct Both {
    state: State,
    is_atomic: bool,
}

impl Application for Both {
    async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> {
        b"undeclared".to_vec()
    }

    fn commands(&self) -> Option<&dyn Declared<Both>> {
        Some(self)
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }

    fn atomic(&self) -> bool {
        self.is_atomic
    }
}

impl Declared<Both> for Both {
    fn execute<'a>(&'a self, _: &'a Both, _: &'a Context, command: &'a [u8]) -> Executing<'a> {
        Box::pin(async move { if command == b"raise" { raised("E").unwrap() } else { command.to_vec() } })
    }

    fn only_reads(&self, _: &Context, _: &[u8]) -> bool {
        true
    }

    fn frees_space(&self, _: &Context, _: &[u8]) -> bool {
        false
    }

    fn check(&self, _: &[u8], _: Origin) -> Result<(), String> {
        Ok(())
    }
}

/// The reply of an application that is not atomic, and of one that is.
fn replies(command: &[u8]) -> [Vec<u8>; 2] {
    [false, true].map(|is_atomic| {
        let mut bench =
            Bench::of(Both { state: State::new(), is_atomic }, HostConfig::new(preset::sequential()));
        let mut work = work(1, &[""]);
        work.commands[0].command = command.to_vec();
        bench.host.execute(work).unwrap();
        let Some(HostEvent::Executed(SlotResult { mut outcomes, .. })) = bench.run().pop() else {
            panic!("not executed")
        };
        let Some(Some(CommandOutcome::Answer(reply))) = outcomes.pop() else { panic!("no reply") };
        reply
    })
}

#[test]
fn the_declarations_that_judge_a_command_also_execute_it() {
    assert_eq!(replies(b"declared"), [b"declared"; 2]);
}

#[test]
fn only_an_exception_gives_its_fault_and_other_replies_keep_their_bytes() {
    for reply in replies(b"raise") {
        assert!(decode(reply).unwrap_err().ends_with("it raised E"));
    }
    for bytes in [LOOKS_RAISED, b"error: \xffsmrcloud\xff E", b"error: \xffsmrcloud\xff"] {
        assert_eq!(replies(bytes).map(|reply| decode(reply).unwrap()), [bytes; 2]);
    }
}

#[test]
fn declarations_that_do_not_know_allow_get_no_command_of_a_visitor() {
    use crate::host::snapshot_reads::{Ranges, ReadPoint, run_here};
    let mut bench =
        Bench::of(Both { state: State::new(), is_atomic: true }, HostConfig::new(preset::sequential()));
    let work = SlotWork { commands: vec![of_visitor(b"declared")], ..work(1, &[]) };
    let refusal = CommandOutcome::Answer(crate::declared::UNDECLARED.to_vec());
    bench.host.execute(work.clone()).unwrap();
    assert_eq!(plain(bench.run()), [executed(1, vec![Some(refusal.clone())], Vec::new())]);
    let SlotWork { slot, time, seed, commands, .. } = work;
    let point = ReadPoint { slot, end: None, time, seed };
    assert_eq!(
        run_here(bench.host.read().on_snapshot(&point, commands, Ranges::Ignored, None).remove(0)).outcome,
        Ok(refusal)
    );
}
