//! `smrcloud image` with engines here, behind TLS and behind `ssh`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::hosts::Network;

const SMRCLOUD: &str = env!("CARGO_BIN_EXE_smrcloud");

/// Far less than a person waits, and enough for a slow machine.
const TIMEOUT: Duration = Duration::from_secs(30);

const POLL: Duration = Duration::from_millis(1);

/// Makes two authorities. Both certify a client, and the first one also the engine `rack`.
const CERTIFICATES: &str = r#"
set -e
for dir in right wrong; do
    mkdir $dir && cd $dir
    openssl ecparam -name prime256v1 -genkey -noout -out ca-key.pem
    openssl req -x509 -new -key ca-key.pem -subj "/CN=$dir" -days 30 -out ca.pem
    for of in client server; do
        openssl ecparam -name prime256v1 -genkey -noout | openssl pkcs8 -topk8 -nocrypt -out $of-key.pem
        openssl req -new -key $of-key.pem -subj "/CN=$of" -out $of.csr
        printf 'subjectAltName=DNS:rack,IP:%s\nextendedKeyUsage=%sAuth\n' "$1" $of >$of.ext
        openssl x509 -req -in $of.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 30 -extfile $of.ext -out $of.pem
    done
    cp client.pem cert.pem && cp client-key.pem key.pem && cd ..
done
"#;

