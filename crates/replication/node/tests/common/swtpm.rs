//! A software TPM for tests of this crate and of the command line.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Limit for the start on a slow machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// Number of port pairs to try.
const TRIES: usize = 20;

/// A running software TPM. Dropping this ends it and deletes its state.
pub(crate) struct Swtpm {
    /// Accepts TPM commands.
    pub(crate) address: SocketAddr,
    child: Child,
    _state: tempfile::TempDir,
}

impl Swtpm {
    pub(crate) fn start() -> Swtpm {
        // Another program may take a port before `swtpm` does. Then `swtpm` ends, and other ports are tried.
        for _ in 0..TRIES {
            let state = tempfile::tempdir().expect("a directory");
            let port = || TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port");
            let (address, control) = (port(), port());
            let mut command = Command::new("swtpm");
            command.args(["socket", "--tpm2", "--flags", "not-need-init,startup-clear", "--tpmstate"]);
            command.arg(format!("dir={}", state.path().display()));
            command.args(["--server", &format!("type=tcp,port={}", address.port())]);
            command.args(["--ctrl", &format!("type=tcp,port={}", control.port())]);
            let started = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
            let child = started.expect("swtpm is installed");
            let mut swtpm = Swtpm { address, child, _state: state };
            if swtpm.listens_at(control) {
                return swtpm;
            }
        }
        panic!("swtpm finds no port");
    }

    /// Waits until it takes connections; not if it ends before.
    fn listens_at(&mut self, control: SocketAddr) -> bool {
        let until = Instant::now() + DEADLINE;
        while self.child.try_wait().expect("its state").is_none() {
            assert!(Instant::now() < until, "swtpm does not listen");
            if TcpStream::connect(control).is_ok() {
                return true;
            }
            std::thread::yield_now();
        }
        false
    }
}

impl Drop for Swtpm {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
