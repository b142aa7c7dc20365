//! The output of commands in normal operation, for people and for programs.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::processes::deployed::{Deployed, MENCIUS, MINBFT, PAXOS, PBFT};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn an_answer_that_cannot_be_written_is_an_error() {
    let deployed = Deployed::up(PAXOS);
    let code = |arguments: &[&str]| {
        let full = File::options().write(true).open("/dev/full").expect("Linux has it");
        deployed.command(arguments).stdout(full).output().expect("the program runs").status.code()
    };
    let description = deployed.description();
    assert_eq!(code(&["call", "kv", "put", "k", "v"]), Some(5));
    assert_eq!(code(&["call", "kv", "get", "k", "--json"]), Some(5));
    for looks in
        [&["descriptor", "kv"][..], &["status", "kv"], &["status"], &["plan", &description], &["--help"]]
    {
        assert_eq!(code(looks), Some(1), "{looks:?}");
    }
    assert_eq!(code(&["down", "kv", "--erase"]), Some(5));
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn up_verifies_an_answer_unless_the_service_has_a_list_of_clients() {
    let deployed = Deployed::described(PBFT);
    let up = ["up", &deployed.description(), "--detach", "--no-supervisor", "--json"];
    let ready: serde_json::Value = serde_json::from_str(&said(&deployed, &up).0).expect("JSON");
    assert!(ready["verified"] == true && ready["started"] == 4, "{ready}");
    deployed.describe_also("[access]\nclients = []\n");
    let (text, _) = said(&deployed, &up[..4]);
    assert!(text.contains("self-test    skipped"), "{text}");
}

#[test]
fn a_mistake_in_the_arguments_is_one_line_of_json_on_standard_error() {
    let mut call = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    let output = call.args(["call", "kv", "--timeout", "1G", "size", "--json"]).output().expect("it runs");
    let stderr = String::from_utf8(output.stderr).expect("text");
    assert_eq!((output.status.code(), output.stdout.len(), stderr.lines().count()), (Some(2), 0, 1));
    let reported: serde_json::Value = serde_json::from_str(&stderr).expect("JSON");
    assert!(reported["error"].as_str().is_some_and(|error| error.contains("--timeout")), "{reported}");
    assert!(reported["help"].is_string(), "{reported}");
}

