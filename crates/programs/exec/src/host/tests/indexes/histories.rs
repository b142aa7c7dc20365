//! Seeded histories of two replicas with different timing. Each index always equals a filtered scan.

use std::collections::BTreeSet;

use smr_state::import::{Answer, Existing, Form, GRANTED, HEAD, Id, Refusal, Request, Row, Step, Target};

use super::*;
use crate::host::snapshot_reads::{Ranges, ReadPoint, run_here};

const SEEDS: u64 = 40;
const STEPS: usize = 30;

struct History {
    nodes: [Node; 2],
    version: Version,
    chance: Chance,
    /// What has happened.
    seen: BTreeSet<&'static str>,
}

impl History {
    fn step(&mut self) {
        match self.chance.below(10) {
            0 => self.abort(),
            1 => self.release_at_rest(),
            2 | 3 => self.release_online(),
            4 => self.restart(),
            5 | 6 => self.import(),
            _ => self.write(),
        }
        let check = format!("check {};unique", self.chance.0);
        let replies = self.call(&[&check, "visit"]);
        let SlotWork { slot, time, seed, commands, .. } = work(self.nodes[0].slot.0, &[&check]);
        let [one, other] = self.nodes.each_mut().map(|node| node.end.take().unwrap());
        assert_eq!((one.changes, one.chunks()), (other.changes, other.chunks()));
        self.write();
        let point = ReadPoint { slot, end: Some(one), time, seed };
        let read = run_here(
            self.nodes[0].host.read().on_snapshot(&point, commands, Ranges::Ignored, None).remove(0),
        )
        .outcome;
        assert_eq!(text(read.unwrap()), replies[0]);
    }

    fn call(&mut self, commands: &[&str]) -> Vec<String> {
        let [one, other] = self.nodes.each_mut().map(|node| node.call(commands));
        assert_eq!(one, other, "{commands:?}");
        one
    }

    /// One slot of concurrent commands.
    fn write(&mut self) {
        let mut command = || Vec::from_iter((0..=self.chance.below(4)).map(|_| self.operation())).join(";");
        let commands = [(); 10].map(|()| command());
        let replies = self.call(&commands.each_ref().map(String::as_str));
        let has = |text: &&str| replies.iter().any(|reply| reply.contains(text));
        self.seen.extend(["is unique", "on purpose"].into_iter().filter(has));
    }

    fn operation(&mut self) -> String {
        let (key, bed, name) = (self.chance.below(16), self.chance.below(64), self.chance.pick(&NAMES));
        match self.chance.below(18) {
            0..=2 => format!("remove {key}"),
            3 | 4 => format!("swap {key} {}", key + 1),
            5..=7 => format!("find {bed}"),
            8 => format!("check {}", self.chance.0),
            9 => "refuse".to_owned(),
            10 | 11 => format!("note {key} {}", Notes::draw_row(&mut self.chance)),
            _ => format!("put {key} {name} {bed}"),
        }
    }

    /// Other steps may come between the rows of an import and its commit.
    fn import(&mut self) {
        let existing = self.chance.pick(&[Existing::Replace, Existing::Keep]);
        let row = |line| {
            let value = smr_wire::encode(&Notes::draw_row(&mut self.chance));
            Row { line, key: format!("{line} {}", self.chance.0).into(), value }
        };
        let rows = (1..=5).map(row).collect();
        match self.ask(Step::Commit { existing }) {
            Answer::Progress(_) if existing == Existing::Keep => _ = self.seen.insert("appended"),
            Answer::Progress(_) => _ = self.seen.insert("imported"),
            Answer::Refused(Refusal::NotOpen | Refusal::Released) => {}
            other => panic!("{other:?}"),
        }
        self.ask(Step::Forget);
        for step in [Step::Begin { rows: 5, existing }, Step::Add { position: 0, rows, form: Form::Given }] {
            assert!(matches!(self.ask(step), Answer::Progress(_)));
        }
    }

    fn ask(&mut self, step: Step) -> Answer {
        let request =
            Request::Step(Id { target: Target::Table("notes".into()), input: Digest::default() }, step);
        let caller = if request.needs_grant() { GRANTED } else { ClientId(PublicKey([7; 32])) };
        let run = |node: &mut Node| {
            node.run(vec![HostCommand { caller, command: request.after(HEAD) }], under(SlotMode::Tentative))
        };
        let [one, other] = self.nodes.each_mut().map(run);
        assert_eq!(one, other);
        let [CommandOutcome::Answer(reply)] = &one[..] else { panic!("{one:?}") };
        Answer::of(reply).unwrap()
    }

