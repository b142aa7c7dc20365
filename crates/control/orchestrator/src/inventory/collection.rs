//! Collects the facts about the replicas of a service: whether they run, their own reports, their exit
//! reports and damages.
//!
//! A running replica holds a lock in its directory. A replica of an earlier release with its state in memory
//! holds none. If its process is not visible either, it is asked at its address.

use std::collections::BTreeSet;
use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::{join_all, select_all, try_join_all};
use smr_machines::machine::{Location, Seen};
use smr_machines::process::is_seen;
use smr_machines::{Handle, Provider};
use smr_node::operator::{Client, OperatorError};
use smr_node::{Cause, ExitReport, NodeStatus, clock};
use smr_records::blueprint::{is_on_disk, needed};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::vitals::{LOG_STALLS_MS, Vitals};
use smr_transport::dial::dial;
use smr_transport::tls::ChannelKey;
use smr_wire::{ReplicaId, Timestamp};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Detail, Inventory, Partner};
use crate::inventory::deposits::Deposits;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::inventory::targets::metrics_of;
use crate::inventory::trend::Trend;

/// Time limit for each answer of a replica.
pub const ASK_TIMEOUT: Duration = Duration::from_secs(5);

/// [`health`] does not wait for a machine that neither accepts nor refuses a connection within this time. It
/// covers one repetition of a lost first packet, which Linux sends after 1 s.
const GONE_AFTER: Duration = Duration::from_millis(1250);

/// A machine that answers within this time needs no probe.
const PROBE_AFTER: Duration = Duration::from_millis(100);

/// Time for a search for agents that the record lacks. It delays each look while most machines are down.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(700);

const LOOK_AGAIN: Duration = Duration::from_millis(250);

const DISK_LOOKS: usize = 8;
const DISK_LOOK_PAUSE: Duration = Duration::from_millis(10);

/// Damage counts for 90 days. Afterwards the disk may have been replaced.
const DAMAGE_COUNTS_MS: u64 = 90 * 24 * 3_600_000;

/// Asks every replica of a service for its status. Each has `time_limit` to answer, unless its machine is
/// gone. The result is for people: no plan may depend on it.
///
/// # Errors
/// The files of the service cannot be used.
pub async fn health(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    time_limit: Duration,
) -> Result<Diagnosis, ServiceError> {
    let (watch, mut trend, mut first) = (watch_of(record), Trend::default(), None);
    let gone = Gone::default();
    let asking = Asking { service, record, provider, detail: Detail::Reports, time_limit, gone: Some(&gone) };
    loop {
        let next = Instant::now() + LOOK_AGAIN;
        let Inventory { replicas, behind, .. } = asking.collect().await?;
        let now = Instant::now();
        let now = now - *first.get_or_insert(now);
        let diagnosis = trend.step(record, watch, replicas, now).unless(behind.as_ref());
        if !trend.is_in_doubt(&diagnosis, now) {
            return Ok(diagnosis);
        }
        sleep_until(next).await;
    }
}

/// The diagnosis of a service that cannot answer until an operator acts, because too few replicas run and no
/// supervisor restarts them. `None` if the service may answer.
///
/// # Errors
/// The files of the service cannot be used.
pub async fn needs_help(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    time_limit: Duration,
) -> Result<Option<Diagnosis>, ServiceError> {
    // A service in memory loses its state when more replicas end than it survives.
    if watch_of(record) == Watch::Kept && is_on_disk(&record.blueprint) {
        return Ok(None);
    }
    let run = places(service, record, provider).await?.iter().filter(|seen| seen.location.runs()).count();
    if run >= needed(&record.blueprint) {
        return Ok(None);
    }
    health(service, record, provider, time_limit).await.map(Some)
}

/// Whether a supervisor runs. It does not restart replicas of a stopped service.
pub fn watch_of(record: &Record) -> Watch {
    let is_watched = record.watcher.as_ref().is_some_and(is_seen);
    if is_watched && !record.stopped { Watch::Kept } else { Watch::Left }
}

/// The facts for a round of the planner. Each replica has `timeout` to answer.
pub(crate) async fn collect(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    detail: Detail,
    timeout: Duration,
) -> Result<Inventory, ServiceError> {
    Asking { service, record, provider, detail, time_limit: timeout, gone: None }.collect().await
}

/// The replicas whose machines were gone at an earlier look.
type Gone = Mutex<BTreeSet<ReplicaId>>;

/// One look at a service.
struct Asking<'a> {
    service: &'a ServiceDir,
    record: &'a Record,
    provider: &'a dyn Provider,
    detail: Detail,
    time_limit: Duration,
    /// `None` if every machine gets its full time, however far it is.
    gone: Option<&'a Gone>,
}

