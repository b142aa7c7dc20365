//! Hosted programs, an archive and an offer that release 0.4.0 stored open whole. Each runs in a network
//! namespace of its own, since some of its addresses are encrypted and cannot be moved.

use std::fs::{self, File};
use std::path::Path;

use ruzstd::decoding::StreamingDecoder;

use crate::hosts::Namespace;
use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root and Python; .ci/run runs it"]
async fn a_transactional_program_keeps_its_rows_index_stream_and_timers() {
    let stored = Stored::service("ward");
    stored.check_ward(r#"["a1","a3"]"#).await;
    let first = stored.project.run("smrcloud watch ward admitted --from oldest --count 1 --json");
    assert!(first.contains(r#""bed":"a1""#), "{first}");
}

#[tokio::test]
#[ignore = "needs root and Python; .ci/run runs it"]
async fn the_commands_above_the_checkpoint_of_a_killed_program_run_once_more() {
    Stored::service("ward-killed").check_ward(r#"["a1","a2","a3"]"#).await;
}

#[test]
#[ignore = "needs root and Python; .ci/run runs it"]
fn a_program_that_answers_a_stored_command_differently_changes_nothing() {
    let stored = Stored::unpacked("ward-killed", "../home");
    stored.project.edit("ward.py", "return bed", "return bed.upper()");
    let refused = stored.project.output(&stored.up());
    let said = String::from_utf8_lossy(&refused.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!refused.status.success() && said.contains("and are unchanged"), "{said}");
    stored.project.edit("ward.py", "return bed.upper()", "return bed");
    stored.project.run(&stored.up());
    assert_eq!(stored.call("beds Ann"), r#"["a1","a2","a3"]"#);
}

#[test]
#[ignore = "needs root and Python; .ci/run runs it"]
fn a_program_with_its_own_snapshot_keeps_its_memory() {
    let stored = Stored::service("tally");
    assert_eq!(["count a", "count b", "count c"].map(|command| stored.call(command)), ["4", "2", "1"]);
}

#[tokio::test]
#[ignore = "needs root; .ci/run runs it"]
async fn an_archive_is_restored_with_its_log_and_its_key() {
    let stored = Stored::unpacked("bank-archive", ".");
    stored.project.run("smrcloud restore ./archive --take-over --passphrase-file passphrase");
    stored.check_key(&stored.project.run("smrcloud descriptor bank-archive"));
    until("its timer has run", || stored.call("balance timed") == "3").await;
    assert_eq!(["balance ann", "balance bob"].map(|command| stored.call(command)), ["67", "30"]);
}

#[tokio::test]
#[ignore = "needs root and bubblewrap; .ci/run runs it"]
async fn an_offer_returns_from_its_archive_with_its_customer_token_and_service() {
    let stored = Stored::unpacked("offer", ".");
    let serve = "smrcloud serve --json --dir ../first --archive offer.toml --restore 2>../server.log";
    let server = stored.project.start(serve);
    let url = server.until("url")["url"].as_str().expect("a URL").to_owned();
    stored.project.run(&format!("smrcloud login {url} <offer.token"));
    let answer = |command: &str| stored.project.output(&format!("smrcloud --at {url} {command}")).stdout;
    until("the service has returned", || answer("call kv get b --timeout 2s") == b"2\n").await;
    assert_eq!(answer("call kv get a"), b"1\n");
    stored.check_key(&String::from_utf8_lossy(&answer("descriptor kv")));
}

/// A project with all files of the release. Its processes end with it.
struct Stored {
    name: &'static str,
    project: Project,
    network: Namespace,
}

impl Stored {
    fn service(name: &'static str) -> Stored {
        let stored = Stored::unpacked(name, "../home");
        stored.project.run(&stored.up());
        stored.check_key(&stored.project.run(&format!("smrcloud descriptor {name}")));
        stored
    }

    fn unpacked(name: &'static str, into: &str) -> Stored {
        let (mut project, network) = (Project::new(), Namespace::new("ip link set lo up"));
        project.prefix =
            ["nsenter", "--net", "--target", &network.pid().to_string()].map(String::from).into();
        if into != "." {
            project.path.insert(0, PYTHON.built("venv/bin"));
        }
        let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/releases/0.4.0");
        project.run(&format!(
            "cp '{}'/* .; umask 077; echo 'a passphrase for tests' >passphrase",
            release.display()
        ));
        let archive = File::open(project.file(&format!("{name}.tar.zst"))).expect("an archive");
        let archive = StreamingDecoder::new(archive).expect("a zstd frame");
        tar::Archive::new(archive).unpack(project.file(into)).expect("a tar archive");
        Stored { name, project, network }
    }

    fn up(&self) -> String {
        format!("smrcloud up {}.toml --detach --no-supervisor --trust-copies", self.name)
    }

    fn call(&self, command: &str) -> String {
        self.project.run(&format!("smrcloud call {} {command}", self.name))
    }

    fn check_key(&self, descriptor: &str) {
        let key =
            fs::read_to_string(self.project.file(&format!("{}.service-key", self.name))).expect("a key");
        assert!(descriptor.contains(key.trim()), "{descriptor}");
    }

    /// Three patients were admitted, each with a timer.
    async fn check_ward(&self, beds_of_ann: &str) {
        assert_eq!(self.call("beds Ann"), beds_of_ann);
        until("the timers have run", || self.call("reviewed") == "3").await;
        assert_eq!(self.call("admit Bob b1"), "b1");
        assert_eq!(self.call("beds Bob"), r#"["b1"]"#);
    }
}

impl Drop for Stored {
    fn drop(&mut self) {
        self.network.end_processes();
    }
}