    fn abort(&mut self) {
        self.write();
        let slot = self.nodes[0].slot;
        let ends = self.nodes.each_mut().map(|node| node.end.take().unwrap());
        self.write();
        self.nodes.iter_mut().zip(ends).for_each(|(node, end)| node.restore(slot, end.chunks().unwrap()));
    }

    fn restart(&mut self) {
        let ([chunks, _], slot) = (self.nodes.each_mut().map(Node::checkpoint), self.nodes[0].slot);
        self.nodes[1] = Node::new(Ward::new(self.version), self.chance.below(255));
        self.nodes[1].restore(slot, chunks.iter().map(|chunk| Chunk::new(chunk.bytes().to_vec())).collect());
    }

    fn release_at_rest(&mut self) {
        let (next, slot) = (self.next_version(), self.nodes[0].slot);
        let [chunks, _] = self.nodes.each_mut().map(|node| node.rehearse(self.version, Ward::new(next)));
        if let Ok(chunks) = &chunks {
            self.nodes = [(); 2].map(|()| Node::new(Ward::new(next), self.chance.below(255)));
            self.nodes.iter_mut().for_each(|node| node.restore(slot, chunks.clone()));
        }
        self.conclude(next, chunks.err());
    }

    fn release_online(&mut self) {
        let next = self.next_version();
        let mut standbys = [(); 2].map(|()| Standby::new([self.version, next], self.chance.below(255)));
        for _ in 0..self.chance.below(4) {
            let replica = self.chance.pick(&[0, 1]);
            standbys[replica].pass(&self.nodes[replica]);
            self.write();
        }
        let [one, mut other] = standbys;
        let added = MIGRATIONS.get(self.version.migrations..next.migrations);
        if added.is_some_and(|added| !added.contains(&"visit")) {
            let mut preparer = Standby::new([self.version, next], self.chance.below(255));
            // After a further write, the results are stale.
            for is_last in [false, self.chance.below(4) > 0] {
                self.nodes[0].checkpoint();
                self.seen.extend(preparer.pass_apart(&mut self.nodes[1], &mut other).then_some("prepared"));
                if !is_last {
                    self.write();
                }
            }
        }
        let vote = one.switch(&mut self.nodes[0], false);
        assert_eq!(vote, other.switch(&mut self.nodes[1], self.chance.pick(&[false, true])));
        self.conclude(next, vote.err());
    }

    fn next_version(&mut self) -> Version {
        // The last migration has no way back.
        let drops = self.version.migrations == MIGRATIONS.len() || self.chance.below(16) == 0;
        let migrations =
            if drops { MIGRATIONS.len() } else { self.chance.pick(&[self.version.migrations, 0, 1, 2, 3]) };
        let beds = self.chance.pick(&[None, Some(false), Some(true), self.version.beds]);
        let floor = self.chance.pick(&[None, Some(0), Some(2), self.version.floor]);
        Version { migrations, has_names: self.chance.below(4) > 0, beds, floor }
    }

    fn conclude(&mut self, next: Version, refusal: Option<String>) {
        if let Some(why) = refusal {
            assert!(why.contains("is unique, but") && self.call(&["unique"]) == ["false"], "{why}");
            self.seen.insert("cancelled");
            return;
        }
        self.seen.extend(MIGRATIONS.get(self.version.migrations..next.migrations).unwrap_or(&["reversed"]));
        self.version = next;
    }
}

#[test]
fn an_index_equals_a_filtered_scan_through_writes_refusals_imports_releases_aborts_and_restores() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let nodes = [1, 2].map(|timing| Node::new(Ward::new(INDEXED), timing));
        let mut history = History { nodes, version: INDEXED, chance: Chance(seed), seen };
        let run = || (0..STEPS).for_each(|_| history.step());
        assert!(catch_unwind(AssertUnwindSafe(run)).is_ok(), "seed {seed} fails");
        seen = history.seen;
    }
    assert_eq!(
        seen,
        MIGRATIONS
            .into_iter()
            .chain(["is unique", "on purpose", "cancelled", "reversed", "imported", "appended", "prepared"])
            .collect()
    );
}
