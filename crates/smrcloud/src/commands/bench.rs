//! `smrcloud bench`: runs a YCSB workload and verifies every answer, or sends a user's own commands.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use smr_bench::{
    COMMANDS_BYTES_MAX, Clients, CommandFile, CommandReport, CommandRun, Counted, Counts, Errors, Fit,
    Length, Report, Run, WORKLOAD_BYTES_MAX, Workload, standard,
};
use smr_client::Config;
use smr_node::NodeStatus;
use smr_orchestrator::health;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_records::web::Owner;
use smr_text::units::{DAY_MS, Kind, Quantity, SECOND_MS};
use smr_text::words::{WIDTH, wrap};
use smr_wire::Descriptor;
use smr_wire::client::SESSION_WINDOW_MAX;

use crate::arguments::duration;
use crate::callee::Callee;
use crate::client_key::{ClientKey, owner};
use crate::input;
use crate::output::{Code, Output, Trouble};
use crate::services::{self, ASK_TIMEOUT};

/// The lasting effect of a run whose report could not be written.
const BEEN_WORKING: &str = "the service has the workload's records; with --no-load they are not loaded again";

/// Length of a measurement with --commands and without --seconds.
const COMMANDS_TIME: Duration = Duration::from_secs(10);

const SECONDS: Quantity =
    Quantity { kind: Kind::Duration, bare: Some(SECOND_MS), range: SECOND_MS..=DAY_MS, example: "10s" };

#[derive(Args)]
#[command(group = ArgGroup::new("load").required(true))]
pub(crate) struct Bench {
    /// The service's name, or a file with its descriptor.
    pub(super) service: String,
    /// A YCSB core workload file. The standard workloads, workload_a to workload_f, need no file; workload_c
    /// only reads.
    #[arg(long, group = "load")]
    workload: Option<PathBuf>,
    /// A file with commands of the application, one a line; `-` is standard input. Each client sends them in
    /// order, again and again.
    ///
    /// `{client}` stands for the client's number, and `{pass}` for that of the repetition, both from 0. Other
    /// braces stay as they are. Repeat a line to give it more weight. Empty lines and those that begin with
    /// `#` are skipped. Those that begin with `!`, `&` or `=` belong to scripts of `try`, and are errors. The
    /// file has at most 16 MiB, and is checked before the first command is sent.
    #[arg(long, value_name = "FILE", group = "load", conflicts_with_all = ["no_load", "seed"])]
    commands: Option<PathBuf>,
    /// Number of clients. Each has a session of its own, and waits for an answer before it sends the next
    /// command. If the service admits only its owner, they have that key, and share at most half of its
    /// sessions. Otherwise each has a new key.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=2048))]
    clients: u32,
    /// Give all clients the key in this file, which `smrcloud key FILE` makes. They share one session.
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
    /// Have the clients share so many connections to each contact, as the users of one program do. Those that
    /// share one also share a key and a session.
    #[arg(long, value_name = "N", conflicts_with = "key", value_parser = clap::value_parser!(u32).range(1..=2048))]
    connections: Option<u32>,
    /// Measure for so long, from 1s to 1d, instead of the workload's operationcount or maxexecutiontime. A
    /// number alone is seconds. With --commands, the default is 10 s.
    #[arg(long, value_name = "TIME", value_parser = duration(SECONDS), allow_hyphen_values = true)]
    seconds: Option<Duration>,
    /// Do not load the records first, because the service has them already.
    #[arg(long)]
    no_load: bool,
    /// Seed of the random numbers.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

impl Bench {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        match (&self.workload, &self.commands) {
            (Some(path), _) => self.run_workload(path, output),
            (None, path) => self.run_commands(path.as_ref().expect("one of both is required"), output),
        }
    }

