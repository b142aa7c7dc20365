//! A process that serves the shop over HTTP, and the calls to it.

use std::io::{self, Write};
use std::net::TcpStream;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::sources;
use crate::process::{Running, Scratch, Trouble, log, output, read};

/// Time limit for the start, and for a call.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The items that one `fill` inserts.
const FILL_ITEMS: u32 = 100;
const FILL_CLIENTS: usize = 8;

pub(super) struct Server {
    pub(super) port: u16,
    _process: Running,
    _folder: Scratch,
}

impl Server {
    /// Starts a program that chooses a port and prints its URL.
    pub(super) fn start(command: &mut Command) -> Result<Server, Trouble> {
        let (folder, began) = (Scratch::new("server")?, Instant::now());
        let mut process = Running::start(command.stdout(log(&folder.0)?), &folder.0)?;
        loop {
            let may_start = process.is_alive() && began.elapsed() < TIMEOUT;
            let printed = read(folder.0.join("log"))?;
            if let Some(port) = port(&printed) {
                return Ok(Server { port, _process: process, _folder: folder });
            }
            if !may_start {
                let said = format!("it printed no URL. Its log:\n{printed}");
                return Err(Trouble::Failed { command: command.get_program().display().to_string(), said });
            }
            thread::sleep(Duration::from_millis(50));
        }
    }

    pub(super) fn fill(&self, items: u32) -> Result<(), Trouble> {
        let fill = |client| {
            let mut pages = (0..items.div_ceil(FILL_ITEMS)).skip(client).step_by(FILL_CLIENTS);
            pages.try_for_each(|page| self.call("fill", &json!({ "page": page })))
        };
        thread::scope(|scope| {
            let clients: [_; FILL_CLIENTS] = std::array::from_fn(|client| scope.spawn(move || fill(client)));
            clients.into_iter().try_for_each(|client| client.join().expect("a call does not panic"))
        })
    }

    /// Successful calls a second.
    pub(super) fn rate(&self, calls: Calls, seconds: u32) -> Result<f64, Trouble> {
        let mut wrk = Command::new("wrk");
        wrk.args(["-t1", &format!("-c{}", calls.clients), &format!("-d{seconds}"), "-s"]);
        wrk.arg(sources().join("load.lua")).arg(format!("http://127.0.0.1:{}", self.port));
        let report = output(wrk.args(["--", calls.verb, &calls.items.to_string()]))?;
        // This write queues behind the calls that wrk has abandoned, which would slow the next round down.
        self.call("deposit", &json!({ "customer": 0, "cents": 0 }))?;
        let rate = report.lines().last().and_then(|line| line.parse().ok()).filter(|rate| *rate > 0.0);
        let said = format!("no call succeeded\n{report}");
        rate.ok_or_else(|| Trouble::Failed { command: format!("{wrk:?}"), said })
    }

    fn call(&self, verb: &str, arguments: &Value) -> Result<(), Trouble> {
        let said = match self.post(verb, arguments) {
            Ok(response) if response.starts_with("HTTP/1.1 200") => return Ok(()),
            Ok(response) => response,
            Err(error) => error.to_string(),
        };
        Err(Trouble::Failed { command: format!("{verb} {arguments}"), said })
    }

    fn post(&self, verb: &str, arguments: &Value) -> io::Result<String> {
        let body = arguments.to_string();
        let request = format!(
            "POST /v1/commands/{verb} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(request.as_bytes())?;
        io::read_to_string(stream)
    }
}

/// Calls in a closed loop, with a connection for each client.
#[derive(Clone, Copy)]
pub(super) struct Calls {
    /// A verb of the shop, or `mix`.
    pub(super) verb: &'static str,
    pub(super) clients: u32,
    /// The calls choose among so many items.
    pub(super) items: u32,
}

fn port(printed: &str) -> Option<u16> {
    let (_, rest) = printed.split_once("http://127.0.0.1:")?;
    rest.split_once(|c: char| !c.is_ascii_digit())?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_counts_only_when_it_is_printed_completely() {
        assert_eq!(port("at http://127.0.0.1:401"), None);
        assert_eq!(port("at http://127.0.0.1:40123; Ctrl-C ends the gateway"), Some(40123));
    }
}
