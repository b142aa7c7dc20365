//! Imports, through repeats, restores and releases.

use smr_state::Table;
use smr_state::import::{
    Answer, Count, Existing, Form, GRANTED, HEAD, Id, Progress, Refusal, Request, Row, Step, Target,
    key_digest,
};

use super::*;
use crate::declared::{Declared, Executing, MARK, Origin};

/// `add KEY...` appends the number of its keys to each of these rows, as a digit. It refuses the key `no`.
struct Beds {
    state: State,
    beds: Table<String, u64>,
}

impl Application for Beds {
    fn commands(&self) -> Option<&dyn Declared<Beds>> {
        Some(self)
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }

    fn atomic(&self) -> bool {
        true
    }
}

impl Declared<Beds> for Beds {
    fn execute<'a>(&'a self, _: &'a Beds, _: &'a Context, command: &'a [u8]) -> Executing<'a> {
        Box::pin(async move {
            let keys = Vec::from_iter(str::from_utf8(&command[MARK.len()..]).unwrap().split(' ').skip(1));
            for key in &keys {
                let before = self.beds.get(*key).await.unwrap_or(0);
                self.beds.insert(*key, &(10 * before + keys.len() as u64)).await;
            }
            if keys.contains(&"no") { b"error: no".to_vec() } else { b"ok".to_vec() }
        })
    }

    fn only_reads(&self, _: &Context, _: &[u8]) -> bool {
        false
    }

    fn frees_space(&self, _: &Context, _: &[u8]) -> bool {
        false
    }

    fn check(&self, _: &[u8], _: Origin) -> Result<(), String> {
        Ok(())
    }
}

/// A service that restarts from a checkpoint after each slot.
#[derive(Default)]
struct Service {
    slot: u64,
    seed: u64,
    release: u8,
    chunks: Vec<Chunk>,
    rows: Vec<(String, u64)>,
}

impl Service {
    fn execute(&mut self, commands: Vec<HostCommand>) -> Vec<Vec<u8>> {
        let mut state = State::new();
        let beds = state.table("beds");
        state.sequence("numbers");
        state.unique_index(&beds, "numbers", |key: String, number: u64| {
            key.starts_with('u').then_some(number)
        });
        let mut bench = Bench::of(Beds { state, beds: beds.clone() }, HostConfig::new(preset::rounds(8, 1)));
        bench.executor = Seeded::new(self.seed);
        if self.slot > 0 {
            bench.host.restore(Slot(self.slot), self.chunks.clone());
            bench.run();
        }
        self.slot += 1;
        bench.host.execute(SlotWork { commands, fill: true, ..work(self.slot, &[]) }).unwrap();
        bench.host.checkpoint(Slot(self.slot), Strategy::Quiescent).unwrap();
        let [HostEvent::Executed(SlotResult { outcomes, .. }), checkpoint] = &bench.run()[..] else {
            panic!("not executed")
        };
        (self.chunks, self.rows) = (taken(checkpoint).1, beds.view_at_rest().iter().collect());
        let reply =
            |it: &_| if let Some(CommandOutcome::Answer(it)) = it { it.clone() } else { panic!("{it:?}") };
        outcomes.iter().map(reply).collect()
    }

    fn ask(&mut self, id: Id, step: Step) -> Answer {
        self.send(&Request::Step(id, step))
    }

    fn listed_positions(&mut self) -> Vec<u64> {
        let Answer::Imports(open) = self.send(&Request::List) else { panic!("no list") };
        open.iter().map(|it| it.position).collect()
    }

    fn send(&mut self, request: &Request) -> Answer {
        let caller = if request.needs_grant() { GRANTED } else { CLIENT };
        let command = request.after(&[HEAD, &[self.release]].concat());
        Answer::of(&self.execute(vec![HostCommand { caller, command }])[0]).unwrap()
    }

    fn step(&mut self, id: Id, step: Step) -> Result<Progress, Refusal> {
        match self.ask(id, step) {
            Answer::Progress(progress) => Ok(progress),
            Answer::Refused(why) => Err(why),
            other => panic!("{other:?}"),
        }
    }

    fn add(&mut self, position: u64, rows: &[(&str, u64)]) -> Result<u64, Refusal> {
        let row = |(line, &(key, value)): (u64, &(&str, u64))| Row {
            line,
            key: key.into(),
            value: smr_wire::encode(&value),
        };
        let rows = (position + 1..).zip(rows).map(row).collect();
        self.step(table(), Step::Add { position, rows, form: Form::Given }).map(|it| it.position)
    }
}

const CLIENT: ClientId = ClientId(PublicKey([7; 32]));

fn table() -> Id {
    Id { target: Target::Table("beds".into()), input: Digest::default() }
}

fn verb() -> Id {
    Id { target: Target::Verb("add".into()), ..table() }
}

fn begin(rows: u64) -> Step {
    Step::Begin { rows, existing: Existing::Refuse }
}

