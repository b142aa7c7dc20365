//! `smrcloud descriptor`: prints the facts that a client needs.

use std::process::ExitCode;

use clap::Args;

use crate::administration::{Administration, Anywhere};
use crate::callee::Callee;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Descriptor {
    /// The service's name.
    service: String,
    /// Print also the application and the largest command. Clients of release 0.1.0 refuse such a file.
    #[arg(long)]
    full: bool,
}

impl Anywhere for Descriptor {
    fn run_with(mut self, administration: &dyn Administration, _: Output) -> Result<ExitCode, Trouble> {
        let _descriptor = administration.connect(&mut self.service, &mut None)?;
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
