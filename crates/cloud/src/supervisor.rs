//! The supervisor: restarts replicas whose process ended, and readmits replicas that lost their votes.
//! [`Supervisor`] decides purely from the diagnosis, and [`Supervision`] is the loop that acts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use smr_node::{Cause, NodeStatus, clock};
use smr_plan::ServiceName;
use smr_wire::ReplicaId;
use tokio::time::{Instant, sleep};

use crate::addresses::follow_addresses;
use crate::certificates::due;
use crate::diagnosis::{Diagnosis, statuses};
use crate::error::DeployError;
use crate::look::{health, running};
use crate::monitor::Monitor;
use crate::options::DeployOptions;
use crate::problem::{Problem, Verdict};
use crate::provider::process::{is_seen, this};
use crate::provider::{Handle, Lifetime, Provider};
use crate::record::Record;
use crate::releases;
use crate::repair::Repair;
use crate::rights;
use crate::service::{ServiceDir, ServiceError};
use crate::settings::{self, Standing};
use crate::status::ServiceStatus;

/// The first pause between two restarts of a replica. It doubles each time.
const BACK_OFF: Duration = Duration::from_secs(1);

const BACK_OFF_MAX: Duration = Duration::from_secs(60);

/// After a replica has voted for this time, its next end counts as a new problem.
const WELL_AFTER: Duration = Duration::from_secs(60);

const LOOK: Duration = Duration::from_secs(1);

const ASK_PATIENCE: Duration = Duration::from_secs(3);

/// A replica that has lost its directory, and so its keys, is replaced after this time. Until then, an
/// operator may put the directory back.
pub const REPLACE_AFTER: Duration = Duration::from_secs(600);

/// A replica that reports another history than the others for this time has not healed by itself.
const SUSPECT_AFTER: Duration = Duration::from_secs(60);

/// A member that lacks its share, or keeps an earlier one, gets a new share after this time.
const REFRESH_AFTER: Duration = Duration::from_secs(60);

/// Decides on repairs, and remembers how often each replica was restarted.
#[derive(Clone, Debug, Default)]
pub struct Supervisor {
    attempts: BTreeMap<ReplicaId, Attempt>,
    /// Replicas that cannot return, and since when that is known.
    lost: BTreeMap<ReplicaId, Duration>,
    /// Replicas that report another history than the others, and since when.
    dissenting: BTreeMap<ReplicaId, Duration>,
    /// Since when a member needs a new share.
    needs_shares: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    count: u32,
    /// The earliest time for the next restart.
    next: Duration,
    /// Whether the pause was already reported.
    waits: bool,
    /// Since when the replica votes again.
    well_since: Option<Duration>,
}

impl Supervisor {
    /// The repairs for a service with this diagnosis. `now` is a monotonic time.
    pub fn decide(&mut self, diagnosis: &Diagnosis, now: Duration) -> Vec<Repair> {
        let statuses = || statuses(&diagnosis.replicas);
        statuses().filter(|status| status.votes).for_each(|status| self.note_vote(status.replica, now));
        let mut repairs = Vec::new();
        repairs.extend(self.replace(diagnosis, now).or_else(|| self.suspect(diagnosis, now)));
        repairs.extend(self.refresh(diagnosis, now));
        for problem in &diagnosis.problems {
            match problem {
                // No restarted replica could get the state back.
                Problem::StateLost { .. } => return Vec::new(),
                Problem::Ended { replica, .. } => repairs.extend(self.restart(*replica, now)),
                Problem::Unadmitted(of) => repairs.push(Repair::Readmit(*of)),
                Problem::CoresLost => repairs.push(Repair::Revive),
                // One at a time, and only while no other replica is away.
                Problem::Endless { replica }
                    if diagnosis.verdict == Verdict::Healthy
                        && self.attempts.is_empty()
                        && !repairs.iter().any(|repair| matches!(repair, Repair::Renew { .. })) =>
                {
                    repairs.push(Repair::Renew { replica: *replica });
                }
                Problem::Untold(replicas) | Problem::LacksAddresses(replicas) => {
                    let answers = statuses().map(|status| status.replica);
                    let untold = answers.filter(|replica| replicas.contains(replica));
                    repairs.extend(untold.map(|replica| Repair::Admit { replica }));
                }
                _ => {}
            }
        }
        // One report is enough here: a replica only receives an order that is signed already, and the members
        // that know it may be too few to continue.
        if let Some(newest) = statuses().max_by_key(|status| status.configuration) {
            let is_behind = |status: &&NodeStatus| {
                status.configuration < newest.configuration && status.members != newest.members
            };
            let behind = statuses().filter(is_behind).map(|status| status.replica);
            repairs.extend(behind.map(|replica| Repair::Introduce { replica }));
        }
        repairs.extend(due(statuses(), diagnosis.n, diagnosis.f).map(|version| Repair::Upgrade { version }));
        repairs
    }