/// The report of a replica, or why there is none. `None` if it was not asked.
type Report = Option<Result<(NodeStatus, Vitals), OperatorError>>;

impl Asking<'_> {
    async fn collect(&self) -> Result<Inventory, ServiceError> {
        let current = match self.service.administrator() {
            // Several administrators have it. Replicas that exit can be restarted without it.
            Err(ServiceError::KeyLost { .. }) => None,
            key => Some(key?),
        };
        let keys = [current, self.service.begun_administrator()?.map(|seed| ChannelKey::from_seed(&seed))];
        let looks =
            try_join_all(self.record.replica_ids().map(|replica| self.ask_unless_gone(replica, &keys)));
        let (looks, partner) = tokio::try_join!(looks, Box::pin(self.partner(keys[0].as_ref())))?;
        let (machines, (current, next)): (Vec<_>, (Vec<_>, Vec<_>)) = looks.into_iter().unzip();
        let accepted = |reports: &[Report]| reports.iter().flatten().filter(|report| report.is_ok()).count();
        let accept_next_key = accepted(&next);
        let reports = match &keys {
            [_, Some(_)] if accepted(&current) == 0 => Some(next),
            [key, _] => key.as_ref().map(|_| current),
        };
        Ok(Inventory { partner, accept_next_key, ..inventory(self, machines, reports).await? })
    }

    /// Only the planner needs these facts.
    async fn partner(&self, key: Option<&ChannelKey>) -> Result<Option<Partner>, ServiceError> {
        let Some(handover) = self.record.handover.as_ref().filter(|_| self.gone.is_none()) else {
            return Ok(None);
        };
        let (replica, record) = (handover.replica, &self.record.swapped());
        let machine = match handover.partner.handle.agent() {
            Some(away) if away.is_unfinished() => Seen::out_of_reach(),
            _ => place(self.service, record, self.provider, replica).await?,
        };
        // Without a genesis, it accepts no connection.
        let key = key.filter(|_| machine.has_genesis);
        let of = |state| ReplicaHealth::new(replica, state);
        let health = match (Asking { record, ..*self }).report(replica, &machine, key).await {
            _ if !machine.location.runs() => of(ReplicaState::Ended { last: machine.exit_report.clone() }),
            Some(Ok((status, vitals))) => {
                ReplicaHealth { vitals, ..of(ReplicaState::answered(replica, status)) }
            }
            _ => of(ReplicaState::Down { reason: String::new(), is_away: machine.location.is_away() }),
        };
        Ok(Some(Partner { health, machine }))
    }

    async fn ask_unless_gone(
        &self,
        replica: ReplicaId,
        keys: &[Option<ChannelKey>; 2],
    ) -> Result<(Seen, (Report, Report)), ServiceError> {
        let kept = &self.record.replicas[replica.index()];
        // The reason of a cluster is worth the wait.
        let Some((gone, away)) =
            self.gone.zip(kept.handle.agent().filter(|away| away.place.cluster().is_none()))
        else {
            return self.ask(replica, keys).await;
        };
        let gone = || gone.lock().unwrap_or_else(PoisonError::into_inner);
        if !gone().contains(&replica) {
            let of_replica = kept.public.as_ref().map(|public| public.address.clone());
            tokio::select! {
                asked = self.ask(replica, keys) => return asked,
                true = is_gone(of_replica.into_iter().chain([away.address()]).collect()) => gone().insert(replica),
            };
        }
        let silence = || io::Error::new(io::ErrorKind::TimedOut, "the machine does not answer");
        let report = || Some(Err(OperatorError::Unreachable(silence())));
        Ok((Seen { pid: kept.handle.pid(), ..Seen::out_of_reach() }, (report(), report())))
    }

    /// Asks the machine of a replica, and then the replica with the administrator's current and next key.
    async fn ask(
        &self,
        replica: ReplicaId,
        [current, next]: &[Option<ChannelKey>; 2],
    ) -> Result<(Seen, (Report, Report)), ServiceError> {
        let seen = place(self.service, self.record, self.provider, replica).await?;
        let reports = tokio::join!(
            self.report(replica, &seen, current.as_ref()),
            self.report(replica, &seen, next.as_ref())
        );
        Ok((seen, reports))
    }

    async fn report(&self, replica: ReplicaId, seen: &Seen, key: Option<&ChannelKey>) -> Report {
        let public = self.record.replicas[replica.index()].public.as_ref();
        let public = public.filter(|_| self.detail != Detail::Stores && seen.listens())?;
        // A replica that has moved answers at its new address only.
        let address = seen.current().map_or(&public.address, |current| &current.replica.address);
        let client = Client::connect(address, public.channel, key?, self.time_limit);
        let split = |mut status: NodeStatus| {
            let vitals = std::mem::take(&mut status.vitals);
            (status, vitals)
        };
        Some(async { client.await?.status().await.map(split) }.await)
    }
}

