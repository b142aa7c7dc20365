//! An offer with its servers and customers. Each customer has a home of its own.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

use serde_json::Value;
use smr_client::{Client, Config};
use smr_crypto::{Digest, IdentityKey};

use crate::processes::project::{Project, Running};
use crate::processes::until;

pub(crate) struct Scene {
    pub(crate) project: Project,
    /// Those that `--at` tries.
    pub(crate) urls: Vec<String>,
    pub(crate) provider: String,
}

pub(crate) struct Server {
    pub(crate) running: Running,
    pub(crate) url: String,
}

pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: Value,
}

impl Scene {
    /// Starts the first server, in the directory `first`.
    pub(crate) fn start(project: Project, flags: &str) -> (Scene, Server) {
        let mut scene = Scene { project, urls: Vec::new(), provider: String::new() };
        let server = scene.serve("first", flags);
        (scene, server)
    }

    pub(crate) fn serve(&mut self, dir: &str, flags: &str) -> Server {
        crate::homes::with_engine(&self.project.file(&format!("../{dir}")));
        let line =
            format!("smrcloud serve --json --listen 127.0.0.1:0 --dir ../{dir} {flags} 2>>../servers.log");
        let running = self.project.start(&line);
        let event = running.until("url");
        let url = event["url"].as_str().expect("a URL").to_owned();
        event["token"].as_str().into_iter().for_each(|token| token.clone_into(&mut self.provider));
        self.urls.insert(0, url.clone());
        self.log_in("provider", &self.provider);
        Server { running, url }
    }

    pub(crate) fn log_in(&self, user: &str, token: &str) {
        let authority = if self.urls[0].starts_with("https") { "--ca ca.pem" } else { "" };
        self.project.run(&format!(
            "echo {token} | SMRCLOUD_HOME=../{user} smrcloud login {} {authority}",
            self.urls.join(" ")
        ));
    }

    /// Adds a customer with these flags for its quota, and logs it in. Returns its token.
    pub(crate) fn customer(&self, name: &str, quota: &str) -> String {
        self.run("provider", &format!("customers set {name} {quota}"));
        let token = self.run("provider", &format!("tokens add owner --role own --customer {name}"));
        self.log_in(name, &token);
        token
    }

    pub(crate) fn line(&self, user: &str, command: &str) -> String {
        format!("env SMRCLOUD_HOME=../{user} smrcloud --at {} {command}", self.urls.last().expect("a server"))
    }

    pub(crate) fn run(&self, user: &str, command: &str) -> String {
        self.project.run(&self.line(user, command))
    }

    pub(crate) fn json(&self, user: &str, command: &str) -> Value {
        serde_json::from_slice(&self.project.output(&self.line(user, &format!("--json {command}"))).stdout)
            .unwrap_or_default()
    }

    /// The error of a command that must fail.
    pub(crate) fn refused(&self, user: &str, command: &str) -> String {
        let output = self.project.output(&self.line(user, command));
        assert!(!output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stdout));
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Deploys the built-in `kv` as `name`, with these lines in `[wish]`.
    pub(crate) fn kv(&self, user: &str, name: &str, wish: &str) {
        self.project.write(
            &format!("{name}.toml"),
            &format!("name = '{name}'\n[application]\nbuiltin = 'kv'\n[wish]\n{wish}"),
        );
        self.run(user, &format!("up {name}.toml"));
    }

    /// A request to the latest server. `line` has the method and the path.
    pub(crate) fn ask(&self, token: &str, line: &str, flags: &str) -> Answer {
        let (method, path) = line.split_once(' ').expect("both");
        let token =
            if token.is_empty() { String::new() } else { format!("-H 'Authorization: Bearer {token}'") };
        let authority = if self.urls[0].starts_with("https") { "--cacert ca.pem" } else { "" };
        let said = self.project.run(&format!(
            "curl -sS -i --noproxy '*' {authority} -X {method} {token} {flags} '{}{path}'",
            self.urls[0]
        ));
        let (head, body) = said.split_once("\r\n\r\n").unwrap_or((&said, ""));
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
        Answer { status, head: head.to_owned(), body: serde_json::from_str(body).unwrap_or(body.into()) }
    }

    /// Waits for the end of an operation, and returns it.
    pub(crate) async fn ended(&self, token: &str, operation: &Value) -> Value {
        let ask = || self.ask(token, &format!("GET /v1/operations/{}", operation["id"]), "").body;
        until("the end of the operation", || ask()["ended_ms"].is_u64()).await;
        ask()
    }

    /// The commands of a service in its usage.
    pub(crate) fn commands(&self, user: &str, service: &str) -> Value {
        let usage = self.json(user, "usage");
        let row = usage["services"].as_array().into_iter().flatten().find(|row| row["service"] == service);
        row.map_or(Value::Null, |row| row["commands"].clone())
    }

    /// Writes `count` keys of a `kv`, or else until the load is stopped.
    pub(crate) fn load(&self, user: &str, service: &str, count: Option<usize>) -> Load {
        let descriptor =
            serde_json::from_value(self.json(user, &format!("descriptor {service}"))).expect("a descriptor");
        let key = fs::read_to_string(self.project.file(&format!("../{user}/client.key"))).expect("a key");
        let Digest(seed) =
            key.trim().rsplit('-').next().and_then(|digits| digits.parse().ok()).expect("a seed");
        let (ends, pause) =
            (Arc::new(AtomicBool::new(false)), Duration::from_millis(if count.is_some() { 0 } else { 20 }));
        let has_ended = ends.clone();
        let calls = async move {
            let client = Client::connect(descriptor, IdentityKey::from_seed(&seed), Config::default())
                .expect("a client");
            for number in 0.. {
                if count.map_or(has_ended.load(Relaxed), |count| number == count) {
                    return number;
                }
                let answer = client.call(format!("put key{number} x").into()).await.expect("no call fails");
                assert_eq!(answer.outcome, b"ok");
                tokio::time::sleep(pause).await;
            }
            unreachable!("it ends earlier")
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        Load { ends, calls: spawn(move || runtime.block_on(calls)) }
    }
}

/// Services outlast their servers.
impl Drop for Scene {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", String::from_utf8_lossy(&self.project.output("tail -n 80 ../servers.log").stdout));
        }
        self.project.output(
            "export SMRCLOUD_HOME=../first; ls ../first/services | xargs -n1 -P4 smrcloud down --erase",
        );
    }
}

pub(crate) struct Load {
    ends: Arc<AtomicBool>,
    calls: JoinHandle<usize>,
}

impl Load {
    /// The number of calls. None has failed.
    pub(crate) fn finish(self) -> usize {
        self.ends.store(true, Relaxed);
        self.calls.join().expect("no call fails")
    }
}