    fn note_vote(&mut self, replica: ReplicaId, now: Duration) {
        let Some(attempt) = self.attempts.get_mut(&replica) else { return };
        attempt.waits = false;
        if now.saturating_sub(*attempt.well_since.get_or_insert(now)) >= WELL_AFTER {
            self.attempts.remove(&replica);
        }
    }

    /// Replaces a replica that has lost its keys for long enough, unless the service lacks others as well.
    fn replace(&mut self, diagnosis: &Diagnosis, now: Duration) -> Option<Repair> {
        let lost = diagnosis.problems.iter().filter_map(|problem| match problem {
            Problem::Broken { replica, last } if last.cause == Cause::DirectoryLost => Some(*replica),
            _ => None,
        });
        let lost: Vec<ReplicaId> = lost.collect();
        self.lost.retain(|replica, _| lost.contains(replica));
        for replica in &lost {
            self.lost.entry(*replica).or_insert(now);
        }
        let survives = diagnosis.f > 0 && diagnosis.up >= diagnosis.needed;
        let mut due = self.lost.iter().filter(|(_, since)| now.saturating_sub(**since) >= REPLACE_AFTER);
        let (replica, _) = due.next().filter(|_| survives)?;
        Some(Repair::Replace { replica: *replica })
    }

    /// Replaces a replica whose state is wrong again and again, or which lies, by one with fresh keys.
    fn suspect(&mut self, diagnosis: &Diagnosis, now: Duration) -> Option<Repair> {
        let dissenting: BTreeSet<ReplicaId> = diagnosis
            .problems
            .iter()
            .filter_map(|problem| match problem {
                Problem::Dissent { slot, replicas, is_survived: true } => {
                    let is_other =
                        |status: &NodeStatus| status.executed == *slot && !replicas.contains(&status.replica);
                    Some(replicas).filter(|_| diagnosis.reports().confirm(is_other))
                }
                _ => None,
            })
            .flatten()
            .copied()
            .collect();
        self.dissenting.retain(|replica, _| dissenting.contains(replica));
        for replica in dissenting {
            self.dissenting.entry(replica).or_insert(now);
        }
        let lasting =
            self.dissenting.iter().filter(|(_, since)| now.saturating_sub(**since) >= SUSPECT_AFTER);
        let often_wrong = diagnosis.problems.iter().filter_map(|problem| match problem {
            Problem::StateOftenWrong { replica } | Problem::Accused { replica } => Some(replica),
            _ => None,
        });
        let replica = *often_wrong.chain(lasting.map(|(replica, _)| replica)).next()?;
        // The service has to go on without it.
        let survives = diagnosis.f > 0 && diagnosis.up > diagnosis.needed;
        survives.then_some(Repair::ReplaceSuspect { replica })
    }

    /// Has new shares dealt if a member needs one, while all members can take part.
    fn refresh(&mut self, diagnosis: &Diagnosis, now: Duration) -> Option<Repair> {
        let is_need = |problem: &Problem| matches!(problem, Problem::NoShare(_) | Problem::OldShares(_));
        self.needs_shares = diagnosis.problems.iter().any(is_need).then(|| self.needs_shares.unwrap_or(now));
        let is_due = now.saturating_sub(self.needs_shares?) >= REFRESH_AFTER;
        (is_due && diagnosis.verdict == Verdict::Healthy).then_some(Repair::Refresh)
    }

    /// Restarts a replica, or lets it wait.
    fn restart(&mut self, replica: ReplicaId, now: Duration) -> Option<Repair> {
        let fresh = Attempt { count: 0, next: now, waits: false, well_since: None };
        let attempt = self.attempts.entry(replica).or_insert(fresh);
        attempt.well_since = None;
        if now < attempt.next {
            let pause_ms = u64::try_from((attempt.next - now).as_millis()).unwrap_or(u64::MAX);
            let is_news = !std::mem::replace(&mut attempt.waits, true);
            return is_news.then_some(Repair::Wait { replica, pause_ms });
        }
        let pause = BACK_OFF.saturating_mul(1 << attempt.count.min(16)).min(BACK_OFF_MAX);
        *attempt = Attempt { count: attempt.count.saturating_add(1), next: now + pause, ..fresh };
        Some(Repair::Restart { replica })
    }
}

