use smr_archive::Point;
use smr_fixtures::NOON;

use super::*;
use crate::archiver::confirmation::tests::slots;

/// A planner whose jobs succeed at once, unless their kind is `held`.
struct Case {
    planner: Planner,
    facts: Facts,
    now: Timestamp,
    held: Option<Kind>,
    waiting: Option<(Kind, Job)>,
    era: Option<Era>,
    is_emptied: bool,
    damage: Vec<String>,
}

impl Case {
    /// With a base after slot 0.
    fn new() -> Case {
        let notes = Notes { began: NOON, ..Notes::default() };
        let planner = Planner::new(ArchivePolicy::new("/a".to_owned(), "/p".into()), notes);
        let facts =
            Facts { era: Some(Era::default()), programs: [Digest([1; 32])].into(), is_stopping: false };
        let (held, waiting, era, is_emptied, damage) = Default::default();
        let mut case = Case { planner, facts, now: NOON, held, waiting, era, is_emptied, damage };
        assert_eq!(case.after(0), "program, full base");
        case
    }

    fn decide(&mut self, first: u64, last: u64) {
        self.planner.backlog.take(Reading::Skip(Slot(first - 1)));
        self.planner.backlog.take(Reading::Slots(slots(first..=last)));
        self.planner.observe(self.now, Slot(last));
    }

    /// The uploads that begin.
    fn after(&mut self, ms: u64) -> String {
        self.now = self.now.plus_ms(ms);
        let mut words = Vec::new();
        while let jobs = self.planner.plan(&self.facts, self.now)
            && !jobs.is_empty()
        {
            for (kind, job) in jobs {
                words.extend(match &job {
                    Job::Log(slots) => Some(format!("log {}-{}", slots[0].slot, slots[slots.len() - 1].slot)),
                    Job::Program(..) => Some("program".to_owned()),
                    Job::Base(BaseJob { reuse: Reuse::Nothing, .. }) => Some("full base".to_owned()),
                    Job::Base(_) => Some("base".to_owned()),
                    _ => None,
                });
                if self.held == Some(kind) {
                    self.waiting = Some((kind, job));
                } else {
                    self.succeed(kind, job);
                }
            }
        }
        words.join(", ")
    }

    fn release(&mut self) {
        let (kind, job) = self.held.take().and(self.waiting.take()).unwrap();
        self.succeed(kind, job);
    }

    fn succeed(&mut self, kind: Kind, job: Job) {
        let point = |slot: Slot| Point { slot, time: Timestamp(slot.0) };
        let outcome = match job {
            Job::Open => Outcome::Opened,
            Job::Log(slots) => {
                let span = Span { from: point(slots[0].slot), to: point(slots[slots.len() - 1].slot) };
                Outcome::Logged { span, bytes: 1, replay_us: slots.len() as u64 * REPLAY_US_MAX / 100 }
            }
            Job::Survey(expected) => {
                let Notes { spans, base, .. } = if std::mem::take(&mut self.is_emptied) {
                    Notes::default()
                } else {
                    self.planner.notes.clone()
                };
                Outcome::Surveyed { expected, spans, base, catalog: Catalog { era: self.era, replay_us: 0 } }
            }
            Job::Watch(_) => Outcome::Watched { is_there: !self.is_emptied },
            Job::Program(digest, _) => Outcome::Program { digest, bytes: 1 },
            Job::Base(job) => {
                self.era = Some(job.era);
                Outcome::Based { job, point: point(job.floor), bytes: 1 }
            }
            Job::Expire => Outcome::Expired,
            Job::Check => Outcome::Checked { damage: self.damage.clone() },
        };
        self.planner.finish(kind, Ok(outcome), self.now);
    }

    fn spans(&self) -> Vec<[u64; 2]> {
        self.planner.notes.spans.iter().map(|span| [span.first_slot.0, span.last_slot.0]).collect()
    }
}