/// Standard output and standard error of a command that must succeed.
fn said(deployed: &Deployed, arguments: &[&str]) -> (String, String) {
    // If the shell finds the program, messages contain its name instead of its path.
    let place = Path::new(env!("CARGO_BIN_EXE_smrcloud")).parent().expect("a directory");
    let output = deployed.command(arguments).env("PATH", place).output().expect("the program runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    let (stdout, stderr) = (text(output.stdout), text(output.stderr));
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {stdout}{stderr}");
    (stdout, stderr)
}

/// The exit code and output of a command on a terminal. script(1) provides the terminal and types the input.
fn at_terminal(deployed: &Deployed, arguments: &str, typed: &[u8]) -> (Option<i32>, String) {
    let line = format!("{} {arguments}", env!("CARGO_BIN_EXE_smrcloud"));
    let mut script = Command::new("script");
    script.args(["-qec", &line, "/dev/null"]).env("SMRCLOUD_HOME", deployed.home.path());
    script.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut command = script.spawn().expect("util-linux has it");
    command.stdin.take().expect("a pipe").write_all(typed).expect("it reads");
    let output = command.wait_with_output().expect("a child");
    (output.status.code(), String::from_utf8(output.stdout).expect("text"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs script(1); .ci/run runs it"]
async fn untrusted_text_is_escaped_on_a_terminal_and_unchanged_in_a_pipe() {
    let deployed = Deployed::up(PAXOS);
    let value = "a\u{1b}[2J\u{9b}\u{202e}b\tc\nd";
    assert_eq!(said(&deployed, &["call", "kv", "put", "k", value]).0, "ok\n");
    assert_eq!(said(&deployed, &["call", "kv", "get", "k"]).0, format!("{value}\n"));
    let (_, shown) = at_terminal(&deployed, "call kv get k", b"");
    assert!(shown.contains(r"a\u001b[2J\u009b\u202eb\tc") && shown.ends_with("d\r\n"), "{shown:?}");
    let (_, shown) = at_terminal(&deployed, "call kv get k --json", b"");
    let answer: serde_json::Value = serde_json::from_str(&shown).expect("still JSON");
    assert!(answer["reply"] == value && !shown.contains('\u{202e}'), "{shown:?}");
    // An error message may contain a command to copy, and this name would be part of it.
    let mut descriptor = serde_json::to_value(deployed.descriptor()).expect("plain data");
    descriptor["name"] = "kv; reboot\u{1b}]0;x\u{7}\nerror: none".into();
    descriptor["endpoints"] = serde_json::json!([]);
    std::fs::write(deployed.home.path().join("sent.json"), descriptor.to_string()).expect("a file");
    let sent = format!("call {}/sent.json get k", deployed.home.path().display());
    let (code, shown) = at_terminal(&deployed, &sent, b"");
    assert!(code == Some(1) && shown.contains("`NAME`") && !shown.contains("reboot"), "{shown:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs script(1); .ci/run runs it"]
async fn down_asks_at_a_terminal_before_it_deletes_state_unless_that_is_answered_or_read_by_a_program() {
    let deployed = Deployed::up(PAXOS);
    let at_terminal = |arguments: &str, typed: &[u8]| at_terminal(&deployed, arguments, typed);
    for typed in [&b""[..], b"n\n"] {
        let (code, said) = at_terminal("down kv", typed);
        assert!(code == Some(1) && said.contains("`--yes`") && said.contains("left as it is"), "{said}");
    }
    assert!(deployed.is_healthy(|_| true), "nothing was changed");
    assert_eq!(at_terminal("down kv", b"y\n").0, Some(0));
    deployed.up_again();
    let (code, said) = at_terminal("down kv > /dev/null", b"");
    assert!(code == Some(0) && !said.contains("[y/N]"), "{said}");
    deployed.up_again();
    let (code, said) = at_terminal("down kv --yes", b"");
    assert!(code == Some(0) && !said.contains("[y/N]"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn words_arrive_as_the_shell_gave_them_and_a_missing_key_is_distinguished_from_its_name() {
    let deployed = Deployed::up(PAXOS);
    let full = deployed.home.path().join("full.json");
    std::fs::write(&full, said(&deployed, &["descriptor", "kv"]).0).expect("a file");
    for service in ["kv", &full.display().to_string()] {
        let call = |words: &[&str]| said(&deployed, &[&["call", service][..], words].concat()).0;
        assert_eq!(call(&["put", "two words", "(none)"]), "ok\n");
        assert_eq!(call(&["put", "cold", "-5"]), "ok\n");
        assert_eq!(call(&["scan", "", "10"]), "cold -5\n\"two words\" \"(none)\"\n\n");
        let get = |key: &str| -> serde_json::Value {
            serde_json::from_str(&call(&["get", key, "--json"])).expect("JSON")
        };
        for (key, found) in [("two words", true), ("two", false)] {
            let answer = get(key);
            assert_eq!((&answer["reply"], &answer["found"]), (&"(none)".into(), &found.into()), "{key}");
        }
    }
    // The descriptors of earlier releases do not name the application.
    let plain = deployed.home.path().join("plain.json").display().to_string();
    std::fs::write(&plain, serde_json::to_vec(&deployed.descriptor()).expect("JSON")).expect("a file");
    let refused = deployed.run(&["call", &plain, "put", "two words", "v"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("`smrcloud descriptor NAME`"), "{refused:?}");
    assert_eq!(said(&deployed, &["call", &plain, "get", "two"]).0, "(none)\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_command_that_is_too_large_is_refused_with_the_limit_that_holds() {
    let deployed = Deployed::up(PAXOS);
    let file = deployed.home.path().join("command");
    let put = |bytes: usize| {
        let command = [&b"put k "[..], &vec![b'v'; bytes - 6], b"\n"].concat();
        std::fs::write(&file, command).expect("a file");
        let command = File::open(&file).expect("a file");
        deployed.command(&["call", "kv", "--stdin"]).stdin(command).output().expect("the program runs")
    };
    assert_eq!(put(256 << 10).stdout, b"ok\n");
    let refused = put((256 << 10) + 1);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && said.contains("262144 bytes at most"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_scan_that_ends_for_its_size_shows_where_it_continues() {
    let deployed = Deployed::up(PAXOS);
    let value = deployed.home.path().join("value");
    for key in ["a", "b", "c"] {
        // As text, each byte of the value takes four characters.
        std::fs::write(&value, [format!("put {key} ").as_bytes(), &[1; 200_000]].concat()).expect("a file");
        let value = std::fs::File::open(&value).expect("a file");
        let put = deployed.command(&["call", "kv", "--stdin"]).stdin(value).output().expect("it runs");
        assert_eq!(put.stdout, b"ok\n");
    }
    let (mut scan, mut keys) = ("scan \"\" 9".to_owned(), Vec::new());
    loop {
        let answer: serde_json::Value =
            serde_json::from_str(&said(&deployed, &["call", "kv", &scan, "--json"]).0).expect("JSON");
        let lines = answer["reply"].as_str().expect("text");
        keys.extend(lines.lines().map(|line| line.split(' ').next().expect("a key").to_owned()));
        let Some(next) = answer["next"].as_str() else { break };
        assert!(said(&deployed, &["call", "kv", &scan]).1.contains(&format!("'{next}'")));
        scan = next.to_owned();
    }
    assert_eq!(keys, ["a", "b", "c"]);
    // The key is missing, and the next entry is too long for a reply.
    let missing = said(&deployed, &["call", "kv", "get", "Z", "--json"]).0;
    assert!(missing.contains("\"found\": false"), "{missing}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn help_and_usual_output_fit_into_80_columns() {
    let deployed = Deployed::up(PBFT);
    let description = deployed.description();
    let new = deployed.home.path().join("new.toml").display().to_string();
    let workload = ["bench", "kv", "--workload", "workload_a", "--clients", "2", "--seconds", "1"];
    let mut said_all: Vec<(String, String)> = Vec::new();
    for arguments in [
        &["--help"][..],
        &["plan", &description],
        &["plan", &description, "--why"],
        &["status"],
        &["status", "kv"],
        &workload,
        &["simulate", "paxos", "--seeds", "2"],
        &["init", &new],
        &["down", "kv"],
        &["up", &description, "--detach", "--no-supervisor"],
    ] {
        said_all.push((arguments.join(" "), said(&deployed, arguments).0));
    }
    for verb in ["init", "plan", "up", "call", "key", "bench", "status", "descriptor", "down", "simulate"] {
        for help in ["-h", "--help"] {
            said_all.push((format!("{verb} {help}"), said(&deployed, &[verb, help]).0));
        }
    }
    let home = deployed.home.path().display().to_string();
    let is_long =
        |line: &&str| line.chars().count() > 80 && !line.contains(&home) && !line.contains("service key");
    let long: Vec<String> = said_all
        .iter()
        .flat_map(|(command, text)| {
            text.lines().filter(is_long).map(move |line| format!("{command}: {line}"))
        })
        .collect();
    assert!(long.is_empty(), "{}", long.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python with a BLS library; .ci/run runs it"]
async fn a_proof_that_call_writes_is_verified_by_another_language() {
    const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/verify_reply.py");
    let verify = |proof: File| {
        Command::new("python3").arg(PROGRAM).stdin(proof).output().expect("python3 is installed")
    };
    for kind in [PBFT, MINBFT] {
        let deployed = Deployed::up(kind);
        let path = deployed.home.path().join("reply.json");
        let file = path.display().to_string();
        // The value `(none)` is proven by a part of a scan.
        for words in [&["put", "k", "(none)"][..], &["get", "k"], &["scan", "", "1"]] {
            let shown = said(&deployed, &[&["call", "kv", "--proof", &file, "--json"], words].concat()).0;
            let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("JSON");
            let proof = json(&std::fs::read_to_string(&path).expect("a file"));
            assert_eq!(json(&shown)["proof"], proof);
            assert_eq!(proof["service"], deployed.descriptor().service.to_string());
            let checked = verify(File::open(&path).expect("a file"));
            let complaint = String::from_utf8_lossy(&checked.stderr);
            assert_eq!(checked.stdout, b"verified\n", "{words:?}: {complaint}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_proof_outlives_an_answer_that_cannot_be_written_and_gets_a_file_of_its_own() {
    let deployed = Deployed::up(PBFT);
    let path = deployed.home.path().join("reply.json");
    let file = path.display().to_string();
    let both = deployed.run(&["call", "kv", "--out", &file, "--proof", &file, "put", "k", "first"]);
    let complaint = String::from_utf8_lossy(&both.stderr);
    assert!(both.status.code() == Some(1) && complaint.contains("nothing was sent"), "{complaint}");
    assert!(!path.exists());
    assert_eq!(said(&deployed, &["call", "kv", "get", "k"]).0, "(none)\n");
    let full = File::options().write(true).open("/dev/full").expect("Linux has it");
    let mut call = deployed.command(&["call", "kv", "--proof", &file, "put", "k", "second"]);
    assert_eq!(call.stdout(full).status().expect("the program runs").code(), Some(5));
    let proof = File::open(&path).expect("a proof");
    let proof: serde_json::Value = serde_json::from_reader(proof).expect("JSON");
    assert_eq!(proof["service"], deployed.descriptor().service.to_string());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_service_that_signs_no_replies_refuses_a_proof_before_it_executes_the_command() {
    for kind in [PAXOS, MENCIUS] {
        let deployed = Deployed::up(kind);
        let file = deployed.home.path().join("reply.json");
        let refused = deployed.run(&["call", "kv", "--proof", &file.display().to_string(), "put", "k", "v"]);
        let complaint = String::from_utf8_lossy(&refused.stderr);
        assert!(refused.status.code() == Some(1) && complaint.contains("against = \"crash\""), "{complaint}");
        assert!(!file.exists());
        assert_eq!(said(&deployed, &["call", "kv", "get", "k"]).0, "(none)\n");
    }
}
