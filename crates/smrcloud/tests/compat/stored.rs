//! Services and backups that releases stored open whole. `releases/README.md` describes the files.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use ruzstd::decoding::StreamingDecoder;
use serde::Deserialize;
use smr_client::{Client, Config, Unknown};
use smr_crypto::{Digest, IdentityKey};
use smr_wire::{Descriptor, RequestNumber, SessionId};

use super::ports::{Ports, sha256};

const PASSPHRASE: &str = "a passphrase for tests\n";

/// Far more than any step takes on a slow machine.
const DEADLINE: Duration = Duration::from_secs(120);

const POLL: Duration = Duration::from_millis(100);

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_pbft_service_of_0_1_0_opens_with_its_checkpoints_and_its_log() {
    let service = Service::unpacked("0.1.0", "kv-pbft");
    service.up();
    service.verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_paxos_service_of_0_1_0_opens_with_its_sessions_timers_and_waiting_commands() {
    let service = Service::unpacked("0.1.0", "bank-paxos");
    service.up();
    service.verify().await;
}

/// 0.1.0 had no backup files. Its README advised users to copy the directory of each replica, and to put an
/// old copy back without its store.
#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_replica_of_0_1_0_returns_from_a_backup_of_its_keys() {
    let service = Service::unpacked("0.1.0", "bank-paxos");
    fs::remove_dir_all(service.dir().join("replicas/1/store")).expect("a store");
    service.up();
    service.verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_pbft_service_of_0_2_0_opens_after_changes_of_its_members_and_settings() {
    let service = Service::unpacked("0.2.0", "kv-changed");
    service.up();
    service.verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_minbft_service_of_0_2_0_opens_with_its_timers() {
    let service = Service::unpacked("0.2.0", "bank-minbft");
    service.up();
    service.verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_backup_of_0_2_0_is_restored_after_changes_of_members_and_settings() {
    Service::restored("0.2.0", "kv-changed").verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_backup_of_0_2_0_is_restored_with_its_timers() {
    Service::restored("0.2.0", "bank-minbft").verify().await;
}

#[tokio::test]
async fn a_pbft_service_of_0_3_0_opens_with_its_timers() {
    let service = Service::unpacked("0.3.0", "bank-pbft");
    service.up();
    service.verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_backup_of_0_3_0_is_restored_with_its_timers() {
    Service::restored("0.3.0", "bank-pbft").verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_write_of_0_4_0_that_exists_only_as_votes_is_kept() {
    let service = Service::unpacked("0.4.0", "kv-votes");
    service.up();
    service.verify().await;
}

#[tokio::test]
#[ignore = "starts real processes; .ci/run runs it"]
async fn drill_an_upgrade_survives_a_kill_after_each_step() {
    for lines in 1.. {
        let service = Service::unpacked("0.1.0", "bank-paxos");
        if !service.kill_up_after(lines) {
            return assert!(lines > 4, "`up` reports too few steps");
        }
        service.succeed(&["down", service.name]);
        service.up();
        service.verify().await;
    }
}

/// A stored service in a home of its own. It is erased when the test ends.
struct Service {
    release: &'static str,
    name: &'static str,
    home: tempfile::TempDir,
    ports: Ports,
}

impl Service {
    fn unpacked(release: &'static str, name: &'static str) -> Service {
        let mut service = Service::new(release, name);
        let archive = File::open(service.fixture("tar.zst")).expect("an archive");
        let archive = StreamingDecoder::new(archive).expect("a zstd frame");
        tar::Archive::new(archive).unpack(service.home.path()).expect("a tar archive");
        service.ports.move_service(&service.dir());
        service
    }

    fn restored(release: &'static str, name: &'static str) -> Service {
        let mut service = Service::new(release, name);
        let backup = fs::read(service.fixture("backup")).expect("a backup");
        fs::write(service.home.path().join("backup"), service.ports.move_backup(&backup)).expect("a file");
        let passphrase = service.home.path().join("passphrase");
        fs::write(&passphrase, PASSPHRASE).expect("a file");
        fs::set_permissions(passphrase, fs::Permissions::from_mode(0o600)).expect("an own file");
        service.succeed(&["restore", "backup", "--take-over", "--passphrase-file", "passphrase"]);
        let table = if name.starts_with("kv") { "entries" } else { "accounts" };
        // The timer of a bank is due by now, and transfers between these accounts.
        let is_still = |row: &&str| !row.contains(r#""key":"ann""#) && !row.contains(r#""key":"timed""#);
        let [stored, restored] = ["./backup", name].map(|source| {
            let text = String::from_utf8(service.succeed(&["export", source, "--table", table]));
            String::from_iter(text.expect("text").lines().filter(is_still))
        });
        assert!(!stored.is_empty() && stored == restored, "the exports of {name} differ");
        let status: serde_json::Value =
            serde_json::from_slice(&service.succeed(&["status", name, "--json"])).expect("JSON");
        let slot = status["replicas"][0]["slot"].as_u64().expect("a slot");
        assert!(slot > 1_000_000_000, "slot {slot} may have been used before");
        service
    }

    fn new(release: &'static str, name: &'static str) -> Service {
        let home = smr_records::privacy::private_temporary().tempdir().expect("a directory");
        crate::homes::with_engine(home.path());
        Service { release, name, home, ports: Ports::default() }
    }

    fn up(&self) {
        let output = self.up_command().output().expect("the program runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Kills `up` when it has reported so many lines. Returns whether it came that far.
    fn kill_up_after(&self, lines: usize) -> bool {
        let mut up = self.up_command().stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
        let mut said = BufReader::new(up.stdout.take().expect("it is piped")).lines();
        let is_reached = said.nth(lines - 1).is_some();
        up.kill().and_then(|()| up.wait()).expect("a child");
        is_reached
    }

    fn up_command(&self) -> Command {
        let description = self.fixture("toml").display().to_string();
        self.command(&["up", &description, "--detach", "--no-supervisor", "--trust-copies"])
    }

    /// The service has its old key, answers all calls as expected, and then has no replica in trouble.
    async fn verify(&self) {
        let expected = fs::read(self.fixture("json")).expect("expectations");
        let expected: Expected = serde_json::from_slice(&expected).expect("expectations");
        let descriptor = self.succeed(&["descriptor", self.name]);
        let descriptor: Descriptor = serde_json::from_slice(&descriptor).expect("a descriptor");
        assert_eq!(serde_json::to_value(&descriptor).expect("plain")["service_key"], expected.service_key);
        let client = connect(&descriptor, 0);
        for call in &expected.calls {
            let began = Instant::now();
            loop {
                let answer = call.send(&client, &descriptor).await;
                if call.answer.matches(&answer) {
                    break;
                }
                let answer = String::from_utf8_lossy(&answer);
                assert!(call.soon && began.elapsed() < DEADLINE, "{call:?} is answered with {answer:.200}");
                tokio::time::sleep(POLL).await;
            }
        }
        let began = Instant::now();
        while let Some(status) = self.trouble() {
            assert!(began.elapsed() < DEADLINE, "the service is not healthy: {status:#}");
            tokio::time::sleep(POLL).await;
        }
    }

    /// The status, unless the service is healthy.
    fn trouble(&self) -> Option<serde_json::Value> {
        let status = self.run(&["status", self.name, "--json"]).stdout;
        let status: serde_json::Value = serde_json::from_slice(&status).expect("JSON");
        (status["group"]["verdict"] != "healthy").then_some(status)
    }

    fn fixture(&self, extension: &str) -> PathBuf {
        let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/releases");
        releases.join(self.release).join(self.name).with_extension(extension)
    }

    fn dir(&self) -> PathBuf {
        self.home.path().join("services").join(self.name)
    }

    fn succeed(&self, arguments: &[&str]) -> Vec<u8> {
        let output = self.run(arguments);
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("the program runs")
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
        command.env("SMRCLOUD_HOME", self.home.path()).current_dir(self.home.path()).args(arguments);
        command
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.run(&["down", self.name, "--erase"]);
    }
}

#[derive(Deserialize)]
struct Expected {
    service_key: String,
    calls: Vec<Call>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Call {
    command: String,
    answer: Answer,
    /// The answer follows from a timer or a waiting command, so the call is repeated until it is given.
    #[serde(default)]
    soon: bool,
    again: Option<Again>,
}

impl Call {
    async fn send(&self, client: &Client, descriptor: &Descriptor) -> Vec<u8> {
        let command = self.command.clone().into_bytes();
        let certified = match self.again {
            None => client.call(command).await,
            Some(Again { seed_byte, session, number }) => {
                let unknown = Unknown { session, number, command, last: None };
                connect(descriptor, seed_byte).ask_again(unknown).await
            }
        };
        certified.unwrap_or_else(|failure| panic!("{self:?} fails: {failure}")).outcome
    }
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Answer {
    Text(String),
    Long { sha256: Digest },
}

impl Answer {
    fn matches(&self, answer: &[u8]) -> bool {
        match self {
            Answer::Text(text) => answer == text.as_bytes(),
            Answer::Long { sha256: digest } => sha256(answer) == *digest,
        }
    }
}

/// A command that a client sent to the release. The client asks again for its outcome.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Again {
    /// Each of the 32 bytes of the seed of the client's key.
    seed_byte: u8,
    session: SessionId,
    number: RequestNumber,
}

fn connect(descriptor: &Descriptor, seed_byte: u8) -> Client {
    let deadline_ms = u64::try_from(DEADLINE.as_millis()).expect("minutes");
    let config = Config { deadline_ms, ..Config::default() };
    let key = IdentityKey::from_seed(&[seed_byte; 32]);
    Client::connect(descriptor.clone(), key, config).expect("a valid descriptor")
}
