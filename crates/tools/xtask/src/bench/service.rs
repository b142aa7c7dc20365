//! A running service, driven through the `smrcloud` command as a user drives it.

mod case;

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde::Deserialize;

use super::figures::Figures;
use super::{Options, machine};
use crate::process::{Scratch, Trouble, json, output, write};
pub(super) use case::{Case, Durability, Load, Records};

const NAME: &str = "measured";

/// Time limit for all replicas to become ready.
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Service {
    program: PathBuf,
    /// Erases the service when its input closes. Replicas are detached, so they would outlive Ctrl-C.
    eraser: Child,
    folder: Scratch,
}

impl Service {
    /// Starts a service. `more` holds further lines of its description.
    pub(super) fn start(case: Case, more: &str, options: &Options) -> Result<Service, Trouble> {
        Service::described(&format!("{}{more}\n", case.description()), options)
    }

    /// Starts a service with this description, which has no name.
    pub(super) fn described(description: &str, options: &Options) -> Result<Service, Trouble> {
        let (program, folder) = (options.program(), Scratch::new("service")?);
        // Each client of a load has a key and a session of its own.
        let access = if description.contains("access.clients") { "" } else { "access.clients = 'all'\n" };
        write(&folder.0.join("service.toml"), &format!("name = '{NAME}'\n{access}{description}"))?;
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("read _; \"$0\" down {NAME} --erase")]).arg(&program);
        shell.env("SMRCLOUD_HOME", folder.0.join("home")).process_group(0);
        let eraser = shell.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        let service =
            Service { program, eraser: eraser.map_err(|error| Trouble::start(&shell, error))?, folder };
        service.up()?;
        Ok(service)
    }

    /// Inserts the records that later rounds write.
    pub(super) fn filled(self, records: Records) -> Result<Service, Trouble> {
        write(&self.folder.0.join("workload"), &records.workload())?;
        output(&mut self.bench(Load::FULL))?;
        Ok(self)
    }

    pub(super) fn round(&self, load: Load, seconds: u32) -> Result<Figures, Trouble> {
        let report: Report = json(self.bench(load).args(["--no-load", "--seconds", &seconds.to_string()]))?;
        let Report { operations_per_second, latency_ms, cost, generator_cpu_ms } = report;
        let lacks = |expected: &str| Trouble::Lacks {
            place: "the report of `smrcloud bench`".to_owned(),
            expected: expected.to_owned(),
        };
        let all = latency_ms.last().ok_or_else(|| lacks("latencies"))?;
        if cost.replicas < cost.of {
            return Err(lacks("the counters of a replica, which ended or did not answer"));
        }
        Ok(Figures {
            operations_per_second,
            p50_ms: all.p50,
            p99_ms: all.p99,
            max_ms: Some(all.max),
            cpu_ms: cost.cpu_ms,
            generator_cpu_ms,
            messages: Some(cost.messages),
            bytes: Some(cost.bytes),
            peak_mib: self.peak_mib()?,
        })
    }

    pub(super) fn rounds(&self, load: Load, options: &Options) -> Result<Vec<Figures>, Trouble> {
        options.each_round(|| self.round(load, options.seconds))
    }

    pub(super) fn median(&self, load: Load, options: &Options) -> Result<Figures, Trouble> {
        Ok(Figures::median(&self.rounds(load, options)?))
    }

    /// Commands a second of clients that each repeat `command`.
    pub(super) fn rate(&self, command: &str, clients: u32, seconds: u32) -> Result<f64, Trouble> {
        let file = self.folder.0.join("commands");
        write(&file, command)?;
        let mut bench = self.smrcloud(&["bench", NAME, "--json", "--clients", &clients.to_string()]);
        bench.args(["--seconds", &seconds.to_string(), "--commands"]).arg(file);
        match json(&mut bench)? {
            Rate { operations_per_second, refusals: 0, faults: 0 } => Ok(operations_per_second),
            _ => Err(Trouble::Lacks {
                place: format!("`{command}`"),
                expected: "a reply to each call".to_owned(),
            }),
        }
    }

    /// The command that runs a gateway on a free port.
    pub(super) fn gateway(&self) -> Command {
        self.smrcloud(&["gateway", NAME, "--listen", "127.0.0.1:0"])
    }

    pub(super) fn write_once(&self) -> Result<(), Trouble> {
        output(&mut self.smrcloud(&["call", NAME, "put", "key", "value"])).map(drop)
    }

    /// Stops all replicas. Returns the time from their start to the first answered write.
    pub(super) fn restart(&self) -> Result<Duration, Trouble> {
        output(&mut self.smrcloud(&["down", NAME]))?;
        let began = Instant::now();
        self.up()?;
        self.write_once()?;
        Ok(began.elapsed())
    }

    /// Replaces a backup. Returns the time until the new replica has the state.
    pub(super) fn replace_backup(&self) -> Result<Duration, Trouble> {
        let backups = self.replicas()?.into_iter().filter(|replica| replica.primary != Some(true));
        let backup = backups.map(|replica| replica.id).max().unwrap_or_default();
        let (slot, began) = (self.slot()?, Instant::now());
        output(&mut self.smrcloud(&["replace", NAME, &backup.to_string()]))?;
        while !self.replicas()?.iter().all(|replica| replica.state == "ready" && replica.slot >= Some(slot)) {
            if began.elapsed() > TIMEOUT {
                let expected = format!("the state of slot {slot} after {TIMEOUT:?}");
                return Err(Trouble::Lacks { place: "the new replica".to_owned(), expected });
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(began.elapsed())
    }

    /// The highest executed slot.
    pub(super) fn slot(&self) -> Result<u32, Trouble> {
        Ok(self.replicas()?.iter().filter_map(|replica| replica.slot).max().unwrap_or_default())
    }

    pub(super) fn peak_mib(&self) -> Result<Option<f64>, Trouble> {
        Ok(machine::peak_mib(self.replicas()?.iter().filter_map(|replica| replica.pid)))
    }

    fn up(&self) -> Result<(), Trouble> {
        output(self.smrcloud(&["up", "--detach"]).arg(self.folder.0.join("service.toml"))).map(drop)
    }

    fn replicas(&self) -> Result<Vec<Replica>, Trouble> {
        json(&mut self.smrcloud(&["status", NAME, "--json"])).map(|status: Status| status.replicas)
    }

    fn bench(&self, load: Load) -> Command {
        let mut command = self.smrcloud(&["bench", NAME, "--json", "--clients", &load.clients.to_string()]);
        command.args(["--connections", &load.connections.to_string()]);
        command.arg("--workload").arg(self.folder.0.join("workload"));
        command
    }

    fn smrcloud(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.env("SMRCLOUD_HOME", self.folder.0.join("home")).args(arguments);
        command
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // Waiting closes the input first.
        let _ = self.eraser.wait();
    }
}

/// The output of `smrcloud bench --json`.
#[derive(Deserialize)]
struct Report {
    operations_per_second: f64,
    /// Of each kind of operation, and last of all together.
    latency_ms: Vec<Latency>,
    cost: Cost,
    generator_cpu_ms: Option<f64>,
}

/// The output of `smrcloud bench --commands FILE --json`.
#[derive(Deserialize)]
struct Rate {
    operations_per_second: f64,
    refusals: u64,
    faults: u64,
}

#[derive(Deserialize)]
struct Latency {
    p50: f64,
    p99: f64,
    max: f64,
}

#[derive(Deserialize)]
struct Cost {
    replicas: u32,
    of: u32,
    messages: f64,
    bytes: f64,
    cpu_ms: f64,
}

/// The output of `smrcloud status --json`.
#[derive(Deserialize)]
struct Status {
    replicas: Vec<Replica>,
}

#[derive(Deserialize)]
struct Replica {
    id: u32,
    pid: Option<u32>,
    state: String,
    primary: Option<bool>,
    slot: Option<u32>,
}
