//! The further processes of an application: for reads on a snapshot, and for commands of the log.

use std::os::unix::fs::symlink;

use super::sdk::PYTHON;
use super::service::{Counting, Service};
use crate::processes::deployed::PAXOS;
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
app.run()
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn writes_use_two_processes_and_pass_reads_that_wait_or_end_their_process() {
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
}
