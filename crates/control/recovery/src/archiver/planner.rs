//! Decides what the archiver does next, and knows how far the archive reaches.

pub(super) mod job;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use smr_archive::{Reuse, Span};
use smr_crypto::Digest;
use smr_plan::ArchivePolicy;
use smr_records::archive::{Notes, Restorable, StoredBase};
use smr_text::units::{DAY_MS, HOUR_MS, SECOND_MS};
use smr_wire::{Slot, Timestamp};

use self::job::{BaseJob, Catalog, Job, Kind, Outcome};
use super::backlog::Backlog;
use super::confirmation::Reading;
use super::stored::Era;

const PIECE_EVERY_MS: u64 = 2 * SECOND_MS;

/// A replay needs the program of a release, so the log waits for it, but no longer than this.
const PROGRAM_WAIT_MS: u64 = 4 * SECOND_MS;

const WATCH_EVERY_MS: u64 = 30 * SECOND_MS;
const EXPIRE_EVERY_MS: u64 = HOUR_MS;
const CHECK_EVERY_MS: u64 = DAY_MS;

/// A longer log causes a base.
const REPLAY_US_MAX: u64 = 600_000_000;

/// A base that is not urgent waits so many times as long as the last one took.
const REST_FACTOR: u64 = 3;

/// The failures in a row after which the archive is opened again.
const REOPEN_AFTER: u32 = 5;

const HEADS_MAX: usize = 1024;
const DAMAGES_MAX: usize = 100;

pub(super) struct Planner {
    policy: ArchivePolicy,
    pub(super) notes: Notes,
    pub(super) backlog: Backlog,
    is_open: bool,
    /// `None` while a survey is needed.
    catalog: Option<Catalog>,
    /// The current programs that this archiver has stored. An earlier copy may be about to expire.
    programs: BTreeSet<Digest>,
    /// The programs of the last facts. No head counts as archived while one of them is not stored.
    needed: Option<BTreeSet<Digest>>,
    /// The last consecutive pieces. They may precede the base that makes them useful.
    logged: Option<Span>,
    /// The last slot of the service at several times, beyond the end of the archive.
    heads: VecDeque<(Timestamp, Slot)>,
    attempts: BTreeMap<Kind, Attempt>,
}

/// What the archiver sees of the service.
#[derive(Clone, Default)]
pub(super) struct Facts {
    /// `None` during a release or a change of members, and while too few replicas answer.
    pub(super) era: Option<Era>,
    pub(super) programs: BTreeSet<Digest>,
    pub(super) is_stopping: bool,
}

/// The last job of a kind.
#[derive(Default)]
struct Attempt {
    began: Timestamp,
    ended: Option<Timestamp>,
    failure: Option<String>,
    failures_in_a_row: u32,
}

impl Planner {
    pub(super) fn new(policy: ArchivePolicy, notes: Notes) -> Planner {
        let mut backlog = Backlog::default();
        backlog.take(Reading::Skip(notes.end().unwrap_or_default()));
        let (catalog, programs, logged, heads, attempts) = Default::default();
        Planner {
            policy,
            notes,
            backlog,
            is_open: false,
            catalog,
            programs,
            needed: None,
            logged,
            heads,
            attempts,
        }
    }

    /// Notes that no command beyond `head` was acknowledged before `at`.
    pub(super) fn observe(&mut self, at: Timestamp, head: Slot) {
        // The replicas replay their logs, or the service was set back.
        if head < self.backlog.taken {
            return;
        }
        if self.heads.len() == HEADS_MAX || self.heads.back().is_some_and(|(_, last)| *last == head) {
            self.heads.pop_back();
        }
        self.heads.push_back((at, head));
        self.advance();
    }

    /// The jobs to start. Each must be followed by [`Planner::finish`].
    pub(super) fn plan(&mut self, facts: &Facts, now: Timestamp) -> Vec<(Kind, Job)> {
        self.needed = Some(facts.programs.clone());
        self.programs.retain(|program| facts.programs.contains(program));
        if self.programs == facts.programs {
            // The program that failed may be that of a cancelled release.
            self.attempts.retain(|kind, last| *kind != Kind::Program || last.ended.is_none());
        }
        let start = |kind| {
            let job = self.may_start(kind, now).then(|| self.due(kind, facts, now))??;
            let attempt = self.attempts.entry(kind).or_default();
            (attempt.began, attempt.ended) = (now, None);
            Some((kind, job))
        };
        Kind::ALL.into_iter().filter_map(start).collect()
    }

