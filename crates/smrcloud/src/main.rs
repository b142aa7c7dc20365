//! The program `smrcloud VERB`. Each verb has a file in `commands/`.

mod administration;
mod archive_access;
mod arguments;
mod calibration_file;
mod callee;
mod client_key;
mod commands;
mod destination;
mod environment;
mod input;
#[cfg(test)]
mod manual;
mod offer;
mod output;
mod packed;
mod passphrase;
mod runtime;
mod services;
mod stop;
mod streams;
mod trial_host;

use std::ffi::OsString;
use std::process::ExitCode;

use commands::command_line::{self, Arguments};

/// The first file descriptor after standard input, output and error.
const FIRST_OTHER_FILE: i32 = 3;

fn main() -> ExitCode {
    if let Some(code) = packed::main() {
        return code;
    }
    let words: Vec<OsString> = std::env::args_os().collect();
    let arguments = match Arguments::read(&words) {
        Ok(arguments) => arguments,
        Err(error) => return command_line::show(error, &words),
    };
    let output = arguments.output;
    arguments.run().unwrap_or_else(|trouble| output.trouble(&trouble))
}
