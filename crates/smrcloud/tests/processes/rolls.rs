//! Another build of `smrcloud` reaches one replica at a time.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use smr_node::program::digest;

use super::deployed::{Deployed, PAXOS};

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn replicas_restart_one_at_a_time_with_another_smrcloud() {
    let service = Deployed::up(PAXOS.on_disk());
    assert!(service.run(&["call", "kv", "put", "a", "kept"]).status.success());
    let other = service.home.path().join("smrcloud");
    fs::copy(env!("CARGO_BIN_EXE_smrcloud"), &other).unwrap();
    File::options().append(true).open(&other).unwrap().write_all(b"other").unwrap();
    let mut up = Command::new(&other);
    up.env("SMRCLOUD_HOME", service.home.path()).args([
        "up",
        &service.description(),
        "--detach",
        "--no-supervisor",
    ]);
    let output = up.output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.matches("restarting replica").count() == 3, "{said}");
    let status = service.status();
    let named = &status["programs"].as_array().unwrap().last().unwrap()["builds"];
    assert_eq!(*named, serde_json::json!([digest(&other).unwrap()]));
    assert!(String::from_utf8_lossy(&service.run(&["call", "kv", "get", "a"]).stdout).contains("kept"));
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn the_services_of_a_home_share_one_file_of_smrcloud_until_the_last_is_erased() {
    let service = Deployed::described(PAXOS.on_disk()).without_engine();
    service.up_again();
    let description =
        "name = 'other'\n[application]\nbuiltin = 'bank'\n[wish]\nfaults = 0\nagainst = 'crash'\n";
    let file = service.home.path().join("other.toml");
    fs::write(&file, description).unwrap();
    let up = service.run(&["up", file.to_str().unwrap(), "--detach", "--no-supervisor"]);
    let name = digest(env!("CARGO_BIN_EXE_smrcloud").as_ref()).unwrap().to_string();
    let links = || fs::metadata(service.home.path().join("engines").join(&name)).map_or(0, |it| it.nlink());
    let mut counted = vec![links()];
    for name in ["other", "kv"] {
        assert!(service.run(&["down", name, "--erase"]).status.success() && up.status.success());
        counted.push(links());
    }
    assert_eq!(counted, [3, 2, 0]);
}
