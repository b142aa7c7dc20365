//! Keeps the processor limit of each container at what its [`Governor`] decides, and counts core-seconds.
//!
//! Each replica has a task of its own, so an engine that is slow or dead delays neither a repair nor another
//! replica. The engine or the cluster stores the limit, so a new supervisor continues from it.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_machines::ProviderError;
use smr_machines::meter::Limited;
use smr_node::clock;
use smr_pack::governor::{Governor, Sample};
use smr_plan::{Cores, Millicores};
use smr_records::core_seconds::{CoreSeconds, WRITE_EVERY};
use smr_records::record::Record;
use smr_records::service::{Home, ServiceDir};
use smr_wire::ReplicaId;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep};

/// Pause after an engine has failed, or while a container does not run.
const RETRY: Duration = Duration::from_secs(2);

/// The pause doubles up to this. Each attempt may be several logins with `ssh`.
const RETRY_MAX: Duration = Duration::from_secs(16);

/// The limit is read again after so many samples, because another program may have changed it.
const SAMPLES_PER_READ: u32 = 300;

pub(super) struct CoreLimits {
    service: ServiceDir,
    tasks: BTreeMap<ReplicaId, Task>,
}

impl CoreLimits {
    pub(super) fn new(service: &ServiceDir) -> CoreLimits {
        CoreLimits { service: service.clone(), tasks: BTreeMap::new() }
    }

    /// Has a task run for each container of the record that has `cores`. Returns the errors that keep a limit
    /// from following the load. Never waits for an engine.
    pub(super) fn tick(&mut self, record: &Record) -> Vec<String> {
        let limited = record.agents().filter_map(|away| {
            // Few services have such replicas, and only those read their genesis.
            away.place.container_cores()?;
            Some((away.replica, away.limited(self.service.genesis()?.administrator)?))
        });
        let wanted: BTreeMap<ReplicaId, Limited> = limited.collect();
        self.tasks.retain(|replica, task| wanted.get(replica) == Some(&task.container));
        for (replica, container) in wanted {
            self.tasks.entry(replica).or_insert_with(|| Task::start(&self.service, replica, container));
        }
        let failure = |(replica, task): (&ReplicaId, &Task)| {
            let error = task.error.borrow().clone().filter(|_| task.container.cores.is_range())?;
            Some(format!("the cores of replica {replica} do not follow the load: {error}"))
        };
        self.tasks.iter().filter_map(failure).collect()
    }

    pub(super) fn stop(&mut self) {
        self.tasks.clear();
    }
}

/// Stops when it is dropped.
struct Task {
    container: Limited,
    error: watch::Receiver<Option<String>>,
    handle: JoinHandle<()>,
}

impl Task {
    fn start(service: &ServiceDir, replica: ReplicaId, container: Limited) -> Task {
        let (report, error) = watch::channel(None);
        let follower = Follower::new(service.clone(), replica, container.cores, report);
        Task { handle: tokio::spawn(follower.run(container.clone())), container, error }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

struct Follower {
    service: ServiceDir,
    replica: ReplicaId,
    governor: Governor,
    began: Instant,
    counted: CoreSeconds,
    next_write: Instant,
    pause: Duration,
    error: watch::Sender<Option<String>>,
}

impl Follower {
    fn new(
        service: ServiceDir,
        replica: ReplicaId,
        cores: Cores,
        error: watch::Sender<Option<String>>,
    ) -> Follower {
        let (counted, began) = (CoreSeconds::read(&service, replica), Instant::now());
        let governor = Governor::new(cores);
        Follower { service, replica, governor, began, counted, next_write: began, pause: RETRY, error }
    }

    async fn run(mut self, container: Limited) {
        loop {
            match self.follow(&container).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => drop(self.error.send_replace(Some(error.to_string()))),
            }
            sleep(self.pause).await;
            self.pause = RETRY_MAX.min(2 * self.pause);
        }
    }

    /// Reads the limit, and follows [`SAMPLES_PER_READ`] samples. Returns whether the container still runs.
    async fn follow(&mut self, container: &Limited) -> Result<bool, ProviderError> {
        let keys = Home::at(self.service.home().to_owned());
        let Some(mut meter) = container.meter(&keys).await? else { return Ok(false) };
        for _ in 0..SAMPLES_PER_READ {
            let Some((time, limit)) = meter.next().await? else { return Ok(false) };
            let decision = self.governor.step(Sample { at: self.began.elapsed(), time, limit });
            self.counted.used += decision.used_s;
            self.counted.reserved += decision.reserved_s;
            if decision.limit != limit {
                meter.limit(decision.limit).await?;
            }
            self.error.send_replace(None);
            self.pause = RETRY;
            self.note(decision.limit).await;
        }
        Ok(true)
    }

    async fn note(&mut self, limit: Millicores) {
        if self.counted.limit.is_some_and(|(noted, _)| noted == limit) && Instant::now() < self.next_write {
            return;
        }
        self.counted.limit = Some((limit, clock()));
        self.next_write = Instant::now() + WRITE_EVERY;
        let (counted, service, replica) = (self.counted, self.service.clone(), self.replica);
        // The limit follows the load also on a full disk. `status` then shows it as unknown.
        let _ = spawn_blocking(move || counted.write(&service, replica)).await;
    }
}