fn command(text: &str) -> HostCommand {
    HostCommand { caller: CLIENT, command: [MARK, text.as_bytes()].concat() }
}

#[test]
fn a_table_changes_at_the_commit_and_no_repeat_has_an_effect() {
    let mut service = Service::default();
    service.step(table(), begin(2)).unwrap();
    assert_eq!(service.add(1, &[("ub", 2)]), Ok(0));
    assert_eq!([0, 0].map(|position| service.add(position, &[("ua", 1)])), [Ok(1), Ok(1)]);
    assert_eq!(service.step(table(), Step::Commit { existing: Existing::Replace }), Err(Refusal::Malformed));
    let other = Id { input: Digest([1; 32]), ..table() };
    assert_eq!(service.step(other, begin(2)), Err(Refusal::OtherInput { position: 1, rows: 2 }));
    service.add(1, &[("ub", 2)]).unwrap();
    service.execute(vec![command("add old")]);
    assert_eq!(service.step(table(), Step::Commit { existing: Existing::Refuse }), Err(Refusal::NotEmpty));
    assert_eq!(service.rows, [("old".into(), 1)]);
    service.step(table(), Step::Commit { existing: Existing::Replace }).unwrap();
    let replies = service.execute(vec![command("add uc"), command("add new")]);
    assert!(replies[0].starts_with(b"error: index"), "the index has the imported rows");
    let again = [
        Step::Begin { rows: 2, existing: Existing::Replace },
        Step::Commit { existing: Existing::Replace },
        Step::Close,
    ];
    for step in again.into_iter().chain([Step::Close, begin(2)]) {
        assert!(service.step(table(), step).unwrap().is_complete);
    }
    assert_eq!(service.rows, [("new".into(), 1), ("ua".into(), 1), ("ub".into(), 2)]);
}

#[test]
fn a_continued_import_is_refused_at_once_if_its_table_has_got_rows() {
    let mut service = Service::default();
    service.step(table(), begin(2)).unwrap();
    service.add(0, &[("a", 1)]).unwrap();
    service.execute(vec![command("add old")]);
    assert_eq!(service.step(table(), begin(2)), Err(Refusal::NotEmpty));
    assert_eq!(
        service.step(table(), Step::Begin { rows: 2, existing: Existing::Replace }).unwrap().position,
        1
    );
}

#[test]
fn appended_rows_join_those_of_the_table_unless_a_key_or_a_unique_index_conflicts() {
    let existing = Existing::Keep;
    // The table has fewer rows than the import, and then more.
    for old in [&["add ua", "add b"][..], &["add ua", "add b", "add p q r"]] {
        let mut service = Service::default();
        service.execute(old.iter().copied().map(command).collect());
        let before = service.rows.clone();
        service.step(table(), Step::Begin { rows: 3, existing }).unwrap();
        service.add(0, &[("b", 5), ("c", 5), ("ux", 1)]).unwrap();
        let Err(Refusal::Conflicts { count: 2, first }) = service.step(table(), Step::Commit { existing })
        else {
            panic!("no conflicts")
        };
        assert!([&b"b"[..], b"ux"].iter().all(|key| first.iter().any(|it| it.key == key_digest(key))));
        assert_eq!(service.rows, before);
        service.ask(table(), Step::Forget);
        service.step(table(), Step::Begin { rows: 3, existing }).unwrap();
        service.add(0, &[("c", 5), ("d", 5), ("ux", 2)]).unwrap();
        service.step(table(), Step::Commit { existing }).unwrap();
        let replies = service.execute(vec![command("add uy"), command("add uz z")]);
        assert!(replies.iter().all(|reply| reply.starts_with(b"error: index")), "the index has both sides");
        assert_eq!(service.rows.len(), before.len() + 3);
    }
}

#[test]
fn a_repeated_append_adds_the_rows_that_the_table_lacks() {
    let (mut service, existing) = (Service::default(), Existing::Keep);
    service.execute(vec![command("add a")]);
    for rows in [[("a", 1), ("ub", 2)], [("ub", 2), ("c", 3)]] {
        service.step(table(), Step::Begin { rows: 2, existing }).unwrap();
        service.add(0, &rows).unwrap();
        service.step(table(), Step::Commit { existing }).unwrap();
        service.step(table(), Step::Close).unwrap();
    }
    assert_eq!(service.rows, [("a".into(), 1), ("c".into(), 3), ("ub".into(), 2)]);
}

#[test]
fn a_counter_only_rises_and_only_for_an_import_that_can_commit() {
    let count = |number| Count { name: "numbers".into(), number };
    let advance = |number| Step::Advance { counter: count(number), existing: Existing::Refuse };
    let mut service = Service::default();
    service.step(table(), begin(1)).unwrap();
    assert_eq!(service.step(table(), advance(9)), Err(Refusal::Malformed));
    service.add(0, &[("7", 1)]).unwrap();
    for number in [7, 3] {
        service.step(table(), advance(number)).unwrap();
    }
    service.execute(vec![command("add old")]);
    assert_eq!(service.step(table(), advance(9)), Err(Refusal::NotEmpty));
    assert_eq!(service.send(&Request::Counters("beds".into())), Answer::Counters(vec![count(7)]));
}

