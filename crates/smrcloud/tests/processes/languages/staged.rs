//! Releases that the replicas finish by themselves.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use super::sdk::PYTHON;
use super::service::{Counting, Service};
use crate::processes::deployed::PAXOS;
use crate::processes::until;

/// The second version stores the sum with an id. In a replica, it starts only once the test lets it.
const PROGRAM: &str = r#"
import os, sys, time, uuid
from smrcloud import Application
is_second, gate = sys.argv[1] == "2", sys.argv[2]
app = Application("a", atomic=True)
rows = app.table("rows")
if is_second:
    app.convert("ids", "rows", lambda ctx, key, row: {"sum": row, "id": str(uuid.uuid4())})
    while "/staged/" in os.getcwd() and not os.path.exists(gate + ".open"):
        open(gate, "w") and time.sleep(0.05)
@app.command("add")
def add(ctx):
    row = rows.get(ctx, "a") or 0
    total = 1 + (row["sum"] if is_second else row)
    rows.put(ctx, "a", {**row, "sum": total} if is_second else total)
    return str(total)
@app.command("get")
def get(ctx): return str(rows.get(ctx, "a"))
app.run()
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_conversion_ends_without_its_command_and_is_computed_again_if_its_checkpoint_is_lost() {
    rescue_after_a_conversion(|store| {
        let files = fs::read_dir(store).expect("a store").flatten();
        let checkpoints = files.filter(|file| file.file_name().to_string_lossy().starts_with("cp-"));
        fs::remove_file(checkpoints.map(|it| it.path()).max().expect("a checkpoint")).expect("it is there");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn drill_a_rescue_begins_with_the_program_that_only_the_replicas_have_released() {
    rescue_after_a_conversion(|_| {}).await;
}

/// `damage` gets the only store that is left.
async fn rescue_after_a_conversion(damage: fn(&Path)) {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'app.py', '1', 'GATE']");
    service.redescribe("GATE", &service.path("gate").display().to_string());
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", PROGRAM);
    service.up_again();
    let pids = || [0, 1, 2].map(|replica| service.pid(replica));
    let (before, counting) = (pids(), Counting::start(&service, "add"));
    counting.continues().await;
    service.redescribe("'1'", "'2'");
    let mut up = service.command(&["up", &service.description(), "--detach", "--no-supervisor"]);
    let mut up = up.stdout(Stdio::piped()).spawn().expect("the program runs");
    until("a replica starts the second version", || service.path("gate").exists()).await;
    up.kill().expect("it waits for the release");
    let said = String::from_utf8(up.wait_with_output().expect("it has ended").stdout).expect("text");
    assert!(said.contains("migration `ids`") && !said.contains("clients will wait"), "{said}");
    counting.continues().await;
    until("`status` shows the release", || service.status()["next_program"].is_object()).await;
    service.write("gate.open", "");
    until("the log names it", || service.status()["programs"][1].is_object()).await;
    counting.continues().await;
    counting.judge().await;
    let row = service.call("get").await;
    assert!(row.contains("id") && pids() == before, "{row}");
    assert!(service.succeeds("releases kv").contains("a further release has begun"));

    service.agrees().await;
    (0..3).for_each(|replica| service.kill(replica));
    let replica = |number| service.path(&format!("services/kv/replicas/{number}"));
    until("all have ended", || (0..3).all(|replica| service.applications(replica).is_empty())).await;
    damage(&replica(0).join("store"));
    [1, 2].into_iter().for_each(|lost| fs::remove_dir_all(replica(lost)).expect("it is there"));
    service.succeeds("rescue kv --yes --new-key");
    assert_eq!(service.call("get").await, row);
    assert!(service.call("add").await.parse::<u32>().is_ok(), "only the second version reads the row");
}