    pub(super) fn finish(&mut self, kind: Kind, outcome: Result<Outcome, String>, now: Timestamp) {
        let attempt = self.attempts.get_mut(&kind).expect("the job was planned");
        attempt.ended = Some(now);
        attempt.failure = outcome.as_ref().err().map(|why| format!("cannot {}: {why}", kind.verb()));
        attempt.failures_in_a_row = if outcome.is_ok() { 0 } else { attempt.failures_in_a_row + 1 };
        match outcome {
            Ok(outcome) => self.apply(outcome, now),
            // The archive may have another key by now, or the credentials another source.
            Err(_) => {
                self.is_open &=
                    kind >= Kind::Program || !attempt.failures_in_a_row.is_multiple_of(REOPEN_AFTER);
            }
        }
        self.advance();
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.attempts.values().find_map(|attempt| attempt.failure.clone())
    }

    fn may_start(&self, kind: Kind, now: Timestamp) -> bool {
        let is_rested = self.attempts.get(&kind).filter(|it| it.failure.is_some()).is_none_or(|last| {
            // An attempt at a base costs the service a checkpoint.
            let doublings_max = if kind < Kind::Program { 4 } else { 9 };
            let pause_ms = (SECOND_MS / 2) << last.failures_in_a_row.min(doublings_max);
            last.ended.is_some_and(|ended| is_over(ended, pause_ms, now))
        });
        is_rested && self.attempts.iter().all(|(other, it)| it.ended.is_some() || kind.may_run_beside(*other))
    }

    fn due(&self, kind: Kind, facts: &Facts, now: Timestamp) -> Option<Job> {
        let is_time = |every_ms: u64| {
            // At a slow store, the other jobs must leave time for a base.
            let from = |last: &Attempt| last.ended.filter(|_| kind != Kind::Log).unwrap_or(last.began);
            self.attempts
                .get(&kind)
                .is_none_or(|last| last.failure.is_some() || is_over(from(last), every_ms, now))
        };
        let ArchivePolicy { keep_for_ms, every_ms, .. } = self.policy;
        match (kind, &self.catalog) {
            (Kind::Open, _) => (!self.is_open).then_some(Job::Open),
            _ if !self.is_open => None,
            (Kind::Log, _) => {
                let program = self.attempts.get(&Kind::Program).filter(|it| it.ended.is_none());
                let waits = program.is_some_and(|it| !is_over(it.began, PROGRAM_WAIT_MS, now));
                let is_due =
                    facts.is_stopping || self.backlog.fills_piece() || (is_time(PIECE_EVERY_MS) && !waits);
                (is_due && !self.backlog.is_empty()).then(|| Job::Log(self.backlog.piece()))
            }
            _ if facts.is_stopping => None,
            (Kind::Program, _) => {
                let reuse =
                    if self.notes.needs_full_base { Reuse::Nothing } else { Reuse::Since(Timestamp(0)) };
                facts.programs.difference(&self.programs).next().map(|digest| Job::Program(*digest, reuse))
            }
            (Kind::Survey, None) => Some(Job::Survey(self.notes.end())),
            (Kind::Survey, Some(_)) | (_, None) => None,
            (Kind::Watch, _) => self
                .notes
                .base
                .filter(|_| is_time(WATCH_EVERY_MS.min(every_ms)))
                .map(|it| Job::Watch(it.slot)),
            (Kind::Base, Some(catalog)) => self.due_base(catalog, facts, now).map(Job::Base),
            // An archiver that the replicas no longer obey must leave the archive to its successor.
            (Kind::Expire, _) => {
                (facts.era.is_some() && is_time(EXPIRE_EVERY_MS.min(keep_for_ms))).then_some(Job::Expire)
            }
            (Kind::Check, _) => {
                let last = self.notes.checked.unwrap_or(self.notes.began);
                is_over(last, CHECK_EVERY_MS.min(keep_for_ms), now).then_some(Job::Check)
            }
        }
    }

