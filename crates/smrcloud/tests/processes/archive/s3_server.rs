//! A real S3 server on loopback, with the bucket `archives`.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Instant;

use smr_archive::{Access, Store};
use tempfile::TempDir;

use crate::processes::{DEADLINE, POLL_MAX};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/archive/s3_server.sh");

pub(crate) struct S3Server {
    pub(crate) process: Child,
    ports: [u16; 8],
    dir: TempDir,
}

impl S3Server {
    /// Returns once the server stores objects.
    pub(crate) fn start() -> S3Server {
        let (began, mut server, mut starts) = (Instant::now(), S3Server::spawn(), 1);
        while let Err(error) = server.store("").and_then(|store| store.probe()) {
            let log = || std::fs::read_to_string(server.dir.path().join("log")).unwrap_or_default();
            assert!(began.elapsed() < DEADLINE, "{error}: {}", log());
            // Another test may have taken one of the ports.
            if server.process.try_wait().expect("a child").is_some() {
                assert!(starts < 3, "`weed` exits; .ci/install installs it: {}", log());
                (server, starts) = (S3Server::spawn(), starts + 1);
            }
            std::thread::sleep(POLL_MAX);
        }
        server
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.ports[0])
    }

    /// Its lines are assignments of variables.
    pub(crate) fn credentials_file(&self) -> PathBuf {
        self.dir.path().join("credentials")
    }

    /// The lines of `[backups]` that lead here. The last one names the credentials.
    pub(crate) fn section(&self, prefix: &str) -> String {
        let (endpoint, file) = (self.endpoint(), self.credentials_file());
        format!(
            "to = 's3://archives/{prefix}'\nendpoint = '{endpoint}'\ncredentials_file = '{}'\n",
            file.display()
        )
    }

    pub(crate) fn store(&self, prefix: &str) -> Result<Store, smr_archive::Error> {
        let (endpoint, credentials_file) = (Some(self.endpoint()), Some(self.credentials_file()));
        let location = format!("s3://archives/{prefix}").parse().expect("a location");
        Store::open(&location, &Access { endpoint, region: None, credentials_file })
    }

    fn spawn() -> S3Server {
        let dir = smr_records::privacy::private_temporary().tempdir().expect("a directory");
        let listeners = [(); 8].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
        let ports = listeners.map(|listener| listener.local_addr().expect("an address").port());
        let process = Command::new(SCRIPT).args(ports.map(|port| port.to_string())).current_dir(&dir).spawn();
        S3Server { process: process.expect("bash runs"), ports, dir }
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        // No flag moves these sockets.
        for (role, ports) in ["s3", "master", "volume", "filer"].iter().zip(self.ports.chunks(2)) {
            let _ = std::fs::remove_file(format!("/tmp/seaweedfs-{role}-grpc-{}.sock", ports[1]));
        }
    }
}
