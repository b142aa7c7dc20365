//! The internal verbs that the program of every application has. Here they serve the built-in applications.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use smr_node::Applications;
use smr_pack::confinement::{Limits, Purpose, limit_this_process};

use crate::output::{self, Output, Trouble};

/// Declares a verb that passes its arguments on to `smr_node`. The comment is the help for the arguments.
macro_rules! entry_point {
    ($(#[$help:meta])* $name:ident: $run:expr) => {
        #[derive(Args)]
        #[command(disable_help_flag = true)]
        pub(crate) struct $name {
            $(#[$help])*
            #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
            arguments: Vec<OsString>,
        }

        impl $name {
            pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
                Ok($run(self.arguments))
            }
        }
    };
}

entry_point! {
    /// Passed on to the entry point of the framework, so that `up` starts a customer's program with the same
    /// arguments.
    Replica: replica
}

entry_point! {
    /// Passed on, so that `up` calls a customer's program with the same arguments.
    Rehearse: |arguments| smr_node::rehearsal::run(arguments, &applications())
}

entry_point! {
    /// Passed on, so that `rescue` calls a customer's program with the same arguments.
    Replay: |arguments| smr_node::replay::run(arguments, &applications())
}

entry_point! {
    /// Passed on, so that `fuzz --against` calls a customer's program with the same arguments.
    Compare: |arguments| smr_node::comparison::run(arguments, &applications())
}

// The replica starts it with one end of a socket pair as standard input.
entry_point! {
    /// Empty, except in builds for tests.
    TrustedCore: smr_node::trusted::inside::run
}

fn applications() -> Applications {
    Applications::builtin().and(Applications::of(smr_offer_state::NAME, smr_offer_state::Replicated::default))
}

/// The replica of an offered service keeps to its limits, as the pack of a confined application does.
fn replica(arguments: Vec<OsString>) -> ExitCode {
    let dir = arguments.iter().skip_while(|word| *word != "--dir").nth(1).map(Path::new);
    if let Some(dir) = dir.filter(|dir| Limits::read(dir).is_ok_and(|limits| limits.bind_builtin))
        && let Err(error) = limit_this_process(dir, Purpose::Replica)
    {
        output::to_stderr(&error.to_string());
        return ExitCode::FAILURE;
    }
    smr_node::entry::replica(arguments, &applications())
}