#[test]
fn duplicates_bar_the_commit_and_a_forgotten_import_leaves_nothing() {
    let mut service = Service::default();
    service.step(table(), begin(3)).unwrap();
    service.add(0, &[("ua", 1)]).unwrap();
    service.add(1, &[("ua", 2), ("ub", 1)]).unwrap();
    let Answer::Problems(found) = service.ask(table(), Step::Problems { after_line: 0 }) else { panic!() };
    let first = Some(key_digest(b"ua"));
    assert_eq!(Vec::from_iter(found.iter().map(|it| (it.line, it.earlier))), [(2, first), (3, first)]);
    assert_eq!(service.step(table(), Step::Commit { existing: Existing::Replace }), Err(Refusal::Malformed));
    service.ask(table(), Step::Forget);
    let mut unused = Service::default();
    unused.execute(Vec::new());
    assert_eq!(HostState::read(&service.chunks).unwrap().1, HostState::read(&unused.chunks).unwrap().1);
}

#[test]
fn rows_that_an_earlier_release_has_checked_are_not_swapped_in() {
    let mut service = Service::default();
    service.step(table(), begin(1)).unwrap();
    service.add(0, &[("a", 1)]).unwrap();
    assert_eq!(service.listed_positions(), [1]);
    service.release += 1;
    assert_eq!(service.listed_positions(), [0]);
    assert_eq!(service.step(table(), Step::Commit { existing: Existing::Replace }), Err(Refusal::Released));
    assert_eq!(service.step(table(), begin(1)).unwrap().position, 0);
    service.add(0, &[("a", 1)]).unwrap();
    service.step(table(), Step::Commit { existing: Existing::Replace }).unwrap();
}

#[test]
fn after_a_release_another_file_takes_the_place_of_an_open_import() {
    let mut service = Service::default();
    service.step(table(), begin(2)).unwrap();
    service.add(0, &[("a", 1)]).unwrap();
    service.release += 1;
    let other = Id { input: Digest([1; 32]), ..table() };
    assert_eq!(service.step(other, begin(3)).unwrap().position, 0);
    assert_eq!(service.add(1, &[("b", 1)]), Err(Refusal::NotOpen));
}

#[test]
fn a_client_without_a_grant_writes_no_table_and_cancels_no_import() {
    for request in [Request::Step(table(), begin(1)), Request::Cancel(verb().target), Request::List] {
        let replies =
            Service::default().execute(vec![HostCommand { caller: CLIENT, command: request.after(HEAD) }]);
        assert_eq!(Answer::of(&replies[0]), Some(Answer::Refused(Refusal::NotGranted)));
    }
}

#[test]
fn the_steps_in_a_log_of_format_11_keep_their_meaning() {
    let step = |bytes: Vec<u8>| borsh::from_slice::<Step>(&bytes).unwrap();
    assert_eq!(step(smr_wire::encode(&(2_u8, true))), Step::Commit { existing: Existing::Replace });
    assert_eq!(step(smr_wire::encode(&(3_u8, 4_u64, 5_u64))), Step::Run { position: 4, line: 5, mark: None });
}

#[test]
fn each_row_runs_once_and_in_order_through_repeats_and_deadlocks() {
    let mark = |position: u64| key_digest(&position.to_le_bytes());
    let run = |(position, text)| {
        let request =
            Request::Step(verb(), Step::Run { position, line: position + 1, mark: Some(mark(position)) });
        HostCommand { caller: CLIENT, command: request.after(&command(text).command) }
    };
    let rows = [(0, "add x y log"), (2, "add log"), (1, "add log no"), (3, "add z log")].map(run);
    let states = Vec::from_iter((0..20).map(|seed| {
        let mut service = Service { seed, ..Service::default() };
        service.step(verb(), begin(4)).unwrap();
        for _ in 0..4 {
            service.execute([&[command("add y v w x")][..], &rows].concat());
        }
        assert_eq!(service.rows[0], ("log".into(), 312), "seed {seed}");
        assert_eq!(service.step(verb(), Step::Close).unwrap().problems, 1);
        assert!(service.step(verb(), begin(4)).unwrap().is_closed);
        let (refused, run) = (mark(1), mark(3));
        assert_eq!(service.send(&Request::Unmark(vec![refused, run])), Answer::Marked(Some(1)));
        assert_eq!(service.send(&Request::Recall(vec![refused, run, mark(0)])), Answer::Marked(Some(2)));
        service.chunks
    }));
    assert!(states.iter().all(|state| *state == states[0]));
}