#[derive(Clone, PartialEq, Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The health has changed.
    Health {
        #[serde(flatten)]
        status: Box<ServiceStatus>,
        /// The changes, a line for each.
        #[serde(skip)]
        news: Vec<String>,
    },
    #[serde(rename = "mended")]
    Repaired(Repair),
    #[serde(rename = "not_mended")]
    NotRepaired { error: String },
    /// Another command stopped the service.
    TakenDown { name: ServiceName },
}

/// Supervises a running service. An error never ends it, because the replicas may end with this process.
pub struct Supervision<'a> {
    service: ServiceDir,
    options: &'a DeployOptions,
    provider: &'a dyn Provider,
    supervisor: Supervisor,
    began: Instant,
    /// The service record when it was last readable.
    record: Option<Record>,
    facts: Vec<String>,
    /// Errors of the last round. Each one is reported only once.
    errors: Vec<String>,
}

impl<'a> Supervision<'a> {
    /// `facts` are already known to the user.
    pub fn new(
        service: ServiceDir,
        options: &'a DeployOptions,
        provider: &'a dyn Provider,
        facts: Vec<String>,
    ) -> Self {
        let (supervisor, began) = (Supervisor::default(), Instant::now());
        let (record, errors) = (None, Vec::new());
        Supervision { service, options, provider, supervisor, began, record, facts, errors }
    }

    /// Repairs the service and reports events, until another command stops it.
    pub async fn run(&mut self, mut on_event: impl FnMut(Event)) {
        let monitor = Monitor::start(&self.service).await;
        loop {
            let mut errors = Vec::new();
            match self.look(&mut on_event).await {
                Ok(None) => break,
                Ok(Some(diagnosis)) => {
                    if let Some(record) = &self.record {
                        let shown = monitor.show(&self.service, record, &diagnosis);
                        errors.extend(shown.err().map(|error| error.to_string()));
                    }
                    let repairs = self.supervisor.decide(&diagnosis, self.began.elapsed());
                    for repair in repairs.into_iter().chain(self.due_orders(&diagnosis)) {
                        match repair.perform(&self.service, self.options, self.provider).await {
                            Ok(true) => {
                                on_event(Event::Repaired(repair));
                                // The replicas that this supervisor started belong to it.
                                self.record = self.service.record().ok().flatten().or(self.record.take());
                            }
                            // Another command may have stopped the service and started it again meanwhile.
                            // Its replicas do not belong to this supervisor.
                            Ok(false) => {}
                            Err(error) => errors.push(error.to_string()),
                        }
                    }
                }
                Err(error) => errors.push(error.to_string()),
            }
            for error in errors.iter().filter(|error| !self.errors.contains(error)) {
                on_event(Event::NotRepaired { error: error.clone() });
            }
            self.errors = errors;
            sleep(LOOK).await;
        }
        on_event(Event::TakenDown { name: self.service.name().clone() });
    }

    /// The repairs by which the log names the builds, settings, clients and members that the administrator
    /// has chosen.
    fn due_orders(&self, diagnosis: &Diagnosis) -> impl Iterator<Item = Repair> + use<> {
        let (service, replicas) = (&self.service, &diagnosis.replicas);
        let release = self.record.as_ref().and_then(|record| releases::due(service, record, replicas));
        let standing = self.record.as_ref().map(|record| settings::standing(service, record, replicas));
        let sets = matches!(standing, Some(Standing::Due(_)));
        let rights = self.record.as_ref().map(|record| rights::standing(record, replicas));
        let admits = matches!(rights, Some(rights::Standing::Due(_)));
        let regroup = self.record.as_ref().and_then(|record| {
            let due = record.rejuvenation.filter(|plan| plan.at <= clock());
            match &record.change {
                Some(_) => Some(Repair::Regroup),
                None if diagnosis.verdict == Verdict::Healthy => {
                    due.map(|plan| Repair::Replace { replica: plan.next })
                }
                None => None,
            }
        });
        let orders = [release.map(|_| Repair::Release), sets.then_some(Repair::Settings)];
        orders.into_iter().flatten().chain(admits.then_some(Repair::Rights)).chain(regroup)
    }

