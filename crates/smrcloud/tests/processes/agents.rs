//! Replicas under agents that a stand-in for `ssh` starts on this machine.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::processes::deployed::{Deployed, EBAWA, PAXOS, signal};
use crate::processes::until;
use crate::processes::zones::put_ssh;

/// Replica 0 is a process of this machine, and the others have an agent.
const PLACES: &str = "
[[place]]
name = \"a\"
[[place]]
name = \"b\"
ssh = \"b@localhost\"
[[place]]
name = \"c\"
ssh = \"c@localhost\"
";

fn described() -> Deployed {
    let deployed = Deployed::described(PAXOS.on_disk());
    put_ssh(deployed.home.path());
    deployed.describe_also(PLACES);
    deployed
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn sigterm_stops_only_the_replicas_of_this_machine_and_ctrl_c_stops_all() {
    let deployed = described();
    let (description, log) = (deployed.description(), deployed.home.path().join("said"));
    let supervise = async |arguments: &[&str], end: Signal| {
        let said = File::create(&log).expect("a file");
        let mut command = deployed.command(arguments);
        let mut supervisor = command.stdin(Stdio::null()).stdout(said).spawn().expect("the program runs");
        let has_looked = || fs::read_to_string(&log).expect("text").contains(r#""event":"health""#);
        super::until_by(&mut supervisor, "it supervises", has_looked).await;
        until("all replicas serve", || deployed.is_healthy(|_| true)).await;
        let away = [1, 2].map(|replica| deployed.pid(replica));
        signal(supervisor.id(), end);
        assert!(supervisor.wait().expect("it ends").success());
        away
    };
    let system = ["supervise", "kv", "--system", "--json"];
    for arguments in [&["up", &description, "--json"][..], &system] {
        let away = supervise(arguments, Signal::TERM).await;
        assert_eq!(deployed.status()["replicas"][0]["state"], "down");
        assert!(deployed.run(&["call", "kv", "put", "a", "b"]).status.success());
        assert_eq!([1, 2].map(|replica| deployed.pid(replica)), away);
    }

    // The signal comes while the supervisor starts replicas that had ended.
    [1, 2].into_iter().for_each(|replica| deployed.kill(replica));
    let mut starting = deployed.command(&system[..3]);
    let mut starting =
        starting.stderr(File::create(&log).expect("a file")).spawn().expect("the program runs");
    until("a start", || fs::read_to_string(&log).expect("text").contains("replica 1 of 3 started")).await;
    signal(starting.id(), Signal::TERM);
    assert!(starting.wait().expect("it ends").success());
    until("the replica continues", || deployed.status()["replicas"][1]["slot"].is_u64()).await;

    supervise(&system, Signal::INT).await;
    assert_eq!(deployed.status()["group"]["verdict"], "stopped");
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn a_copy_of_the_program_that_was_cut_or_damaged_is_made_again() {
    let deployed = described();
    let (ssh, programs) = ("bin/ssh", "machines/b/.local/state/smrcloud/bin");
    let [ssh, programs] = [ssh, programs].map(|path| deployed.home.path().join(path));
    let whole = fs::read_to_string(&ssh).expect("a script");
    fs::write(&ssh, whole.replace("exec sh", "head -c 100000 | sh")).expect("a script");
    let said = String::from_utf8(deployed.try_up().stderr).expect("text");
    assert!(said.contains("SHA-256"), "{said}");
    assert_eq!(fs::read_dir(&programs).expect("a directory").count(), 0);

    fs::write(&ssh, whole).expect("a script");
    let name = smr_node::program::digest(env!("CARGO_BIN_EXE_smrcloud").as_ref()).expect("a program");
    fs::copy("/bin/false", programs.join(name.to_string())).expect("a copy");
    let up = deployed.try_up();
    let said = String::from_utf8([up.stdout, up.stderr].concat()).expect("text");
    assert!(up.status.success() && said.contains("preparing the places b, c"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes half a minute; .ci/full runs it"]
async fn extended_an_agent_restarts_its_replica_and_another_smrcloud_replaces_all_agents() {
    let deployed = Deployed::described(EBAWA.on_disk());
    put_ssh(deployed.home.path());
    deployed.describe_also(PLACES);
    assert!(deployed.run(&["up", &deployed.description(), "--detach", "--no-supervisor"]).status.success());
    assert!(deployed.run(&["call", "kv", "put", "a", "b"]).status.success());
    for _ in 0..2 {
        let before = deployed.pid(1);
        deployed.kill(1);
        let replica = || deployed.status()["replicas"][1].clone();
        until("it runs again", || replica()["slot"].is_u64() && replica()["pid"] != before).await;
    }

    let other = deployed.home.path().join("other");
    fs::write(&other, [fs::read(env!("CARGO_BIN_EXE_smrcloud")).expect("it"), vec![0]].concat())
        .expect("a copy");
    fs::set_permissions(&other, Permissions::from_mode(0o700)).expect("a mode");
    let (usual, local) = (deployed.command(&[]), deployed.pid(0));
    let mut up = Command::new(&other);
    up.envs(usual.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let up = up.args(["up", "kv", "--detach", "--no-supervisor"]).output().expect("the program runs");
    assert!(up.status.success(), "{}", String::from_utf8_lossy(&up.stderr));
    until("all replicas vote", || deployed.is_healthy(|_| true)).await;
    let name = smr_node::program::digest(&other).expect("a program").to_string();
    for place in ["b", "c"] {
        let agents = deployed.home.path().join(format!("machines/{place}/.local/state/smrcloud/agents"));
        let agent = fs::read_dir(agents).expect("agents").next().expect("one").expect("it").path();
        let pid = fs::read_to_string(agent.join("pid")).expect("its process");
        assert!(fs::read_link(format!("/proc/{pid}/exe")).expect("it runs").ends_with(&name));
    }
    assert_eq!(deployed.pid(0), local, "the program of the service has not changed");
    assert_eq!(deployed.run(&["call", "kv", "get", "a"]).stdout, b"b\n");
}
