//! Services whose replicas run on several hosts: as containers, and as processes that `ssh` starts. The user
//! types on a host of its own.

mod calibration;
mod comparison;
mod confined;
mod cores;
mod disaster;
mod distance;
mod drill;
mod offer;
mod provider_keys;
mod recovery;
mod tenants;
mod tutorial;

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::hosts::{Dockerd, Host, Network};
use crate::processes::until;

/// The host of a user, with a service.
struct Site {
    user: Arc<Host>,
    home: Arc<TempDir>,
}

impl Site {
    /// Deploys `examples/kv.toml` over `places`. The user's `ssh` has this configuration.
    fn up(network: &Network, places: &str, ssh: &str) -> Site {
        let site = Site::new(network, ssh);
        site.deploy(places);
        site
    }

    /// The user's host, still without a service.
    fn new(network: &Network, ssh: &str) -> Site {
        let site = Site {
            user: Arc::new(network.host("user")),
            home: Arc::new(smr_records::privacy::private_temporary().tempdir().expect("a directory")),
        };
        fs::write(site.home.path().join("ssh.conf"), ssh).expect("a configuration");
        let wrapper = site.home.path().join("ssh");
        let config = site.home.path().join("ssh.conf");
        fs::write(&wrapper, format!("#!/bin/sh\nexec /usr/bin/ssh -F '{}' \"$@\"\n", config.display()))
            .expect("a script");
        fs::set_permissions(&wrapper, Permissions::from_mode(0o755)).expect("a mode");
        site
    }

    /// Returns what `up` has said.
    fn deploy(&self, places: &str) -> String {
        let kv = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/kv.toml");
        let (kv, description) = (fs::read_to_string(kv).expect("it"), self.home.path().join("kv.toml"));
        fs::write(&description, kv + places).expect("a description");
        let up = self.run(&["up", description.to_str().expect("text"), "--detach"]);
        assert!(up.status.success(), "{}", text(&up.stderr));
        text(&[up.stderr, up.stdout].concat())
    }

    fn run(&self, arguments: &[&str]) -> Output {
        run(&self.user, self.home.path(), arguments)
    }

    fn status(&self) -> Value {
        serde_json::from_slice(&self.run(&["status", "kv", "--json"]).stdout).unwrap_or_default()
    }

    async fn until(&self, verdict: &str) {
        let is_it = || self.status()["group"]["verdict"] == verdict;
        until(&format!("the service is {verdict}"), is_it).await;
    }

    /// Waits until `status` shows a replica as out of reach, and takes at most 2 s for that.
    async fn until_gone(&self, replica: usize) {
        until("the cut is seen within 2 s", || {
            let began = Instant::now();
            let is_seen = self.status()["replicas"][replica]["state"] == "out of reach";
            println!("`status` took {:?}", began.elapsed());
            is_seen && began.elapsed() <= Duration::from_secs(2)
        })
        .await;
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", text(&self.run(&["status", "kv"]).stdout));
            println!("{}", text(&self.run(&["logs", "kv", "--lines", "60"]).stdout));
            let log = fs::read(self.home.path().join("services/kv/supervisor.log"));
            println!("{}", text(&log.unwrap_or_default()));
        }
        self.run(&["down", "kv", "--erase"]);
        // After a failure, its supervisor may continue.
        self.user.end_processes();
    }
}

