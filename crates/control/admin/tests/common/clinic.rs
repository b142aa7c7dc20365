//! An application in several versions, and a service that runs it. The last byte of a program's file selects
//! its version.

use std::fs::{File, OpenOptions};
use std::future::pending;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use smr_consensus::profile::Profile;
use smr_exec::{Application, Context};
use smr_machines::process::Processes;
use smr_machines::{Handle, Lifetime};
use smr_orchestrator::{Deployed, deploy, remove};
use smr_plan::{Blueprint, Description, Facts, FaultModel};
use smr_records::options::{DeployOptions, Losses};
use smr_records::record_store::RecordStore;
use smr_records::service::Home;
use smr_state::{Migration, RestoreError, State, Table};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::common::DEADLINE;

/// Runs as a replica, or answers a question about the application.
pub(crate) fn main() -> ExitCode {
    smr_node::main("clinic", Clinic::new)
}

/// The version that [`Site::build`] appended to this program. The linker's own file ends with a zero byte.
pub(crate) fn version() -> Option<char> {
    let (mut program, mut last) = (File::open("/proc/self/exe").unwrap(), [0]);
    program.seek(SeekFrom::End(-1)).unwrap();
    program.read_exact(&mut last).unwrap();
    (last[0] != 0).then_some(last[0].into())
}

/// Books places. Each version answers differently. Version `R` cannot read a state, and `H` never has.
/// Versions `M` and `D` migrate; `M` fails at the place `odd`, except in a rehearsal. Version `U`
/// renames its table without a migration. Version `O` never converts in a replica.
struct Clinic {
    version: char,
    /// Whether the file `closed` lay beside the service's home at the start. It stands for a changed package.
    is_closed: bool,
    state: State,
    places: Table<String, String>,
}

impl Clinic {
    fn new() -> Clinic {
        let mut state = State::new();
        let migrates = matches!(version(), Some('M' | 'D'));
        // All versions share a container, so none counts as another application.
        state.counter("visits");
        let places = state.table(if migrates || version() == Some('U') { "bookings" } else { "places" });
        if migrates {
            let is_trial = std::env::args().nth(1).is_some_and(|verb| verb == "rehearse");
            let dir = std::env::args().skip_while(|word| word != "--dir").nth(1);
            let replica: u64 = dir.and_then(|dir| dir.rsplit('/').next()?.parse().ok()).unwrap_or(0);
            let mark = move |place: String, by: String| async move {
                // Machines of different speeds fail one after the other.
                std::thread::sleep(Duration::from_secs(if place == "odd" { replica } else { 0 }));
                assert!(is_trial || place != "odd", "it is odd");
                Some(format!("{by}+"))
            };
            let unmark = async |_: String, by: String| Some(by.trim_end_matches('+').to_owned());
            state.migrate(Migration::rename("bookings", "places", "bookings"));
            state.migrate(Migration::convert_reversibly("marks", "bookings", mark, unmark));
        }
        if version() == Some('O') {
            let shout = async |_: String, by: String| {
                wait_in_preparer();
                Some(format!("{by}!"))
            };
            state.migrate(Migration::convert("shouts", "places", shout));
        }
        if version() == Some('D') {
            state.migrate(Migration::drop("tidy", "drafts"));
        }
        let is_closed = std::env::current_exe().unwrap().ancestors().any(|dir| dir.join("closed").exists());
        Clinic { version: version().unwrap(), is_closed, state, places }
    }
}