/// Whether a machine neither accepts nor refuses a connection at any of these addresses in time.
async fn is_gone(addresses: Vec<String>) -> bool {
    sleep(PROBE_AFTER).await;
    let probes = addresses.iter().map(|address| {
        Box::pin(async move {
            let connected: io::Result<()> = dial(address, GONE_AFTER, |_| async { Ok(()) }).await;
            if connected.is_err_and(|error| error.kind() != io::ErrorKind::ConnectionRefused) {
                pending::<()>().await;
            }
        })
    });
    timeout(GONE_AFTER.saturating_sub(PROBE_AFTER), select_all(probes)).await.is_err()
}

/// Concludes from the answers. There are no `reports` without the administrator's key.
async fn inventory(
    &Asking { service, record, provider, detail, time_limit: timeout, .. }: &Asking<'_>,
    machines: Vec<Seen>,
    reports: Option<Vec<Report>>,
) -> Result<Inventory, ServiceError> {
    let mut record = record.clone();
    record.follow(&machines);
    let mut inventory = Inventory { watch: watch_of(&record), ..Inventory::default() };
    // Commands look at the stores before their first step, and must not miss a slow agent then.
    let search_timeout = if detail == Detail::Stores { timeout } else { SEARCH_TIMEOUT };
    inventory.deposits = Deposits::collect(service, &record, provider, &machines, search_timeout).await?;
    let (is_keyless, mut reports) = (reports.is_none(), reports.into_iter().flatten());
    for ((replica, kept), seen) in record.replica_ids().zip(&record.replicas).zip(&machines) {
        let is_away = is_keyless || seen.location.is_away();
        let down = |reason| ReplicaState::Down { reason, is_away };
        let mut vitals = Vitals::default();
        let state = match reports.next().flatten() {
            // A replica writes its exit report before it exits.
            _ if !seen.location.runs() => ReplicaState::Ended { last: exit_report(&record, replica, seen) },
            None if is_keyless => down("the administrator's key is not here".to_owned()),
            None => down("it has not published its keys".to_owned()),
            Some(Ok((status, reported))) => {
                vitals = reported;
                ReplicaState::answered(replica, status)
            }
            // A busy replica often waits for its disk, so one look is not enough.
            Some(Err(_)) if seen.waits_for_disk && keeps_waiting(provider, &kept.handle).await => {
                vitals.log_write_ms = LOG_STALLS_MS;
                down("it waits for its disk, and does not answer".to_owned())
            }
            Some(Err(error)) => down(seen.obstacle.clone().unwrap_or_else(|| error.to_string())),
        };
        let mut health = ReplicaHealth {
            address: kept.public.as_ref().map(|public| public.address.clone()),
            metrics: metrics_of(service, replica, seen),
            damages: seen.damages.clone().filter(|damages| clock().since(damages.last) < DAMAGE_COUNTS_MS),
            vitals,
            ..ReplicaHealth::new(replica, state)
        };
        let its_clock = health.status().and_then(|status| status.clock);
        health.clock_ahead_ms = its_clock.map(|its| ms(its).saturating_sub(ms(clock())));
        if health.has_ended() && detail != Detail::Reports {
            match provider.examine(&kept.handle).await {
                Ok(store) => inventory.stores.extend([(replica, store)]),
                Err(error) => inventory
                    .errors
                    .push(format!("the store of replica {replica} cannot be examined: {error}")),
            }
        }
        inventory.replicas.push(health);
    }
    if record.descriptor.is_none() && inventory.replicas.iter().all(ReplicaHealth::serves) {
        let state = |mut client: Client| async move { client.service().await };
        let answers = ask_all(service, &record, timeout, |_| true, state).await?.into_iter();
        inventory.statements.extend(answers.filter_map(|(replica, answer)| Some((replica, answer.ok()??))));
    }
    inventory.machines = machines;
    if inventory.find_behind(&record, service.last_order().as_deref()).is_some() {
        // A command of this machine may have changed the service since the record was read.
        let stored = service.record()?.unwrap_or(record);
        inventory.behind = inventory.find_behind(&stored, service.last_order().as_deref());
        let later = inventory.deposits.superseding(&stored);
        // Root may look at the service of another user, and a disk may be full.
        if later > service.later_revision().as_ref() && service.check_root().is_ok() {
            let _ = service.keep_later_revision(later);
        }
    }
    Ok(inventory)
}

