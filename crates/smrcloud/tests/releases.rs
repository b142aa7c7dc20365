//! Ten releases of a program under load, back and forth between two versions. Replicas are killed meanwhile,
//! and once `up` itself. No acknowledged booking may change, and waiting and timed commands pass to the next
//! version. A patient who gave up never gets the place.
//!
//! This program also runs as both versions, so it has its own `main`. The last byte of its file selects the
//! version.
#![expect(clippy::unwrap_used, reason = "these are tests, though they have no attribute that says so")]

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use libtest_mimic::{Arguments, Trial};
use rustix::process::{Pid, Signal, kill_process};
use smr_client::{Client, Config};
use smr_crypto::IdentityKey;
use smr_exec::{Application, Context};
use smr_node::program::digest;
use smr_node::serve::PublicFile;
use smr_state::{State, Table};
use smr_wire::Descriptor;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::sleep;

const RELEASES: usize = 10;

const REPLICAS: usize = 3;

const DEADLINE: Duration = Duration::from_secs(60);

fn main() -> ExitCode {
    if std::env::args().nth(1).is_some_and(|verb| {
        ["replica", "name", "prepare", "rehearse", "trusted-core"].contains(&verb.as_str())
    }) {
        return smr_node::main("clinic", Clinic::new);
    }
    let trial = Trial::test("ten_releases_change_no_acknowledged_booking", || {
        tokio::runtime::Runtime::new()?.block_on(ten_releases_change_no_acknowledged_booking());
        Ok(())
    });
    let trial = trial.with_kind("starts real replicas; .ci/run runs it").with_ignored_flag(true);
    libtest_mimic::run(&Arguments::from_args(), vec![trial]).exit_code()
}

/// Books places. The answers name the version.
struct Clinic {
    version: char,
    state: State,
    places: Table<String, String>,
}

impl Clinic {
    fn new() -> Clinic {
        let (mut program, mut last) = (File::open("/proc/self/exe").unwrap(), [0]);
        program.seek(SeekFrom::End(-1)).unwrap();
        program.read_exact(&mut last).unwrap();
        let mut state = State::new();
        let places = state.table("places");
        Clinic { version: last[0].into(), state, places }
    }

    async fn run(&self, ctx: &Context, words: &[&str]) -> String {
        match *words {
            ["book", place, patient] => {
                let mut entry = self.places.lock(place).await;
                match entry.as_ref() {
                    Some(other) => return format!("taken by {other}"),
                    None => *entry = Some(patient.to_owned()),
                }
            }
            ["queue", place, patient] => {
                let mut entry = self.places.lock(place).await.wait_while(Option::is_some).await;
                *entry = Some(patient.to_owned());
            }
            ["cancel", place] => {
                let mut entry = self.places.lock(place).await;
                *entry = None;
                entry.notify_all().await;
            }
            ["later", place, patient] => {
                ctx.after(2000, format!("book {place} {patient}").into_bytes()).await.unwrap();
            }
            ["list"] => {
                let view = self.places.view().await;
                return view.iter().map(|(place, patient)| format!("{place} {patient}\n")).collect();
            }
            _ => return "error".to_owned(),
        }
        format!("version {}", self.version)
    }
}

