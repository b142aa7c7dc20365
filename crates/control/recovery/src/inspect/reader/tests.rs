use std::sync::Arc;
use std::sync::mpsc::channel;

use smr_crypto::{Digest, PublicKey};
use smr_exec::{HostCommand, HostConfig, HostEvent, SlotRules, SlotWork, Strategy};
use smr_rows::state::{Chunks, Sections, Wanted};
use smr_scheduler::{Seeded, preset};
use smr_state::{Chunk, Section};
use smr_wire::ClientId;

use super::*;

/// The state of a bank with 300 accounts, two timers, and a command that waits.
fn bank() -> Vec<Chunk> {
    let (sender, events) = channel();
    let sink = Arc::new(move |event| sender.send(event).unwrap());
    let host =
        smr_builtins::find("bank").unwrap().start(HostConfig::new(preset::sequential()), sink).unwrap();
    let others = ["deposit a/007 7", "after 9 total", "after 5 deposit a/007 1", "pay a/001 a/002 3"];
    let commands = (0..300).map(|number| format!("open a/{number:03}")).chain(others.map(String::from));
    let command = |text: String| HostCommand { caller: ClientId(PublicKey([0; 32])), command: text.into() };
    let (slot, time, seed, rules) = (Slot(1), Timestamp(100), Digest::default(), SlotRules::default());
    let commands = commands.map(command).collect();
    let work = SlotWork { slot, time, seed, commands, timers: false, fill: true, rules };
    host.execute(work).unwrap();
    host.checkpoint(slot, Strategy::Quiescent).unwrap();
    Seeded::new(1).run(host.scheduler());
    let Some(HostEvent::Checkpointed { state, .. }) = events.try_iter().last() else { panic!("no state") };
    Section::flat(&state.sections().unwrap())
}

fn query(subject: Subject, prefix: &str, direction: Direction, limit: usize) -> Query {
    Query { subject, selection: Selection::Prefix(prefix.into()), direction, limit }
}

/// A section for each chunk.
struct Singly(Vec<u8>, Vec<Chunk>);

impl Sections for Singly {
    fn lengths(&self) -> &[u8] {
        &self.0
    }

    fn read(&mut self, wanted: Wanted) -> std::io::Result<Vec<Chunk>> {
        Ok(vec![self.1[wanted.section].clone()])
    }
}

/// With `own`, these are the chunks of the application.
fn inspected(query: &Query, own: Option<&[Chunk]>) -> Result<Inspection, ReadError> {
    let state = bank();
    let (_, application) = HostState::read(&state).unwrap();
    let chunks = [&state[..state.len() - application.len()], own.unwrap_or(application)].concat();
    let mut sections = Singly(vec![1; chunks.len()], chunks);
    let state = State::open(Chunks::new(&mut sections, &drop))?;
    let admitted = Admitted { slot: Slot(1), time: Timestamp(100), carried: Vec::new() };
    Reader { state, encoding: Encoding::Numbers, query }.answer(ServiceName::new("bank").unwrap(), &admitted)
}

fn text(text: &str) -> Shown {
    Shown::Text(text.to_owned())
}

#[test]
fn the_overview_has_containers_timers_and_waiting_commands() {
    let all = inspected(&query(Subject::Overview, "", Direction::Forward, 1), None).unwrap();
    let containers = all.containers.unwrap();
    let sizes: Vec<_> = containers.iter().map(|container| (&*container.name, container.entries)).collect();
    assert_eq!(sizes, [("accounts", 300), ("opened", 1)]);
    let (timers, waiting) = (all.timers.unwrap(), all.waiting.unwrap());
    assert_eq!((timers.total, timers.items.len(), timers.items[0].due_ms), (2, 1, 105));
    assert_eq!((waiting.total, &waiting.items[0].command), (1, &text("pay a/001 a/002 3")));
    let last = inspected(&query(Subject::Timers, "", Direction::Backward, 1), None).unwrap();
    assert_eq!(last.timers.unwrap().items[0].command, text("total"));
}

#[test]
fn entries_of_all_stripes_are_selected_sorted_and_limited() {
    let accounts =
        |prefix, direction, limit| query(Subject::Container("accounts".into()), prefix, direction, limit);
    let keys = |query: Query| {
        let Listing { total, items } = inspected(&query, None).unwrap().entries.unwrap();
        (total, items.into_iter().map(|entry| entry.key).collect::<Vec<_>>())
    };
    assert_eq!(keys(accounts("a/1", Direction::Forward, 2)), (100, vec![text("a/100"), text("a/101")]));
    assert_eq!(keys(accounts("a/1", Direction::Backward, 2)), (100, vec![text("a/199"), text("a/198")]));
    assert_eq!(keys(accounts("", Direction::Forward, 0)), (300, vec![]));
    let one =
        |key: &str| Query { selection: Selection::Key(key.into()), ..accounts("", Direction::Forward, 9) };
    assert_eq!(keys(one("a/00")), (0, vec![]));
    let json = inspected(&one("a/007"), None).unwrap().to_json();
    assert!(
        json.ends_with(r#""entries":{"total":1,"items":[{"key":{"text":"a/007"},"value":{"json":7}}]}}"#)
    );
}

#[test]
fn an_unknown_container_is_refused_and_an_own_snapshot_has_only_a_size() {
    let seats = query(Subject::Container("seats".into()), "", Direction::Forward, 9);
    let error = inspected(&seats, None).unwrap_err().to_string();
    assert_eq!(error, r#"the state has no container "seats"; it has ["accounts", "opened"]"#);
    // The second one begins like an empty list of containers.
    for bytes in [*b"whatever", 1_u64.to_le_bytes()] {
        let own = [Chunk::new(bytes.into()), Chunk::new(vec![0; 4])];
        let all = inspected(&query(Subject::Overview, "", Direction::Forward, 9), Some(&own)).unwrap();
        assert_eq!((all.containers, all.snapshot_bytes), (None, Some(12)));
        assert!(matches!(inspected(&seats, Some(&own)), Err(ReadError::State(StateError::OwnSnapshot))));
    }
}
