//! Images and containers in real engines, each on a host of its own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use smr_docker::Network::Bridge;
use smr_docker::{Container, Engine, EngineError, ImageId, Recipe, State};

#[path = "../../../smrcloud/tests/hosts/mod.rs"]
mod hosts;

use hosts::{Dockerd, Network};

const DEADLINE: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(20);

/// Compiles the program for containers.
fn program(dir: &Path, options: &[&str]) -> PathBuf {
    let program = dir.join("program");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program.c");
    let compiled = Command::new("cc").args(options).arg("-o").arg(&program).arg(source).status();
    assert!(compiled.expect("a C compiler").success());
    program
}

fn container(name: &str, image: &ImageId, command: &[&str]) -> Container {
    Container {
        name: name.to_owned(),
        service: "kv".to_owned(),
        replica: "0".to_owned(),
        image: image.clone(),
        command: command.iter().map(|&word| word.to_owned()).collect(),
        env: BTreeMap::new(),
        volume: name.to_owned(),
        network: Bridge(BTreeMap::new()),
        millicores: 500.try_into().ok(),
        memory_bytes: (32 << 20).try_into().ok(),
        health: Vec::new(),
    }
}

/// Docker's own client.
fn docker(engine: &Dockerd, arguments: &[&str]) -> String {
    let output = Command::new("docker").args(["--host", &engine.address()]).args(arguments).output();
    let output = output.expect("`docker` runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

async fn until(engine: &Engine, name: &str, is_reached: impl Fn(&State) -> bool) -> State {
    let began = Instant::now();
    loop {
        let state = engine.state(name).await.expect("a state");
        if is_reached(&state) {
            return state;
        }
        assert!(began.elapsed() < DEADLINE, "{name} is {state:?}");
        tokio::time::sleep(POLL).await;
    }
}

async fn until_logged(engine: &Engine, name: &str, line: &str) -> String {
    let began = Instant::now();
    loop {
        let log = engine.logs(name, 100).await.expect("a log");
        if log.contains(line) {
            return log;
        }
        assert!(began.elapsed() < DEADLINE, "{name} says {log}");
        tokio::time::sleep(POLL).await;
    }
}

/// A connection to this engine, which has an image of the program.
async fn ready(dockerd: &Dockerd, dir: &Path) -> (Engine, ImageId) {
    let engine = Engine::connect(&dockerd.address()).await.expect("an engine");
    let recipe = Recipe::new(&program(dir, &[])).expect("an image");
    let image = engine.image(&recipe).await.expect("loaded");
    (engine, image)
}

#[tokio::test]
#[ignore = "needs root and Docker; .ci/run runs it"]
async fn static_and_dynamic_programs_run_without_privileges_and_survive_a_power_cut() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let mut dockerd = network.host("a").engine(&[]);
    let _peer = network.host("peer");
    let engine = Engine::connect(&dockerd.address()).await.expect("an engine");
    // The second program finds a library by its own path, in a directory that a container's /tmp hides.
    let (folder, bin) = (format!("-L{}", dir.path().display()), dir.path().join("bin"));
    std::fs::create_dir(&bin).expect("a directory");
    std::fs::rename(program(dir.path(), &["-shared", "-fPIC"]), dir.path().join("libown.so"))
        .expect("a file");
    let linked = ["-Wl,--no-as-needed,-rpath,$ORIGIN/..", &folder, "-lown"];
    for (name, options) in [("static", &["-static"][..]), ("dynamic", &linked)] {
        let recipe = Recipe::new(&program(&bin, options)).expect("an image");
        let image = engine.image(&recipe).await.expect("it is loaded");
        assert_eq!(engine.image(&recipe).await.expect("it is there"), image);
        let env = [("PEER".to_owned(), "peer".to_owned())].into();
        engine.run(&Container { env, ..container(name, &image, &[]) }).await.expect("it runs");
        let log = until_logged(&engine, name, "serves").await;
        let expected = "user 10001\nroot Read-only file system\ndata 1, tmp 1\nlocalhost 0\npeer 0\nserves\n";
        assert_eq!(log, expected, "{name}");
    }

    // The number of the processor in the header of a program, here that of RISC-V.
    let mut foreign = std::fs::read(program(dir.path(), &["-static"])).expect("a program");
    foreign[18] = 243;
    let file = dir.path().join("foreign");
    std::fs::write(&file, foreign).expect("a file");
    let refused = engine.image(&Recipe::new(&file).expect("an image")).await;
    assert!(matches!(refused, Err(EngineError::Machine { made_for: "riscv64", .. })), "{refused:?}");

    dockerd.restart();
    for name in ["static", "dynamic"] {
        until(&engine, name, |state| matches!(state, State::Running)).await;
        engine.stop(name, DEADLINE).await.expect("it stops");
        assert!(matches!(engine.state(name).await, Ok(State::Exited(exit)) if exit.code == 0));
        let greetings = docker(&dockerd, &["cp", &format!("{name}:/data/greeting"), "-"]);
        assert!(greetings.contains("hello\nhello\n"), "one of each start: {greetings}");
    }
    dockerd.restart();
    assert!(matches!(engine.state("static").await, Ok(State::Exited(_))), "it was stopped on purpose");
    engine.start("static").await.expect("it starts");
    until(&engine, "static", |state| matches!(state, State::Running)).await;
}

#[tokio::test]
#[ignore = "needs root and Docker; .ci/run runs it"]
async fn what_others_made_is_left_alone() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let dockerd = network.host("a").engine(&[]);
    let (engine, image) = ready(&dockerd, dir.path()).await;
    engine.run(&container("ours", &image, &[])).await.expect("it runs");
    docker(&dockerd, &["run", "--detach", "--name", "theirs", "--volume", "theirs:/data", &image.0]);

    assert!(matches!(engine.stop("theirs", DEADLINE).await, Err(EngineError::Foreign { .. })));
    assert!(matches!(engine.remove("theirs").await, Err(EngineError::Foreign { .. })));
    assert!(matches!(engine.remove_volume("theirs").await, Err(EngineError::Foreign { .. })));
    let greedy = Container { volume: "theirs".to_owned(), ..container("greedy", &image, &[]) };
    assert!(matches!(engine.run(&greedy).await, Err(EngineError::Foreign { .. })));
    let same = engine.run(&Container { volume: "ours".to_owned(), ..container("theirs", &image, &[]) }).await;
    assert!(matches!(same, Err(EngineError::NameTaken { .. })), "{same:?}");
    assert!(matches!(engine.state("theirs").await, Ok(State::Running)));

    engine.remove("ours").await.expect("it is removed");
    engine.remove_volume("ours").await.expect("it is removed");
    engine.remove("ours").await.expect("it was removed before");
    engine.remove_volume("ours").await.expect("it was removed before");
    assert!(matches!(engine.start("ours").await, Err(EngineError::Missing { .. })));
    assert!(matches!(engine.remove("ours/../theirs").await, Err(EngineError::Name { .. })));
    assert_eq!(engine.state("ours").await.expect("a state"), State::Missing);
    assert!(!docker(&dockerd, &["volume", "ls", "--quiet"]).contains("ours"));
}

