//! `smrcloud bench`: runs a YCSB workload and verifies every answer.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use smr_client::{Client, Config, ServiceProofs};
use smr_cloud::{Record, ServiceDir};
use smr_plan::words::{WIDTH, wrap};
use smr_transport::untrusted::one_line;
use smr_wire::Descriptor;
use smr_wire::client::SESSION_WINDOW_MAX;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::bench::cost::{Counted, own_cpu};
use crate::bench::generator::Generator;
use crate::bench::load::{Load, Until, Worker};
use crate::bench::report::{Report, Tally};
use crate::bench::workload::{WORKLOAD_BYTES_MAX, Workload, standard};
use crate::callee::Callee;
use crate::client_key::ClientKey;
use crate::input;
use crate::output::{Output, Trouble};
use crate::services;

/// Most blocks whose verified signatures the clients share.
const PROOFS_REMEMBERED: usize = 4096;

/// The lasting effect of a run whose report could not be written.
const BEEN_WORKING: &str = "the service has the workload's records; with --no-load they are not loaded again";

#[derive(Args)]
pub(crate) struct Bench {
    /// The service's name, or a file with its descriptor.
    service: String,
    /// A YCSB workload file. The standard workloads, workload_a to workload_f, need no file.
    #[arg(long)]
    workload: PathBuf,
    /// Number of clients. Each has a key and a session of its own, and waits for an answer before it sends
    /// the next command.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=2048))]
    clients: u32,
    /// Give all clients the key in this file, which `smrcloud key FILE` makes. They share one session.
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Have the clients share so many connections to each contact, as the users of one program do. Those that
    /// share one also share a key and a session.
    #[arg(long, value_name = "N", conflicts_with = "key", value_parser = clap::value_parser!(u32).range(1..=2048))]
    connections: Option<u32>,
    /// Measure for so many seconds instead of the workload's operationcount or maxexecutiontime.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: Option<u64>,
    /// Do not load the records first, because the service has them already.
    #[arg(long)]
    no_load: bool,
    /// Seed of the random numbers.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

impl Bench {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let workload = self.workload()?;
        if !workload.ignored.is_empty() {
            let ignored = format!("not used here: {}", workload.ignored.join(", "));
            output.progress(&wrap(&ignored, WIDTH).join("\n"))?;
        }
        let descriptor = Callee::that_answers(&self.service)?.descriptor;
        let report = self.runtime()?.block_on(self.measure(&workload, &descriptor, output))?;
        let written = output.result(&report, Report::render);
        if report.is_clean() {
            written.map_err(|lost| lost.but(BEEN_WORKING))?;
            return Ok(ExitCode::SUCCESS);
        }
        let help = format!("`smrcloud status {}` tells how the service is", descriptor.name);
        Err(Trouble::new(report.trouble()).help(help).code(report.code()))
    }

    /// Threads beyond the number of clients would only wake each other.
    fn runtime(&self) -> Result<Runtime, Trouble> {
        let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let threads = cores.min(self.clients as usize);
        Builder::new_multi_thread().worker_threads(threads).enable_all().build().map_err(Trouble::new)
    }

    fn workload(&self) -> Result<Workload, Trouble> {
        let name = self.workload.display().to_string();
        let standard = standard(self.workload.as_os_str()).filter(|_| !self.workload.exists());
        let text = match standard {
            Some(text) => text.to_owned(),
            None => input::java_text(&self.workload, WORKLOAD_BYTES_MAX).map_err(|error| {
                Trouble::new(error).help("workload_a to workload_f, the standard mixes, need no file")
            })?,
        };
        let other_file = |name: &str| {
            input::java_text(Path::new(name), WORKLOAD_BYTES_MAX).map_err(|error| error.to_string())
        };
        let workload = Workload::parse(&text, &name, other_file).map_err(Trouble::in_file)?;
        if self.seconds.or(workload.seconds).or(workload.operations).is_none() {
            return Err(Trouble::new(format!("{name} does not say how long to measure"))
                .help("say --seconds 10, or write an `operationcount` into it"));
        }
        Ok(workload)
    }

