//! `smrcloud export` and `inspect --index`, with a real SDK and the real `sqlite3`.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::symlink;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};

use super::sdk::PYTHON;
use super::service::{Service, text};
use crate::processes::deployed::PAXOS;

const PROGRAM: &str = r#"
import json
from datetime import timedelta
from smrcloud import Application
app = Application("a", atomic=True)
rows, notes, scans = app.table("Rows"), app.table("rows"), app.table("sqlite_scans")
rows.index("by_ward", ["ward", "name"])
motto, count, news = app.cell("motto", ""), app.counter("count"), app.stream("news")
@app.command("fill")
def fill(ctx):
    for n, name in enumerate(["Zoë", "Ann", "Anna", "Bob"]):
        rows.put(ctx, f"00{n}", {"ward": [7, 7, 7, "7"][n], "name": name})
    rows.put(ctx, "odd", {"Name": 10**30, 'a"\n.quit': 1.5})
    for n, note in enumerate(json.loads(r"""NOTES""")): notes.put(ctx, str(n), {"note": note})
    motto.set(ctx, "care")
    count.add(ctx, 4)
    news.append(ctx, {"bed": 1})
    ctx.set_timer("round", timedelta(days=1), "fill")
@app.command
def scan(ctx, key: str): scans.put(ctx, key, "x" * 600_000)
app.run()
"#;

const NOTES: [&str; 7] =
    ["'); DROP TABLE count; --", "a\0b", "a\r\nb\r", "x\n.quit\ngo\n", "007", "李🙂\\", ""];

/// More than the stripes, so that some sections take several answers.
const SCANS: usize = 20;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python and sqlite3; .ci/run runs it"]
async fn a_service_and_its_backup_export_the_same_rows_also_while_replicas_die() {
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'app.py']");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", &PROGRAM.replace("NOTES", &json!(NOTES).to_string()));
    service.up_again();
    assert_eq!(service.call("fill").await, "ok");
    text_stays_text_in_sqlite(&service);
    rows_are_found_by_an_index(&service);
    let client = service.client();
    for key in 0..SCANS {
        assert_eq!(super::call(&client, &format!("scan k{key}")).await, "ok");
    }
    let whole = shell(&service, r#""$0" backup kv - | tee kv.backup | "$0" export -"#);
    let lines = Vec::from_iter(whole.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON")));
    let value = |kind: &str| &lines.iter().find(|line| line.get(kind).is_some()).expect(kind)["value"];
    let found = json!([value("cell"), value("counter"), value("stream")["event"], value("timer")["state"]]);
    assert_eq!(found, json!(["care", 4, { "bed": 1 }, "scheduled"]));
    assert_eq!(lines.len(), 5 + NOTES.len() + SCANS + 4);
    a_failure_replaces_no_file(&service);

    let (survivor, loser) = (stalled_export(&service), stalled_export(&service));
    assert_eq!(service.call("scan later").await, "ok");
    service.kill(0);
    assert!(finish(survivor) == (Some(0), whole), "the export has failed, or differs");
    [1, 2].into_iter().for_each(|replica| service.kill(replica));
    let (code, part) = finish(loser);
    assert!(code == Some(1) && part.ends_with("}\n\"this export has failed, and is incomplete\n"));
}

fn text_stays_text_in_sqlite(service: &Service) {
    shell(service, r#""$0" export kv --format SQL | sqlite3 -bail kv.db"#);
    let select = |query: &str| shell(service, &format!("sqlite3 kv.db 'SELECT {query}'"));
    let hex = |note: &str| String::from_iter(note.bytes().map(|byte| format!("{byte:02X}")));
    let expected = NOTES.map(|note| format!("text|{}\n", hex(note))).concat();
    assert_eq!(select("typeof(note), hex(note) FROM rows_2 ORDER BY _key"), expected);
    assert_eq!(select("_key, typeof(ward) FROM Rows LIMIT 2 OFFSET 2"), "002|integer\n003|text\n");
    assert_eq!(select(r#"max(Name_2), sum("a""_.quit") FROM Rows"#), format!("{}|1.5\n", 10_u128.pow(30)));
    assert_eq!(select("_value, _timers._key FROM count, _timers"), "4|round\n");
}

fn rows_are_found_by_an_index(service: &Service) {
    for (selection, keys) in [
        ("--key 7", json!(["001", "002", "000", "003"])),
        (r#"--key [7,"Ann"]"#, json!(["001"])),
        (r#"--prefix [7,"An"] --backwards"#, json!(["002", "001"])),
    ] {
        let found = service.succeeds(&format!("inspect kv Rows --index by_ward --json {selection}"));
        let found: Value = serde_json::from_str(&found).expect("JSON");
        let items = found["entries"]["items"].as_array().expect("items");
        assert_eq!(Value::from_iter(items.iter().map(|it| it["key"]["text"].clone())), keys, "{selection}");
    }
}

fn a_failure_replaces_no_file(service: &Service) {
    let script = r#""$0" export kv.backup --table motto -o m.csv >&2
        "$0" export kv.backup --table none -o m.csv || echo unknown
        head -c -1 kv.backup | "$0" export - --table count -o m.csv || echo cut
        "$0" export kv.backup --format sql -o kv.backup || echo backup
        cat m.csv; ls m.csv*"#;
    assert_eq!(shell(service, script), "unknown\ncut\nbackup\n\u{feff}_key,_value\r\n',care\r\nm.csv\n");
}

/// An export that has its state, and waits for its reader.
fn stalled_export(service: &Service) -> (Child, BufReader<ChildStdout>) {
    let mut child = service.command(&["export", "kv"]).stdout(Stdio::piped()).spawn().expect("it runs");
    let mut output = BufReader::new(child.stdout.take().expect("a pipe"));
    output.fill_buf().expect("its first bytes");
    (child, output)
}

fn finish((mut child, mut output): (Child, BufReader<ChildStdout>)) -> (Option<i32>, String) {
    let mut all = String::new();
    output.read_to_string(&mut all).expect("text");
    (child.wait().expect("its end").code(), all)
}

/// `$0` is `smrcloud`. Returns the standard output.
fn shell(service: &Service, script: &str) -> String {
    let (own, mut shell) = (service.command(&[]), Command::new("bash"));
    shell.args(["-o", "pipefail", "-ec", script]).arg(own.get_program()).current_dir(service.path(""));
    let output = shell.envs(own.get_envs().filter_map(|(name, value)| Some((name, value?)))).output();
    let output = output.expect("a shell");
    assert!(output.status.success(), "{script}: {}", text(&output));
    String::from_utf8(output.stdout).expect("text")
}