#[tokio::test]
#[ignore = "needs root and Docker; .ci/run runs it"]
async fn a_taken_port_is_reported_and_both_kinds_of_addresses_reach_a_container() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client) = (network.host("server"), network.host("client"));
    let dockerd = server.engine(&[]);
    let (engine, image) = ready(&dockerd, dir.path()).await;
    let at = |name, port| Container { network: Bridge([(80, port)].into()), ..container(name, &image, &[]) };
    engine.run(&at("first", 8080)).await.expect("it runs");
    let taken = engine.run(&at("second", 8080)).await;
    assert!(matches!(taken, Err(EngineError::PortTaken { port: 8080, .. })), "{taken:?}");
    engine.run(&at("second", 8081)).await.expect("the name is free, and the port");
    until_logged(&engine, "second", "serves").await;
    for address in server.addresses() {
        let read = format!("exec 3<>/dev/tcp/{address}/8081 && cat <&3");
        let output = client.command("bash").args(["-c", &read]).output().expect("`bash` runs");
        assert_eq!(String::from_utf8_lossy(&output.stdout), "hello\n", "{address}: {output:?}");
    }
}

#[tokio::test]
#[ignore = "needs root and Docker; .ci/run runs it"]
async fn the_end_of_a_program_shows_its_reason() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let dockerd = network.host("a").engine(&[]);
    let (engine, image) = ready(&dockerd, dir.path()).await;
    for (word, code, out_of_memory) in [("fail", 7, false), ("hoard", 137, true)] {
        engine.run(&container(word, &image, &[word])).await.expect("it starts");
        let state = until(&engine, word, |state| matches!(state, State::Restarting(_))).await;
        let State::Restarting(exit) = state else { unreachable!("as awaited") };
        assert_eq!((exit.code, exit.out_of_memory), (code, out_of_memory), "{word}");
        engine.stop(word, DEADLINE).await.expect("it is not started again");
        assert!(matches!(engine.state(word).await, Ok(State::Exited(_))), "{word}");
    }
}
