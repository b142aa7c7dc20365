//! `smrcloud trial-replica`: the process of a replica in a trial of a command.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use clap::Args;
use smr_node::program;
use smr_remote::{Builds, Launch, Transport};
use smr_trial::NotStarted;
use smr_trial::server::{IS_RUST, serve};

use crate::output::{Output, Trouble};
use crate::trial_host;

#[derive(Args)]
pub(crate) struct TrialReplica {
    /// Connect the application by TCP instead of a Unix socket.
    #[arg(long)]
    tcp: bool,
    /// The command that starts the application, such as `python3 clinic.py`.
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

impl TrialReplica {
    /// The command that runs this verb with these arguments.
    pub(super) fn command_line(&self) -> Vec<OsString> {
        let words = ["trial-replica"].into_iter().chain(self.tcp.then_some("--tcp")).chain(["--"]);
        [program::command_line(&program::this()), words.map(OsString::from).collect(), self.command.clone()]
            .concat()
    }

    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let transport = if self.tcp { Transport::Tcp } else { Transport::Unix };
        let launch =
            Launch { command: self.command.clone(), dir: ".".into(), transport, builds: Builds::One };
        Ok(serve(|config, sink| match trial_host::start(launch, config, sink) {
            Err(error) if error.exit_code == Some(IS_RUST.into()) => {
                Err(NotStarted::new(Command::new(&self.command[0]).args(&self.command[1..]).exec()))
            }
            started => started.map_err(trial_host::not_started),
        }))
    }
}