    async fn measure(
        &self,
        workload: &Workload,
        descriptor: &Descriptor,
        output: Output,
    ) -> Result<Report, Trouble> {
        let load = Arc::new(Load::new(workload));
        let clients = self.connect(descriptor)?;
        greet(&clients, &descriptor.name).await?;
        if self.no_load {
            let found = Worker::find_records(&clients[0], workload).await;
            found.map_err(|why| Trouble::new(why).help("without --no-load they are loaded first"))?;
        } else {
            let began = Instant::now();
            let tally = self.load(&clients, &load, workload, output).await;
            if tally.failed() > 0 {
                let help = format!("`smrcloud status {}` tells how the service is", descriptor.name);
                return Err(Trouble::new(tally.trouble()).help(help).code(tally.code()));
            }
            let took = began.elapsed().as_secs_f64();
            let loaded = format!("loaded {} records in {took:.1} s", workload.records);
            output.progress(&loaded).map_err(|lost| lost.but(BEEN_WORKING))?;
        }
        let deployed = services::service(&self.service).ok();
        // Before the measurement starts, because a replica that does not answer delays this.
        let before = counted(deployed.as_ref()).await;
        let (began, cpu_before) = (Instant::now(), own_cpu());
        let tally = self.operate(&clients, &load, workload, output).await;
        let (took, cpu) = (began.elapsed(), own_cpu() - cpu_before);
        let after = counted(deployed.as_ref()).await;
        let name = self.workload.display().to_string();
        let report = Report::new(&tally, took, self.clients, &name, &workload.ignored);
        Ok(report.with_cost(before.as_ref(), after.as_ref()).with_generator_cpu(cpu))
    }

    async fn load(&self, clients: &[Client], load: &Arc<Load>, workload: &Workload, output: Output) -> Tally {
        let bar = bar(output, workload.records, "loading  {bar:40} {pos}/{len} records, {eta} left");
        let tally = everyone(clients, load, workload, self.seed, Until::Loaded, &bar).await;
        bar.finish_and_clear();
        tally
    }

    /// Runs the measured part.
    async fn operate(
        &self,
        clients: &[Client],
        load: &Arc<Load>,
        workload: &Workload,
        output: Output,
    ) -> Tally {
        let (operations, seconds) = match self.seconds {
            Some(seconds) => (None, Some(seconds)),
            None => (workload.operations, workload.seconds),
        };
        let end = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
        let until = Until::Measured { operations: operations.unwrap_or(u64::MAX), end };
        if let Some(operations) = operations {
            let bar = bar(output, operations, "measuring {bar:40} {pos}/{len} operations, {eta} left");
            let tally = everyone(clients, load, workload, self.seed, until, &bar).await;
            bar.finish_and_clear();
            return tally;
        }
        let bar = bar(output, seconds.unwrap_or(0), "measuring {bar:40} {pos}/{len} s");
        let ticking = tokio::spawn(tick(bar.clone()));
        let tally = everyone(clients, load, workload, self.seed, until, &ProgressBar::hidden()).await;
        ticking.abort();
        bar.finish_and_clear();
        tally
    }

    /// The clients share the verified signatures, as clients of one process do.
    fn connect(&self, descriptor: &Descriptor) -> Result<Vec<Client>, Trouble> {
        let proofs = Arc::new(ServiceProofs::new(descriptor.service_key, PROOFS_REMEMBERED));
        let connect = |key, config| services::client_sharing(descriptor.clone(), &key, config, &proofs);
        // A key may have only 16 sessions, but the commands of all clients that share it fit into one.
        let shared = |clients: u32| Config {
            window: u16::try_from(clients).unwrap_or(u16::MAX).min(SESSION_WINDOW_MAX),
            ..Config::default()
        };
        if self.key.is_some() {
            let client = connect(ClientKey::of(self.key.as_deref())?, shared(self.clients))?;
            return Ok(vec![client; self.clients as usize]);
        }
        let Some(connections) = self.connections.map(|connections| connections.min(self.clients)) else {
            return (0..self.clients).map(|_| connect(ClientKey::fresh()?, Config::default())).collect();
        };
        let config = || shared(self.clients.div_ceil(connections));
        let each = (0..connections).map(|_| connect(ClientKey::fresh()?, config()));
        let each = each.collect::<Result<Vec<Client>, Trouble>>()?;
        Ok(each.into_iter().cycle().take(self.clients as usize).collect())
    }
}

