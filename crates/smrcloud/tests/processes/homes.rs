//! Directories of a service that are gone, linked, or belong to another user.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::processes::deployed::{Deployed, PAXOS};
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_disk_that_died_under_one_replica_stops_no_command() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let replicas = deployed.home.path().join("services/kv/replicas");
    let (dir, aside) = (replicas.join("0"), deployed.home.path().join("aside"));
    deployed.kill(0);
    until("it is gone", || deployed.status()["replicas"][0]["state"] == "down").await;
    fs::rename(&dir, &aside).expect("it is there");
    // Every look at this path fails, and not because nothing is there.
    symlink(&dir, &dir).expect("a link");
    let done = |arguments: &[&str]| {
        let output = deployed.run(arguments);
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(output.status.success(), "{arguments:?}: {said}");
        said
    };
    assert!(done(&["status", "kv"]).contains("its directory is gone"));
    done(&["call", "kv", "put", "greeting", "hello"]);
    done(&["up", &deployed.description(), "--detach", "--no-supervisor"]);
    done(&["down", "kv"]);
    done(&["up", &deployed.description(), "--detach", "--no-supervisor"]);
    assert!(done(&["call", "kv", "get", "greeting"]).contains("hello"));

    fs::remove_file(&dir).expect("it is there");
    fs::rename(&aside, &dir).expect("it is there");
    fs::remove_file(dir.join("replica.log")).expect("it is there");
    symlink("/dev/null", dir.join("replica.log")).expect("a link");
    deployed.up_again();
    until("it is healthy", || deployed.is_healthy(|_| true)).await;
}

#[tokio::test]
#[ignore = "needs root; .ci/run runs it"]
async fn root_looks_at_the_service_of_another_user_and_changes_nothing() {
    assert!(rustix::process::geteuid().is_root(), "only root can give a service to another user");
    let deployed = Deployed::described(PAXOS.on_disk()).without_engine();
    deployed.up_again();
    // A replica may rename a file meanwhile.
    let give_to = async |user: &str| {
        let mut chown = Command::new("chown");
        chown.args(["-hR", user]).arg(deployed.home.path());
        until("another owner", || chown.status().expect("chown runs").success()).await;
    };
    give_to("1").await;
    let looks: [&[&str]; 3] = [&["status", "kv"], &["descriptor", "kv"], &["call", "kv", "size"]];
    let looked = looks.map(|look| deployed.run(look));
    let down = deployed.run(&["down", "kv"]);
    give_to("0").await;
    for output in looked {
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    let said = String::from_utf8(down.stderr).expect("text");
    assert!(!down.status.success() && said.contains("sudo -E -u '#1'") && !said.contains("chown"), "{said}");
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn no_umask_opens_a_home_or_stops_a_command() {
    for umask in ["000", "002", "077"] {
        let project = Project::new();
        let application = format!("program = {:?}", super::example("wallets"));
        project.write("s.toml", &format!("name = 's'\n[application]\n{application}\n[wish]\nfaults = 0"));
        project.run(&format!("rm -r ../home; umask {umask}; smrcloud up s.toml --detach; smrcloud down s"));
        // The list for Prometheus is public.
        let open = project.run("find ../home -perm /022 ! -type l -o -type d -perm /077 ! -name prometheus");
        assert_eq!(open, "", "umask {umask}");
    }
}