fn run(user: &Host, home: &Path, arguments: &[&str]) -> Output {
    let path = format!("{}:{}", home.display(), std::env::var("PATH").expect("a path"));
    let mut command = user.command(env!("CARGO_BIN_EXE_smrcloud"));
    command.env("SMRCLOUD_HOME", home).env("PATH", path).args(arguments);
    command.output().expect("the program runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The answer to `/readyz`, on the machine of the replica whose metrics have this address.
fn readiness(host: &Host, metrics: &str) -> String {
    let (_, port) = metrics.rsplit_once(':').expect("a port");
    let script =
        format!("exec 3<>/dev/tcp/127.0.0.1/{port}; printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3");
    text(&host.command("bash").args(["-c", &script]).output().expect("it runs").stdout)
}

/// Each write is a process, so a writer without pauses takes a whole core.
const WRITER_PAUSE: Duration = Duration::from_millis(100);

/// Writes one key after the other, and remembers which of them were acknowledged.
struct Writer {
    ends: Arc<AtomicBool>,
    writing: JoinHandle<Vec<String>>,
}

impl Writer {
    fn start(site: &Site) -> Writer {
        let (user, home, ends) = (site.user.clone(), site.home.clone(), Arc::new(AtomicBool::new(false)));
        let until = ends.clone();
        let writing = spawn(move || {
            let mut acknowledged = Vec::new();
            for number in 0.. {
                if until.load(Relaxed) {
                    break;
                }
                let key = format!("key{number}");
                if run(&user, home.path(), &["call", "kv", "put", &key, "x"]).status.success() {
                    acknowledged.push(key);
                }
                std::thread::sleep(WRITER_PAUSE);
            }
            acknowledged
        });
        Writer { ends, writing }
    }

    /// Ends, and checks that the service has every acknowledged key.
    fn check(self, site: &Site) {
        self.ends.store(true, Relaxed);
        let acknowledged = self.writing.join().expect("it only writes");
        assert!(acknowledged.len() > 10, "only {} writes", acknowledged.len());
        let scan = site.run(&["call", "kv", "scan", "", "10000"]);
        let stored = text(&scan.stdout);
        let has = |key: &String| stored.lines().any(|line| line.split(' ').next() == Some(key));
        let lost: Vec<&String> = acknowledged.iter().filter(|key| !has(key)).collect();
        assert!(lost.is_empty(), "{lost:?} of {} are lost: {}", acknowledged.len(), text(&scan.stderr));
    }
}

pub(crate) fn docker(engine: &Dockerd, arguments: &[&str]) -> String {
    let mut command = Command::new("docker");
    let output = command.args(["--host", &engine.address()]).args(arguments).output().expect("it runs");
    text(&output.stdout).trim().to_owned()
}

#[tokio::test]
#[ignore = "needs root and Docker; .ci/run runs it"]
async fn drill_a_service_over_three_engines_loses_no_write_and_returns_to_full_strength() {
    let network = Network::new();
    let hosts = ["berlin", "oslo", "rome"].map(|name| network.host(name));
    let mut engines: Vec<Dockerd> = hosts.iter().map(|host| host.engine(&[])).collect();
    let place = |(host, engine): (&Host, &Dockerd)| {
        let (name, address) = (&host.name, engine.address());
        format!("\n[[place]]\nname = \"{name}\"\ndocker = \"{address}\"\naddress = \"{}\"\n", host.ipv4)
    };
    let places: String = hosts.iter().zip(&engines).map(place).collect();
    let site = Site::up(&network, &places, "");
    site.until("healthy").await;
    let writer = Writer::start(&site);

    let container = docker(&engines[1], &["ps", "--quiet"]);
    docker(&engines[1], &["rm", "--force", &container]);
    until("the container was made again", || {
        let now = docker(&engines[1], &["ps", "--quiet"]);
        !now.is_empty() && now != container
    })
    .await;
    site.until("healthy").await;

    let metrics = site.status()["replicas"][2]["metrics"].as_str().expect("an address").to_owned();
    hosts[2].cut();
    site.until_gone(2).await;
    site.until("degraded").await;
    until("it is not ready", || readiness(&hosts[2], &metrics).contains("no contact with a quorum")).await;
    hosts[2].heal();
    until("it is ready", || readiness(&hosts[2], &metrics).ends_with("ok\n")).await;
    site.until("healthy").await;

    engines[1].end();
    site.until("degraded").await;
    engines[1].start_again();
    site.until("healthy").await;

    // Two of the four replicas are here. Whether they run cannot be known without their machine.
    engines[0].end();
    site.until("unknown").await;
    engines[0].start_again();
    site.until("healthy").await;
    let (passphrase, backup) = (site.home.path().join("passphrase"), site.home.path().join("kv.backup"));
    fs::write(&passphrase, "a b").expect("a file");
    fs::set_permissions(&passphrase, Permissions::from_mode(0o600)).expect("a mode");
    let [passphrase, backup] = [&passphrase, &backup].map(|path| path.to_str().expect("text"));
    assert!(site.run(&["call", "kv", "put", "last", "before"]).status.success());
    let made = site.run(&["backup", "kv", backup, "--with-keys", "--passphrase-file", passphrase]);
    assert!(made.status.success(), "{}", text(&made.stderr));
    writer.check(&site);

    let key = site.status()["group"]["service_key"].clone();
    assert!(site.run(&["down", "kv", "--erase"]).status.success());
    for engine in &engines {
        assert_eq!(docker(engine, &["ps", "--all", "--quiet"]), "");
        assert_eq!(docker(engine, &["volume", "ls", "--quiet"]), "");
    }

    let spare = Site {
        user: Arc::new(network.host("spare")),
        home: Arc::new(smr_records::privacy::private_temporary().tempdir().expect("it")),
    };
    let description = site.home.path().join("kv.toml");
    let to = description.to_str().expect("text");
    let restored =
        spare.run(&["restore", backup, "--take-over", "--passphrase-file", passphrase, "--to", to]);
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    assert_eq!(spare.status()["group"]["service_key"], key);
    assert_eq!(text(&spare.run(&["call", "kv", "get", "last"]).stdout), "before\n");
    assert_eq!(docker(&engines[0], &["ps", "--quiet"]).lines().count(), 2);
}

#[tokio::test]
#[ignore = "needs root and Docker; .ci/run runs it"]
async fn containers_and_processes_of_one_machine_need_no_address() {
    let network = Network::new();
    let user = Arc::new(network.host("user"));
    // Takes one of the ports that replica 0 tries first.
    let engine = user.engine(&["--host=tcp://127.0.0.1:17001"]);
    let site = Site {
        user,
        home: Arc::new(smr_records::privacy::private_temporary().tempdir().expect("a directory")),
    };
    let address = engine.address();
    let places = format!("\n[[place]]\nname = \"a\"\ndocker = \"{address}\"\n[[place]]\nname = \"b\"\n");
    site.deploy(&places);
    site.until("healthy").await;
    assert_eq!(site.status()["replicas"][0]["address"], "127.0.0.1:17004");
    assert_eq!(docker(&engine, &["ps", "--all", "--quiet"]).lines().count(), 2);

    engine.import_empty("empty:1");
    site.deploy(&places.replace("docker =", "image = \"empty:1\"\ndocker ="));
    site.until("healthy").await;
    let commands = docker(&engine, &["ps", "--all", "--format", "{{.Command}}"]);
    assert_eq!(commands.matches(smr_docker::LOADER).count(), 2, "{commands}");
}

/// The directory that hosts have in place of the home directory, and a server for `ssh`.
struct Ssh {
    server: Child,
    dir: TempDir,
}

impl Ssh {
    fn start(host: &Host, key: &Path) -> Ssh {
        assert!(Path::new(SSHD).exists(), "there is no {SSHD}");
        let dir = tempfile::tempdir().expect("a directory");
        fs::create_dir(dir.path().join("home")).expect("a directory");
        keygen(&dir.path().join("host"));
        // The host sees neither the cron of this machine, nor its jobs, nor its systemd.
        let home = dir.path().join("home");
        let own = "for dir in /run /var/spool/cron/crontabs /etc/cron.d; do mount -t tmpfs -o mode=755 none $dir; done";
        shell(
            host,
            &format!("{own}; mount --bind /dev/null /etc/crontab; mount --bind '{}' ~", home.display()),
        );
        Ssh { server: serve(host, dir.path(), key), dir }
    }

    /// Ends all processes of the host, as a power cut does.
    fn end(&mut self, host: &Host) {
        host.end_processes();
        self.server.wait().expect("it has ended");
        shell(host, "mount -t tmpfs -o mode=755 none /run");
    }

    fn start_again(&mut self, host: &Host, key: &Path) {
        self.server = serve(host, self.dir.path(), key);
    }
}

impl Drop for Ssh {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

const SSHD: &str = "/usr/sbin/sshd";

fn serve(host: &Host, dir: &Path, key: &Path) -> Child {
    let path = |name: &str| dir.join(name).display().to_string();
    // `sshd` wants a directory for processes without rights.
    let script = format!(
        "mkdir -p -m 755 /run/sshd && exec {SSHD} -D -e -f /dev/null -h '{}' \
         -o AuthorizedKeysFile='{}.pub' -o StrictModes=no -o PermitRootLogin=yes -o PidFile=none",
        path("host"),
        key.display()
    );
    let log = File::create(path("log")).expect("a file");
    let mut command = host.command("sh");
    command.args(["-c", &script]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    let server = command.spawn().expect("it starts");
    // Under cgroup v2, systemd may give this test too few controllers, and the host cannot ask it for more.
    if Path::new("/run/systemd/system").exists() && Path::new("/sys/fs/cgroup/cgroup.procs").exists() {
        fs::write("/sys/fs/cgroup/cgroup.procs", server.id().to_string()).expect("the root group");
    }
    server
}

/// Runs a script on a host, and returns its output.
fn shell(host: &Host, script: &str) -> String {
    let output = host.command("sh").args(["-ec", script]).output().expect("it runs");
    assert!(output.status.success(), "{script}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// A daemon that ends with its host, also after a panic.
struct Cron<'a>(&'a Host);

impl Cron<'_> {
    fn start(&self) {
        shell(self.0, "/usr/sbin/cron </dev/null >/dev/null 2>&1");
    }
}

impl Drop for Cron<'_> {
    fn drop(&mut self) {
        self.0.end_processes();
    }
}

fn keygen(path: &Path) {
    let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(path).status();
    assert!(made.expect("it runs").success());
}

#[tokio::test]
#[ignore = "needs root, Docker, sshd and cron; .ci/run runs it"]
async fn machines_with_names_and_only_ipv6_serve_over_ssh_and_return_after_a_restart() {
    let network = Network::new();
    let keys = tempfile::tempdir().expect("a directory");
    let key = keys.path().join("key");
    keygen(&key);
    let hosts = ["berlin", "oslo", "rome"].map(|name| network.host_with_ipv6(name));
    let mut servers = Vec::new();
    for host in &hosts {
        let server = Ssh::start(host, &key);
        servers.push(server);
    }
    let place =
        |host: &Host| format!("\n[[place]]\nname = \"{0}\"\nssh = \"root@{0}\"\n", host.name.to_uppercase());
    let places: String = hosts.iter().map(place).collect();
    // The key counts only for the names in capitals. The last lines are usual for people, and harm scripts.
    let config = format!(
        "Host BERLIN OSLO ROME\nIdentityFile {}\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n\
         RequestTTY force\nRemoteCommand tmux attach\n",
        key.display()
    );
    let (cron, own_job) = (Cron(&hosts[1]), "0 3 31 2 * true\n");
    cron.start();
    shell(&hosts[1], &format!("printf '{own_job}' | crontab -"));
    let site = Site::up(&network, &places, &config);
    site.until("healthy").await;
    let address = site.status()["replicas"][1]["address"].as_str().expect("an address").to_owned();
    assert!(address.starts_with("oslo:"), "{address}");
    let writer = Writer::start(&site);

    hosts[2].cut();
    site.until_gone(2).await;
    hosts[2].heal();
    site.until("healthy").await;

    // Until `sshd` runs again, the supervisor cannot start the agent.
    servers[1].end(&hosts[1]);
    site.until("degraded").await;
    cron.start();
    site.until("healthy").await;
    servers[1].start_again(&hosts[1], &key);

    servers[2].end(&hosts[2]);
    site.until("degraded").await;
    servers[2].start_again(&hosts[2], &key);
    site.until("healthy").await;
    writer.check(&site);

    hosts[2].cut();
    let down = site.run(&["down", "kv"]);
    assert_eq!(down.status.code(), Some(1), "a replica was not stopped");
    let down = text(&down.stdout);
    assert!(
        down.contains("rome is out of reach, so the directory ~/.local/state/smrcloud/agents/"),
        "{down}"
    );
    assert_eq!(shell(&hosts[1], "crontab -l"), own_job);
    let (oslo, ipv6) = ("ssh = \"root@OSLO\"\n", hosts[1].ipv6);
    let said = site.deploy(&places.replace(oslo, &format!("{oslo}address = \"{ipv6}\"\n")));
    assert!(said.contains("this machine - replica 2 (rome, rome:"), "{said}");
    hosts[2].heal();
    site.until("healthy").await;
    let address = site.status()["replicas"][1]["address"].as_str().expect("an address").to_owned();
    assert!(address.starts_with(&format!("[{ipv6}]:")), "{address}");

    assert!(site.run(&["down", "kv", "--erase"]).status.success());
    assert_eq!(shell(&hosts[1], "crontab -l"), own_job);
    for server in &servers {
        let left = server.dir.path().join("home/.local/state/smrcloud");
        assert!(!left.exists(), "{:?}", fs::read_dir(left).map(Iterator::collect::<Vec<_>>));
    }
}

#[tokio::test]
#[ignore = "needs root, Docker and sshd; .ci/full runs it"]
async fn extended_a_service_moves_from_one_machine_to_places_and_back_under_load() {
    let network = Network::new();
    let keys = tempfile::tempdir().expect("a directory");
    let key = keys.path().join("key");
    keygen(&key);
    let hosts = ["berlin", "oslo", "rome"].map(|name| network.host(name));
    let servers = [0, 1].map(|index| Ssh::start(&hosts[index], &key));
    let engine = hosts[2].engine(&[]);
    let places = format!(
        "\n[[place]]\nname = \"berlin\"\nssh = \"root@berlin\"\n[[place]]\nname = \"oslo\"\nssh = \"root@oslo\"\n\
         [[place]]\nname = \"rome\"\ndocker = \"{}\"\naddress = \"{}\"\n",
        engine.address(),
        hosts[2].ipv4
    );
    let config =
        format!("IdentityFile {}\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n", key.display());
    let site = Site::up(&network, "", &config);
    let fields = |field: &str| -> Vec<Value> {
        site.status()["replicas"].as_array().expect("replicas").iter().map(|it| it[field].clone()).collect()
    };
    let description = site.home.path().join("kv.toml");
    let alone = fs::read_to_string(&description).expect("a description");
    let apply = |places: &str, flags: &[&str]| {
        fs::write(&description, format!("{alone}{places}")).expect("a description");
        let output = site.run(&[&["apply", description.to_str().expect("text")], flags].concat());
        (output.status.success(), text(&output.stderr))
    };
    let writer = Writer::start(&site);

    // No host of the network has this address.
    let misaddressed = format!("{places}[[place]]\nname = \"own\"\naddress = \"10.77.0.99\"\nreplicas = 0\n");
    let (pids, (has_moved, said)) = (fields("pid"), apply(&misaddressed, &[]));
    assert!(!has_moved && said.contains("no replica was moved"), "{said}");
    assert_eq!(fields("pid"), pids);

    for flags in [&["--dry-run"][..], &[]] {
        let (has_moved, said) = apply(&places, flags);
        assert!(has_moved && said.contains("CANNOT CONNECT"), "{said}");
    }
    assert_eq!(fields("place"), ["berlin", "oslo", "rome", "berlin"]);

    assert!(site.run(&["drain", "kv", "berlin", "--yes"]).status.success());
    let addresses = fields("address");
    assert!(site.run(&["replace", "kv", "0", "3"]).status.success());
    assert_eq!(fields("address"), addresses);

    let (has_moved, said) = apply("", &[]);
    assert!(has_moved, "{said}");
    assert_eq!(site.status()["group"]["verdict"], "healthy");
    assert!(fields("address").iter().all(|it| it.as_str().is_some_and(|it| it.starts_with("127.0.0.1:"))));
    writer.check(&site);
    assert_eq!(docker(&engine, &["volume", "ls", "--quiet"]), "");
    assert!(servers.iter().all(|server| !server.dir.path().join("home/.local/state/smrcloud").exists()));
}