    /// Examines the service and reports its health if that has changed. `None` if another command stopped the
    /// service.
    async fn look(&mut self, on_event: &mut impl FnMut(Event)) -> Result<Option<Diagnosis>, DeployError> {
        follow_addresses(&self.service, self.provider).await?;
        let Some(record) = self.service.record()? else {
            let still_runs = match &self.record {
                Some(known) => !running(self.provider, known).await.is_empty(),
                None => false,
            };
            let missing = || ServiceError::Missing { path: self.service.path() }.into();
            return if still_runs { Err(missing()) } else { Ok(None) };
        };
        if record.stopped || self.is_over(&record) {
            return Ok(None);
        }
        let record = self.record.insert(record);
        if !record.watcher.as_ref().is_some_and(is_seen) {
            watch_over(&self.service)?;
        }
        let diagnosis = health(&self.service, record, self.provider, ASK_PATIENCE).await?;
        let status = ServiceStatus::new(diagnosis.clone(), record);
        let facts = status.facts();
        let news: Vec<String> = facts.iter().filter(|fact| !self.facts.contains(fact)).cloned().collect();
        if !news.is_empty() {
            on_event(Event::Health { status: Box::new(status), news });
        }
        self.facts = facts;
        Ok(Some(diagnosis))
    }

    /// Whether other commands stopped the service and started it again, so that it is no longer this
    /// command's to end.
    pub fn is_replaced(&self) -> bool {
        self.service.record().is_ok_and(|record| record.is_some_and(|record| self.is_another(&record)))
    }

    /// Whether the service is no longer this supervisor's. One in the background stays with the service when
    /// all processes are replaced, until another one has taken over.
    fn is_over(&self, record: &Record) -> bool {
        let is_other = |watcher: &Handle| *watcher != this() && is_seen(watcher);
        match self.options.lifetime {
            Lifetime::Detached => record.watcher.as_ref().is_some_and(is_other),
            Lifetime::WithParent => self.is_another(record),
        }
    }

    /// Whether none of the replicas is left that this supervisor knows.
    fn is_another(&self, record: &Record) -> bool {
        self.record.as_ref().is_some_and(|known| {
            let mut pairs = known.replicas.iter().zip(&record.replicas);
            pairs.all(|(known, now)| !known.handle.is_same_start(&now.handle))
        })
    }
}