    fn run_commands(&self, path: &Path, output: Output) -> Result<ExitCode, Trouble> {
        let name = path.display().to_string();
        let text = input::text(path, COMMANDS_BYTES_MAX).map_err(Trouble::new)?;
        let Callee { descriptor, command_bytes_max, .. } = Callee::that_answers(&self.service)?;
        let file = CommandFile::parse(&text, Fit { clients: self.clients, command_bytes_max });
        let file = file.map_err(|why| Trouble::new(format!("{name}: {why}")))?;
        file.warning().inspect(|warning| output.warning(warning));
        let service = &descriptor.name;
        let run = CommandRun::new(&descriptor, self.clients(&descriptor)?, file).map_err(Trouble::new)?;
        run.await_sessions().map_err(|why| {
            Trouble::new(why).help(format!(
                "`smrcloud status {service}` shows the replicas; a service with a list of clients needs --key"
            ))
        })?;
        let (deployed, time) = (services::service(&self.service).ok(), self.seconds.unwrap_or(COMMANDS_TIME));
        let before = counted(deployed.as_ref());
        let bar = output.bar(Some(time.as_secs()), "measuring {bar:40} {pos}/{len} s");
        let report = run.measure(&name, time, &|| bar.set_position(bar.elapsed().as_secs()));
        bar.finish_and_clear();
        let report = report.with_cost(before.as_ref(), counted(deployed.as_ref()).as_ref());
        let written = output.result(&report, CommandReport::render);
        if let Some(why) = report.failure() {
            return Err(Trouble::new(why).help("the report has the first reason for each verb"));
        }
        written.map_err(|lost| lost.but("the service has executed the commands"))?;
        Ok(ExitCode::SUCCESS)
    }

    fn run_workload(&self, path: &Path, output: Output) -> Result<ExitCode, Trouble> {
        let workload = self.workload(path)?;
        if !workload.ignored.is_empty() {
            let ignored = format!("not used here: {}", workload.ignored.join(", "));
            output.progress(&wrap(&ignored, WIDTH).join("\n"))?;
        }
        let descriptor = Callee::that_answers(&self.service)?.descriptor;
        let (service, records, length) = (&descriptor.name, workload.records, self.length(&workload));
        let run =
            Run::new(&descriptor, self.clients(&descriptor)?, workload, self.seed).map_err(Trouble::new)?;
        run.greet().map_err(|why| {
            Trouble::new(why).help(format!(
                "`smrcloud status {service}` shows how the replicas are; bench needs a service that serves"
            ))
        })?;
        if self.no_load {
            let found = run.find_records();
            found.map_err(|why| Trouble::new(why).help("without --no-load they are loaded first"))?;
        } else {
            load(&run, records, service, output)?;
        }
        let report = self.measure(&run, path, length, output);
        let written = output.result(&report, Report::render);
        if let Some(errors) = report.errors() {
            return Err(failed(errors, service));
        }
        written.map_err(|lost| lost.but(BEEN_WORKING))?;
        Ok(ExitCode::SUCCESS)
    }

    fn workload(&self, path: &Path) -> Result<Workload, Trouble> {
        let name = path.display().to_string();
        let standard = standard(path.as_os_str()).filter(|_| !path.exists());
        let text = match standard {
            Some(text) => text.to_owned(),
            None => properties(path).map_err(|error| {
                Trouble::new(error).help("workload_a to workload_f, the standard mixes, need no file")
            })?,
        };
        let other_file = |name: &str| properties(Path::new(name)).map_err(|error| error.to_string());
        let workload = Workload::parse(&text, &name, &other_file).map_err(Trouble::in_file)?;
        if self.seconds.is_none() && workload.seconds.or(workload.operations).is_none() {
            return Err(Trouble::new(format!("{name} does not say how long to measure"))
                .help("say --seconds 10, or write an `operationcount` into it"));
        }
        Ok(workload)
    }

    fn length(&self, workload: &Workload) -> Length {
        match self.seconds {
            Some(time) => Length { operations: None, time: Some(time) },
            None => {
                Length { operations: workload.operations, time: workload.seconds.map(Duration::from_secs) }
            }
        }
    }

    fn clients(&self, service: &Descriptor) -> Result<Clients, Trouble> {
        let count = self.clients;
        match self.key.as_deref() {
            Some(file) => sharing(count, Some(1), || ClientKey::of(Some(file))),
            None => clients(count, self.connections.map(|most| most.min(count)), owner(service)?.as_ref()),
        }
    }

    fn measure(&self, run: &Run, path: &Path, length: Length, output: Output) -> Report {
        let deployed = services::service(&self.service).ok();
        let before = counted(deployed.as_ref());
        let bar = match length.operations {
            Some(operations) => {
                output.bar(Some(operations), "measuring {bar:40} {pos}/{len} operations, {eta} left")
            }
            None => output
                .bar(Some(length.time.unwrap_or_default().as_secs()), "measuring {bar:40} {pos}/{len} s"),
        };
        let progress = |begun| {
            bar.set_position(if length.operations.is_some() { begun } else { bar.elapsed().as_secs() });
        };
        let report = run.measure(&path.display().to_string(), length, &progress);
        bar.finish_and_clear();
        report.with_cost(before.as_ref(), counted(deployed.as_ref()).as_ref())
    }
}

