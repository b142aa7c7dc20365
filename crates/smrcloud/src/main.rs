//! The program `smrcloud VERB`. Each verb has a file in `commands/`.

mod arguments;
mod callee;
mod client_key;
mod commands;
mod destination;
mod input;
mod output;
mod packed;
mod passphrase;
mod runtime;
mod services;

use std::ffi::OsString;
use std::process::ExitCode;

use commands::command_line::{self, Arguments};
use output::Output;

fn main() -> ExitCode {
    if let Some(code) = packed::main() {
        return code;
    }
    let words: Vec<OsString> = std::env::args_os().collect();
    let Arguments { json, verb } = match Arguments::read(&words) {
        Ok(arguments) => arguments,
        Err(error) => return command_line::show(error, &words),
    };
    let output = Output { json };
    match verb.run(&output) {
        Ok(code) => code,
        Err(trouble) => output.trouble(&trouble),
    }
}
