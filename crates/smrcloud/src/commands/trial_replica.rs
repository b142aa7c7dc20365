//! `smrcloud trial-replica`: the process of a replica in a trial of a command or a built-in application.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use clap::Args;
use smr_sdk_host::{Builds, Launch, Transport};
use smr_trial::NotStarted;
use smr_trial::server::{Hosted, IS_RUST, serve};

use crate::output::{Output, Trouble};
use crate::trial_host;

#[derive(Args)]
pub(crate) struct TrialReplica {
    /// Connect the application by TCP instead of a Unix socket.
    #[arg(long)]
    tcp: bool,
    /// The time zone of the program, unless it is UTC.
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// The command is the name of a built-in application.
    #[arg(long)]
    builtin: bool,
    /// The command that starts the application, such as `python3 clinic.py`.
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

impl TrialReplica {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        if let Some(builtin) = self.command[0].to_str().filter(|_| self.builtin).and_then(smr_builtins::find)
        {
            let hosted = |host| Hosted { name: builtin.name.to_owned(), host, process: None };
            return Ok(serve(|config, sink| {
                builtin.start(config, sink).map(hosted).map_err(NotStarted::new)
            }));
        }
        let transport = if self.tcp { Transport::Tcp } else { Transport::Unix };
        let stated = [("TZ", self.zone), ("NODE_OPTIONS", std::env::var("NODE_OPTIONS").ok())];
        let stated = stated.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let variables = smr_sdk_host::variables(None, &stated.collect());
        let launch = Launch {
            command: self.command.clone(),
            dir: ".".into(),
            transport,
            builds: Builds::One,
            secret: None,
            variables,
        };
        Ok(serve(|config, sink| match trial_host::start(launch, config, sink) {
            Err(error) if error.exit_code == Some(IS_RUST.into()) => {
                Err(NotStarted::new(Command::new(&self.command[0]).args(&self.command[1..]).exec()))
            }
            started => started.map_err(trial_host::not_started),
        }))
    }
}
