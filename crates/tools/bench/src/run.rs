//! The clients of a benchmark on their own runtime: they open their sessions, load the records and measure.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use smr_client::{Client, Config};
use smr_crypto::IdentityKey;
use smr_text::untrusted::one_line;
use smr_wire::Descriptor;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::cost::own_cpu;
use crate::generator::Generator;
use crate::load::{Load, Until, Worker};
use crate::report::{Errors, Report, Tally};
use crate::workload::Workload;

/// Time limit for the first answer to the first client. A working service needs a small part of it.
pub(crate) const FIRST_ANSWER: Duration = Duration::from_secs(5);

/// Time between two reports of progress.
pub(crate) const PROGRESS: Duration = Duration::from_millis(100);

/// One workload against one service. Its methods block, and must be called outside a runtime.
pub struct Run {
    clients: Vec<Client>,
    workload: Workload,
    load: Arc<Load>,
    seed: u64,
    runtime: Runtime,
}

/// The clients of a run.
pub struct Clients {
    /// Their number, at least 1.
    pub count: u32,
    /// A key for each session, at least one. The clients use the sessions in turn. A session has one
    /// connection to each contact that it uses.
    pub keys: Vec<IdentityKey>,
    /// The settings of each session.
    pub config: Config,
}

/// The limits of a measurement. The first that is reached ends it.
#[derive(Clone, Copy, Debug)]
pub struct Length {
    /// Operations of all clients together.
    pub operations: Option<u64>,
    /// Time from the start.
    pub time: Option<Duration>,
}

impl Run {
    /// Creates the clients, which connect in the background. The same `seed` gives the same operations.
    ///
    /// # Errors
    /// The descriptor is invalid, or the system gives no threads.
    pub fn new(
        descriptor: &Descriptor,
        clients: Clients,
        workload: Workload,
        seed: u64,
    ) -> Result<Run, String> {
        let Sessions { clients, runtime } = Sessions::connect(descriptor, clients)?;
        Ok(Run { clients, load: Arc::new(Load::new(&workload)), workload, seed, runtime })
    }

    /// Opens the session of every client. The first client goes alone, to check that the service answers.
    ///
    /// # Errors
    /// The reason why a client got no answer.
    pub fn greet(&self) -> Result<(), String> {
        self.runtime.block_on(async {
            let first = &self.clients[0];
            timeout(FIRST_ANSWER, Worker::greet(first.clone())).await.map_err(|_| silent(first))??;
            let greetings: Vec<_> =
                self.clients.iter().map(|client| tokio::spawn(Worker::greet(client.clone()))).collect();
            for greeting in greetings {
                greeting.await.map_err(|error| error.to_string())??;
            }
            Ok(())
        })
    }

    /// Checks that the service has the records of the workload, in place of [`Run::load`].
    ///
    /// # Errors
    /// A record is missing, or the service did not answer.
    pub fn find_records(&self) -> Result<(), String> {
        self.runtime.block_on(Worker::find_records(&self.clients[0], &self.workload))
    }

    /// Writes the records of the workload. `progress` gets the number of records that were begun.
    ///
    /// # Errors
    /// A write got a wrong answer, or none.
    pub fn load(&self, progress: &dyn Fn(u64)) -> Result<(), Errors> {
        let tally = self.everyone(Until::Loaded, &|begun| progress(begun.min(self.workload.records)));
        if tally.failed() > 0 { Err(tally.errors()) } else { Ok(()) }
    }

    /// Runs the operations of the workload, which the report calls `name`. `progress` gets the number of
    /// operations that were begun.
    pub fn measure(&self, name: &str, length: Length, progress: &dyn Fn(u64)) -> Report {
        let (began, cpu_before) = (Instant::now(), own_cpu());
        let end = length.time.map(|time| began + time);
        let operations = length.operations.unwrap_or(u64::MAX);
        let tally =
            self.everyone(Until::Measured { operations, end }, &|begun| progress(begun.min(operations)));
        let (took, cpu) = (began.elapsed(), own_cpu() - cpu_before);
        let clients = u32::try_from(self.clients.len()).expect("made from a count of that size");
        Report::new(&tally, took, clients, name, &self.workload.ignored).with_generator_cpu(cpu)
    }

    fn everyone(&self, until: Until, progress: &dyn Fn(u64)) -> Tally {
        self.load.answers.note();
        let begun = Arc::new(AtomicU64::new(0));
        let start = |(index, client): (u64, &Client)| {
            let seed = self.seed.wrapping_mul(0x9e37_79b9).wrapping_add(index);
            let generator = Generator::new(self.workload.clone(), seed);
            tokio::spawn(Worker::new(client.clone(), generator, self.load.clone(), begun.clone()).run(until))
        };
        self.runtime.block_on(async {
            let workers: Vec<_> = (0u64..).zip(&self.clients).map(start).collect();
            let mut tally = Tally::default();
            for mut worker in workers {
                loop {
                    match timeout(PROGRESS, &mut worker).await {
                        Ok(Ok(part)) => break tally.merge(&part),
                        Ok(Err(error)) => break tally.wrong(format!("a client ended early: {error}")),
                        Err(_) => progress(begun.load(Ordering::Relaxed)),
                    }
                }
            }
            tally
        })
    }
}

/// The clients of a run, and the runtime of their sessions.
pub(crate) struct Sessions {
    pub(crate) clients: Vec<Client>,
    pub(crate) runtime: Runtime,
}

impl Sessions {
    pub(crate) fn connect(descriptor: &Descriptor, clients: Clients) -> Result<Sessions, String> {
        let Clients { count, keys, config } = clients;
        assert!(count > 0 && !keys.is_empty(), "{count} clients with {} keys", keys.len());
        // Threads beyond the number of clients would only wake each other.
        let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get).min(count as usize);
        let runtime = Builder::new_multi_thread().worker_threads(threads).enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        let connect = |key| {
            let _entered = runtime.enter();
            Client::connect(descriptor.clone(), key, config.clone()).map_err(|error| error.to_string())
        };
        let sessions = keys.into_iter().map(connect).collect::<Result<Vec<Client>, String>>()?;
        let clients = sessions.into_iter().cycle().take(count as usize).collect();
        Ok(Sessions { clients, runtime })
    }
}

/// The error of a client that got no answer within [`FIRST_ANSWER`].
pub(crate) fn silent(client: &Client) -> String {
    let last = client.stats().last_lost.map(|why| format!("; last, {}", one_line(&why)));
    format!("the service gave no answer within {} s{}", FIRST_ANSWER.as_secs(), last.unwrap_or_default())
}
