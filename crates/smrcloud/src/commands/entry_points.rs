//! The internal verbs that the program of every application has. Here they serve the built-in applications.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;
use smr_node::Applications;

use crate::output::{Output, Trouble};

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
    Replica: |arguments| smr_node::entry::replica(arguments, &Applications::builtin())
}

entry_point! {
    /// Passed on, so that `up` calls a customer's program with the same arguments.
    Rehearse: |arguments| smr_node::rehearsal::run(arguments, &Applications::builtin())
}

entry_point! {
    /// Passed on, so that `rescue` calls a customer's program with the same arguments.
    Replay: |arguments| smr_node::replay::run(arguments, &Applications::builtin())
}

entry_point! {
    /// Passed on, so that `fuzz --against` calls a customer's program with the same arguments.
    Compare: |arguments| smr_node::comparison::run(arguments, &Applications::builtin())
}

// The replica starts it with one end of a socket pair as standard input.
entry_point! {
    /// Empty, except in builds for tests.
    TrustedCore: smr_node::trusted::inside::run
}
