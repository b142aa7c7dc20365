//! `smrcloud administrator`: another key for the administrator of a service, or one key for several.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde::Serialize;
use smr_crypto::PublicKey;
use smr_orchestrator::key_shares::{join, split};
use smr_orchestrator::rekey::rekey;

use crate::destination::Target;
use crate::input::is_dash;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Administrator {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Give the administrator of a running service a new key, for example after a theft of the old one.
    Rekey {
        /// The service's name.
        service: String,
    },
    /// Divide the key among several administrators, and delete it here.
    ///
    /// Commands that need the key refuse until `join` puts it back. The supervisor starts replicas again that
    /// end, and only supervisors of zones readmit one that lost its disk.
    Split {
        /// The service's name.
        service: String,
        /// Number of administrators that have to join their files.
        #[arg(long)]
        needed: u8,
        /// A new file for each administrator.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Put the key back from the files of enough administrators.
    Join {
        /// The service's name.
        service: String,
        /// The files that `split` has written; `-` is standard input.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

#[derive(Serialize)]
struct Joined {
    /// The administrator's public key.
    administrator: PublicKey,
}

impl Administrator {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Verb::Rekey { service } => {
                let ((service, _), places) = (services::service(&service)?, services::places()?);
                output.progress("the replicas get the new key of the administrator")?;
                let options = services::options(".")?;
                let rekeyed = services::runtime()?
                    .block_on(rekey(&service, &options, &places))
                    .map_err(Trouble::new)?;
                output.result(&rekeyed, |rekeyed| {
                    format!(
                        "{} obeys a new key from now on. The old one is deleted.\n\
                         Its public half is\n  {}\n\
                         Supervisors of zones need new files from `smrcloud zone grant`.\n\
                         If the service has an `owner.key`, that is new, too: restart the gateways\n\
                         that use it, and replace its copies.",
                        rekeyed.name, rekeyed.administrator
                    )
                })?;
            }
            Verb::Split { service, needed, files } => {
                let (service, _) = services::service(&service)?;
                let files = files.iter().map(|file| share_file(file)).collect::<Result<Vec<_>, _>>()?;
                let split = split(&service, needed, &files).map_err(Trouble::new)?;
                output.result(&split, |split| {
                    format!(
                        "Any {} of these {} files give the administrator's key again.\n\
                         It is no longer on this machine. Hand out the files, and delete them\n\
                         here. Until `join`, a replica that ends is only started again.",
                        split.needed,
                        split.files.len()
                    )
                })?;
            }
            Verb::Join { service, files } => {
                let (service, _) = services::service(&service)?;
                let named = |file: PathBuf| if is_dash(&file) { "/dev/stdin".into() } else { file };
                let files: Vec<PathBuf> = files.into_iter().map(named).collect();
                let administrator = join(&service, &files).map_err(Trouble::new)?;
                output.result(&Joined { administrator }, |_| {
                    "The administrator's key is back.\n`smrcloud administrator split` divides it again."
                        .to_owned()
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// The file for a new share. The key is deleted only after the shares were read back, which no pipe allows.
fn share_file(name: &Path) -> Result<PathBuf, Trouble> {
    match Target::of(name)? {
        Target::File(path) => Ok(path),
        Target::Stdout | Target::Stream => Err(Trouble::new(format!(
            "{} is no regular file, so a share in it cannot be checked",
            name.display()
        ))
        .help("name a new file for each administrator")),
    }
}
