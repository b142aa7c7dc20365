//! `smrcloud agent`: runs a replica on another machine for its administrator. `up` starts it there.

use std::io::{BufRead, BufReader, Write, stdout};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use clap::Args;
use smr_crypto::PublicKey;
use smr_machines::agent::{self, AgentOptions, LISTENS, ServeError, TOKEN_VARIABLE};
use smr_node::log;
use smr_os::files::{append, private_dir};

use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

const LOG_FILE: &str = "agent.log";

#[derive(Args)]
pub(crate) struct Agent {
    /// The directory for everything that the replica stores.
    #[arg(long)]
    dir: PathBuf,
    /// The agent listens at this port. The next ones are for its replica and the metrics.
    #[arg(long)]
    port: u16,
    /// The public key of the administrator.
    #[arg(long)]
    administrator: PublicKey,
    /// Return when the agent listens. It keeps running in the background.
    #[arg(long)]
    background: bool,
}

impl Agent {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        if self.background {
            return self.start();
        }
        // In a session of its own, it does not end with a connection of `ssh`. A container has one already.
        let _ = rustix::process::setsid();
        log::begin(&self.dir.join(LOG_FILE));
        let token = std::env::var(TOKEN_VARIABLE).ok().filter(|token| !token.is_empty());
        let token = token.map(|token| token.parse()).transpose().map_err(Trouble::new)?;
        let options =
            AgentOptions { dir: self.dir, port: self.port, administrator: self.administrator, token };
        let served = services::runtime()?.block_on(async {
            let agent = agent::Agent::begin(options).await?;
            let stop = Stop::listen();
            // The reader may have ended.
            let _ = write!(stdout(), "{LISTENS}");
            agent.serve(stop.asked()).await
        });
        match served {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(error @ ServeError::Taken { .. }) => {
                eprintln!("error: {error}");
                Ok(ExitCode::from(agent::PORT_TAKEN))
            }
            Err(error) => Err(Trouble::new(error)),
        }
    }

    /// Starts an agent in the background, and waits until it listens.
    fn start(&self) -> Result<ExitCode, Trouble> {
        private_dir(&self.dir).map_err(Trouble::new)?;
        let log = self.dir.join(LOG_FILE);
        let mut command = Command::new(std::env::current_exe().map_err(Trouble::new)?);
        smr_os::credentials::withhold(&mut command);
        command.arg("agent").arg("--dir").arg(&self.dir);
        command.args(["--port", &self.port.to_string()]);
        command.args(["--administrator", &self.administrator.to_string()]);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(append(&log).map_err(Trouble::new)?);
        let mut started = command.spawn().map_err(Trouble::new)?;
        let mut said = String::new();
        let output = started.stdout.take().expect("it is a pipe");
        BufReader::new(output).read_line(&mut said).map_err(Trouble::new)?;
        if said == LISTENS {
            return Ok(ExitCode::SUCCESS);
        }
        // It closed its output, so it ends.
        match started.wait().map_err(Trouble::new)?.code() {
            Some(code) if code == i32::from(agent::PORT_TAKEN) => Ok(ExitCode::from(agent::PORT_TAKEN)),
            _ => Err(Trouble::new(format!("the agent ended: {}", last_line(&log)))),
        }
    }
}

fn last_line(log: &Path) -> String {
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    text.lines().last().unwrap_or("it says nothing").to_owned()
}
