//! The Python clinic on three hosts, under load, through all that the manual says it comes back from.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use serde_json::Value;

use super::{docker, run, text};
use crate::hosts::{Dockerd, Host, Network};
use crate::processes::bookings::{Checked, Desk, Load};
use crate::processes::languages::sdk::{PYTHON, clinic};
use crate::processes::until;

/// A machine from which the service is administered. Dropping it deletes it.
struct Administrator {
    host: Host,
    home: tempfile::TempDir,
}

impl Administrator {
    fn new(network: &Network, name: &str) -> Administrator {
        Administrator {
            host: network.host(name),
            home: smr_records::privacy::private_temporary().tempdir().expect("a directory"),
        }
    }

    fn succeeds(&self, line: &str) -> String {
        let output = run(&self.host, self.home.path(), &line.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{line}: {}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    }

    fn status(&self) -> Value {
        let output = run(&self.host, self.home.path(), &["status", "clinic", "--json"]);
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Waits until all replicas work at these places, and `status` has no advice.
    async fn is_healthy_at(&self, places: [&str; 4]) -> Value {
        let mut status = Value::Null;
        until("the service is healthy", || {
            status = self.status();
            status["group"]["verdict"] == "healthy" && status["group"]["advice"] == Value::Array(Vec::new())
        })
        .await;
        let mut found =
            Vec::from_iter((0..4).filter_map(|replica| status["replicas"][replica]["place"].as_str()));
        found.sort_unstable();
        assert_eq!(found, places);
        status
    }
}

impl Drop for Administrator {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", text(&run(&self.host, self.home.path(), &["status", "clinic"]).stdout));
            let log = fs::read(self.home.path().join("services/clinic/supervisor.log"));
            println!("{}", text(&log.unwrap_or_default()));
        }
        self.host.end_processes();
    }
}

/// Three hosts with engines, and a description of the clinic there in `dir`.
fn hosts(network: &Network, names: [&str; 3], dir: &Path) -> ([(Host, Dockerd); 3], String) {
    let hosts = names.map(|name| {
        let host = network.host(name);
        let engine = host.engine(&[]);
        engine.import_python(&PYTHON.built("venv"), "python:1");
        (host, engine)
    });
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/clinic/python/clinic.toml");
    let mut description = fs::read_to_string(example).expect("the example");
    description +=
        "[backups]\nevery = '10 s'\nkeep = 3\nfolder = 'backups'\npassphrase_file = 'passphrase'\n";
    // Its clients have only the descriptor.
    description += "[access]\nclients = 'all'\n";
    let places = hosts.iter().map(|(Host { name, ipv4, .. }, engine)| {
        let engine = engine.address();
        format!("[[place]]\nname = '{name}'\ndocker = '{engine}'\naddress = '{ipv4}'\nimage = 'python:1'\n")
    });
    description.extend(places);
    let path = dir.join(format!("{}.toml", names[0]));
    fs::write(&path, description).expect("a file");
    (hosts, path.display().to_string())
}

/// The backups in a folder, the oldest first.
fn backups(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir.join("backups")).expect("a folder").map(|file| file.expect("a file").path());
    let mut files = Vec::from_iter(files.filter(|file| file.extension().is_some_and(|it| it == "backup")));
    files.sort();
    files
}

fn written(file: &Path) -> SystemTime {
    file.metadata().and_then(|file| file.modified()).unwrap_or(SystemTime::UNIX_EPOCH)
}