/// Whether each of several looks finds a replica waiting for its disk.
async fn keeps_waiting(provider: &dyn Provider, handle: &Handle) -> bool {
    for _ in 0..DISK_LOOKS {
        sleep(DISK_LOOK_PAUSE).await;
        if !provider.look(handle).await.is_ok_and(|seen| seen.waits_for_disk) {
            return false;
        }
    }
    true
}

/// Checks that the machines of a service show no later change that its record lacks.
///
/// # Errors
/// The record is behind, or the machines cannot be asked.
pub async fn check_current(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<(), ServiceError> {
    let behind = collect(service, record, provider, Detail::Stores, ASK_TIMEOUT).await?.behind;
    behind.map_or(Ok(()), |behind| Err(behind.into()))
}

/// The facts about each replica, by replica number.
pub(crate) async fn look(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    timeout: Duration,
) -> Result<Vec<ReplicaHealth>, ServiceError> {
    Ok(collect(service, record, provider, Detail::Reports, timeout).await?.replicas)
}

fn ms(time: Timestamp) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

/// What the machine of each replica reports of it, by replica number.
///
/// # Errors
/// The files of the service cannot be read.
pub async fn places(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<Vec<Seen>, ServiceError> {
    try_join_all(record.replica_ids().map(|replica| place(service, record, provider, replica))).await
}

async fn place(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    replica: ReplicaId,
) -> Result<Seen, ServiceError> {
    let mut seen = provider.look(&record.replicas[replica.index()].handle).await?;
    // Only the replica itself can show that it runs.
    if seen.location == Location::Unlocked && reach(service, record, replica).await?.is_none() {
        seen.location = Location::Ended;
    }
    Ok(seen)
}

/// The replicas that run.
pub async fn running(provider: &dyn Provider, record: &Record) -> BTreeSet<ReplicaId> {
    let looks = join_all(record.replicas.iter().map(|kept| provider.runs(&kept.handle))).await;
    let running = looks.into_iter().enumerate().filter(|(_, runs)| *runs);
    running.map(|(index, _)| ReplicaId::at(index)).collect()
}

/// Why the current process of a replica has ended. `None` if there is no report.
pub(crate) fn exit_report(record: &Record, replica: ReplicaId, seen: &Seen) -> Option<ExitReport> {
    // A new replica gets its genesis only after it has published its keys.
    if record.service.is_some() && record.identity(replica).is_some() && !seen.has_genesis {
        let words = match &seen.obstacle {
            Some(obstacle) => format!("Its keys were on its volume, and {obstacle}"),
            None => format!(
                "Its keys were in {}. If you have a copy, put it back; of an old copy, leave out `store`",
                seen.dir.display()
            ),
        };
        return Some(ExitReport::new(seen.pid, Cause::DirectoryLost, &words));
    }
    // An agent that was stopped with its replica cannot send the report, nor name the process.
    let was_stopped = || record.stopped && seen.process.is_none() && !seen.location.runs();
    seen.exit_report.clone().or_else(|| was_stopped().then(|| ExitReport::new(seen.pid, Cause::Told, "")))
}

/// Connects to a replica as the administrator. `None` if it does not answer.
pub(crate) async fn reach(
    service: &ServiceDir,
    record: &Record,
    replica: ReplicaId,
) -> Result<Option<Client>, ServiceError> {
    let itself = |client| async { Ok(client) };
    let mut clients = ask_all(service, record, ASK_TIMEOUT, |other| other == replica, itself).await?;
    Ok(clients.pop().and_then(|(_, client)| client.ok()))
}

/// Asks all of these replicas that have published an address. They are asked in parallel, because each may be
/// silent for the whole `time_limit`.
///
/// # Errors
/// The administrator's key cannot be read or created.
pub async fn ask_all<T: Send + 'static, F>(
    service: &ServiceDir,
    record: &Record,
    time_limit: Duration,
    which: impl Fn(ReplicaId) -> bool,
    question: impl FnOnce(Client) -> F + Clone + Send + 'static,
) -> Result<Vec<(ReplicaId, Result<T, OperatorError>)>, ServiceError>
where
    F: Future<Output = Result<T, OperatorError>> + Send + 'static,
{
    Ok(ask_all_as(Arc::new(service.administrator()?), record, time_limit, which, question).await)
}

/// As [`ask_all`], with this key of the administrator.
pub(crate) async fn ask_all_as<T: Send + 'static, F>(
    administrator: Arc<ChannelKey>,
    record: &Record,
    time_limit: Duration,
    which: impl Fn(ReplicaId) -> bool,
    question: impl FnOnce(Client) -> F + Clone + Send + 'static,
) -> Vec<(ReplicaId, Result<T, OperatorError>)>
where
    F: Future<Output = Result<T, OperatorError>> + Send + 'static,
{
    let mut asking = JoinSet::new();
    for (index, kept) in record.replicas.iter().enumerate() {
        let (replica, question) = (ReplicaId::at(index), question.clone());
        let administrator = administrator.clone();
        if let Some(public) = kept.public.clone().filter(|_| which(replica)) {
            asking.spawn(async move {
                let client = Client::connect(&public.address, public.channel, &administrator, time_limit);
                (replica, async { question(client.await?).await }.await)
            });
        }
    }
    let mut answers = asking.join_all().await;
    answers.sort_by_key(|(replica, _)| *replica);
    answers
}

