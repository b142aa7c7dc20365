//! Replicas that a test starts one by one, as an administrator of several machines would.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use smr_consensus::ProtocolName;
use smr_node::identity::Public;
use smr_node::operator::Client;
use smr_node::serve::{GENESIS_FILE, PublicFile};
use smr_node::{NodePhase, NodeStatus};
use smr_replica::{Config, FirstConfiguration, Genesis, Scheduling};
use smr_transport::tls::ChannelKey;
use smr_wire::Descriptor;
use smr_wire::client::ProofKind;
use tempfile::TempDir;

use crate::processes::{DEADLINE, until};

/// Seed of the administrator's key.
const ADMINISTRATOR: [u8; 32] = [77; 32];

/// A key-value store of three replicas, of which one may crash.
pub(crate) struct Scattered {
    pub(crate) dir: TempDir,
    replicas: Vec<Replica>,
    administrator: ChannelKey,
}

struct Replica {
    /// `None` while it is stopped.
    process: Option<Child>,
    public: Public,
}

impl Scattered {
    /// Starts the replicas. They advertise `host`, or the address at which they listen if it is empty.
    pub(crate) async fn start(listen: [impl AsRef<str>; 3], host: &str) -> Scattered {
        let dir = tempfile::tempdir().expect("a directory");
        let administrator = ChannelKey::from_seed(&ADMINISTRATOR);
        let mut group = Scattered { dir, replicas: Vec::new(), administrator };
        for (number, listen) in listen.iter().enumerate() {
            group.begin(number, listen.as_ref(), host).await;
        }
        let genesis = Genesis::new(FirstConfiguration {
            name: "kv".to_owned(),
            application: "kv".to_owned(),
            protocol: ProtocolName::Paxos,
            faults: 1,
            members: group.replicas.iter().map(|replica| replica.public.clone().member()).collect(),
            administrator: group.administrator.public(),
            durable: true,
            scheduling: Scheduling::sequential(),
            config: Config { ceremony_ms: 300, ..Config::default() },
        });
        for number in 0..listen.len() {
            let file = group.path(number).join(GENESIS_FILE);
            // The replica must not read half of it.
            let part = file.with_extension("part");
            std::fs::write(&part, genesis.bytes()).expect("a file");
            std::fs::rename(part, file).expect("a file");
        }
        group.wait_connected().await;
        group
    }

    fn path(&self, number: usize) -> PathBuf {
        self.dir.path().join(number.to_string())
    }

    /// Starts a replica, again or for the first time, and waits until it listens.
    pub(crate) async fn begin(&mut self, number: usize, listen: &str, host: &str) {
        let dir = self.path(number);
        let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
        command
            .args(["replica", "--die-with-parent", "--workers", "1", "--listen", listen, "--dir"])
            .arg(&dir);
        if !host.is_empty() {
            command.args(["--advertise", host]);
        }
        command.env("SMRCLOUD_METRICS", "off").stdin(Stdio::piped()).stderr(Stdio::null());
        let process = command.spawn().expect("the program runs");
        let mut public = None;
        until("it listens", || {
            let file = PublicFile::read(&dir).ok().flatten().filter(|file| file.pid == process.id());
            public = file.map(|file| file.replica);
            public.is_some()
        })
        .await;
        let replica = Replica { process: Some(process), public: public.expect("waited for") };
        if number < self.replicas.len() {
            self.replicas[number] = replica;
        } else {
            self.replicas.push(replica);
        }
    }

    pub(crate) fn stop(&mut self, number: usize) {
        if let Some(mut process) = self.replicas[number].process.take() {
            process.kill().expect("an own process");
            process.wait().expect("it ends");
        }
    }

    /// Sends all addresses to all replicas.
    pub(crate) async fn send_addresses(&self) {
        let addresses: Vec<String> =
            self.replicas.iter().map(|replica| replica.public.address.clone()).collect();
        for number in 0..self.replicas.len() {
            let sent = self.operator(number).await.addresses(addresses.clone()).await;
            sent.expect("it knows the question");
        }
    }

    /// Waits until all replicas are ready, have the service key and reach each other.
    pub(crate) async fn wait_connected(&self) {
        for number in 0..self.replicas.len() {
            let is_connected = |status: &NodeStatus| status.peers.iter().all(|peer| peer.connected);
            self.wait_for("all are connected", number, is_connected).await;
        }
    }

    /// Waits until a replica is ready, has a certificate, and is in the state `wanted`.
    pub(crate) async fn wait_for(&self, what: &str, number: usize, wanted: impl Fn(&NodeStatus) -> bool) {
        let mut status = self.status(number).await;
        let began = std::time::Instant::now();
        while !(status.phase == NodePhase::Ready && status.certified && wanted(&status)) {
            assert!(began.elapsed() < DEADLINE, "{what}: {status:#?}");
            tokio::time::sleep(crate::processes::POLL).await;
            status = self.status(number).await;
        }
    }

    async fn status(&self, number: usize) -> NodeStatus {
        self.operator(number).await.status().await.expect("it answers")
    }

    async fn operator(&self, number: usize) -> Client {
        let Public { address, channel, .. } = &self.replicas[number].public;
        Client::connect(address, *channel, &self.administrator, DEADLINE).await.expect("it listens")
    }

    pub(crate) async fn descriptor(&self) -> Descriptor {
        let statement = self.operator(0).await.service().await.expect("it answers").expect("there is a key");
        Descriptor {
            name: "kv".to_owned(),
            service: statement.statement.service,
            service_key: statement.statement.service_key,
            endpoints: self.replicas.iter().map(|replica| replica.public.address.clone()).collect(),
            proofs: vec![ProofKind::Certified, ProofKind::Channel],
        }
    }
}

impl Drop for Scattered {
    fn drop(&mut self) {
        (0..self.replicas.len()).for_each(|number| self.stop(number));
        if std::thread::panicking() {
            self.dir.disable_cleanup(true);
            println!("what they left is kept in {}", self.dir.path().display());
        }
    }
}
