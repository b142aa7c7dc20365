//! The loop of the archiver for one service id, until the service stops.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use smr_crypto::Digest;
use smr_node::clock;
use smr_records::archive::{LAST_UPLOAD_TIMEOUT, Notes, location};
use smr_records::programs::Programs;
use smr_records::record::Record;

use super::confirmation::Reading;
use super::jobs::{Jobs, Running, programs};
use super::planner::job::Kind;
use super::planner::{Facts, Planner};
use super::replicas::Replicas;
use super::stored::Era;
use super::{Context, IsWanted};

/// The pauses between two rounds. A replica that exits waits for the next one.
const URGENT_PAUSE: Duration = Duration::from_millis(10);
const BUSY_PAUSE: Duration = Duration::from_millis(100);
const IDLE_PAUSE: Duration = Duration::from_millis(500);

/// The time without a slot after which a service is idle.
const IDLE_AFTER: Duration = Duration::from_secs(5);

/// The pause between two looks at the record, and between two writes of the notes.
const FILES_EVERY: Duration = Duration::from_millis(400);

/// A shorter silence of the replicas, as in a release, is no failure.
const SILENCE_MAX: Duration = Duration::from_secs(10);

struct Session<'a> {
    context: &'a Context,
    record: Record,
    planner: Planner,
    facts: Facts,
    replicas: Replicas,
    jobs: Arc<Jobs>,
    running: BTreeMap<Kind, Running>,
    /// The last round with a head.
    heard: Instant,
    /// The last round with new slots.
    progressed: Instant,
    /// Since when the service has had slots that the archiver does not get.
    stuck: Option<Instant>,
}

pub(super) async fn run(context: &Arc<Context>, record: Record, is_wanted: IsWanted<'_>) {
    let (mut session, mut seen) = (Session::new(context, record), Instant::now());
    loop {
        let pause = session.read_tails().await;
        session.tick_jobs();
        if seen.elapsed() >= FILES_EVERY {
            match context.running().filter(|record| record.service == session.record.service) {
                Some(record) if !is_wanted(Some(&record)) => break,
                Some(record) => {
                    seen = Instant::now();
                    session.follow(record);
                }
                None if session.is_drained() || seen.elapsed() > LAST_UPLOAD_TIMEOUT => break,
                None => session.facts.is_stopping = true,
            }
        }
        tokio::time::sleep(pause).await;
    }
    session.jobs.cancel();
}

impl Session<'_> {
    fn new(context: &Arc<Context>, record: Record) -> Session<'_> {
        let Context { service, policy, .. } = &**context;
        let location = location(&record, policy).map_or_else(|_| policy.to.clone(), |it| it.to_string());
        let notes = Notes::read(service).filter(|notes| notes.location == location);
        let notes = notes.unwrap_or(Notes { location, began: clock(), ..Notes::default() });
        Session {
            context,
            planner: Planner::new(policy.clone(), notes),
            facts: Facts { programs: programs(service, &record).into_keys().collect(), ..Facts::default() },
            replicas: Replicas::default(),
            jobs: Jobs::new(context.clone(), record.clone()),
            running: BTreeMap::new(),
            record,
            heard: Instant::now(),
            progressed: Instant::now(),
            stuck: None,
        }
    }

    /// Returns the pause before the next round.
    async fn read_tails(&mut self) -> Duration {
        let query = self.planner.backlog.query();
        self.replicas.ask(&self.context.service, &self.record, query).await;
        let excerpts = self.replicas.excerpts(&self.record);
        let head = excerpts.head();
        if let Some((asked, head)) = self.replicas.asked().zip(head) {
            self.heard = Instant::now();
            self.planner.observe(asked, head);
        }
        if !query.with_slots {
            return BUSY_PAUSE;
        }
        let stuck_ms =
            self.stuck.map_or(0, |since| since.elapsed().as_millis().try_into().unwrap_or(u64::MAX));
        let reading = excerpts.read(query.after, stuck_ms);
        if reading == Reading::Nothing {
            self.stuck =
                excerpts.have_more_than(query.after).then(|| self.stuck.unwrap_or_else(Instant::now));
        } else {
            (self.stuck, self.progressed) = (None, Instant::now());
        }
        self.planner.backlog.take(reading);
        self.replicas.review_source(&self.record, self.planner.backlog.taken);
        let is_idle =
            self.stuck.is_none() && self.running.is_empty() && self.progressed.elapsed() > IDLE_AFTER;
        match (is_idle, self.replicas.is_urgent()) {
            (true, _) => IDLE_PAUSE,
            (false, true) => URGENT_PAUSE,
            (false, false) => BUSY_PAUSE,
        }
    }

    fn tick_jobs(&mut self) {
        self.running.retain(|kind, running| {
            running.outcome().map(|outcome| self.planner.finish(*kind, outcome, clock())).is_none()
        });
        for (kind, job) in self.planner.plan(&self.facts, clock()) {
            self.running.insert(kind, self.jobs.start(job));
        }
    }

    fn is_drained(&self) -> bool {
        self.planner.backlog.is_empty() && self.replicas.asked().is_none()
    }

    /// Reads the facts, and writes the notes.
    fn follow(&mut self, record: Record) {
        self.record = record;
        let programs = programs(&self.context.service, &self.record).into_keys().collect();
        self.facts = Facts { era: self.era(), programs, is_stopping: false };
        let silence = self.replicas.failure.as_ref().filter(|_| self.heard.elapsed() > SILENCE_MAX);
        let silence = silence.map(|why| format!("too few replicas answer the archiver: {why}"));
        (self.planner.notes.failure, self.planner.notes.written) =
            (self.planner.failure().or(silence), clock());
        // On a full disk the uploads continue, and `status` shows the archive as overdue.
        let _ = self.planner.notes.write(&self.context.service);
    }

    fn era(&self) -> Option<Era> {
        let runs = Programs::of(&self.context.service).runs().ok()?;
        // The slots of a base's checkpoint could keep a release or a rescue from going back.
        let is_releasing = runs.as_ref().is_some_and(|runs| runs.staged.is_some() || runs.before.is_some());
        if is_releasing || self.record.change.is_some() || self.record.recovery.is_some() {
            return None;
        }
        let (reports, Record { blueprint, users, .. }) = (self.replicas.reports(&self.record), &self.record);
        let settled = reports.only(|status| !status.reshares && status.finished.is_none());
        let group = settled.equal(|it| (it.configuration, it.epoch, it.version, it.administrator)).max()?;
        let setup = (group, runs.map(|runs| runs.program.digests()), blueprint, users);
        let setup = Digest::of("SMRCLOUD-ARCHIVE-ERA-V1", &[&serde_json::to_vec(&setup).ok()?]);
        Some(Era { setup, purged: self.replicas.purged(&self.record)? })
    }
}
