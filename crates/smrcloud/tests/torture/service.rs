//! A service of real replica processes behind proxies. It lasts as long as its test.

use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Mutex;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use smr_machines::machine::{Reply, Request};
use smr_machines::process::Processes;
use smr_machines::{Handle, Launch, Lifetime, Provider, ProviderError, Work};
use smr_node::misbehave::Misbehaviour;
use smr_orchestrator::{deploy, health};
use smr_plan::{Blueprint, ServiceName};
use smr_records::options::DeployOptions;
use smr_records::record_store::RecordStore;
use smr_records::service::Home;
use smr_wire::Descriptor;

use crate::torture::plan::{Cut, REPLICAS};
use crate::torture::proxy::Proxies;
use crate::torture::{DEADLINE, owner, tail, until};

/// The name in `examples/kv.toml`.
const NAME: &str = "kv";

/// Time limit for the status of a replica.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Deployed {
    home: tempfile::TempDir,
    launcher: Launcher,
    pub(crate) descriptor: Descriptor,
}

impl Deployed {
    /// Deploys `examples/kv.toml`. The replicas in `liars` are faulty.
    pub(crate) async fn up(liars: &[(usize, Misbehaviour)]) -> Deployed {
        let home = smr_records::privacy::private_temporary()
            .tempdir_in(env!("CARGO_TARGET_TMPDIR"))
            .expect("a directory");
        let description = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/kv.toml");
        let plan =
            Command::new(PROGRAM).arg("plan").arg(description).arg("--json").output().expect("it runs");
        let mut plan: serde_json::Value = serde_json::from_slice(&plan.stdout).expect("JSON");
        plan.as_object_mut().expect("an object").remove("prediction");
        let mut blueprint: Blueprint = serde_json::from_value(plan).expect("a blueprint");
        blueprint.clients = Some(smr_plan::Clients::All);
        assert_eq!(usize::from(blueprint.replicas), REPLICAS, "the plan of faults is for another group");
        let launcher = Launcher {
            processes: Processes::default(),
            proxies: Proxies::bind(REPLICAS).await,
            liars: liars.to_vec(),
            scripts: home.path().to_owned(),
            started: Mutex::new(Vec::new()),
        };
        let options = DeployOptions {
            lifetime: Lifetime::WithParent,
            timeout: DEADLINE,
            ..DeployOptions::new(PathBuf::from(PROGRAM), PathBuf::new())
        };
        let deployed =
            deploy(&Home::at(home.path().to_owned()), &blueprint, &options, &launcher, |_| {}, pending())
                .await;
        let descriptor = deployed.expect("a service").descriptor;
        Deployed { home, launcher, descriptor }
    }

    /// A directory for files of the test, which is deleted with the service.
    pub(crate) fn dir(&self) -> &Path {
        self.home.path()
    }

    pub(crate) fn cut(&self, cuts: Vec<Cut>) {
        self.launcher.proxies.cut(cuts);
    }

    /// Stops the process of a replica and waits until it stands still.
    pub(crate) async fn stop(&self, replica: usize) {
        let pid = self.signal(replica, Signal::STOP);
        until("a replica stands still", || owner::is_stopped(pid)).await;
    }

    /// Continues a stopped replica.
    pub(crate) fn resume(&self, replica: usize) {
        self.signal(replica, Signal::CONT);
    }

    /// Kills a replica permanently.
    pub(crate) async fn kill(&self, replica: usize) {
        self.signal(replica, Signal::KILL);
        let handle = self.launcher.started()[replica].clone();
        until("a replica dies", || !self.launcher.processes.is_alive(&handle)).await;
    }

    fn signal(&self, replica: usize, signal: Signal) -> u32 {
        let pid = self.launcher.started()[replica].pid();
        let number =
            Pid::from_raw(i32::try_from(pid).expect("a process's number")).expect("a process's number");
        kill_process(number, signal).expect("an own process takes signals");
        pid
    }

    /// The output of `smrcloud status`.
    pub(crate) fn status(&self) -> serde_json::Value {
        serde_json::from_slice(&self.run(&["status", NAME, "--json"]).stdout).expect("JSON")
    }

