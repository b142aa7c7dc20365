//! A service that a test deploys with the real program.

use std::fs::File;
use std::future::pending;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process};
use smr_machines::process::Processes;
use smr_orchestrator::deploy;
use smr_plan::Blueprint;
use smr_records::options::DeployOptions;
use smr_records::service::Home;
use smr_wire::Descriptor;

use crate::processes::{DEADLINE, POLL, until_by};

/// The protocols, each with a description that chooses it and its number of replicas.
pub(crate) const PBFT: Kind =
    Kind { protocol: "pbft", wish: r#"against = "byzantine""#, replicas: 4, durability: "memory" };
pub(crate) const PAXOS: Kind =
    Kind { protocol: "paxos", wish: r#"against = "crash""#, replicas: 3, durability: "memory" };
pub(crate) const MENCIUS: Kind =
    Kind { protocol: "mencius", wish: r#"against = "crash""#, replicas: 3, durability: "memory" };
pub(crate) const MINBFT: Kind = Kind { protocol: "minbft", wish: HYBRID, replicas: 3, durability: "memory" };
pub(crate) const EBAWA: Kind = Kind { protocol: "ebawa", wish: HYBRID, replicas: 3, durability: "memory" };

const DESCRIPTION: &str = "kv.toml";

const OPEN: &str = "access.clients = \"all\"\n";

const HYBRID: &str = "against = \"byzantine\"\ntrusted_hardware = \"software\"";

/// A protocol and the description that asks for it.
#[derive(Clone, Copy)]
pub(crate) struct Kind {
    pub(crate) protocol: &'static str,
    wish: &'static str,
    pub(crate) replicas: usize,
    durability: &'static str,
}

impl Kind {
    /// The same with `durability = "disk"`.
    pub(crate) const fn on_disk(self) -> Kind {
        Kind { durability: "disk", ..self }
    }

    /// The same with these lines in `[wish]`, in place of `against`.
    pub(crate) const fn wishing(self, wish: &'static str) -> Kind {
        Kind { wish, ..self }
    }
}

/// A service for one test. It is deleted when the test ends. After a failure its files are kept.
pub(crate) struct Deployed {
    pub(crate) home: tempfile::TempDir,
    pub(crate) kind: Kind,
}

impl Deployed {
    pub(crate) fn up(kind: Kind) -> Deployed {
        let deployed = Deployed::described(kind);
        deployed.up_again();
        deployed
    }

    /// Deploys a service under a soft limit of open files.
    pub(crate) fn up_with_files(kind: Kind, files: u32) -> Deployed {
        let deployed = Deployed::described(kind);
        let limited = format!("ulimit -S -n {files} && exec \"$0\" \"$@\"");
        let mut up = Command::new("sh");
        up.args([
            "-c",
            &limited,
            env!("CARGO_BIN_EXE_smrcloud"),
            "up",
            &deployed.description(),
            "--detach",
            "--no-supervisor",
        ]);
        let output = up.env("SMRCLOUD_HOME", deployed.home.path()).output().expect("the program runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        deployed
    }

    /// Deploys a service with a limit of sessions, which a description cannot set.
    pub(crate) async fn up_with_sessions(kind: Kind, sessions: usize) -> Deployed {
        let deployed = Deployed::described(kind);
        let mut planned = deployed.json(&["plan", &deployed.description(), "--json"]);
        planned.as_object_mut().expect("an object").remove("prediction");
        let mut blueprint: Blueprint = serde_json::from_value(planned).expect("a blueprint");
        blueprint.limits.sessions_max = u32::try_from(sessions).expect("few");
        let options = DeployOptions::new(env!("CARGO_BIN_EXE_smrcloud").into(), deployed.home.path().into());
        let (home, provider) = (Home::at(deployed.home.path().into()), Processes::default());
        deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.expect("it comes up");
        deployed
    }

    /// Continues the service after it was stopped.
    pub(crate) fn up_again(&self) {
        let output = self.try_up();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// The output of `up`, whether it succeeds or not.
    pub(crate) fn try_up(&self) -> Output {
        self.run(&["up", &self.description(), "--detach", "--no-supervisor"])
    }

    pub(crate) fn description(&self) -> String {
        self.home.path().join(DESCRIPTION).display().to_string()
    }

    /// A section `[access]` replaces the line that admits all.
    pub(crate) fn describe_also(&self, lines: &str) {
        let text = std::fs::read_to_string(self.description()).expect("a description");
        let text = if lines.contains("[access") { text.replace(OPEN, "") } else { text };
        std::fs::write(self.description(), text + lines).expect("a description");
    }

    /// Deploys a program of `crates/smr/examples`, under the name `kv`.
    pub(crate) fn up_example(kind: Kind, name: &str) -> Deployed {
        Deployed::up_example_with(kind, name, "")
    }

    /// The same, with further `lines` in `[application]`.
    pub(crate) fn up_example_with(kind: Kind, name: &str, lines: &str) -> Deployed {
        let deployed = Deployed::described(kind);
        let text = std::fs::read_to_string(deployed.description()).expect("a description");
        let program = format!("program = \"{}\"\n{lines}", super::example(name).display());
        let text = text.replace("builtin = \"kv\"", &program);
        std::fs::write(deployed.description(), text).expect("a description");
        deployed.up_again();
        deployed
    }

    /// Deploys a service with a supervisor, whose process is the second result.
    pub(crate) async fn attended(kind: Kind) -> (Deployed, Child) {
        let deployed = Deployed::described(kind);
        let up = deployed.attend(&deployed.description()).await;
        (deployed, up)
    }

    /// Starts `up` in the foreground, with its output in `up.log`, and waits until it supervises. The service
    /// is healthy earlier, while `up` still deploys it.
    pub(crate) async fn attend(&self, service: &str) -> Child {
        let (mut command, log) = (self.command(&["up", service]), self.home.path().join("up.log"));
        let said = File::create(&log).expect("a file");
        let also = said.try_clone().expect("a file");
        let mut up =
            command.stdin(Stdio::null()).stdout(said).stderr(also).spawn().expect("the program runs");
        let all_up = format!("{0} of {0} up", self.kind.replicas);
        until_by(&mut up, "a supervisor", || std::fs::read_to_string(&log).expect("a log").contains(&all_up))
            .await;
        until_by(&mut up, "a service", || self.is_healthy(|_| true)).await;
        up
    }

    /// Writes a description without deploying it. The service admits all, since tests make many clients.
    pub(crate) fn described(kind: Kind) -> Deployed {
        Deployed::described_with(kind, OPEN)
    }

    /// The same without `[access]`.
    pub(crate) fn private(kind: Kind) -> Deployed {
        Deployed::described_with(kind, "")
    }

    fn described_with(kind: Kind, access: &str) -> Deployed {
        let deployed = Deployed {
            home: smr_records::privacy::private_temporary().tempdir().expect("a directory"),
            kind,
        };
        crate::homes::with_engine(deployed.home.path());
        let text = format!(
            "name = \"kv\"\n{access}[application]\nbuiltin = \"kv\"\n[wish]\nfaults = 1\n{}\n\
             durability = \"{}\"\n[protocol]\nname = \"{}\"\n",
            kind.wish, kind.durability, kind.protocol
        );
        std::fs::write(deployed.description(), text).expect("a description");
        deployed
    }

    /// Removes the engine that all tests share, for a test that counts files or changes their owner.
    pub(crate) fn without_engine(self) -> Deployed {
        std::fs::remove_dir_all(self.home.path().join("engines")).expect("it is there");
        self
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("the program runs")
    }

    /// Programs in `bin` of the home come before those of the system.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
        let path = std::env::var("PATH").expect("a path");
        command.env("PATH", format!("{}/bin:{path}", self.home.path().display()));
        command.env("SMRCLOUD_HOME", self.home.path()).args(arguments);
        command
    }

    /// Runs a command, and ends it with `kill -9` once the record of its restore or rescue `is_reached`.
    pub(crate) fn kill_recovery(&self, arguments: &[&str], is_reached: impl Fn(&serde_json::Value) -> bool) {
        let open = || {
            let bytes = std::fs::read(self.home.path().join("services/kv/service.json")).ok()?;
            serde_json::from_slice::<serde_json::Value>(&bytes).ok().filter(|it| it["recovery"].is_object())
        };
        let mut command = self.command(arguments).stdout(Stdio::null()).spawn().expect("the program runs");
        while !open().is_some_and(|record| is_reached(&record)) {
            assert_eq!(command.try_wait().expect("a child"), None, "{arguments:?} has exited");
            std::thread::yield_now();
        }
        command.kill().and_then(|()| command.wait()).expect("an own process");
        assert!(open().is_some(), "{arguments:?} has finished before the kill");
    }

    fn json(&self, arguments: &[&str]) -> serde_json::Value {
        serde_json::from_slice(&self.run(arguments).stdout).expect("JSON")
    }

    pub(crate) fn status(&self) -> serde_json::Value {
        self.json(&["status", "kv", "--json"])
    }

    /// Whether the service has its key, all replicas are healthy, and `wanted` holds. False if there is no
    /// such service.
    pub(crate) fn is_healthy(&self, wanted: impl Fn(&serde_json::Value) -> bool) -> bool {
        let output = self.run(&["status", "kv", "--json"]);
        let status: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let group = &status["group"];
        group["verdict"] == "healthy" && group["service_key"].is_string() && wanted(&status)
    }

    pub(crate) fn descriptor(&self) -> Descriptor {
        serde_json::from_value(self.json(&["descriptor", "kv"])).expect("a descriptor")
    }

    /// The process id of a replica that answers.
    pub(crate) fn pid(&self, replica: usize) -> u32 {
        let status = self.status();
        let pid = status["replicas"][replica]["pid"].as_u64().expect("a process");
        u32::try_from(pid).expect("a process's number")
    }

    /// Kills a replica and waits for its end. Until then `up` sees it as running.
    pub(crate) fn kill(&self, replica: usize) {
        let (pid, began) = (self.pid(replica), Instant::now());
        signal(pid, Signal::KILL);
        while !has_ended(pid) {
            assert!(began.elapsed() < DEADLINE, "process {pid} does not end");
            std::thread::sleep(POLL);
        }
    }
}

impl Drop for Deployed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let status = self.run(&["status", "kv"]);
            println!("{}", String::from_utf8_lossy(&status.stdout));
            self.home.disable_cleanup(true);
            println!("what it left is kept in {}", self.home.path().display());
            self.run(&["down", "kv"]);
        } else {
            self.run(&["down", "kv", "--erase"]);
        }
    }
}

/// As `STOP`, for a process that may be ending by itself.
pub(crate) fn stop_unless_ended(pid: u32) {
    let process = Pid::from_raw(i32::try_from(pid).expect("small")).expect("a process's number");
    let (is_signalled, began) = (kill_process(process, Signal::STOP).is_ok(), Instant::now());
    while is_signalled && proc_field(pid, "State").is_some_and(|state| !state.starts_with(['T', 'Z', 'X'])) {
        assert!(began.elapsed() < DEADLINE, "process {pid} does not stop");
        std::thread::sleep(POLL);
    }
}

/// Waits for the effect of `STOP`. On a busy machine, the other threads still work until one has taken it.
pub(crate) fn signal(pid: u32, signal: Signal) {
    let process = Pid::from_raw(i32::try_from(pid).expect("small")).expect("a process's number");
    kill_process(process, signal).expect("an own process takes signals");
    let began = Instant::now();
    while signal == Signal::STOP && !proc_field(pid, "State").expect("a process").starts_with('T') {
        assert!(began.elapsed() < DEADLINE, "process {pid} does not stop");
        std::thread::sleep(POLL);
    }
}

/// The first thread becomes a zombie while others may still hold the files of the process.
fn has_ended(pid: u32) -> bool {
    proc_field(pid, "State").is_none_or(|state| state.starts_with('Z'))
        && proc_field(pid, "Threads").is_none_or(|threads| threads == "1")
}

/// Resident memory of a process.
pub(crate) fn resident_kib(pid: u32) -> u64 {
    kib(pid, "VmRSS")
}

/// The most resident memory that a process has had.
pub(crate) fn peak_kib(pid: u32) -> u64 {
    kib(pid, "VmHWM")
}

fn kib(pid: u32, field: &str) -> u64 {
    let text = proc_field(pid, field).expect("a process that runs");
    text.split_whitespace().next().and_then(|kib| kib.parse().ok()).expect("a number of kB")
}

fn proc_field(pid: u32, name: &str) -> Option<String> {
    let text = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("status")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    Some(line.trim().to_owned())
}
