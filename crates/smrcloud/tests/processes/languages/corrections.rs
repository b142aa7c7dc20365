//! Releases that meet mistakes: those of the old program, and those that the rehearsal does not find.

use std::os::unix::fs::symlink;

use super::sdk::PYTHON;
use super::service::{Service, text};
use crate::processes::deployed::PAXOS;
use crate::processes::until;

const PROGRAM: &str = r#"
import os, time
from smrcloud import Application
app = Application("a", atomic=True)
rows = app.table("rows")
@app.command("put VALUE")
def put(ctx, value): rows.put(ctx, "a", value)
@app.command("get")
def get(ctx): return rows.get(ctx, "a")
@app.command("work")
def work(ctx): WORK
"#;

/// It differs everywhere but in the rehearsal.
const MIGRATION: &str = r#"
mark = "" if "/rehearsal" in os.getcwd() else str(os.getpid())
app.convert("marks", "rows", lambda ctx, key, row: row + "+" + mark)
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn drill_a_release_passes_a_hanging_command_and_one_whose_migration_differs_is_cancelled() {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'app.py']");
    service.describe_also("[settings]\ncommand_ms = '2 min'\n");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    let write = |work: &str, migration: &str| {
        service.write("app.py", &format!("{}{migration}app.run()", PROGRAM.replace("WORK", work)));
    };
    let mark = service.path("hangs");
    write(&format!("open('{}', 'w') and time.sleep(3600)", mark.display()), "");
    service.up_again();
    service.call("put 1").await;
    let client = service.client();
    let hanging = tokio::spawn(async move { client.call("work".into()).await });
    until("the command hangs", || mark.exists()).await;
    write("pass", "");
    service.up_again();
    assert_eq!(hanging.await.unwrap().expect("the corrected program answers it").outcome, b"ok");
    assert_eq!([service.call("work").await, service.call("get").await], ["ok", "1"]);

    write("pass", MIGRATION);
    let output = service.try_up();
    let said = Vec::from_iter(text(&output).split_whitespace()).join(" ");
    assert!(!output.status.success() && said.contains("cancelled its release"), "{said}");
    assert_eq!(service.call("get").await, "1");
    write("pass", &MIGRATION.replace("os.getpid()", "2"));
    service.up_again();
    assert_eq!(service.call("get").await, "1+2");
}
