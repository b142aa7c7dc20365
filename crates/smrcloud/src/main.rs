//! The program `smrcloud VERB`. Each verb has a file in `commands/`.

mod arguments;
mod calibration_file;
mod callee;
mod client_key;
mod commands;
mod destination;
mod environment;
mod input;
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

use commands::Verb;
use commands::command_line::{self, Arguments};
use environment::Unset;
use output::{Output, Trouble};

/// The first file descriptor after standard input, output and error.
const FIRST_OTHER_FILE: i32 = 3;

fn main() -> ExitCode {
    if let Some(code) = packed::main() {
        return code;
    }
    let words: Vec<OsString> = std::env::args_os().collect();
    let Arguments { json, at, verb, service } = match Arguments::read(&words) {
        Ok(arguments) => arguments,
        Err(error) => return command_line::show(error, &words),
    };
    let output = Output { json };
    let ran = match at {
        Some(url) => commands::at::run(verb, &url, output),
        None => prepare(&verb, service.as_deref()).and_then(|()| verb.run(&output)),
    };
    match ran {
        Ok(code) => code,
        Err(trouble) => output.trouble(&trouble),
    }
}

/// Makes this process, and those that it starts, independent of the caller's shell.
fn prepare(verb: &Verb, service: Option<&str>) -> Result<(), Trouble> {
    let unset = if matches!(verb, Verb::Supervise(_)) { Unset::Kept } else { Unset::Removed };
    service.map_or(Ok(()), |service| environment::enter(service, unset))?;
    // A background process would keep a lock or a pipe of the caller open for ever. The arguments of the
    // application in `try` may name such files.
    if !matches!(verb, Verb::Try(_) | Verb::TrialReplica(_)) {
        close_fds::set_fds_cloexec(FIRST_OTHER_FILE, &[]);
    }
    Ok(())
}
