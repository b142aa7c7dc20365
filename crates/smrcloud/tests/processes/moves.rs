//! Replicas move between places, and their successors keep what the operator has set up.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::Value;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, PAXOS};

fn json(deployed: &Deployed, arguments: &[&str]) -> Value {
    let output = deployed.run(&[arguments, &["--json"]].concat());
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// The places of the replicas, as one word.
fn spread(deployed: &Deployed) -> String {
    let status = deployed.status();
    status["replicas"].as_array().expect("replicas").iter().filter_map(|it| it["place"].as_str()).collect()
}

fn place(name: &str) -> String {
    format!("[[place]]\nname = \"{name}\"\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_place_is_drained_under_load_and_stays_empty() {
    let deployed = Deployed::described(PAXOS.on_disk());
    deployed.describe_also(&["a", "b", "c"].map(place).concat());
    deployed.up_again();
    let (description, clients) = (deployed.description(), Clients::start(deployed.descriptor(), 2));
    let refused = deployed.run(&["drain", "kv", "a"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--yes") && !refused.status.success());

    deployed.describe_also(&place("d"));
    json(&deployed, &["apply", &description]);
    assert_eq!(json(&deployed, &["drain", "kv", "a", "--dry-run"])["moves"][0]["to"], "d");
    assert_eq!(spread(&deployed), "abc");
    for command in [&["drain", "kv", "a"][..], &["apply", &description], &["drain", "kv", "a"]] {
        json(&deployed, command);
        assert_eq!(spread(&deployed), "dbc", "after {command:?}");
    }
    assert_eq!(deployed.status()["drained"][0], "a");

    json(&deployed, &["drain", "kv", "a", "--undo"]);
    assert_eq!((spread(&deployed).as_str(), &deployed.status()["drained"]), ("abc", &Value::Null));
    clients.answered(20).await;
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_successor_keeps_the_disk_and_the_ports_in_the_range_of_its_place() {
    // Below the ports that replicas and outgoing connections choose by themselves.
    let (first, last) = (9400, 9429);
    let deployed = Deployed::described(PAXOS.on_disk());
    deployed.describe_also(&format!("{}ports = \"{first}-{last}\"\n", place("a")));
    // Replica 0 has to pass over its first choice, and so do the others.
    let _taken = TcpListener::bind(("127.0.0.1", first + 1));
    deployed.up_again();
    let ports = || -> Vec<u16> {
        let status = deployed.status();
        let each = status["replicas"].as_array().expect("replicas").iter();
        let addresses = each.flat_map(|it| ["address", "metrics"].map(|field| it[field].as_str()));
        addresses.filter_map(|address| address?.rsplit_once(':')?.1.parse().ok()).collect()
    };
    let before = ports();
    assert!(before.len() == 6 && before.iter().all(|port| (first..=last).contains(port)), "{before:?}");

    json(&deployed, &["down", "kv"]);
    let (link, disk) =
        (deployed.home.path().join("services/kv/replicas/2"), deployed.home.path().join("disk"));
    fs::rename(&link, &disk).expect("a directory");
    symlink(&disk, &link).expect("a link");
    deployed.up_again();
    let keys = || fs::read(disk.join("identity.seed")).expect("a replica lives there");
    let old_keys = keys();
    fs::write(disk.join("notes.txt"), "of the user").expect("a file");
    assert_eq!(json(&deployed, &["replace", "kv", "2"])["old_endpoints"], Value::Null);
    assert!(link.is_symlink() && keys() != old_keys);
    let written = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let noted = written(&disk.join("notes.txt")).expect("the file of the user stays");
    for path in fs::read_dir(&disk).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        assert!(written(&path).is_none_or(|at| at >= noted), "{path:?} is of the replaced replica");
    }
    assert_eq!(ports(), before);
    assert_eq!(json(&deployed, &["down", "kv", "--erase"])["disks"][0]["replica"], 2);
}
