//! A script is released, restored and rescued like any program.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;

use super::sdk::{PYTHON, clinic_with};
use super::service::{Service, text};
use crate::processes::deployed::{PAXOS, signal};
use crate::processes::until;

/// The clinic with a virtual environment beside it, and a slot that is booked.
async fn clinic() -> Service {
    running(&clinic_with("app.run()", "print('doors open'); app.run()")).await
}

/// The same with this script.
async fn running(script: &str) -> Service {
    let environment = PYTHON.built("venv");
    let service = Service::described(PAXOS, "command = ['.venv/bin/python', 'clinic.py']");
    symlink(environment, service.path(".venv")).expect("a link");
    service.write("clinic.py", script);
    service.up_again();
    assert_eq!(service.call("create mon Lee").await, "ok");
    assert_eq!(service.call("book mon Ann").await, "ok");
    service
}

/// The output of an `up` that keeps the old program.
fn refused(service: &Service) -> String {
    let up = service.try_up();
    assert_eq!(up.status.code(), Some(1), "{}", text(&up));
    assert!(!text(&up).contains("is ready"), "{}", text(&up));
    text(&up)
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn an_application_that_does_not_start_is_refused_with_its_output() {
    let service = Service::described(PAXOS, "command = ['sh', 'start.sh']");
    service.write("start.sh", ". ./library.sh");
    service.write("library.sh", "");
    let up = service.try_up();
    let said = text(&up);
    assert!(!up.status.success() && said.contains("library.sh") && said.contains("files = ["), "{said}");
    assert!(!service.path("services/kv").exists() && !service.path("packing/kv").exists());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn an_edited_script_is_released_by_up_and_a_broken_one_is_refused() {
    let service = clinic().await;
    assert!(service.succeeds("logs kv --lines 1000").contains("doors open"));
    let first = service.pid(0);
    service.succeeds("up kv.toml --detach");
    assert_eq!(service.pid(0), first, "the same files are no release");

    let edited =
        clinic_with("\"taken\"", "words.TAKEN").replace("app.run()", "app.table('notes'); app.run()");
    service.write("words.py", "TAKEN = 'occupied'");
    service.write("clinic.py", &format!("import words\n{edited}"));
    let said = refused(&service);
    assert!(
        said.contains("still runs the old program") && said.contains("No module named 'words'"),
        "{said}"
    );
    assert_eq!((service.pid(0), service.call("book mon Bob").await.as_str()), (first, "taken"));

    service.redescribe("[wish]", "files = ['words.py']\n[wish]");
    service.succeeds("up kv.toml --detach");
    assert_eq!(service.call("book mon Bob").await, "occupied");

    service.write("clinic.py", &clinic_with("table(\"slots\")", "cell(\"slots\", 0)"));
    let said = refused(&service);
    assert!(said.contains("cannot read the state"), "{said}");
    service.succeeds("down kv");
    let mut up = service.attend("kv").await;
    assert_eq!(service.call("book mon Bob").await, "occupied");

    // The supervisor in a terminal outlives a release by another command.
    service.write("clinic.py", &clinic_with("app.table(\"slots\")", "app.table('notes')"));
    let said = service.succeeds("apply kv.toml --json");
    assert!(said.contains("does not declare the container `slots`"), "{said}");
    let killed = service.pid(1);
    service.kill(1);
    until("a restart", || service.is_healthy(|_| true) && service.pid(1) != killed).await;
    assert!(up.try_wait().expect("a child").is_none());
    signal(up.id(), Signal::INT);
    assert!(up.wait().expect("a child").success());
    assert_eq!(service.status()["replicas"][0]["state"], "down");

    // A release in the foreground becomes the supervisor, although it starts no replica.
    service.succeeds("up kv --detach --no-supervisor");
    service.write("clinic.py", &clinic_with("app.table(\"slots\")", "app.table('slots')"));
    let mut up = service.attend(&service.description()).await;
    signal(up.id(), Signal::INT);
    assert!(up.wait().expect("a child").success());
    assert_eq!(service.status()["replicas"][0]["state"], "down");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_script_that_fails_at_a_waiting_command_is_not_released() {
    let service = clinic().await;
    let meanwhile = async {
        assert_eq!(service.call("book mon Cy").await, "taken");
        service.write("clinic.py", &clinic_with("entry.wait_while(", "entry.misspelt("));
        let said = refused(&service);
        assert!(said.contains("still runs the old program") && said.contains("misspelt"), "{said}");
        assert_eq!(service.call("cancel mon Ann").await, "ok");
    };
    assert_eq!(tokio::join!(service.call("queue mon Bob"), meanwhile).0, "booked with Lee");
}

/// The clinic with this value of `atomic`.
fn declaring(atomic: &str) -> String {
    clinic_with("Application(\"clinic\"", &format!("Application(\"clinic\", atomic={atomic}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_release_that_changes_the_kind_gets_its_scheduler_also_by_rollback() {
    let service = running(&declaring("False")).await;
    let has = async |preset: &str| {
        until("the scheduler fits", || service.status()["replicas"][0]["scheduler"] == preset).await;
    };
    has("mat").await;
    service.write("clinic.py", &declaring("True"));
    assert!(service.succeeds("up kv.toml --detach").contains("the scheduler is `auto`"));
    has("auto").await;
    let said = service.succeeds("rollback kv");
    assert!(!said.contains("The program is not atomic"), "{said}");
    has("mat").await;
    assert_eq!(service.call("list").await, "mon Lee Ann\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn drill_a_named_scheduler_with_rounds_stays_and_gives_a_warning() {
    let service = running(&declaring("True")).await;
    let description = fs::read_to_string(service.path("kv.toml")).expect("it is there");
    service.write("kv.toml", &format!("{description}\n[scheduler]\npreset = 'auto'\n"));
    service.succeeds("apply kv.toml");
    service.write("clinic.py", &declaring("False"));
    for line in ["apply kv.toml --dry-run --json", "apply kv.toml --json"] {
        let said = service.succeeds(line);
        assert!(said.contains(r#"{"warning":"The program is not atomic"#), "{line}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn drill_a_service_is_restored_and_rescued_without_its_script() {
    let service = running(&declaring("True")).await;
    let has_auto = || service.status()["replicas"][0]["scheduler"] == "auto";
    assert!(has_auto());
    service.succeeds("backup kv kv.backup");
    service.succeeds("down kv --erase");
    fs::remove_file(service.path("clinic.py")).expect("it is there");
    service.succeeds("restore kv.backup");
    service.succeeds("down kv");
    service.write("clinic.py", &declaring("True"));
    service.up_again();
    assert_eq!(service.call("create tue Lee").await, "ok");
    service.agrees().await;

    fs::remove_file(service.path("clinic.py")).expect("it is there");
    (0..3).for_each(|replica| service.kill(replica));
    until("all have ended", || (0..3).all(|replica| service.applications(replica).is_empty())).await;
    for lost in [1, 2] {
        fs::remove_dir_all(service.path(&format!("services/kv/replicas/{lost}"))).expect("it is there");
    }
    service.succeeds("rescue kv --yes --new-key");
    assert_eq!(service.call("list").await, "mon Lee Ann\ntue Lee free\n");
    assert!(has_auto());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_replica_reports_that_its_application_is_gone_and_returns_with_it() {
    let stub = PYTHON.built("stub");
    let service = Service::described(PAXOS, "command = ['stub']");
    fs::create_dir(service.path("bin")).expect("a directory");
    symlink(&stub, service.path("bin/stub")).expect("a link");
    service.succeeds("up kv.toml --detach");
    fs::remove_file(service.path("bin/stub")).expect("it is there");
    service.kill(2);
    until("the replica says why", || {
        let ended = &service.status()["replicas"][2]["ended"];
        ended["cause"] == "no_application" && ended["words"].to_string().contains("cannot run stub")
    })
    .await;
    symlink(&stub, service.path("bin/stub")).expect("a link");
    service.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_dependency_is_released_and_rolled_back_and_its_folder_may_vanish() {
    let application = "command = ['.venv/bin/python', 'clinic.py']\nenv = { MARK = '!' }";
    let service = Service::described(PAXOS, application);
    let python = |program: PathBuf, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).current_dir(service.path("")).output();
        text(&output.expect("Python runs")).trim().to_owned()
    };
    python(PYTHON.built("venv/bin/python"), &["-m", "venv", "--without-pip", ".venv"]);
    let purelib = ["-c", "import sysconfig; print(sysconfig.get_path('purelib'))"];
    let [site, sdk] =
        [service.path(".venv"), PYTHON.built("venv")].map(|it| python(it.join("bin/python"), &purelib));
    service.write(&format!("{site}/sdk.pth"), &format!("import site; site.addsitedir({sdk:?})"));
    let script = clinic_with("\"taken\"", "words.TAKEN + os.environ['MARK']");
    service.write("clinic.py", &format!("import os, words\n{script}"));
    for word in ["taken", "occupied"] {
        service.write(&format!("{site}/words.py"), &format!("TAKEN = '{word}'"));
        let said = service.succeeds("up kv.toml --detach");
        assert!(!said.contains("the release does not contain"), "{said}");
        service.call("create mon Lee").await;
        service.call("book mon Ann").await;
    }
    assert_eq!(service.call("book mon Bob").await, "occupied!");

    fs::remove_dir_all(service.path(".venv")).expect("it is there");
    assert!(service.succeeds("rollback kv --dry-run").contains("can return from release 2 to release 1"));
    assert!(service.succeeds("rollback kv").contains("release 3 runs"));
    service.succeeds("down kv");
    service.succeeds("up kv --detach");
    assert_eq!(service.call("book mon Bob").await, "taken!");
    assert!(service.succeeds("releases kv").contains("runs, rollback to 1"));
}
