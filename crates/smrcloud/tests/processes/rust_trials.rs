//! `smrcloud try` with Rust programs.

use std::path::Path;
use std::process::{Command, Output};

use super::example;

fn tried(scripts: &[impl AsRef<Path>], program: &str, argument: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../sdk/conformance")).arg("try");
    command.args(scripts.iter().flat_map(|script| [Path::new("--script"), script.as_ref()]));
    command.arg(example(program)).arg(argument).output().expect("the program runs")
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn rust_passes_the_conformance_scripts_for_types_users_and_releases() {
    let typed = ["1-arguments", "2-timers", "3-scans", "4-texts"].map(|name| format!("typed/{name}.txt"));
    let releases = tempfile::NamedTempFile::new().expect("a file");
    let refusal = "the state after slot 4: the snapshot cannot be used: key `free` of `prices`";
    let script = include_str!("../../../../sdk/conformance/releases/releases.txt");
    std::fs::write(&releases, script.replacen("key `debt`", refusal, 1)).expect("a file");
    // A Rust handler always declares the type of its result.
    let users = tempfile::NamedTempFile::new().expect("a file");
    let script = include_str!("../../../../sdk/conformance/users/users.txt");
    std::fs::write(&users, script.replace(r#""result":{}"#, r#""result":{"type":"string"}"#))
        .expect("a file");
    for output in [
        tried(&typed, "stub", "typed"),
        tried(&[&users], "stub", "users"),
        tried(&[&releases], "stub", "releases"),
    ] {
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn rust_passes_the_conformance_scripts_for_indexes() {
    let scripts = ["1-queries", "2-pages", "3-unique"].map(|name| format!("indexes/{name}.txt"));
    let output = tried(&scripts, "stub", "indexes");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_rust_program_runs_in_two_processes_and_keeps_its_state_through_a_kill() {
    let script = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&script, "book mon Ann\n!kill\nwho mon\n= Ann\npid\n= ...\n= differs: one process...\n")
        .expect("a file");
    let output = tried(&[&script], "careless", "");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "2 passed, 0 failed\n", "{output:?}");
}
