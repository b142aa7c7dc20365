//! What a customer does with its services, at an offer on one machine.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::scene::Scene;
use crate::hosts::images::python_root;
use crate::processes::deployed::signal;
use crate::processes::languages::sdk::{JAVA, PYTHON, TYPESCRIPT, clinic};
use crate::processes::project::Project;
use crate::processes::{example, until};

fn describe(scene: &Scene, application: &str, wish: &str) {
    scene
        .project
        .write("clinic.toml", &format!("name = 'clinic'\n[application]\n{application}\n[wish]\n{wish}"));
}

fn in_python() -> String {
    format!("command = [{:?}, 'clinic.py']", PYTHON.built("venv/bin/python"))
}

/// The first word of a description is the interpreter of a virtual environment through `PATH`.
pub(super) fn with_python() -> Project {
    let mut project = Project::new();
    project.path.insert(1, PYTHON.built("venv/bin"));
    project.write("clinic.py", &clinic());
    project
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and Python; .ci/run runs it"]
async fn a_folder_is_planned_fuzzed_and_deployed_and_a_program_with_a_clock_is_refused() {
    let (scene, _server) = Scene::start(with_python(), "");
    scene.customer("ann", "--cores 2");
    describe(&scene, &in_python(), "faults = 0");
    let said = scene.refused("ann", "up clinic.toml");
    assert!(said.contains("is a path outside"), "{said}");
    describe(&scene, "command = ['python3', 'clinic.py']", "faults = 0");
    assert!(scene.refused("ann", "plan clinic.toml --cores 3").contains("the quota is 2 cores"));
    assert!(scene.json("ann", "plan clinic.toml")["prediction"]["latency_ms"]["expected"].is_number());
    scene.run("ann", "up clinic.toml --cores 2");
    assert_eq!(scene.json("ann", "call clinic create 9:00 Lee")["verified"], true);

    scene.project.edit(
        "clinic.py",
        "return \"taken\"",
        "return \"taken\" + str(__import__('time').monotonic_ns())",
    );
    let said = scene.refused("ann", "up clinic.toml");
    assert!(said.contains("\n    book ") && said.contains("smrcloud try --script"), "{said}");
    assert!(!said.contains("/first") && !said.contains("service-0"), "{said}");
    assert_eq!(
        ["Ann", "Bob"].map(|who| scene.run("ann", &format!("call clinic book 9:00 {who}"))),
        ["ok", "taken"]
    );
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and Python; .ci/full runs it"]
async fn extended_the_clinic_goes_forth_and_back_as_a_folder_and_an_image() {
    let (scene, _server) = Scene::start(with_python(), "");
    scene.customer("ann", "");
    describe(&scene, "command = ['python3', 'clinic.py']", "survives = ['intruder']");
    println!("{}", scene.run("ann", "up clinic.toml"));
    let key = scene.json("ann", "call clinic create 9:00 Lee --proof proof.json")["service_key"].clone();
    scene.run("ann", "call clinic book 9:00 Ann");
    let book = || {
        let answer = scene.json("ann", "call clinic book 9:00 Bob");
        assert_eq!((&answer["verified"], &answer["service_key"]), (&json!(true), &key));
        answer["reply"].clone()
    };
    scene.project.edit("clinic.py", "return \"taken\"", "return \"sold out\"");
    scene.run("ann", "apply clinic.toml");
    assert_eq!(book(), "sold out");
    scene.run("ann", "rollback clinic");
    assert_eq!(book(), "taken");

    scene.project.edit("clinic.py", "sold out", "from an image");
    let bin = python_root(&PYTHON.built("venv"), &scene.project.file("layer.tar"));
    let settings =
        json!({ "Env": [format!("PATH={bin}"), "PYTHONPATH=/packages"], "Cmd": ["python3", "/clinic.py"] });
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    scene.project.write(
        "config.json",
        &json!({ "os": "linux", "architecture": architecture, "config": settings }).to_string(),
    );
    scene
        .project
        .write("manifest.json", r#"[{"Config": "config.json", "Layers": ["layer.tar", "own.tar"]}]"#);
    scene.project.run("tar -cf own.tar clinic.py; tar -cf clinic.tar *.json layer.tar own.tar");
    describe(&scene, "image = 'clinic.tar'", "survives = ['intruder']");
    scene.run("ann", "apply clinic.toml");
    assert_eq!(book(), "from an image");
    assert_eq!(scene.json("ann", "releases clinic")["releases"][0]["number"], 4);

    scene.run("ann", "backup clinic clinic.backup");
    scene.run("ann", "down clinic --erase");
    scene.run("ann", "restore clinic.backup --name copy");
    assert_eq!(scene.run("ann", "call copy list"), "9:00 Lee Ann");
    assert_eq!(scene.json("ann", "apply copy --dry-run")["name"], "copy");
    scene.project.run("smrcloud key other.key");
    scene.refused("ann", "call copy list --key other.key --timeout 2s");

    scene.run("ann", "down copy --erase");
    scene.run("ann", &format!("backups --remove {}", scene.json("ann", "backups")[0]["id"]));
    scene.run("ann", "restore clinic.backup --name uploaded");
    assert_eq!(scene.run("ann", "call uploaded book 9:00 Bob"), "from an image");
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and Python; .ci/full runs it"]
async fn extended_the_program_in_a_backup_from_elsewhere_is_fuzzed() {
    let (scene, _server) = Scene::start(with_python(), "");
    scene.customer("ann", "");
    describe(&scene, &format!("{}\nfuzz = 'off'", in_python()), "faults = 0");
    let back_up = "trap 'smrcloud down clinic --erase' EXIT; smrcloud up clinic.toml --detach; \
                   smrcloud call clinic create 9:00 Lee; smrcloud backup clinic clinic.backup";
    scene.project.run(back_up);
    scene.run("ann", "restore clinic.backup");
    assert_eq!(scene.run("ann", "call clinic book 9:00 Ann"), "ok");
    scene.project.edit("clinic.py", "return \"taken\"", "return str(__import__('time').monotonic_ns())");
    scene.project.run(&format!("rm clinic.backup; {back_up}"));
    let said = scene.refused("ann", "restore clinic.backup --name clock");
    assert!(said.contains("smrcloud try --script"), "{said}");
}

#[tokio::test]
#[ignore = "needs root, bubblewrap, Java and Node.js; .ci/full runs it"]
async fn extended_packages_of_java_and_node_travel_and_only_a_trusted_customer_runs_rust() {
    let (scene, _server) = Scene::start(Project::new(), "");
    scene.customer("ann", "");
    let (script, sdk) = (TYPESCRIPT.built("js/examples/clinic/typescript/clinic.js"), TYPESCRIPT.built(".."));
    scene
        .project
        .run(&format!("cp {script:?} clinic.mjs; mkdir node_modules; ln -s {sdk:?} node_modules/smrcloud"));
    describe(&scene, "command = ['node', 'clinic.mjs']", "faults = 0");
    scene.run("ann", "up clinic.toml --cores 2 --memory 1GiB");
    scene.run("ann", "call clinic create 9:00 Lee");
    describe(
        &scene,
        &format!(
            "command = ['java', '-Xmx256m', '-cp', {:?}, 'Clinic']",
            JAVA.built("jars").canonicalize().expect("a folder").join("*")
        ),
        "faults = 0",
    );
    scene.run("ann", "up clinic.toml");
    assert_eq!(scene.run("ann", "call clinic list"), "9:00 Lee free");

    let program = format!("name = 'own'\n[application]\nprogram = {:?}\n[wish]\nfaults = 0", example("stub"));
    scene.project.write("own.toml", &program);
    assert!(scene.refused("ann", "up own.toml").contains("cannot be confined"));
    scene.run("provider", "customers set ann --trusted yes");
    scene.project.edit("own.toml", "examples/stub", "examples/wallets");
    scene.run("ann", "up own.toml");
    scene.run("ann", "down own");
    scene.run("provider", "customers set ann --trusted no");
    assert!(scene.refused("ann", "up own").contains("no longer trusts"));
}

#[tokio::test]
#[ignore = "needs root and bubblewrap; .ci/full runs it"]
async fn extended_services_and_usage_outlast_a_restart_of_the_machine_and_a_rescue() {
    let (mut scene, server) = Scene::start(Project::new(), "");
    let token = scene.customer("ann", "");
    scene.kv("ann", "kv", "faults = 1");
    assert_eq!(scene.load("ann", "kv", Some(1000)).finish(), 1000);
    drop(server);
    let pids = "export SMRCLOUD_HOME=../first; for service in $(ls ../first/services); do smrcloud status $service --json; done";
    let pids = scene.project.run(&format!("({pids}) | grep -o '\"pid\": [0-9]*' | cut -d' ' -f2"));
    assert_eq!(pids.lines().map(|pid| signal(pid.parse().expect("a number"), Signal::KILL)).count(), 6);
    let _server = scene.serve("first", "");
    scene.log_in("ann", &token);
    until("the usage", || scene.commands("ann", "kv") == 1000).await;
    assert!(
        scene
            .run("ann", "usage --csv")
            .lines()
            .any(|line| line.contains(",ann,kv,") && line.ends_with(",1000"))
    );

    scene.run("ann", "rejuvenate kv");
    assert!(scene.refused("ann", "rescue kv").contains("stop it first"));
    scene.run("ann", "down kv");
    scene.run("ann", "up kv");
    let key = scene.json("ann", "call kv get key999")["service_key"].clone();
    scene.run("ann", "down kv");
    scene.project.run("rm -r ../first/services/service-*/replicas/[01]/store");
    assert!(scene.run("ann", "rescue kv").contains("kv has lost 2 of 3 replicas"));
    scene.run("ann", "rescue kv --yes");
    let answer = scene.json("ann", "call kv get key999");
    assert_eq!((&answer["reply"], &answer["service_key"]), (&json!("x"), &key));
    until("the usage", || scene.commands("ann", "kv") == 1002).await;
    assert!(scene.run("ann", "logs kv").contains("replica"));
    scene.run("provider", "up ledger");
}

#[tokio::test]
#[ignore = "needs root and bubblewrap; .ci/full runs it"]
async fn extended_an_outage_counts_during_an_operation() {
    let (scene, _server) = Scene::start(Project::new(), "");
    let token = scene.customer("ann", "");
    scene.kv("ann", "kv", "faults = 1\nback_within = '10 s'");
    let verdict = || scene.json("ann", "status kv")["status"]["promises"][0]["verdict"].clone();
    until("the promise is kept", || verdict() == "kept").await;
    let status = "SMRCLOUD_HOME=../first smrcloud status $(ls ../first/services | grep -v ledger) --json";
    let status: Value = serde_json::from_str(&scene.project.run(status)).expect("JSON");
    let pids = [1, 2].map(|index| status["replicas"][index]["pid"].to_string().parse().expect("a number"));
    let opened = scene.ask(&token, "POST /v1/services/kv/rejuvenate", "").body;
    let operation = || scene.ask(&token, &format!("GET /v1/operations/{}", opened["id"]), "").body;
    until("the operation begins", || !operation()["progress"][0].is_null()).await;
    for pid in pids {
        signal(pid, Signal::STOP);
    }
    until("the promise is broken", || verdict() == "broken").await;
    let during = operation();
    for pid in pids {
        signal(pid, Signal::CONT);
    }
    assert!(during["ended_ms"].is_null(), "{during}");
}