/// Leaves a mark in the folder `gate` beside the service's home, and waits until that folder is gone.
fn wait_in_preparer() {
    let verb = std::env::args().nth(1).unwrap();
    assert_ne!(verb, "replica", "clients would wait for this conversion");
    let program = std::env::current_exe().unwrap();
    for gate in program.ancestors().map(|dir| dir.join("gate")).filter(|_| verb == "prepare") {
        while File::create(gate.join(std::process::id().to_string())).is_ok() {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Application for Clinic {
    /// `VERSION PLACE` books a place if this is that version. An empty command lists the booked places.
    /// `by PLACE` gives the version that has booked it, and `free PLACE` frees it.
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let command = String::from_utf8_lossy(command).into_owned();
        let Some((version, place)) = command.split_once(' ') else {
            let booked = self.places.view().await;
            return booked.iter().map(|(place, _)| format!("{place} ")).collect::<String>().into_bytes();
        };
        match version {
            "by" => return self.places.get(place).await.unwrap_or_default().into_bytes(),
            "free" => return self.places.remove(place).await.to_string().into_bytes(),
            _ => {}
        }
        if version != self.version.to_string() || self.is_closed {
            return b"refused".to_vec();
        }
        *self.places.lock(place).await = Some(version.to_owned());
        b"booked".to_vec()
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }

    fn restored(&self) -> Result<(), RestoreError> {
        match self.version {
            'R' => Err(RestoreError::new("it is of another version")),
            'H' => loop {
                std::thread::park();
            },
            _ => Ok(()),
        }
    }
}

/// A service whose program is rebuilt from time to time.
pub(crate) struct Site {
    pub(crate) dir: TempDir,
    pub(crate) home: Home,
    pub(crate) blueprint: Blueprint,
    pub(crate) options: DeployOptions,
    pub(crate) provider: Processes,
}

impl Site {
    /// `application` is the line of the description that names the program.
    pub(crate) fn new(against: &str, application: &str) -> Site {
        let dir = tempfile::tempdir().unwrap();
        let blueprint = blueprint(against, application);
        let options = DeployOptions::new(PathBuf::new(), dir.path().to_owned());
        let options = DeployOptions { timeout: DEADLINE, lifetime: Lifetime::WithParent, ..options };
        let home = Home::at(dir.path().join("home"));
        Site { dir, home, blueprint, options, provider: Processes::default() }
    }

    /// Builds a version in the same file as the one before, as some tools do.
    pub(crate) fn build(&self, name: &str, version: &str) {
        let built = self.dir.path().join(name);
        std::fs::copy("/proc/self/exe", &built).unwrap();
        write!(OpenOptions::new().append(true).open(&built).unwrap(), "{version}").unwrap();
    }

    pub(crate) async fn up(&self) -> Deployed {
        deploy(&self.home, &self.blueprint, &self.options, &self.provider, |_| {}, pending()).await.unwrap()
    }

    pub(crate) async fn down(&self) {
        remove(&self.home, &self.blueprint.name, &self.provider, DEADLINE, false, Losses::Refused)
            .await
            .unwrap();
    }

    pub(crate) fn process(&self, replica: usize) -> Handle {
        let record = self.home.service(&self.blueprint.name).record().unwrap().unwrap();
        record.replicas[replica].handle.clone()
    }

    pub(crate) async fn kill(&self, replica: usize) {
        let victim = self.process(replica);
        self.provider.end(&victim).unwrap();
        self.ended(&victim).await;
    }

    pub(crate) async fn ended(&self, process: &Handle) {
        let began = Instant::now();
        while self.provider.is_alive(process) {
            assert!(began.elapsed() < DEADLINE);
            sleep(Duration::from_millis(5)).await;
        }
    }
}

/// The plan for a service whose description has this line in `[application]`.
pub(crate) fn blueprint(against: &str, application: &str) -> Blueprint {
    let text = format!(
        "name = \"clinic\"\n[application]\n{application}\nfuzz = 'off'\n[wish]\nfaults = 1\nagainst = \"{against}\"\n\
         durability = \"disk\"\n[access]\nclients = \"all\"\n"
    );
    let fact = |name, model, per_fault| Profile {
        name,
        model,
        per_fault,
        faults_max: 21,
        strength: "it is there",
        source: "",
    };
    let protocols = vec![fact("paxos", FaultModel::Crash, 2), fact("pbft", FaultModel::Byzantine, 3)];
    let description = Description::parse(&text, "test.toml", &[]).unwrap();
    smr_plan::plan(&description, &Facts { protocols, cores: 2, ..Facts::default() }).unwrap()
}
