//! `smrcloud probe`: whether a replica works, for the health check of its container.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use crate::output::{Output, Trouble};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Enough for the first line of an answer.
const ANSWER_BYTES_MAX: u64 = 1024;

#[derive(Args)]
pub(crate) struct Probe {
    /// Where the metrics of the replica are.
    address: SocketAddr,
}

impl Probe {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let answer = self.ask().map_err(Trouble::new)?;
        let first = answer.lines().next().unwrap_or_default();
        match first.split(' ').nth(1) {
            Some("200") => Ok(ExitCode::SUCCESS),
            _ => Err(Trouble::new(format!(
                "the replica is not well: {}",
                answer.lines().last().unwrap_or(first)
            ))),
        }
    }

    fn ask(&self) -> std::io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&self.address, TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        write!(stream, "GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
        let mut answer = Vec::new();
        stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer)?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    }
}