    /// Health and last log entries of the replicas, for the message of a failed test.
    pub(crate) async fn condition(&self) -> String {
        let log = |replica: usize| {
            let path = format!("services/{NAME}/replicas/{replica}/replica.log");
            format!("replica {replica} said last:\n{}", tail(&self.home.path().join(path)))
        };
        let logs: Vec<String> = (0..REPLICAS).map(log).collect();
        let dir = Home::at(self.home.path().to_owned()).service(&ServiceName::new(NAME).expect("a name"));
        let record = dir.record().expect("a readable record").expect("a record");
        let health = health(&dir, &record, &self.launcher, TIMEOUT).await.expect("a readable record");
        format!("{:#}\n{health:#?}\n{}", self.status(), logs.join("\n"))
    }

    fn run(&self, arguments: &[&str]) -> Output {
        Command::new(PROGRAM)
            .env("SMRCLOUD_HOME", self.home.path())
            .args(arguments)
            .output()
            .expect("it runs")
    }
}

impl Drop for Deployed {
    /// Ends every replica, also stopped ones. After a failure, the files are kept.
    fn drop(&mut self) {
        for handle in self.launcher.started() {
            if let Err(error) = self.launcher.processes.end(&handle) {
                eprintln!("{error}");
            }
        }
        if std::thread::panicking() {
            eprintln!("logs and journals are kept in {}", self.home.path().display());
            self.home.disable_cleanup(true);
        }
    }
}

const PROGRAM: &str = env!("CARGO_BIN_EXE_smrcloud");

/// Starts replicas like the program's own provider, but behind proxies, and some of them faulty.
struct Launcher {
    processes: Processes,
    proxies: Proxies,
    liars: Vec<(usize, Misbehaviour)>,
    /// Directory of the scripts that add arguments.
    scripts: PathBuf,
    started: Mutex<Vec<Handle>>,
}

impl Launcher {
    fn started(&self) -> Vec<Handle> {
        self.started.lock().expect("nobody panics with it").clone()
    }

    /// A script that calls the program under test with further arguments.
    fn script(&self, replica: usize) -> PathBuf {
        use std::os::unix::fs::PermissionsExt;
        let mut further = format!("--advertise {}", self.proxies.address(replica));
        for (_, how) in self.liars.iter().filter(|(liar, _)| *liar == replica) {
            further += &format!(" --misbehave {}", name(*how));
        }
        let path = self.scripts.join(format!("replica-{replica}"));
        // The proxies look for the port of a replica, so it may have only one.
        let script = format!("#!/bin/sh\nexport SMRCLOUD_METRICS=off\nexec '{PROGRAM}' \"$@\" {further}\n");
        fs::write(&path, script).expect("a script");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).expect("a mode");
        path
    }

    fn launch(&self, launch: &Launch) -> Result<Handle, ProviderError> {
        let mut started = self.started.lock().expect("nobody panics with it");
        let replica = started.len();
        let launch = Launch { program: self.script(replica), ..launch.clone() };
        let handle = self.processes.start_now(&launch)?;
        self.proxies.runs_as(replica, handle.pid());
        started.push(handle.clone());
        Ok(handle)
    }
}

fn name(how: Misbehaviour) -> &'static str {
    match how {
        Misbehaviour::WrongOutcomes => "wrong-outcomes",
        Misbehaviour::ForgeReplies => "forge-replies",
        Misbehaviour::Equivocate => "equivocate",
        Misbehaviour::StaySilent => "stay-silent",
    }
}

impl Provider for Launcher {
    fn start<'a>(&'a self, launch: &'a Launch) -> Work<'a, Handle> {
        Box::pin(async { self.launch(launch) })
    }

    fn let_go(&self, handle: &Handle) {
        self.processes.let_go(handle);
    }

    fn ask<'a>(&'a self, handle: &'a Handle, request: Request) -> Work<'a, Reply> {
        self.processes.ask(handle, request)
    }
}