#[test]
fn the_log_continues_during_the_base_after_a_gap_and_counts_only_with_it() {
    let mut case = Case { held: Some(Kind::Base), ..Case::new() };
    case.decide(1, 3);
    case.decide(6, 7);
    assert_eq!([case.after(0), case.after(PIECE_EVERY_MS - 1)], ["log 1-3, base", ""]);
    let decided = case.now;
    case.decide(8, 9);
    assert_eq!(case.after(1), "log 6-9");
    assert_eq!((case.spans(), case.planner.notes.complete_at), (vec![[0, 3]], Some(NOON)));
    case.release();
    assert_eq!((case.spans(), case.planner.notes.complete_at), (vec![[0, 3], [7, 9]], Some(decided)));
    assert_eq!(case.after(HOUR_MS), "");
}

#[test]
fn a_base_follows_the_period_a_long_log_and_a_release_whose_program_comes_first() {
    let mut case = Case::new();
    assert_eq!([case.after(DAY_MS - 1), case.after(1)], ["", "base"]);
    case.decide(1, 101);
    assert_eq!(case.after(0), "log 1-101, base");
    // The second release is a rollback.
    for program in [2, 1].map(|byte| Digest([byte; 32])) {
        (case.facts.era, case.facts.programs) = (None, [program].into());
        assert_eq!(case.after(0), "program");
        case.facts.era = Some(Era { setup: program, purged: Slot(0) });
        assert_eq!(case.after(0), "base");
    }
    assert_eq!(case.spans(), [[0, 101]]);
}

#[test]
fn the_log_counts_only_with_its_program() {
    let mut case = Case { held: Some(Kind::Program), ..Case::new() };
    case.facts.programs = [Digest([2; 32])].into();
    assert_eq!(case.after(0), "program");
    case.decide(1, 2);
    assert_eq!(case.after(PROGRAM_WAIT_MS), "log 1-2");
    assert_eq!(case.planner.notes.complete_at, None);
    case.release();
    assert_eq!(case.planner.notes.complete_at, Some(NOON));
}

#[test]
fn a_slow_retention_delays_neither_a_program_nor_the_base_after_a_gap() {
    for (slow, uploads) in [(Kind::Expire, "log 6-7, program, base"), (Kind::Survey, "log 6-7, program")] {
        let mut case = Case { held: Some(slow), ..Case::new() };
        case.after(EXPIRE_EVERY_MS);
        assert!(case.waiting.is_some());
        case.facts.programs = [Digest([2; 32])].into();
        case.decide(6, 7);
        assert_eq!(case.after(0), uploads);
    }
}

#[test]
fn the_base_after_a_purge_waits_for_the_log_and_shares_nothing() {
    let mut case = Case { held: Some(Kind::Log), ..Case::new() };
    case.decide(1, 5);
    case.facts.era = Some(Era { purged: Slot(5), ..Era::default() });
    assert_eq!(case.after(DAY_MS), "log 1-5");
    case.release();
    assert_eq!([case.after(0), case.after(DAY_MS)], ["full base", "base"]);
}

#[test]
fn an_emptied_store_and_new_damage_each_cause_one_full_upload() {
    let mut case = Case { is_emptied: true, ..Case::new() };
    assert_eq!(case.after(WATCH_EVERY_MS), "program, full base");
    case.damage.push("a pack".to_owned());
    assert_eq!([case.after(DAY_MS - 1), case.after(DAY_MS)], ["program, full base", "base"]);
}

#[test]
fn a_failed_piece_stays_with_the_replicas_and_is_repeated_after_a_pause() {
    let mut case = Case { held: Some(Kind::Log), ..Case::new() };
    case.decide(1, 2);
    case.after(0);
    case.planner.finish(Kind::Log, Err("no room".to_owned()), NOON);
    let state = |case: &Case| (case.planner.backlog.query().stored, case.planner.failure());
    assert_eq!(state(&case), (Slot(0), Some("cannot upload the log: no room".to_owned())));
    assert_eq!([case.after(SECOND_MS - 1), case.after(1)], ["", "log 1-2"]);
    case.release();
    assert_eq!(state(&case), (Slot(2), None));
}

#[test]
fn a_full_backlog_asks_for_no_slots() {
    let (mut backlog, mut large) = (Backlog::default(), slots(1..=8));
    large.iter_mut().for_each(|ended| ended.results = vec![0; 1 << 20]);
    backlog.take(Reading::Slots(large));
    assert_eq!((backlog.query().with_slots, backlog.piece().len()), (false, 1));
    backlog.drop_up_to(Slot(1));
    assert!(backlog.query().with_slots);
}
