//! `smrcloud try` reports lost updates and deadlocks of a program that is not atomic.

use std::process::Command;

use serde_json::{Value, json};

use super::sdk::PYTHON;

const PROGRAM: &str = r#"
import sys
from datetime import timedelta
from smrcloud import Application

app = Application("counts", atomic=sys.argv[1] == "atomic")
a, b = app.table("a"), app.table("b")

def add(ctx, table):
    with table.lock(ctx, "n") as entry:
        entry.set((entry.get() or 0) + 1)

def both(ctx, first, second):
    with first.lock(ctx, "n") as entry:
        add(ctx, second)
        entry.set((entry.get() or 0) + 1)

app.command("unlocked")(lambda ctx: a.put(ctx, "n", (a.get(ctx, "n") or 0) + 1))
app.command("locked")(lambda ctx: add(ctx, a))
app.command("ab")(lambda ctx: both(ctx, a, b))
app.command("ba")(lambda ctx: both(ctx, b, a))
app.command("later")(lambda ctx: ctx.after(timedelta(milliseconds=5), "unlocked"))
app.run()
"#;

/// The exit code, and the kind and the entries of each anomaly.
fn tried(flags: &[&str], mode: &str, script: &str) -> (Option<i32>, Value) {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("script.txt"), script).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    command.current_dir(&dir).args(["try", "--json", "--script", "script.txt"]).args(flags).arg("--");
    let output = command.arg(PYTHON.built("venv/bin/python")).args(["-c", PROGRAM, mode]).output();
    let output = output.expect("the program runs");
    let verdict: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(verdict["undecided"], json!([]));
    let anomalies = verdict["anomalies"].as_array().expect("a list").iter();
    (output.status.code(), anomalies.map(|one| json!([one["kind"], one["entries"]])).collect())
}

#[test]
#[ignore = "needs Python; .ci/run runs it"]
fn try_reports_lost_updates_and_deadlocks_and_fails_at_them_only_with_its_flag() {
    let both = json!([["lost_update", ["a[n]"]], ["deadlock", ["a[n]", "b[n]"]]]);
    let mistakes = "&47 unlocked\nunlocked\n&24 ab\n&23 ba\nba\n";
    assert_eq!(tried(&[], "plain", mistakes), (Some(0), both));
    let (code, found) = tried(&["--interleave"], "plain", "ab\nba\n");
    assert_eq!((code, found), (Some(1), json!([["deadlock", ["a[n]", "b[n]"]]])));
    assert_eq!(tried(&[], "plain", "!interleave\nunlocked\n"), (Some(1), json!([["lost_update", ["a[n]"]]])));
    for script in ["&2 unlocked\n= ok\n= ok\n", "&7 later\nlater\n!pass 5\n"] {
        assert_eq!(tried(&[], "plain", script), (Some(0), json!([["lost_update", ["a[n]"]]])), "{script}");
    }
    assert_eq!(tried(&["--interleave"], "atomic", mistakes), (Some(0), json!([])));
    assert_eq!(tried(&["--interleave"], "plain", "&47 locked\nlocked\nab\n"), (Some(0), json!([])));
}