impl Application for Clinic {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let command = String::from_utf8_lossy(command).into_owned();
        self.run(ctx, &command.split(' ').collect::<Vec<_>>()).await.into_bytes()
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

async fn ten_releases_change_no_acknowledged_booking() {
    let site = Site::new();
    site.build('1');
    site.up();
    let desk = site.client();
    let call = async |command: &str| answer(&desk, command).await;
    assert_eq!(call("book desk first").await, "version 1");
    site.knows_deadlines().await;
    let load = Load::start(&site);
    for release in 1..=RELEASES {
        let began = Instant::now();
        let version = if release % 2 == 1 { '2' } else { '1' };
        // This patient is the first to wait, and gives up while the program changes.
        let hasty = site.client_for(2_000);
        let gone = format!("queue desk gone-{release}");
        let gone = tokio::spawn(async move { hasty.call(gone.into_bytes()).await });
        let waiting = tokio::spawn({
            let client = site.client();
            async move { answer(&client, &format!("queue desk patient-{release}")).await }
        });
        call(&format!("later timed-{release} patient-{release}")).await;
        load.continues().await;
        site.build(version);
        let victim = release % REPLICAS;
        match release % 5 {
            1 => site.kill(victim),
            2 => site.harm_during("beside the old one", |_| site.kill(victim)).await,
            3 => site.harm_during("continuing with the new program", |_| site.kill(victim)).await,
            4 => site.harm_during("beside the old one", |up| up.kill().unwrap()).await,
            _ => {}
        }
        site.up();
        load.continues().await;
        assert!(gone.await.unwrap().is_err(), "the desk is taken");
        call("cancel desk").await;
        assert_eq!(waiting.await.unwrap(), format!("version {version}"), "release {release}");
        println!("release {release} took {:?}", began.elapsed());
    }
    let status: serde_json::Value =
        serde_json::from_slice(&site.run(&["status", "clinic", "--json"])).unwrap();
    let last = status["programs"].as_array().and_then(|programs| programs.last()).unwrap();
    assert_eq!(last["builds"][0], digest(&site.path("built")).unwrap().to_string(), "{last}");
    assert_eq!(last["number"], 1 + RELEASES, "{last}");
    let mut expected = load.stop().await;
    expected.insert("desk".to_owned(), format!("patient-{RELEASES}"));
    expected.extend((1..=RELEASES).map(|release| (format!("timed-{release}"), format!("patient-{release}"))));
    let began = Instant::now();
    loop {
        let list = call("list").await;
        let booked: BTreeMap<_, _> = list.lines().filter_map(|line| line.split_once(' ')).collect();
        let missing =
            expected.iter().find(|(place, patient)| booked.get(place.as_str()) != Some(&patient.as_str()));
        match missing {
            None => break,
            Some(missing) => assert!(began.elapsed() < DEADLINE, "{missing:?} is lost"),
        }
    }
}

async fn answer(client: &Client, command: &str) -> String {
    String::from_utf8(client.call(command.as_bytes().to_vec()).await.unwrap().outcome).unwrap()
}

/// Clients that book places, each another one.
struct Load {
    answered: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<BTreeMap<String, String>>>,
}

impl Load {
    fn start(site: &Site) -> Load {
        let (answered, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let book = |index: usize| {
            let (client, answered, stop) = (site.client(), answered.clone(), stop.clone());
            tokio::spawn(async move {
                let mut booked = BTreeMap::new();
                while !stop.load(Relaxed) {
                    let (place, patient) =
                        (format!("place-{index}-{}", booked.len()), format!("patient-{index}"));
                    let said = answer(&client, &format!("book {place} {patient}")).await;
                    assert!(said.starts_with("version"), "{place}: {said}");
                    booked.insert(place, patient);
                    answered.fetch_add(1, Relaxed);
                }
                booked
            })
        };
        Load { clients: (0..3).map(book).collect(), answered, stop }
    }

    /// Waits until further commands were answered.
    async fn continues(&self) {
        let (began, before) = (Instant::now(), self.answered.load(Relaxed));
        while self.answered.load(Relaxed) < before + 30 {
            assert!(began.elapsed() < DEADLINE, "the service does not answer");
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Stops the clients, and returns all acknowledged bookings.
    async fn stop(self) -> BTreeMap<String, String> {
        self.stop.store(true, Relaxed);
        let mut booked = BTreeMap::new();
        for client in self.clients {
            booked.append(&mut client.await.unwrap());
        }
        booked
    }
}

/// A service whose program is rebuilt from time to time.
struct Site(TempDir);

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            println!("what it left is kept in {}", self.0.path().display());
        }
        let _ = self.command(&["down", "clinic"]).output();
    }
}

impl Site {
    fn new() -> Site {
        let dir = smr_records::privacy::private_temporary().tempdir().unwrap();
        let description = "name = \"clinic\"\naccess.clients = \"all\"\n[application]\nprogram = \"built\"\nfuzz = \"off\"\n[wish]\nfaults = 1\nagainst = \"crash\"\n";
        std::fs::write(dir.path().join("clinic.toml"), description).unwrap();
        Site(dir)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn build(&self, version: char) {
        let new = self.path("new");
        std::fs::copy("/proc/self/exe", &new).unwrap();
        write!(OpenOptions::new().append(true).open(&new).unwrap(), "{version}").unwrap();
        std::fs::rename(new, self.path("built")).unwrap();
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
        command.current_dir(self.0.path()).env("SMRCLOUD_HOME", self.0.path()).args(arguments);
        command
    }

    fn run(&self, arguments: &[&str]) -> Vec<u8> {
        let output = self.command(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    /// Lets the service continue with the program that was built last, unless all replicas run it already.
    fn up(&self) {
        let output = self.command(&["up", "clinic.toml", "--detach", "--json"]).output().unwrap();
        if output.status.success() {
            let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
            assert!(said["unchanged"].is_null(), "{said}");
        } else {
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(said.contains("is running already"), "{said}");
        }
    }

    /// Calls `up`, and does `harm` once it has said `word`.
    async fn harm_during(&self, word: &str, harm: impl FnOnce(&mut Child)) {
        let log = self.path("up.log");
        let (said, also) = (File::create(&log).unwrap(), File::options().append(true).open(&log).unwrap());
        let mut up = self.command(&["up", "clinic.toml", "--detach"]);
        let mut up = up.stdout(said).stderr(also).spawn().unwrap();
        let began = Instant::now();
        loop {
            let has_ended = up.try_wait().unwrap().is_some();
            let said = std::fs::read_to_string(&log).unwrap();
            if said.contains(word) {
                break;
            }
            assert!(began.elapsed() < DEADLINE && !has_ended, "it never says: {word}\n{said}");
            sleep(Duration::from_millis(5)).await;
        }
        harm(&mut up);
        up.wait().unwrap();
    }

    fn kill(&self, replica: usize) {
        let dir = self.path(&format!("services/clinic/replicas/{replica}"));
        let pid = PublicFile::read(&dir).unwrap().unwrap().pid;
        // It may have ended for the change.
        let _ = kill_process(Pid::from_raw(i32::try_from(pid).unwrap()).unwrap(), Signal::KILL);
    }

    /// Waits until the log decides whether commands came in time.
    async fn knows_deadlines(&self) {
        let began = Instant::now();
        loop {
            let status: serde_json::Value =
                serde_json::from_slice(&self.run(&["status", "clinic", "--json"])).unwrap();
            if status["replicas"][0]["version"].as_u64() >= Some(3) {
                break;
            }
            assert!(began.elapsed() < DEADLINE, "{status}");
        }
    }

    fn client(&self) -> Client {
        self.client_for(60_000)
    }

    fn client_for(&self, deadline_ms: u64) -> Client {
        let descriptor: Descriptor = serde_json::from_slice(&self.run(&["descriptor", "clinic"])).unwrap();
        let key = IdentityKey::from_seed(&smr_transport::tls::system_seed().unwrap());
        Client::connect(descriptor, key, Config { deadline_ms, ..Config::default() }).unwrap()
    }
}
