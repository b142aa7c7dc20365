//! The rehearsal of releases and rollbacks, with a real SDK.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::process::Stdio;

use serde_json::{Value, json};

use super::sdk::PYTHON;
use super::service::{Service, text};
use crate::processes::deployed::PAXOS;
use crate::processes::{until, until_by};

const FIRST: &str = r#"
import os, time, uuid
from datetime import timedelta
from pydantic import BaseModel
from smrcloud import Application
class Row(BaseModel):
    bed: int = 0
    # FIELD
app = Application("a", atomic=True)
rows = app.table("rows", Row)
@app.command("fill")
def fill(ctx):
    for n in range(600): rows.put(ctx, str(n), Row(bed=n))
@app.command("stamps")
def stamps(ctx): return " ".join(row.stamp for _, row in rows.scan(ctx))
"#;

/// What the second version adds. Its reverse leaves the new field in the rows.
const SECOND: &str = r#"
stamp = lambda ctx, key, row: {**row, "stamp": f"{round(time.time() * 1000)}/{uuid.uuid4()}"}
app.convert("stamps", "rows", stamp, reverse=lambda ctx, key, row: row)
@app.command("remind")
def remind(ctx): ctx.after(timedelta(days=30), "remind")
"#;

/// In a replica, the stricter version starts only once the test lets it.
const STRICTER: &str = r#"
import os, sys, time
from pydantic import BaseModel, Field, field_validator
from smrcloud import Application
limit, gate = int(sys.argv[1]), sys.argv[2]
class Row(BaseModel):
    bed: int = Field(lt=limit)
    since: float
    @field_validator("since")
    @classmethod
    def is_past(cls, since):
        assert since <= time.time()
        return since
app = Application("a")
rows = app.table("rows", Row)
while "/staged/" in os.getcwd() and not os.path.exists(gate + ".open"):
    open(gate, "w") and time.sleep(0.05)
@app.command
def put(ctx, bed: int): rows.put(ctx, f"k{bed}", Row(bed=bed, since=time.time()))
app.run()
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_row_that_is_written_after_the_rehearsal_and_that_the_next_program_cannot_read_cancels_it() {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'app.py', '100', 'GATE']");
    service.redescribe("faults = 1", "faults = 0");
    service.redescribe("paxos", "solo");
    service.redescribe("GATE", &service.path("gate").display().to_string());
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", STRICTER);
    service.up_again();
    service.call("put 1").await;
    let release_while = async |command| {
        let mut up = service.command(&["up", &service.description(), "--detach", "--no-supervisor"]);
        let mut up = up.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        until_by(&mut up, "the replica starts the next version", || service.path("gate").exists()).await;
        service.call(command).await;
        service.write("gate.open", "");
        up.wait_with_output().unwrap()
    };
    service.redescribe("'100'", "'10'");
    let output = release_while("put 50").await;
    let said = text(&output).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!output.status.success() && said.contains("cannot read key `k50` of `rows`"), "{said}");

    ["gate", "gate.open"].into_iter().for_each(|file| std::fs::remove_file(service.path(file)).unwrap());
    service.redescribe("'10'", "'90'");
    let output = release_while("put 55").await;
    assert!(output.status.success(), "a row is no later than the clock of its check: {}", text(&output));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_release_and_a_forced_rollback_are_rehearsed_on_all_data() {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'app.py']");
    service.redescribe("faults = 1", "faults = 0");
    service.redescribe("paxos", "solo");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", &format!("{FIRST}app.run()"));
    service.up_again();
    service.call("fill").await;
    let second = format!("{}{SECOND}app.run()", FIRST.replace("# FIELD", "stamp: str"));
    let refuses = |arguments: &[&str], part: &str| {
        let output = service.run(arguments);
        let said = Vec::from_iter(text(&output).split_whitespace()).join(" ");
        assert!(!output.status.success() && said.contains(part), "{said}");
    };
    for (old, new, why) in [
        ("uuid.uuid4()", "os.getpid()", "`stamps` gives different results"),
        ("bed: int = 0", "bed: __import__('pydantic').conint(lt=599)", "cannot read key `599`"),
    ] {
        service.write("app.py", &second.replace(old, new));
        refuses(&["up", &service.description(), "--dry-run"], why);
    }

    service.write("app.py", &format!("{}app.run()", FIRST.replace("bed", "room")));
    refuses(&["up", &service.description(), "--dry-run"], "`bed` of `rows` seems renamed to `room`");

    let mark = service.path("converts");
    let hangs = format!("open('{}', 'w') and time.sleep(3600)", mark.display());
    service.write("app.py", &second.replace("uuid.uuid4()", &hangs));
    let mut killed = service.command(&["up", &service.description(), "--dry-run"]).spawn().unwrap();
    until_by(&mut killed, "the migration runs", || mark.exists()).await;
    killed.kill().and_then(|()| killed.wait()).unwrap();
    until("the rehearsal ends with its command", || service.applications(0).len() == 1).await;
    assert!(
        service.path("services/kv/replicas/0/rehearsal").exists(),
        "it has deleted the folder of a repeat"
    );

    service.write("app.py", &second);
    let began = smr_node::clock();
    assert!(
        service.succeeds(&format!("up {} --detach", service.description())).contains("changes 600 of 600")
    );
    let stamps = service.call("stamps").await;
    let (times, ids): (BTreeSet<_>, BTreeSet<_>) =
        stamps.split(' ').filter_map(|it| it.split_once('/')).unzip();
    assert!(
        ids.len() == 600 && times.iter().all(|time| time.parse::<u64>().unwrap() >= began.0),
        "{times:?}"
    );

    service.call("remind").await;
    refuses(&["rollback", "kv"], "--park-timers");
    // The migration would replace the stamps.
    refuses(&["rollback", "kv", "--park-timers"], "of `rows` and 599 more");
    let output = service.run(&[
        "rollback",
        "kv",
        "--park-timers",
        "--accept-data-loss",
        "--replace-program",
        "--json",
    ]);
    assert!(output.status.success(), "{}", text(&output));
    let report = serde_json::from_slice::<Value>(&output.stdout).unwrap()["rehearsal"].take();
    assert_eq!(
        report["unknown_fields"],
        json!([{"collection": "rows", "field": "stamp", "rows": 600, "kept": true}])
    );
    assert!(service.succeeds("timers kv").contains("parked "));
    // The rollback has left `stamp` unread, so a new field is not its new name.
    service.write("app.py", &format!("{}app.run()", FIRST.replace("# FIELD", "ward: str = ''")));
    service.succeeds(&format!("up {} --dry-run", service.description()));
    assert_eq!(service.call("fill").await, "ok");
}