#[cfg(test)]
pub(crate) mod tests {
    use std::fs;
    use std::path::PathBuf;

    use smr_fixtures::blueprint;
    use smr_machines::process::{Processes, this};
    use smr_node::Identity;
    use smr_node::operator::{Answer, Ask};
    use smr_node::serve::{PUBLIC_FILE, PublicFile};
    use smr_records::record::ReplicaRecord;
    use smr_records::service::Home;
    use smr_transport::frame::{read_frame, write_frame};
    use smr_transport::tls::{ALPN_OPERATOR, accept, server_config};
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;
    use tokio::sync::Barrier;

    use super::*;
    use crate::inventory::diagnosis::tests::up;

    /// This process, as the replica in `dir`.
    pub(crate) fn process_in(dir: PathBuf) -> Handle {
        let Handle::Process { pid, began, boot, .. } = this() else { unreachable!("it is a process") };
        Handle::Process { pid, began, boot, dir: Some(dir) }
    }

    /// A replica that accepts one connection. It answers each question for its status once `all` replicas
    /// were asked. `status` gets the number of earlier questions.
    pub(crate) async fn replica(
        service: &ServiceDir,
        all: &Arc<Barrier>,
        status: impl Fn(usize) -> NodeStatus + Send + 'static,
    ) -> ReplicaRecord {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dir = service.replica(status(0).replica.index());
        let (identity, all) = (Identity::create_or_open(&dir).unwrap(), all.clone());
        let address = listener.local_addr().unwrap().to_string();
        let public = identity.public(status(0).incarnation, None, address);
        tokio::spawn(async move {
            let config = server_config(identity.channel(), &[ALPN_OPERATOR]);
            let (mut stream, _) = accept(&config, listener.accept().await.unwrap().0).await.unwrap();
            let mut answered = 0;
            while let Ok(Some(question)) = read_frame(&mut stream, 1 << 20).await {
                let answer = if serde_json::from_slice::<Ask>(&question).unwrap() == Ask::Status {
                    all.wait().await;
                    answered += 1;
                    Answer::Status(Box::new(status(answered - 1)))
                } else {
                    Answer::Ordered
                };
                write_frame(&mut stream, &serde_json::to_vec(&answer).unwrap()).await.unwrap();
                stream.flush().await.unwrap();
            }
        });
        ReplicaRecord { public: Some(public), ..ReplicaRecord::new(process_in(dir)) }
    }

    #[tokio::test]
    async fn running_replicas_are_asked_in_parallel_unless_their_public_file_is_of_another_process() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
        service.create().unwrap();
        let (mut record, all) = (Record::new(blueprint("kv", 1)), Arc::new(Barrier::new(3)));
        for id in 0..4 {
            let status = move |_| up(id).status().unwrap().clone();
            record.replicas.push(replica(&service, &all, status).await);
        }
        fs::write(service.replica(1).join(PUBLIC_FILE), "damaged").unwrap();
        for (index, pid) in [(2, std::process::id()), (3, 1)] {
            let file = PublicFile {
                replica: record.replicas[index].public.clone().unwrap(),
                incarnations: None,
                pid,
                metrics: None,
                begins: smr_replica::FORMAT,
            };
            fs::write(service.replica(index).join(PUBLIC_FILE), serde_json::to_vec(&file).unwrap()).unwrap();
        }
        let replicas = look(&service, &record, &Processes::default(), Duration::from_secs(20)).await.unwrap();
        let answers: Vec<bool> = replicas.iter().map(|health| health.status().is_some()).collect();
        assert_eq!(answers, [true, true, true, false], "{replicas:?}");
    }
}
