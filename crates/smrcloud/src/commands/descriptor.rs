//! `smrcloud descriptor`: prints the facts that a client needs.

use std::process::ExitCode;

use clap::Args;

use crate::callee::Callee;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Descriptor {
    /// The service's name.
    pub(super) service: String,
    /// Print also the application and the largest command. Clients of release 0.1.0 refuse such a file.
    #[arg(long)]
    pub(super) full: bool,
}

impl Descriptor {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let callee = Callee::find(&self.service)?;
        // A descriptor is for programs and files, so it is always JSON.
        let output = Output { json: true };
        if self.full {
            output.result(&callee, |_| String::new())?;
        } else {
            output.result(&callee.descriptor, |_| String::new())?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