#[tokio::test]
#[ignore = "needs root, Docker and Python, and takes minutes; .ci/full runs it"]
async fn extended_the_clinic_survives_its_administrator_and_comes_back_from_the_loss_of_all_hosts() {
    let (network, office) = (Network::new(), tempfile::tempdir().expect("a directory"));
    let (dir, began) = (office.path(), Instant::now());
    let step = |what: &str| println!("{:>4} s  {what}", began.elapsed().as_secs());
    fs::write(dir.join("clinic.py"), clinic()).expect("a file");
    fs::write(dir.join("passphrase"), "a b").expect("a file");
    fs::set_permissions(dir.join("passphrase"), Permissions::from_mode(0o600)).expect("a mode");
    let (mut old, description) = hosts(&network, ["berlin", "oslo", "rome"], dir);

    step("deploy");
    let first = Administrator::new(&network, "first");
    first.succeeds(&format!("apply {description}"));
    let spread = ["berlin", "berlin", "oslo", "rome"];
    let deployed = first.is_healthy_at(spread).await;
    fs::copy(first.home.path().join("services/clinic/admin.key"), dir.join("admin.key")).expect("a copy");
    fs::write(dir.join("descriptor.json"), first.succeeds("descriptor clinic")).expect("a file");
    let (outside, home) = (Arc::new(network.host("clients")), dir.to_owned());
    let (host, descriptor) = (outside.clone(), dir.join("descriptor.json").display().to_string());
    let call = move |line: &str| {
        run(&host, &home, &Vec::from_iter(["call", &descriptor].into_iter().chain(line.split(' '))))
    };
    let load = Load::start(Desk::Clinic, Duration::ZERO, call);

    step("rejuvenate");
    first.succeeds("rejuvenate clinic");
    let before = first.is_healthy_at(spread).await;
    // Each replica hands over to an interim one, and that to the successor.
    assert_eq!(before["replicas"][0]["epoch"], 1 + 2 * 4);

    step("delete the administrator's machine");
    drop(first);
    fs::remove_file(dir.join("clinic.py")).expect("a file");
    let at = |place: &str| (0..4).map(|replica| &before["replicas"][replica]).find(|it| it["place"] == place);
    let is_ready = |place: &str| {
        let url = format!(
            "http://{}/readyz",
            at(place).expect("a replica")["metrics"].as_str().expect("an address")
        );
        let script = "import sys, urllib.request as r; r.build_opener(r.ProxyHandler({})).open(sys.argv[1], timeout=5)";
        outside.command("python3").args(["-c", script, &url]).output().expect("it runs").status.success()
    };

    step("kill a replica");
    let kill = format!("import os; os.kill({}, 9); print('killed')", at("oslo").expect("a replica")["pid"]);
    let container = docker(&old[1].1, &["ps", "--quiet"]);
    assert_eq!(docker(&old[1].1, &["exec", &container, "python3", "-c", &kill]), "killed");
    until("the replica is back", || is_ready("oslo")).await;

    step("reboot a host");
    old[2].1.end();
    assert!(!is_ready("rome"));
    old[2].1.start_again();
    until("the host is back", || is_ready("rome")).await;

    step("adopt");
    let second = Administrator::new(&network, "second");
    second.succeeds(&format!("adopt {description} --key {}", dir.join("admin.key").display()));
    let adopted = second.is_healthy_at(spread).await;
    for (now, before) in (0..4).map(|replica| (&adopted["replicas"][replica], &before["replicas"][replica])) {
        assert_eq!(now["restarts"] == 0, now["place"] == "berlin", "{now}");
        assert_eq!(now["generation"], before["generation"]);
    }

    step("drain a host");
    second.succeeds("drain clinic rome --yes");
    until("the service is healthy", || second.status()["group"]["verdict"] == "healthy").await;
    let status = second.status();
    assert!((0..4).all(|replica| status["replicas"][replica]["place"] != "rome"), "{status}");
    assert_eq!(docker(&old[2].1, &["volume", "ls", "--quiet"]), "");
    let drained = SystemTime::now();
    until("two more backups", || backups(dir).iter().filter(|file| written(file) > drained).count() >= 2)
        .await;

    step("lose all hosts");
    for (host, engine) in &mut old {
        engine.end();
        host.cut();
    }
    load.stop();
    let status = second.status();
    assert!(status["group"]["verdict"] == "unknown" && status["group"]["up"] == 0, "{status}");
    let Checked { calls, answered, created } = load.check();
    assert!(answered > 100 && answered + 6 >= calls, "{answered} of {calls} were answered");

    step("restore onto new hosts");
    let (_new, description) = hosts(&network, ["kyiv", "lima", "perth"], dir);
    second.succeeds("down clinic --erase --abandon");
    let [.., previous, last] = &backups(dir)[..] else { panic!("too few backups") };
    let passphrase = dir.join("passphrase").display().to_string();
    let flags = format!("--take-over --to {description} --passphrase-file {passphrase}");
    second.succeeds(&format!("restore {} {flags}", last.display()));
    for place in ["berlin", "oslo"] {
        assert!(second.succeeds(&format!("drain clinic {place} --abandon")).contains("Forgotten"));
    }
    let restored = second.is_healthy_at(["kyiv", "kyiv", "lima", "perth"]).await;
    assert_eq!(restored["group"]["service_key"], deployed["group"]["service_key"]);
    // The last backup began after the previous one was written.
    let covered = Vec::from_iter(created.iter().filter(|(_, at)| *at < written(previous)));
    let listed = second.succeeds("call clinic list");
    let lost = Vec::from_iter(covered.iter().filter(|(slot, _)| !listed.contains(&format!("{slot} Lee"))));
    assert!(covered.len() > 20 && lost.is_empty(), "{lost:?} of {} are lost", covered.len());
    assert_eq!(second.succeeds("call clinic book slot-0-0 Ann"), "ok\n");
    step(&format!("{answered} of {calls} bookings were answered; the backup has {} slots", covered.len()));
}