/// Records this process as the supervisor of a service, unless another one is alive.
fn watch_over(service: &ServiceDir) -> Result<(), DeployError> {
    // If another command is changing the service, the next round repeats this.
    let Some(_lock) = service.try_lock()? else { return Ok(()) };
    let Some(mut record) = service.record()? else { return Ok(()) };
    if !record.watcher.as_ref().is_some_and(is_seen) {
        record.watcher = Some(this());
        service.keep(&record)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::{four_with, gone as ended, gone_of, up};
    use crate::problem::{NewIncarnation, Watch};
    use crate::replica_health::{ReplicaHealth, ReplicaState};
    use crate::service::tests::blueprint;
    use smr_crypto::{Digest, PublicKey};
    use smr_node::Cause;
    use smr_plan::Blueprint;
    use smr_wire::ConfigurationNumber;

    fn seen(blueprint: &Blueprint, replicas: Vec<ReplicaHealth>) -> Diagnosis {
        Diagnosis::of(&Record::new(blueprint.clone()), Watch::Kept, replicas)
    }

    fn hybrid() -> Blueprint {
        let mut blueprint = blueprint("kv", 1);
        (blueprint.protocol, blueprint.replicas) = ("ebawa".to_owned(), 3);
        blueprint
    }

    #[test]
    fn the_pause_before_a_restart_doubles_until_the_replica_has_voted_for_a_minute() {
        let (blueprint, mut supervisor) = (hybrid(), Supervisor::default());
        let gone = seen(&blueprint, vec![up(0), ended(1), up(2)]);
        let at = Duration::from_secs;
        let restart = [Repair::Restart { replica: ReplicaId(1) }];
        let (mut starts, mut waits) = (Vec::new(), Vec::new());
        for now in 0..200 {
            match supervisor.decide(&gone, at(now))[..] {
                [Repair::Restart { replica: ReplicaId(1) }] => starts.push(now),
                [Repair::Wait { replica: ReplicaId(1), pause_ms }] => waits.push((now, pause_ms)),
                ref other => assert!(other.is_empty(), "{other:?}"),
            }
        }
        assert_eq!(starts, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
        assert_eq!(waits[..3], [(2, 1000), (4, 3000), (8, 7000)], "reported once for each end");
        assert_eq!(waits.len(), 8);
        let well = seen(&blueprint, vec![up(0), up(1), up(2)]);
        for now in [200, 240] {
            assert_eq!(supervisor.decide(&well, at(now)), []);
        }
        let wait = [Repair::Wait { replica: ReplicaId(1), pause_ms: 2000 }];
        assert_eq!(supervisor.decide(&gone, at(241)), wait, "it voted for less than a minute");
        assert_eq!(supervisor.decide(&well, at(242)), []);
        assert_eq!(supervisor.decide(&well, at(302)), []);
        assert_eq!(supervisor.decide(&gone, at(303)), restart, "at once, as the first time");
    }

    #[test]
    fn a_replica_without_its_keys_is_replaced_after_a_while() {
        let (blueprint, mut supervisor) = (hybrid(), Supervisor::default());
        let lost = seen(&blueprint, vec![up(0), gone_of(1, Cause::DirectoryLost), up(2)]);
        let well = seen(&blueprint, vec![up(0), up(1), up(2)]);
        let at = |seconds: u64| Duration::from_secs(seconds);
        let replace = [Repair::Replace { replica: ReplicaId(1) }];
        assert_eq!(supervisor.decide(&lost, at(0)), []);
        assert_eq!(supervisor.decide(&lost, at(599)), []);
        assert_eq!(supervisor.decide(&well, at(600)), [], "its directory was put back");
        assert_eq!(supervisor.decide(&lost, at(601)), []);
        assert_eq!(supervisor.decide(&lost, at(1201)), replace);
        let stopped = seen(&blueprint, vec![up(0), gone_of(1, Cause::DirectoryLost), ended(2)]);
        assert_eq!(supervisor.decide(&stopped, at(1202)), [], "the others could not go on");
    }

    #[test]
    fn a_replica_that_missed_the_list_of_clients_is_told_once_it_answers() {
        let mut record = Record::new(hybrid());
        record.untold = [ReplicaId(1)].into();
        let decided = |replica| {
            let diagnosis = Diagnosis::of(&record, Watch::Kept, vec![up(0), replica, up(2)]);
            Supervisor::default().decide(&diagnosis, Duration::ZERO)
        };
        assert_eq!(decided(up(1)), [Repair::Admit { replica: ReplicaId(1) }]);
        assert_eq!(decided(ended(1)), [Repair::Restart { replica: ReplicaId(1) }]);
    }

    #[test]
    fn a_replica_is_not_started_again_where_that_cures_nothing() {
        let starts = |blueprint: &Blueprint, cause| {
            let others = (0..blueprint.replicas).map(up).skip(1);
            let gone = seen(blueprint, [gone_of(0, cause)].into_iter().chain(others).collect());
            !Supervisor::default().decide(&gone, Duration::ZERO).is_empty()
        };
        let cured = [Cause::DiskFull, Cause::CoreLost, Cause::Panicked, Cause::Killed { signal: 9 }];
        let forgot = [Cause::LogDamaged, Cause::LogLost];
        let not = [Cause::Unfit, Cause::DirectoryLost];
        assert!(cured.into_iter().chain(forgot).all(|cause| starts(&hybrid(), cause)));
        assert!(!not.into_iter().any(|cause| starts(&hybrid(), cause)));
        let mut alone = blueprint("kv", 0);
        alone.durability = smr_plan::Durability::Disk;
        assert!(cured.into_iter().all(|cause| starts(&alone, cause)));
        assert!(!forgot.into_iter().any(|cause| starts(&alone, cause)), "no other replica can readmit it");
    }

    #[test]
    fn a_replica_that_is_often_wrong_or_lies_is_replaced() {
        let with = |change: &dyn Fn(&mut NodeStatus)| {
            let replicas = four_with(|status| {
                if status.replica == ReplicaId(2) {
                    change(status);
                }
            });
            seen(&blueprint("kv", 1), replicas)
        };
        let replaced = [Repair::ReplaceSuspect { replica: ReplicaId(2) }];
        let accused = seen(&blueprint("kv", 1), four_with(|status| status.accused = [ReplicaId(2)].into()));
        assert_eq!(Supervisor::default().decide(&accused, Duration::ZERO), replaced);
        let wrong = with(&|status| status.heals = 3);
        assert_eq!(Supervisor::default().decide(&wrong, Duration::ZERO), replaced);
        let lies = with(&|status| status.digest = Digest([7; 32]));
        let mut supervisor = Supervisor::default();
        assert_eq!(supervisor.decide(&lies, Duration::ZERO), [], "it may heal");
        assert_eq!(supervisor.decide(&lies, SUSPECT_AFTER), replaced);
        let fewer = seen(&blueprint("kv", 1), wrong.replicas.into_iter().skip(1).collect());
        assert!(!Supervisor::default().decide(&fewer, Duration::ZERO).contains(&replaced[0]));
    }

    #[test]
    fn a_member_that_lacks_its_share_for_a_minute_gets_a_new_one() {
        let lacks =
            seen(&blueprint("kv", 1), four_with(|status| status.share = status.replica != ReplicaId(2)));
        let mut supervisor = Supervisor::default();
        let refreshes = |now: &u64| supervisor.decide(&lacks, Duration::from_secs(*now)) == [Repair::Refresh];
        assert_eq!((0..100).find(refreshes), Some(60));
    }

    #[test]
    fn a_replica_with_a_new_incarnation_is_readmitted_in_its_configuration() {
        let (blueprint, mut supervisor) = (hybrid(), Supervisor::default());
        let mut anew = up(1);
        let incarnation = PublicKey([7; 32]);
        if let ReplicaState::Up { status } = &mut anew.state {
            status.votes = false;
            status.configuration = ConfigurationNumber(3);
            status.incarnation = incarnation;
        }
        let alone = supervisor.decide(&seen(&blueprint, vec![up(0), anew.clone(), up(2)]), Duration::ZERO);
        assert_eq!(alone, [], "a single replica may lie about the configuration");
        let mut other = up(0);
        if let ReplicaState::Up { status } = &mut other.state {
            status.configuration = ConfigurationNumber(3);
        }
        let decided = supervisor.decide(&seen(&blueprint, vec![other, anew, up(2)]), Duration::ZERO);
        let (replica, configuration) = (ReplicaId(1), ConfigurationNumber(3));
        assert_eq!(decided, [Repair::Readmit(NewIncarnation { replica, configuration, incarnation })]);
    }

    #[test]
    fn replicas_with_endless_commands_are_renewed_one_at_a_time_while_all_others_serve() {
        let busy = |replica| {
            let mut of = up(replica);
            if let ReplicaState::Up { status } = &mut of.state {
                status.endless = 1;
            }
            of
        };
        let decided = |replicas| Supervisor::default().decide(&seen(&hybrid(), replicas), Duration::ZERO);
        assert_eq!(decided(vec![busy(0), busy(1), up(2)]), [Repair::Renew { replica: ReplicaId(0) }]);
        assert_eq!(decided(vec![busy(0), up(1), ended(2)]), [Repair::Restart { replica: ReplicaId(2) }]);
    }

    #[test]
    fn trusted_cores_are_replaced_together_where_too_few_are_left_and_the_state_is_on_disk() {
        let at = |configuration, votes| {
            let mut of = up(0);
            if let ReplicaState::Up { status } = &mut of.state {
                (status.votes, status.configuration) = (votes, ConfigurationNumber(configuration));
            }
            of
        };
        let mut on_disk = hybrid();
        on_disk.durability = smr_plan::Durability::Disk;
        let decided = |blueprint: &Blueprint, replicas| {
            Supervisor::default().decide(&seen(blueprint, replicas), Duration::ZERO)
        };
        assert_eq!(decided(&on_disk, vec![at(0, true), at(0, false), at(0, false)]), [Repair::Revive]);
        let behind = decided(&on_disk, vec![at(1, false), at(0, true), at(0, true)]);
        assert_eq!(behind, [Repair::Revive], "the voting replicas are in a configuration that has ended");
        let one = decided(&on_disk, vec![at(0, true), at(0, true), at(0, false)]);
        assert!(matches!(one[..], [Repair::Readmit(_)]), "{one:?}");
        let in_memory = decided(&hybrid(), vec![at(0, true), at(0, false), at(0, false)]);
        assert!(in_memory.iter().all(|repair| matches!(repair, Repair::Readmit(_))), "{in_memory:?}");
    }

    #[test]
    fn a_replica_in_memory_comes_back_as_long_as_enough_others_have_the_state() {
        let (blueprint, mut supervisor) = (blueprint("kv", 1), Supervisor::default());
        let gone = seen(&blueprint, vec![up(0), ended(1), up(2), up(3)]);
        let replica = ReplicaId(1);
        assert_eq!(supervisor.decide(&gone, Duration::ZERO), [Repair::Restart { replica }]);
        let too_many = seen(&blueprint, vec![up(0), ended(1), ended(2), up(3)]);
        assert_eq!(Supervisor::default().decide(&too_many, Duration::ZERO), []);
    }
}