    fn due_base(&self, catalog: &Catalog, facts: &Facts, now: Timestamp) -> Option<BaseJob> {
        // The state is worth a base also without its program.
        let has_failed = |kind| self.attempts.get(&kind).is_some_and(|last| last.failure.is_some());
        let era = facts.era.filter(|_| facts.programs == self.programs || has_failed(Kind::Program))?;
        let is_purged = catalog.era.is_some_and(|last| last.purged < era.purged);
        // A piece that spans the purge and the base would keep purged values for as long as that base.
        if is_purged && self.backlog.query().stored < era.purged {
            return None;
        }
        let is_full = is_purged || catalog.era.is_none() || self.notes.needs_full_base;
        let is_urgent = is_full || has_failed(Kind::Base) || self.notes.end() < Some(self.backlog.skipped);
        let is_wanted = catalog.era.is_some_and(|last| last.setup != era.setup)
            || catalog.replay_us > REPLAY_US_MAX
            || self.notes.base.is_none_or(|last| is_over(last.made, self.policy.every_ms, now));
        let is_rested = self.attempts.get(&Kind::Base).is_none_or(|last| {
            last.ended.is_some_and(|ended| is_over(ended, REST_FACTOR * ended.since(last.began), now))
        });
        let since = Timestamp(now.0.saturating_sub(self.policy.keep_for_ms.max(DAY_MS)));
        let reuse = if is_full { Reuse::Nothing } else { Reuse::Since(since) };
        let job = BaseJob { era, reuse, floor: self.backlog.taken, replay_us: catalog.replay_us };
        (is_urgent || (is_wanted && is_rested)).then_some(job)
    }

    fn apply(&mut self, outcome: Outcome, now: Timestamp) {
        let Planner { notes, backlog, catalog, programs, logged, .. } = self;
        match outcome {
            Outcome::Opened => (self.is_open, *catalog) = (true, None),
            Outcome::Watched { is_there: true } => {}
            Outcome::Watched { is_there: false } | Outcome::Expired => *catalog = None,
            Outcome::Logged { span, bytes, replay_us } => {
                backlog.drop_up_to(span.to.slot);
                let earlier = logged.filter(|earlier| earlier.to.slot.next() == span.from.slot);
                *logged = Some(Span { from: earlier.unwrap_or(span).from, to: span.to });
                notes.uploaded_bytes += bytes;
                catalog
                    .iter_mut()
                    .for_each(|catalog| catalog.replay_us = catalog.replay_us.saturating_add(replay_us));
            }
            Outcome::Surveyed { expected, spans, base, catalog: found } => {
                (notes.spans, notes.base, *catalog) = (spans, base, Some(found));
                if notes.end() < expected {
                    (*logged, notes.complete_at, notes.needs_full_base) = (None, None, true);
                    programs.clear();
                }
                backlog.take(Reading::Skip(notes.end().unwrap_or_default()));
            }
            Outcome::Program { digest, bytes } => {
                notes.uploaded_bytes += bytes;
                programs.insert(digest);
            }
            Outcome::Based { job, point, bytes } => {
                notes.uploaded_bytes += bytes;
                notes.base = Some(StoredBase { slot: point.slot, made: now });
                notes.needs_full_base &= job.reuse != Reuse::Nothing;
                notes.spans.push(Span { from: point, to: point }.into());
                if let Some(catalog) = catalog {
                    catalog.era = Some(job.era);
                    catalog.replay_us = catalog.replay_us.saturating_sub(job.replay_us);
                }
            }
            Outcome::Checked { mut damage } => {
                // Known damage stays until it expires, and has had its base.
                if damage.iter().any(|found| !notes.damage.contains(found)) {
                    notes.needs_full_base = true;
                    programs.clear();
                }
                damage.truncate(DAMAGES_MAX);
                (notes.checked, notes.damage) = (Some(now), damage);
            }
        }
    }

    /// Extends the spans by the uploaded log, and passes the heads that they cover.
    fn advance(&mut self) {
        let spans = &mut self.notes.spans;
        if let Some(Span { from, to }) = self.logged {
            let is_continued = |it: &&mut Restorable| (from.slot..=to.slot).contains(&it.last_slot.next());
            spans.iter_mut().filter(is_continued).for_each(|it| (it.last_slot, it.to) = (to.slot, to.time));
        }
        spans.dedup_by(|later, earlier| later.last_slot <= earlier.last_slot);
        if self.needed.as_ref().is_none_or(|needed| !needed.is_subset(&self.programs)) {
            return;
        }
        while let Some(&(at, head)) = self.heads.front()
            && Some(head) <= self.notes.end()
        {
            self.notes.complete_at = Some(at);
            self.heads.pop_front();
        }
    }
}

/// A clock that was set back delays nothing for long.
fn is_over(from: Timestamp, ms: u64, now: Timestamp) -> bool {
    now.0.abs_diff(from.0) >= ms
}

#[cfg(test)]
mod tests;
