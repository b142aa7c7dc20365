//! A new service admits only its owner. The list of clients changes while replicas are down, silent, or
//! restored from an old copy, and the log refuses clients that a replica lets in nevertheless.

use std::process::Stdio;

use rustix::process::Signal;
use smr_client::{Client, Config, Failure};
use smr_crypto::IdentityKey;
use smr_node::identity::seed_file;
use smr_node::local::Local;
use smr_node::{Public, operator};
use smr_transport::tls::ChannelKey;
use smr_wire::Descriptor;
use smr_wire::client::{NO_RIGHTS, READS_ONLY};

use crate::processes::deployed::{Deployed, PAXOS, signal};
use crate::processes::project::Project;
use crate::processes::until;

const REVOKED: [u8; 32] = [8; 32];
const LISTED: [u8; 32] = [9; 32];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_new_service_admits_only_its_owner_until_its_description_opens_it() {
    let project = Project::new();
    let plain = "name = 'kv'\n[application]\nbuiltin = 'kv'\n";
    project.write("kv.toml", plain);
    project.write("load.txt", "get a");
    let _erased = Erased(&project);
    let elsewhere = |flags: &str| {
        project.run("smrcloud descriptor kv >kv.json");
        let said = project.output(&format!("SMRCLOUD_HOME=other smrcloud call kv.json get a {flags}"));
        let refusal = String::from_utf8_lossy(&said.stderr);
        assert!(said.stdout == b"1\n" || refusal.contains("refuses this client"), "{refusal}");
        said.status.success()
    };
    let is_private = || {
        assert!(!elsewhere("") && elsewhere("--key ../home/services/kv/owner.key"));
        assert_eq!(project.run("smrcloud call kv get a; smrcloud call kv.json get a"), "1\n1");
    };
    assert!(project.run("smrcloud up kv.toml --detach").contains("self-test    got a"));
    project.run("smrcloud status kv --check | grep '3 of 3 up'; smrcloud call kv put a 1");
    is_private();
    project.run("smrcloud bench kv --commands load.txt --clients 200 --seconds 1");
    let owner = project.file("../home/services/kv/owner.key");
    let client = smr::client::connect_as(project.file("kv.json"), owner).expect("a client");
    assert_eq!(client.call(b"get a".to_vec()).await.expect("an answer").outcome, b"1");

    project.run("cp ../home/services/kv/owner.key old.key; smrcloud administrator rekey kv");
    assert!(!elsewhere("--key old.key"));
    project.run("smrcloud administrator split kv --needed 2 a.share b.share");
    is_private();
    project.run("smrcloud administrator join kv a.share b.share");

    project.run("smrcloud backup kv kv.backup; smrcloud down kv --erase; smrcloud restore kv.backup");
    is_private();
    for (access, is_open) in
        [("[access]\nclients = 'all'", true), ("", true), ("[access]\nclients = 'owner'", false)]
    {
        project.write("kv.toml", &format!("{plain}{access}"));
        project.run("smrcloud apply kv.toml; smrcloud call kv get a");
        assert_eq!(elsewhere(""), is_open, "{access}");
    }
}

/// Erases the service `kv` at the end of a test.
struct Erased<'a>(&'a Project);

impl Drop for Erased<'_> {
    fn drop(&mut self) {
        self.0.output("smrcloud down kv --erase");
    }
}