/// `count` clients, which have a session each unless they share some. Each session has the key of the
/// `owner`, or a new one.
pub(super) fn clients(count: u32, shared: Option<u32>, owner: Option<&Owner>) -> Result<Clients, Trouble> {
    let Some(Owner { seed, sessions_max }) = owner else { return sharing(count, shared, ClientKey::fresh) };
    // The gateways and calls of the owner need sessions, too.
    let most = (sessions_max / 2).max(1);
    let shared = if shared.unwrap_or(count) > most { Some(most) } else { shared };
    sharing(count, shared, || Ok(ClientKey::from_seed(**seed)))
}

fn sharing(
    count: u32,
    shared: Option<u32>,
    key: impl Fn() -> Result<ClientKey, Trouble>,
) -> Result<Clients, Trouble> {
    // A key may have only 16 sessions, but the commands of all clients that share it fit into one.
    let config = shared.map_or_else(Config::default, |sessions| Config {
        window: u16::try_from(count.div_ceil(sessions)).unwrap_or(u16::MAX).min(SESSION_WINDOW_MAX),
        ..Config::default()
    });
    let keys = (0..shared.unwrap_or(count)).map(|_| Ok(key()?.identity()));
    Ok(Clients { count, keys: keys.collect::<Result<_, Trouble>>()?, config })
}

fn load(run: &Run, records: u64, service: &str, output: Output) -> Result<(), Trouble> {
    let bar = output.bar(Some(records), "loading  {bar:40} {pos}/{len} records, {eta} left");
    let began = Instant::now();
    let loaded = run.load(&|begun| bar.set_position(begun));
    bar.finish_and_clear();
    loaded.map_err(|errors| failed(errors, service))?;
    let loaded = format!("loaded {records} records in {:.1} s", began.elapsed().as_secs_f64());
    output.progress(&loaded).map_err(|lost| lost.but(BEEN_WORKING))
}

/// A wrong answer is worse than a missing one, since it must never occur.
fn failed(errors: Errors, service: &str) -> Trouble {
    let code = if errors.wrong > 0 { Code::Wrong } else { Code::Failed };
    Trouble::new(errors.text).help(format!("`smrcloud status {service}` shows how the service is")).code(code)
}

/// The counters of the replicas. `None` if they cannot be asked, or for a service that was not deployed from
/// here, since replicas only answer their administrator.
fn counted(deployed: Option<&(ServiceDir, Record)>) -> Option<Counted> {
    let (dir, record) = deployed?;
    let (runtime, places) = (services::runtime().ok()?, services::places().ok()?);
    let seen = runtime.block_on(health(dir, record, &places, ASK_TIMEOUT)).ok()?;
    let counts = |status: &NodeStatus| Counts {
        messages: status.peers.iter().map(|peer| peer.sent).sum(),
        bytes: status.peers.iter().map(|peer| peer.sent_bytes).sum(),
        cpu_us: status.cpu_us,
    };
    Some(Counted(seen.replicas.iter().map(|replica| replica.status().map(counts)).collect()))
}

/// The text of a Java properties file. All its lines end with a newline.
fn properties(path: &Path) -> Result<String, input::BadFile> {
    Ok(input::text(path, WORKLOAD_BYTES_MAX)?.replace("\r\n", "\n").replace('\r', "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standard_mix_stands_in_for_no_file_in_a_directory() {
        let names = |workload: &str| {
            let bench = Bench {
                service: "kv".to_owned(),
                workload: None,
                commands: None,
                clients: 1,
                key: None,
                connections: None,
                seconds: None,
                no_load: false,
                seed: 1,
            };
            bench.workload(Path::new(workload)).is_ok()
        };
        assert_eq!([names("workload_a"), names("no-such-directory/workload_a")], [true, false]);
    }

    #[test]
    fn only_a_wrong_answer_has_the_exit_code_of_a_broken_guarantee() {
        let code = |wrong| failed(Errors { text: String::new(), wrong }, "kv").exit_code();
        assert_eq!([code(0), code(1)], [Code::Failed, Code::Wrong]);
    }

    #[test]
    fn a_workload_may_have_the_lines_of_any_system() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        for text in ["a\né\n", "a\r\né\r\n", "\u{feff}a\ré\r"] {
            std::fs::write(&file, text).expect("a file");
            assert_eq!(properties(file.path()).expect("text"), "a\né\n", "{text:?}");
        }
    }
}