/// A small program for containers.
fn program(dir: &Path) -> PathBuf {
    let program = dir.join("program");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../control/docker/tests/program.c");
    let compiled = Command::new("cc").arg("-o").arg(&program).arg(source).status();
    assert!(compiled.expect("a C compiler").success());
    program
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn done(output: &Output) -> Value {
    assert!(output.status.success(), "{}", text(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("a document")
}

fn script(file: &Path, lines: &str) {
    fs::write(file, format!("#!/bin/sh\n{lines}\n")).expect("a file");
    fs::set_permissions(file, Permissions::from_mode(0o755)).expect("a mode");
}

#[test]
#[ignore = "needs root and Docker; .ci/run runs it"]
fn an_image_of_the_command_itself_runs_in_an_engine() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let engine = network.host("a").engine(&[]);
    let address = engine.address();
    let file = dir.path().join("image.tar");
    let mut image = Command::new(SMRCLOUD);
    let made =
        done(&image.args(["image", "--builtin", "--json", "--output"]).arg(&file).output().expect("it runs"));
    let docker = |arguments: &[&str]| {
        let output =
            Command::new("docker").args(["--host", &address]).args(arguments).output().expect("it runs");
        assert!(output.status.success(), "{arguments:?}: {}", text(&output.stderr));
        text(&output.stdout)
    };
    docker(&["load", "--input", &file.display().to_string()]);
    let name = made["name"].as_str().expect("a name");
    let said = docker(&["run", "--rm", "--read-only", name, "--version"]);
    assert!(said.starts_with("smrcloud "), "{said}");
    // The engine recognises the image of the file.
    let before = docker(&["images", "--quiet", "--no-trunc"]);
    let mut image = Command::new(SMRCLOUD);
    let output =
        image.args(["image", "--builtin", "--json", "--engine", &address]).output().expect("it runs");
    assert_eq!(done(&output)["id"].as_str(), Some(before.trim()));
}

#[test]
#[ignore = "needs root and Docker; .ci/run runs it"]
fn an_engine_behind_tls_wants_certificates_and_is_given_up_when_it_is_cut_off() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let (rack, admin) = (network.host("rack"), network.host("admin"));
    let mut openssl = Command::new("sh");
    openssl.current_dir(&dir).args(["-c", CERTIFICATES, "sh", &rack.ipv6.to_string()]);
    let output = openssl.output().expect("`sh` runs");
    assert!(output.status.success(), "{}", text(&output.stderr));
    let right = |name: &str| dir.path().join("right").join(name).display().to_string();
    let engine = rack.engine(&[
        "--tlsverify",
        &format!("--tlscacert={}", right("ca.pem")),
        &format!("--tlscert={}", right("server.pem")),
        &format!("--tlskey={}", right("server-key.pem")),
        "--host=tcp://[::]:2376",
    ]);

    let small = program(dir.path());
    let image = |program: &Path, host: &str, certificates: &str| {
        let mut image = admin.command(SMRCLOUD);
        image.env("DOCKER_CERT_PATH", dir.path().join(certificates)).arg("image").arg(program);
        image.args(["--json", "--engine", &format!("tcp://{host}:2376")]).output().expect("it runs")
    };
    let refused = |output: &Output, why: &str| {
        assert!(!output.status.success() && text(&output.stderr).contains(why), "{}", text(&output.stderr));
    };
    let id = done(&image(&small, "rack", "right"))["id"].clone();
    assert_eq!(done(&image(&small, &format!("[{}]", rack.ipv6), "right"))["id"], id);
    let docker = |arguments: &[&str]| {
        let mut docker = admin.command("docker");
        docker.env("DOCKER_CONFIG", dir.path().join("config")).env("DOCKER_HOST", engine.address());
        let output = docker.arg("context").args(arguments).output().expect("it runs");
        assert!(output.status.success(), "{}", text(&output.stderr));
    };
    let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(right);
    docker(&["create", "rack", "--docker", &format!("host=tcp://rack:2376,ca={ca},cert={cert},key={key}")]);
    docker(&["use", "rack"]);
    let mut by_context = admin.command(SMRCLOUD);
    for variable in smr_docker::VARIABLES {
        by_context.env_remove(variable);
    }
    by_context.env("DOCKER_CONFIG", dir.path().join("config")).args(["image", "--json"]).arg(&small);
    assert_eq!(done(&by_context.output().expect("it runs"))["engine"], "tcp://rack:2376");
    refused(&image(&small, "rack", "none"), "none/ca.pem cannot be used");
    refused(&image(&small, "rack", "wrong"), "do not accept each other");

    let cut = std::thread::scope(|scope| {
        let large = scope.spawn(|| image(Path::new(SMRCLOUD), "rack", "right"));
        while !engine.is_loading() {
            assert!(!large.is_finished(), "the engine has the image already");
            sleep(POLL);
        }
        rack.cut();
        let cut = Instant::now();
        refused(&large.join().expect("an output"), "does not answer");
        cut
    });
    refused(&image(&small, "rack", "right"), "does not answer");
    assert!(cut.elapsed() < TIMEOUT, "{:?}", cut.elapsed());
    rack.heal();
    assert_eq!(done(&image(&small, "rack", "right"))["id"], id);
}

#[test]
#[ignore = "needs root and Docker; .ci/run runs it"]
fn an_engine_of_another_machine_is_reached_through_ssh() {
    let network = Network::new();
    let dir = tempfile::tempdir().expect("a directory");
    let engine = network.host("rack").engine(&[]);
    let program = program(dir.path());
    let image = || {
        let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").expect("a path"));
        let mut image = Command::new(SMRCLOUD);
        image.env("PATH", path).arg("image").arg(&program).args([
            "--json",
            "--engine",
            "ssh://admin@Rack:2222",
        ]);
        image.output().expect("it runs")
    };
    // Stands for `ssh`, and runs its last words here.
    let ssh = dir.path().join("ssh");
    script(
        &ssh,
        &format!(
            "echo \"$@\" >{}.log\nexec docker --host {} system dial-stdio",
            ssh.display(),
            engine.address()
        ),
    );
    assert!(done(&image())["id"].is_string());
    let asked = fs::read_to_string(dir.path().join("ssh.log")).expect("its arguments");
    assert!(asked.ends_with("-l admin -p 2222 -- Rack docker system dial-stdio\n"), "{asked}");
    script(&ssh, "echo 'admin@rack: Permission denied (publickey).' >&2; exit 255");
    let said = text(&image().stderr);
    assert!(said.contains("ssh://admin@Rack:2222: admin@rack: Permission denied (publickey)"), "{said}");
}

#[test]
#[ignore = "needs root; .ci/run runs it"]
fn a_user_without_rights_learns_which_group_has_them() {
    assert!(rustix::process::geteuid().is_root(), "only root can take the rights away");
    let dir = tempfile::tempdir().expect("a directory");
    fs::set_permissions(&dir, Permissions::from_mode(0o755)).expect("a mode");
    let (socket, smrcloud) = (dir.path().join("socket"), dir.path().join("smrcloud"));
    let _engine = UnixListener::bind(&socket).expect("a socket");
    fs::set_permissions(&socket, Permissions::from_mode(0o600)).expect("a mode");
    fs::copy(SMRCLOUD, &smrcloud).expect("a copy");
    let mut image = Command::new("setpriv");
    image
        .args(["--reuid=65534", "--regid=65534", "--clear-groups"])
        .arg(smrcloud)
        .args(["image", "--builtin"]);
    let output = image.args(["--engine", &format!("unix://{}", socket.display())]).output().expect("it runs");
    let said = text(&output.stderr);
    assert!(said.contains("may not use the Docker engine") && said.contains("group `docker`"), "{said}");
}