/// Whether a replica lets in the client whose key has this seed.
async fn lets_in(descriptor: &Descriptor, replica: usize, seed: [u8; 32]) -> bool {
    let only = Descriptor { endpoints: vec![descriptor.endpoints[replica].clone()], ..descriptor.clone() };
    let client =
        Client::connect(only, IdentityKey::from_seed(&seed), Config::default()).expect("a valid descriptor");
    match client.call(b"size".to_vec()).await {
        Ok(_) => true,
        Err(failure) => {
            let why = failure.to_string();
            assert!(why.contains("is not the key of a client that is let in"), "replica {replica}: {why}");
            false
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_revoked_client_is_refused_by_all_that_answer_and_by_the_others_later() {
    let deployed = Deployed::private(PAXOS.on_disk());
    let plain = std::fs::read_to_string(deployed.description()).expect("a description");
    let list = |seed: [u8; 32]| {
        let key = IdentityKey::from_seed(&seed).public();
        let text = format!("{plain}[access]\nclients = [\"{key}\"]\n");
        std::fs::write(deployed.description(), text).expect("a description");
    };
    list(REVOKED);
    deployed.up_again();
    let descriptor = deployed.descriptor();
    assert!(lets_in(&descriptor, 2, REVOKED).await && !lets_in(&descriptor, 2, LISTED).await);

    // One replica is silent, and another one comes back from a copy without the list.
    let silent = deployed.pid(2);
    deployed.kill(1);
    until("it is gone", || deployed.status()["replicas"][1]["state"] == "down").await;
    signal(silent, Signal::STOP);
    let kept = deployed.home.path().join("services/kv/replicas/1/clients.json");
    std::fs::remove_file(kept).expect("it is configured");
    list(LISTED);
    let up = deployed.try_up();
    let said = String::from_utf8(up.stderr).expect("text");
    assert!(!up.status.success() && said.contains("replica 2 did not receive the current"), "{said}");
    for replica in [0, 1] {
        assert!(!lets_in(&descriptor, replica, REVOKED).await, "replica {replica}");
        assert!(lets_in(&descriptor, replica, LISTED).await, "replica {replica}");
    }
    let advice = deployed.status()["group"]["advice"].to_string();
    assert!(advice.contains("Replica 2 may still let in clients"), "{advice}");

    // An old description does not open the service, and a service that ran before does not end with `up`.
    signal(silent, Signal::CONT);
    std::fs::write(deployed.description(), &plain).expect("a description");
    let up = deployed.command(&["up", &deployed.description()]).stdin(Stdio::null()).output();
    let up = up.expect("the program runs");
    let said = String::from_utf8(up.stdout).expect("text");
    assert!(up.status.success() && said.contains("the earlier list stays"), "{said}");
    assert!(!lets_in(&descriptor, 2, REVOKED).await && lets_in(&descriptor, 2, LISTED).await);
    until("it is healthy", || deployed.is_healthy(|status| status["replicas"][2]["pid"] == silent)).await;
}

/// Configures all replicas to let in every client, as faulty ones may.
async fn open_doors(deployed: &Deployed) {
    let service = deployed.home.path().join("services/kv");
    let administrator = ChannelKey::from_seed(&seed_file(&service.join("admin.key")).expect("a key"));
    let record = std::fs::read(service.join("service.json")).expect("a record");
    let record: serde_json::Value = serde_json::from_slice(&record).expect("JSON");
    for replica in record["replicas"].as_array().expect("the replicas") {
        let public: Public = serde_json::from_value(replica["public"].clone()).expect("its keys");
        let operator = operator::Client::connect(&public.address, public.channel, &administrator, TIMEOUT);
        operator.await.expect("it listens").adapt(Local::default()).await.expect("it lets in all");
    }
}

const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_reader_may_not_write_and_a_revoked_client_is_refused_although_it_reaches_a_replica() {
    const READER: [u8; 32] = [8; 32];
    const WRITER: [u8; 32] = [9; 32];
    let deployed = Deployed::private(PAXOS);
    let plain = std::fs::read_to_string(deployed.description()).expect("a description");
    let key = |seed: [u8; 32]| IdentityKey::from_seed(&seed).public();
    let writer = format!("[access.clients]\nwriter = {{ key = \"{}\", may = \"all\" }}\n", key(WRITER));
    let reader = format!("reader = {{ key = \"{}\", may = \"read\" }}\n", key(READER));
    std::fs::write(deployed.description(), format!("{plain}{writer}{reader}")).expect("a description");
    deployed.up_again();
    let rights = &deployed.status()["rights"];
    let of = |seed| rights["clients"][key(seed).to_string()].clone();
    assert_eq!((&rights["order"], of(WRITER), of(READER)), (&1.into(), "all".into(), "read".into()));

    let descriptor = deployed.descriptor();
    let client = |seed: [u8; 32]| {
        Client::connect(descriptor.clone(), IdentityKey::from_seed(&seed), Config::default()).expect("valid")
    };
    let (reader, writer) = (client(READER), client(WRITER));
    let call = async |client: &Client, command: &str| {
        let answer = client.call(command.as_bytes().to_vec()).await;
        answer.map(|answer| String::from_utf8(answer.outcome).expect("text"))
    };
    assert_eq!(call(&writer, "put k v").await, Ok("ok".to_owned()));
    assert_eq!(call(&reader, "put k w").await, Err(Failure::Forbidden { why: READS_ONLY }));
    assert_eq!(call(&reader, "get k").await, Ok("v".to_owned()));

    let only_writer = format!("{plain}[access]\nclients = [\"{}\"]\n", key(WRITER));
    std::fs::write(deployed.description(), only_writer).expect("a description");
    deployed.up_again();
    assert_eq!(deployed.status()["rights"]["order"], 2);
    open_doors(&deployed).await;
    let refused = Err(Failure::Forbidden { why: NO_RIGHTS });
    assert_eq!(call(&reader, "get k").await, refused, "in its session");
    assert_eq!(call(&client(READER), "get k").await, refused, "it gets no session");
    assert_eq!(call(&writer, "get k").await, Ok("v".to_owned()));
}
