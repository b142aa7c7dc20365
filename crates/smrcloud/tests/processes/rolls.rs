//! Another build of `smrcloud` reaches one replica at a time.

use std::fs::{self, File};
use std::io::Write;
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
