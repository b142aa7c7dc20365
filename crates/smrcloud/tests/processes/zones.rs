//! Replicas under agents, in zones with supervisors of their own. The agents run on this machine, each with a
//! home directory of its own.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::processes::deployed::{Deployed, MINBFT, signal};
use crate::processes::unattended::supervisor;
use crate::processes::until;

/// A place for each replica. The user stands for the machine.
const PLACES: &str = "
[[place]]
name = \"berlin\"
ssh = \"berlin@localhost\"
[[place]]
name = \"paris\"
ssh = \"paris@localhost\"
[[place]]
name = \"rome\"
ssh = \"rome@localhost\"
";

/// Puts a program in place of `ssh` that runs scripts here.
pub(crate) fn put_ssh(home: &Path) {
    let (bin, machines) = (home.join("bin"), home.join("machines"));
    fs::create_dir(&bin).expect("a directory");
    let script = format!(
        "#!/bin/sh\nwhile [ \"$1\" != -- ]; do [ \"$1\" = -l ] && user=$2; shift; done\n\
         HOME={}/$user; export HOME; mkdir -p \"$HOME\"; exec sh -c \"$3\"\n",
        machines.display()
    );
    // The places must leave this machine's crontab alone.
    for (name, script) in [("ssh", script.as_str()), ("crontab", "#!/bin/sh\nexit 1\n")] {
        fs::write(bin.join(name), script).expect("a file");
        fs::set_permissions(bin.join(name), Permissions::from_mode(0o755)).expect("a mode");
    }
}

/// `smrcloud zone` on the machine of a zone.
fn zone(home: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    command.env("SMRCLOUD_HOME", home).arg("zone").args(arguments);
    command
}

/// The administrator's key, out of its place until this is dropped.
struct Offline {
    place: PathBuf,
    safe: PathBuf,
}

impl Offline {
    fn take(home: &Path) -> Offline {
        let offline = Offline { place: home.join("services/kv/admin.key"), safe: home.join("admin.key") };
        fs::rename(&offline.place, &offline.safe).expect("it is there");
        offline
    }
}

impl Drop for Offline {
    fn drop(&mut self) {
        fs::rename(&self.safe, &self.place).expect("it is there");
    }
}

/// Ends with the test.
struct Supervisor(Child);

impl Drop for Supervisor {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_zone_brings_its_replica_back_while_the_administrators_key_is_away() {
    let deployed = Deployed::described(MINBFT.on_disk());
    put_ssh(deployed.home.path());
    deployed.describe_also(PLACES);
    let up = deployed.run(&["up", &deployed.description(), "--detach"]);
    assert!(up.status.success(), "{}", String::from_utf8_lossy(&up.stderr));

    let home = smr_records::privacy::private_temporary().tempdir().expect("a directory");
    let key = zone(home.path(), &["key"]).output().expect("it runs").stdout;
    let key = String::from_utf8(key).expect("text");
    let file = home.path().join("kv.json").display().to_string();
    let grant = |zone| deployed.run(&["zone", "grant", "kv", zone, key.trim(), &file]);
    let unknown = String::from_utf8(grant("oslo").stderr).expect("text");
    assert!(unknown.contains("`berlin`, `paris`, `rome`"), "{unknown}");
    until("zones can readmit", || grant("paris").status.success()).await;

    let victim = deployed.pid(1);
    signal(supervisor(&deployed), Signal::KILL);
    let offline = Offline::take(deployed.home.path());
    let log = home.path().join("log");
    let said = File::create(&log).expect("a file");
    let mut supervising = zone(home.path(), &["supervise", &file]);
    let _supervising = Supervisor(supervising.stdin(Stdio::null()).stdout(said).spawn().expect("it starts"));
    let said = |words: &str| fs::read_to_string(&log).expect("text").contains(words);
    until("the zone has a supervisor", || said("supervising")).await;
    signal(victim, Signal::KILL);
    until("the replica is readmitted", || said("admitting it")).await;
    assert!(deployed.run(&["call", "kv", "put", "a", "b"]).status.success());

    drop(offline);
    let votes = |status: &Value| status["replicas"][1]["generation"] == 1;
    until("all vote", || deployed.is_healthy(votes)).await;
    assert_ne!(deployed.pid(1), victim);
}
