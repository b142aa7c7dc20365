//! `smrcloud fuzz` finds the mistakes of `examples/mistakes`, and none in correct programs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use serde_json::{Value, json};
use smr_app_fuzz::{Call, Kind, Schedule, Sources, Step, Subject};

use super::deployed::{Deployed, PAXOS};
use super::example;
use super::languages::sdk::{GO, JAVA, PYTHON, TYPESCRIPT};

/// The switch, the kinds of finding that it may give, and a part of the cause.
type Mistake = (&'static str, &'static str, &'static str);

/// The first ones are quick to find.
const OF_BOTH: [Mistake; 8] = [
    ("invariant", "invariant", ""),
    ("lost-update", "lost_update", ""),
    ("deadlock", "deadlock", ""),
    ("global", "differs", "global variable"),
    ("environment", "differs", "environment"),
    ("hash-order", "differs", "hash"),
    ("clock", "calendar differs", "clock"),
    ("endless", "stall", ""),
];

const OF_RUST: [Mistake; 4] = [
    ("directory", "differs", "directory"),
    ("restore-fails", "restore", ""),
    ("restore-forgets", "restore", ""),
    ("recursion", "crash", ""),
];

const OF_PYTHON: [Mistake; 2] = [("host-name", "differs", "host name"), ("exit", "crash", "")];

/// In Python, these are no mistakes.
const AGREED: [&str; 4] = ["hash-order", "clock", "random", "time-zone"];

fn examples() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../examples")
}

fn python(script: &str) -> Vec<PathBuf> {
    vec![PYTHON.built("venv/bin/python"), examples().join(script)]
}

/// Runs in the folder `dir` of the examples. Returns the exit code and the result.
fn smrcloud(dir: &str, words: &[&str], program: &[PathBuf]) -> (Option<i32>, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    command.current_dir(examples().join(dir)).args(words).args(["--json", "--"]).args(program);
    let output = command.output().expect("the program runs");
    (output.status.code(), serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}")))
}

fn is_found(program: &[PathBuf], (switch, kinds, cause): Mistake) {
    let (mistaken, out, began) =
        ([program, &[switch.into()]].concat(), tempfile::tempdir().expect("a folder"), Instant::now());
    let (code, report) =
        smrcloud(".", &["fuzz", "--commands", "10000", "--out", &out.path().to_string_lossy()], &mistaken);
    assert_eq!(code, Some(1), "{switch}: {report:#}");
    let finding = &report["findings"][0];
    let text = |field: &str| finding[field].as_str().expect("a text");
    println!("{switch}: {:.0?}, {} commands in its script", began.elapsed(), finding["commands"]);
    assert!(kinds.contains(text("kind")) && text("cause").contains(cause), "{switch}: {finding:#}");
    assert!(finding["commands"].as_u64().expect("a number") <= 6, "{switch}: {finding:#}");
    let tried = |program| smrcloud(".", &["try", "--script", text("file")], program).0;
    assert_eq!([tried(&mistaken), tried(program)], [Some(1), Some(0)], "{switch}: {finding:#}");
}

