//! The further processes of an application: for reads on a snapshot, and for commands of the log.

use std::os::unix::fs::symlink;

use super::sdk::PYTHON;
use super::service::{Counting, Service};
use crate::processes::deployed::{PAXOS, PBFT, stop_unless_ended};
use crate::processes::until;

const PROGRAM: &str = r#"
import os, time
from smrcloud import Application
app = Application("a", atomic=True)
total = app.counter("total")
@app.command
def add(ctx): return str(total.add(ctx, 1))
@app.command
def mark(ctx, folder):
    open(f"{folder}/{os.getpid()}", "w").close()
@app.command(reads_only=True)
def twice(ctx, gate):
    first = total.get(ctx)
    while not os.path.exists(gate + ".open"):
        open(gate, "w") and time.sleep(0.05)
    return str(total.get(ctx) - first)
@app.command(reads_only=True)
def die(ctx): os._exit(1)
@app.command(reads_only=True)
def divide(ctx): return 1 / 0
@app.command(reads_only=True)
def count(ctx): return str(total.get(ctx))
app.run()
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn writes_use_two_processes_and_pass_reads_that_wait_and_processes_that_end_or_stop() {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'app.py']");
    service.describe_also("[settings]\nprocesses = 2\ncommand_ms = '2 min'\n");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", PROGRAM);
    service.up_again();
    let (marks, client) = (tempfile::tempdir().expect("a directory"), service.client());
    let mark = || client.call(format!("mark {}", marks.path().display()).into());
    let all_work = async {
        while marks.path().read_dir().expect("a directory").count() < 6 {
            tokio::try_join!(mark(), mark(), mark()).expect("replies");
        }
    };
    tokio::time::timeout(crate::processes::DEADLINE, all_work)
        .await
        .expect("each replica uses two processes");

    let (counting, gate) = (Counting::start(&service, "add"), service.path("gate"));
    let writes = async {
        until("the read runs", || gate.exists()).await;
        counting.continues().await;
        service.write("gate.open", "");
    };
    let twice = format!("twice {}", gate.display());
    assert_eq!(tokio::join!(service.call(&twice), writes).0, "0", "it has seen no later write");
    for (verb, fault) in
        [("divide", "raised ZeroDivisionError"), ("die", "the process of the program exited")]
    {
        let failure = client.call(verb.into()).await.expect_err(verb).to_string();
        assert!(failure.contains(fault), "{failure}");
    }
    assert_eq!(service.call(&twice).await, "0");
    counting.judge().await;

    // The time limit of a command is beyond that of this test.
    (0..3).flat_map(|replica| service.applications(replica)).for_each(stop_unless_ended);
    assert_eq!(service.call("add").await, service.call("count").await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn byzantine_replicas_sign_the_reads_of_a_program_outside_of_the_log() {
    let service = Service::described(PBFT, "command = ['.venv/bin/python', 'app.py']");
    service.describe_also("[settings]\ncommand_ms = '2 min'\n");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", PROGRAM);
    service.up_again();
    let client = service.client();
    let call = async |command: &str| client.call(command.into()).await.expect(command);
    // In the log, each read has a later slot. It goes there until the reply keys are certified.
    let needs_no_slot = async {
        loop {
            let (written, first, second) = (call("add").await, call("count").await, call("count").await);
            assert_eq!([&first.outcome, &second.outcome], [&written.outcome; 2]);
            if first.slot == second.slot {
                break;
            }
        }
    };
    tokio::time::timeout(crate::processes::DEADLINE, needs_no_slot).await.expect("reads without a slot");

    let gate = service.path("gate");
    let others = async {
        until("the read runs", || gate.exists()).await;
        assert_eq!(call("add").await.outcome, call("count").await.outcome);
        service.write("gate.open", "");
    };
    let twice = format!("twice {}", gate.display());
    assert_eq!(tokio::join!(service.call(&twice), others).0, "0", "it has seen no later write");
    let failure = client.call("die".into()).await.expect_err("it exits").to_string();
    assert!(failure.contains("the process of the program exited"), "{failure}");
}