/// The counters of the replicas. `None` for a service that was not deployed from here, since replicas only
/// answer their administrator.
async fn counted(deployed: Option<&(ServiceDir, Record)>) -> Option<Counted> {
    let (dir, record) = deployed?;
    Counted::now(dir, record).await
}

async fn everyone(
    clients: &[Client],
    load: &Arc<Load>,
    workload: &Workload,
    seed: u64,
    until: Until,
    bar: &ProgressBar,
) -> Tally {
    load.answered();
    let done = Arc::new(AtomicU64::new(0));
    let workers: Vec<_> = (0u64..)
        .zip(clients)
        .map(|(index, client)| {
            let generator =
                Generator::new(workload.clone(), seed.wrapping_mul(0x9e37_79b9).wrapping_add(index));
            let worker = Worker::new(client.clone(), generator, load.clone(), done.clone(), bar.clone());
            tokio::spawn(worker.run(until))
        })
        .collect();
    let mut tally = Tally::default();
    for worker in workers {
        match worker.await {
            Ok(part) => tally.merge(&part),
            Err(error) => tally.wrong(format!("a client ended early: {error}")),
        }
    }
    tally
}

/// Time limit for the first answer to the first client. A working service needs a small part of it.
const FIRST_ANSWER: Duration = Duration::from_secs(5);

/// Opens the session of every client. The first client goes alone, to check that the service answers.
async fn greet(clients: &[Client], service: &str) -> Result<(), Trouble> {
    let help =
        format!("`smrcloud status {service}` tells how the replicas are; bench needs a service that serves");
    if let Some(first) = clients.first() {
        match timeout(FIRST_ANSWER, Worker::greet(first.clone())).await {
            Ok(greeted) => greeted.map_err(|why| Trouble::new(why).help(&help))?,
            Err(_) => {
                let seconds = FIRST_ANSWER.as_secs();
                let last = first.stats().last_lost.map(|why| format!("; last, {}", one_line(&why)));
                let last = last.unwrap_or_default();
                return Err(
                    Trouble::new(format!("the service gave no answer within {seconds} s{last}")).help(help)
                );
            }
        }
    }
    let greetings: Vec<_> =
        clients.iter().map(|client| tokio::spawn(Worker::greet(client.clone()))).collect();
    for greeting in greetings {
        let greeted = greeting.await.map_err(Trouble::new)?;
        greeted.map_err(|why| Trouble::new(why).help(&help))?;
    }
    Ok(())
}

async fn tick(bar: ProgressBar) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        bar.inc(1);
    }
}

fn bar(output: Output, length: u64, template: &str) -> ProgressBar {
    let bar = if output.is_lively() { ProgressBar::new(length) } else { ProgressBar::hidden() };
    bar.set_style(ProgressStyle::with_template(template).expect("a valid template"));
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standard_mix_stands_in_for_no_file_in_a_directory() {
        let names = |workload: &str| {
            let (service, workload) = ("kv".to_owned(), workload.into());
            let bench = Bench {
                service,
                workload,
                clients: 1,
                key: None,
                connections: None,
                seconds: None,
                no_load: false,
                seed: 1,
            };
            bench.workload().is_ok()
        };
        assert_eq!([names("workload_a"), names("no-such-directory/workload_a")], [true, false]);
    }
}