fn passes(dir: &str, program: &[PathBuf], commands: u64, verbs: usize) {
    let (out, began) = (tempfile::tempdir().expect("a folder"), Instant::now());
    let words = ["fuzz", "--commands", &commands.to_string(), "--out", &out.path().to_string_lossy()];
    let (code, report) = smrcloud(dir, &words, program);
    println!("{program:?}: {:.0?}, warnings: {}", began.elapsed(), report["warnings"]);
    assert_eq!((code, &report["never_succeeded"]), (Some(0), &json!([])), "{program:?}: {report:#}");
    assert!(report["commands"].as_u64() >= Some(commands), "{program:?}: {report:#}");
    assert_eq!(report["verbs"].as_object().expect("an object").len(), verbs, "{program:?}: {report:#}");
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn drill_mistakes_of_a_rust_program_are_found_and_shrunk_to_scripts_that_repeat_them() {
    OF_BOTH[..7].iter().chain(&OF_RUST).for_each(|mistake| is_found(&[example("wallets")], *mistake));
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn commands_that_run_one_after_the_other_need_no_locks() {
    let mut subject = Subject::new(vec![example("wallets").into(), "lost-update".into()], Sources::default());
    let visits = [Step::Slot(vec![Call::new(0, "visit".into()); 2])];
    let kinds = [Schedule::Auto, Schedule::Sequential].map(|schedule| {
        subject.schedule = schedule;
        smr_app_fuzz::repeat(&subject, &visits).expect("it starts").map(|finding| finding.kind)
    });
    assert_eq!(kinds, [Some(Kind::LostUpdate), None]);
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn correct_programs_have_no_finding_and_all_their_verbs_succeed() {
    passes(".", &["bank.toml".into()], 1000, 10);
    passes(".", &[example("wallets")], 1500, 8);
}

const WITHOUT_HUGE_PAGES: &str = r#"
from pathlib import Path
from smrcloud import Application, Context

assert "THP_enabled:\t0" in Path("/proc/self/status").read_text()
app = Application("plain")

@app.command
def greet(ctx: Context) -> str:
    return "hello"

app.run()
"#;

#[test]
#[ignore = "needs Python; .ci/run runs it"]
fn a_fuzzed_program_has_no_huge_pages_which_would_look_like_growing_memory() {
    let dir = tempfile::tempdir().expect("a folder");
    let program = [PYTHON.built("venv/bin/python"), dir.path().join("plain.py")];
    fs::write(&program[1], WITHOUT_HUGE_PAGES).expect("a file");
    passes(".", &program, 10, 1);
}

/// Only `close` has a mistake. Both handlers would end their process without a user.
const DESK: &str = r#"
import os
from smrcloud import Application, Context

app = Application("desk", atomic=True)

@app.command(allow="users")
def greet(ctx: Context) -> str:
    return ctx.user.id.hex() if ctx.user else os._exit(1)

@app.command(allow=["clerk"])
def close(ctx: Context) -> int:
    return os.getpid() if ctx.user else os._exit(1)

app.run()
"#;

#[test]
#[ignore = "needs Python; .ci/run runs it"]
fn verbs_with_allow_get_fitting_users_and_a_finding_repeats_with_them() {
    let out = tempfile::tempdir().expect("a folder");
    let program = [PYTHON.built("venv/bin/python"), out.path().join("desk.py")];
    fs::write(&program[1], DESK).expect("a file");
    let (_, report) =
        smrcloud(".", &["fuzz", "--commands", "100", "--out", &out.path().to_string_lossy()], &program);
    let [finding] = &report["findings"].as_array().expect("a list")[..] else { panic!("{report:#}") };
    let [script, file] = ["script", "file"].map(|field| finding[field].as_str().expect("a text"));
    assert!(script.starts_with("!fuzz\n!user ") && script.ends_with(" clerk\nclose\n"), "{report:#}");
    assert_eq!(report["never_succeeded"], json!([]));
    assert_eq!(smrcloud(".", &["try", "--script", file], &program).1["findings"][0]["kind"], "differs");
}

#[test]
#[ignore = "needs Python; .ci/run runs it"]
fn up_refuses_or_warns_of_a_broken_invariant_and_remembers_its_verdict() {
    let service = Deployed::described(PAXOS);
    let (home, text) =
        (service.home.path(), fs::read_to_string(service.description()).expect("a description"));
    let source = fs::read_to_string(examples().join("mistakes/wallets.py")).expect("the example");
    fs::write(home.join("wallets.py"), source.replace("minted.add(ctx, cents)", "pass")).expect("a file");
    let up = |fuzz: &str| {
        let lines =
            format!("command = [{:?}, 'wallets.py']\nfuzz = '{fuzz}'", PYTHON.built("venv/bin/python"));
        fs::write(service.description(), text.replace("builtin = \"kv\"", &lines)).expect("a file");
        let output = service
            .command(&["up", "--json", "--detach", "--no-supervisor"])
            .arg(service.description())
            .output();
        let output = output.expect("the program runs");
        assert!(format!("{output:?}").contains("an invariant is broken at `deposit`"), "{output:?}");
        let stored = fs::read_dir(home.join("fuzzed")).expect("verdicts").flatten();
        (output.status.code(), stored.filter_map(|file| file.metadata().ok()?.modified().ok()).max())
    };
    let (code, stored_at) = up("required");
    assert!(code == Some(1) && !home.join("services/kv/service.json").exists());
    assert_eq!(up("warn"), (Some(0), stored_at));
}

/// It keeps its orders in a global variable.
const FORGETFUL: &str = r#"
from smrcloud import Application
app, orders = Application("shop", atomic=True), []
@app.command
def order(ctx) -> int:
    orders.append(1)
    return len(orders)
app.run()
"#;

#[test]
#[ignore = "needs Python; .ci/run runs it"]
fn up_refuses_a_new_program_that_loses_state_but_starts_it_again_once_it_is_accepted() {
    let service = Deployed::described(PAXOS.on_disk());
    let (file, command) =
        (service.description(), format!("command = [{:?}, 'shop.py']", PYTHON.built("venv/bin/python")));
    let text = fs::read_to_string(&file).expect("a description").replace("builtin = \"kv\"", &command);
    fs::write(&file, text)
        .and_then(|()| fs::write(service.home.path().join("shop.py"), FORGETFUL))
        .expect("files");
    let refused = service.try_up();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains("--accept-data-loss"), "{said}");
    let up = ["up", &file, "--detach", "--no-supervisor", "--accept-data-loss"];
    for arguments in [&up[..], &["down", "kv"], &up[..4]] {
        let output = service.run(arguments);
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
#[ignore = "takes minutes, and needs Python; .ci/full runs it"]
fn extended_the_other_mistakes_are_found() {
    is_found(&[example("wallets")], OF_BOTH[7]);
    let mistakes = OF_BOTH.iter().chain(&OF_PYTHON).filter(|(switch, ..)| !AGREED.contains(switch));
    mistakes.for_each(|mistake| is_found(&python("mistakes/wallets.py"), *mistake));
}

#[test]
#[ignore = "takes minutes, and needs all SDKs; .ci/full runs it"]
fn extended_all_examples_pass_20_000_commands() {
    let built = |name| vec![PathBuf::from(env!("CARGO_BIN_EXE_smrcloud")).with_file_name(name)];
    let programs = [
        (".", vec!["kv.toml".into()], 8),
        (".", vec!["bank.toml".into()], 10),
        (".", vec![example("wallets")], 8),
        ("counter", built("smr-example-counter"), 2),
        ("clinic/rust", built("smr-example-clinic"), 5),
        ("clinic/go", vec![GO.built("clinic")], 5),
        ("clinic/java", vec![JAVA.built("clinic")], 5),
        ("clinic/typescript", vec![TYPESCRIPT.built("clinic")], 5),
        (".", python("clinic/python/clinic.py"), 5),
        ("boxoffice", vec![PYTHON.built("venv/bin/python"), "-m".into(), "app".into()], 5),
        (".", python("mistakes/wallets.py"), 10),
    ];
    programs.into_iter().for_each(|(dir, program, verbs)| passes(dir, &program, 20_000, verbs));
}
