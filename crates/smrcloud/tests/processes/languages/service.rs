//! A service whose application runs in processes of its own, and clients that keep it busy.

use std::fs;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use serde_json::Value;
use smr_client::Client;
use tokio::task::JoinSet;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, Kind};
use crate::processes::until;

const TIMEOUT_MS: u64 = 150_000;

pub(super) struct Service(Deployed);

impl Service {
    /// Describes a service with these lines in `[application]`. Fuzzing would take 5 s at each release.
    pub(super) fn described(kind: Kind, application: &str) -> Service {
        let service = Service(Deployed::described(kind.on_disk()));
        service.redescribe("builtin = \"kv\"", &format!("fuzz = 'off'\n{application}"));
        service
    }

    pub(super) fn redescribe(&self, old: &str, new: &str) {
        let text = fs::read_to_string(self.description()).expect("a description");
        fs::write(self.description(), text.replace(old, new)).expect("a description");
    }

    /// A file beside the description.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("a file");
    }

    /// Runs `smrcloud` beside the description, and returns all that it prints.
    pub(super) fn succeeds(&self, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        let output = self.command(&words).current_dir(self.path("")).output().expect("the program runs");
        assert!(output.status.success(), "{line}: {}", text(&output));
        text(&output)
    }

    pub(super) fn client(&self) -> Client {
        client(&self.descriptor(), TIMEOUT_MS)
    }

    pub(super) async fn call(&self, command: &str) -> String {
        call(&self.client(), command).await
    }

    /// Waits until all replicas are healthy and have executed the same. Returns their status.
    pub(super) async fn agrees(&self) -> Vec<Value> {
        let replicas = |status: &Value| status["replicas"].as_array().expect("replicas").clone();
        let is_alike =
            |status: &Value| replicas(status).windows(2).all(|two| two[0]["digest"] == two[1]["digest"]);
        until("all replicas have executed the same", || self.is_healthy(is_alike)).await;
        replicas(&self.status())
    }

    /// The processes that work in a replica's copy of the application, also in a deleted one.
    pub(super) fn applications(&self, replica: usize) -> Vec<u32> {
        let dir = self.path(&format!("services/kv/replicas/{replica}"));
        let all = fs::read_dir("/proc").expect("the processes").flatten();
        all.filter(|process| fs::read_link(process.path().join("cwd")).is_ok_and(|its| its.starts_with(&dir)))
            .filter_map(|process| process.file_name().to_str()?.parse().ok())
            .collect()
    }
}

impl Deref for Service {
    type Target = Deployed;

    fn deref(&self) -> &Deployed {
        &self.0
    }
}

/// Clients that repeat a command, which adds 1 to a number and replies with the sum.
pub(super) struct Counting {
    answered: Arc<AtomicUsize>,
    ends: Arc<AtomicBool>,
    clients: JoinSet<Vec<usize>>,
}

impl Counting {
    pub(super) fn start(service: &Service, command: &'static str) -> Counting {
        let (answered, ends) = (Arc::<AtomicUsize>::default(), Arc::<AtomicBool>::default());
        let count = |_| {
            let (client, answered, ends) = (service.client(), answered.clone(), ends.clone());
            async move {
                let mut sums = Vec::new();
                while !ends.load(Relaxed) {
                    sums.push(call(&client, command).await.parse().expect("a sum"));
                    answered.fetch_add(1, Relaxed);
                    tokio::time::sleep(crate::processes::clients::PAUSE).await;
                }
                sums
            }
        };
        Counting { clients: (0..3).map(count).collect(), answered, ends }
    }

    pub(super) async fn continues(&self) {
        let goal = self.answered.load(Relaxed) + 30;
        until("the service answers", || self.answered.load(Relaxed) >= goal).await;
    }

    /// A lost command would repeat a sum, and one that ran twice would skip one.
    pub(super) async fn judge(self) {
        self.ends.store(true, Relaxed);
        let mut sums = self.clients.join_all().await.concat();
        sums.sort_unstable();
        assert_eq!(sums, Vec::from_iter(1..=sums.len()));
    }
}

pub(super) async fn call(client: &Client, command: &str) -> String {
    let reply = client.call(command.into()).await.unwrap_or_else(|failure| panic!("{command}: {failure}"));
    String::from_utf8(reply.outcome).expect("text")
}

pub(super) fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}
