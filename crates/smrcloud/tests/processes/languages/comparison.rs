//! `fuzz --against` compares an edited script with the one that a service runs.

use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use super::sdk::{PYTHON, clinic, clinic_with};
use super::service::{Service, text};
use crate::processes::deployed::PAXOS;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn replies_that_an_edit_or_a_migration_changes_are_listed() {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'clinic.py']");
    // With one replica, the fewest processes start.
    service.redescribe("faults = 1", "faults = 0");
    service.redescribe("paxos", "solo");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("clinic.py", &clinic());
    service.up_again();
    let compared = |code| -> Value {
        let output = service.run(&["fuzz", &service.description(), "--against", "kv", "--json"]);
        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        serde_json::from_str(&text(&output)).expect("one document")
    };
    assert_eq!(compared(3)["reason"], "no_commands");

    service.call("create mon Lee").await;
    service.succeeds("backup kv kv.backup");
    // Each pause causes a checkpoint, so only the last command is certain to stay in the log.
    service.call("list").await;
    assert_eq!(compared(0)["changed"], 0);

    let migration = "app.convert('titles', 'slots', lambda ctx, key, it: {**it, 'doctor': 'Dr'}); app.run()";
    service.write("clinic.py", &clinic_with("app.run()", migration).replace("'free'", "'open'"));
    service.succeeds("down kv");
    let change = compared(1)["changes"][0].take();
    assert_eq!(
        json!([change["command"], change["old"]["text"], change["new"]["text"]]),
        json!(["list", r"mon Lee free\n", r"mon Dr open\n"])
    );
    assert!(
        !service.path("services/kv/replicas/0/comparison").exists() && !service.path("packing/kv").exists()
    );
}
