use std::net::TcpListener;

use smr_node::program::digest;
use smr_transport::tls::{ChannelKey, accept, server_config};
use tempfile::TempDir;

use super::*;
use crate::agent::protocol::{ALPN, FRAME_BYTES_MAX};
use crate::agent::{Agent, AgentOptions, Client};

fn administrator() -> ChannelKey {
    ChannelKey::from_seed(&[9; 32])
}

/// An agent in `agent` of the directory, which serves until the test ends.
async fn agent() -> (TempDir, Client) {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("agent");
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let options =
        AgentOptions { dir: dir.clone(), port, administrator: administrator().public(), token: None };
    tokio::spawn(Agent::begin(options).await.unwrap().serve(std::future::pending()));
    let key = ChannelKey::from_seed(&smr_node::identity::seed_file(&dir.join("agent.seed")).unwrap());
    (home, Client::connect(&format!("127.0.0.1:{port}"), key.public(), &administrator()).await.unwrap())
}

/// An agent that answers the first question with these frames.
async fn liar(frames: &[&str]) -> Client {
    let frames: Vec<String> = frames.iter().map(ToString::to_string).collect();
    let (listener, key) = (tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(), administrator());
    let (address, config) = (listener.local_addr().unwrap().to_string(), server_config(&key, &[ALPN]));
    tokio::spawn(async move {
        let (mut stream, _) = accept(&config, listener.accept().await.unwrap().0).await.unwrap();
        read_frame(&mut stream, FRAME_BYTES_MAX).await.unwrap();
        for frame in frames {
            write_frame(&mut stream, frame.as_bytes()).await.unwrap();
        }
        stream.flush().await.unwrap();
        while let Ok(Some(_)) = read_frame(&mut stream, FRAME_BYTES_MAX).await {}
    });
    Client::connect(&address, key.public(), &key).await.unwrap()
}

#[tokio::test]
async fn a_program_is_fetched_by_its_digest_and_only_if_it_has_that() {
    let (home, mut client) = agent().await;
    let [sent, fetched] = ["sent", "fetched"].map(|name| home.path().join(name));
    fs::write(&sent, "a program").unwrap();
    let program = digest(&sent).unwrap();
    assert!(client.fetch_program(program, &fetched).await.is_err());
    client.send_program(&sent, program).await.unwrap();
    client.fetch_program(program, &fetched).await.unwrap();
    assert_eq!(fs::read(&fetched).unwrap(), b"a program");

    fs::remove_file(&fetched).unwrap();
    fs::write(home.path().join(format!("agent/programs/{program}")), "another one").unwrap();
    let refused = client.fetch_program(program, &fetched).await.unwrap_err().to_string();
    assert!(refused.contains("another program") && !fetched.exists(), "{refused}");
}

#[tokio::test]
async fn a_replica_goes_to_an_agent_once_and_only_its_store_comes_back() {
    let (home, mut client) = agent().await;
    let [from, back] = ["from", "back"].map(|name| home.path().join(name));
    let log: Vec<u8> = (0..2 * PART_BYTES + 7).map(|at| u8::try_from(at % 251).unwrap()).collect();
    fs::create_dir_all(from.join("store")).unwrap();
    for (name, bytes) in [(GENESIS_FILE, &b"g"[..]), ("identity.seed", b"s"), ("store/log", &log)] {
        fs::write(from.join(name), bytes).unwrap();
    }
    let mut reports = Vec::new();
    client.put_files(&from, &mut |bytes, of| reports.push((bytes, of))).await.unwrap();
    assert_eq!((reports.len(), reports[4]), (5, (2 * PART_BYTES + 9, 2 * PART_BYTES + 9)));
    let refused = client.put_files(&from, &mut |_, _| ()).await.unwrap_err().to_string();
    assert!(refused.contains("a member of a service already"), "{refused}");

    client.fetch_stores(&back, 3 * PART_BYTES, &mut |_, _| ()).await.unwrap();
    assert_eq!(fs::read(back.join("store/log")).unwrap(), log);
    assert_eq!(fs::read_dir(&back).unwrap().count(), 1);
    let seed = AboutFiles::Fetch(FileName("identity.seed".to_owned()));
    let refused = client.fetch(seed, back.join("seed"), 1, &mut |_| ()).await.unwrap_err().to_string();
    assert!(refused.contains("only the files of a store"), "{refused}");
}

#[tokio::test]
async fn a_lying_agent_writes_neither_outside_the_stores_nor_beyond_the_limit() {
    let listed = r#"{"files":[["store/a",4]]}"#;
    for frames in [
        &[r#"{"files":[["../outside",1]]}"#, r#"{"bytes":1}"#, "x", r#""done""#][..],
        &[r#"{"files":[["store/../../outside",1]]}"#, r#"{"bytes":1}"#, "x", r#""done""#],
        &[r#"{"files":[["identity.seed",1]]}"#, r#"{"bytes":1}"#, "x", r#""done""#],
        &[r#"{"files":[["store/a",18446744073709551615],["store/b",2]]}"#],
        &[listed, r#"{"bytes":5}"#, "xxxxx", r#""done""#],
        &[listed, r#"{"bytes":4}"#, "xxxxx", r#""done""#],
    ] {
        let home = tempfile::tempdir().unwrap();
        let to = home.path().join("to");
        assert!(liar(frames).await.fetch_stores(&to, 1 << 20, &mut |_, _| ()).await.is_err(), "{frames:?}");
        let written = [list(home.path(), &[""]), list(&to, &["", "store"])].map(Result::unwrap).concat();
        assert!(written.iter().all(|(_, bytes)| *bytes == 0), "{frames:?}");
    }
}
