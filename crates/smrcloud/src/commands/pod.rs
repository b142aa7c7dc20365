//! `smrcloud pod`: the work that `kubectl exec` gives a pod. Its image may lack a shell.

use std::fs::OpenOptions;
use std::io::{self, stdin, stdout};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use clap::{Args, Subcommand};
use smr_operator::{Upload, Uploads};
use smr_orchestrator::hand_over;

use super::plan;
use crate::output::{Channel, Output, Trouble};
use crate::services;
use crate::stop::stopped;

#[derive(Args)]
pub(crate) struct Pod {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Keep the pod running.
    Wait,
    /// Run the program that arrives on standard input.
    Run { words: Vec<String> },
    /// Print the program of the description on standard input.
    HandOver,
    /// Print the point of an archive that the operator names on standard input.
    Replay,
    /// Store the backup on standard input, from which the operator restores a service.
    ReceiveBackup { service: String },
    /// Store the passphrase of that backup.
    ReceivePassphrase { service: String },
}

impl Pod {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Verb::Wait => services::runtime()?.block_on(stopped()),
            Verb::Run { words } => {
                return Err(Trouble::new(format!("cannot run the program: {}", run(&words))));
            }
            Verb::ReceiveBackup { service } => receive(&service, Upload::Backup)?,
            Verb::ReceivePassphrase { service } => receive(&service, Upload::Passphrase)?,
            Verb::Replay => {
                let notes =
                    smr_operator::replay(stdin().lock(), &services::options(".")?, &mut stdout().lock());
                Output { json: true }
                    .result_on(Channel::Stderr, &notes.map_err(Trouble::new)?, |_| String::new())?;
            }
            Verb::HandOver => {
                let scratch = smr_records::privacy::private_temporary().tempdir().map_err(Trouble::new)?;
                let (blueprint, options) = (plan::blueprint(Path::new("-"))?, services::options(".")?);
                let home = smr_records::service::Home::at(scratch.path().join("home"));
                let handed = hand_over(&home, &blueprint, &options, scratch.path(), stdout().lock());
                let handed = services::runtime()?.block_on(handed).map_err(Trouble::new)?;
                Output { json: true }.result_on(Channel::Stderr, &handed, |_| String::new())?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn receive(service: &str, upload: Upload) -> Result<(), Trouble> {
    let uploads = Uploads { home: &services::home()?, service: &services::name(service)? };
    uploads
        .receive(upload, stdin().lock())
        .map_err(|error| Trouble::new(format!("cannot store the file: {error}")))
}

/// Becomes the program, or returns why not.
fn run(words: &[String]) -> io::Error {
    let path = std::env::temp_dir().join("program");
    let file = OpenOptions::new().write(true).create_new(true).mode(0o700).open(&path);
    match file.and_then(|mut file| io::copy(&mut stdin().lock(), &mut file)) {
        Ok(_) => Command::new(&path).args(words).exec(),
        Err(error) => error,
    }
}
