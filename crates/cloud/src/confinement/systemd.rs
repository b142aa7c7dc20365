//! Control groups from systemd. In version 2, a group that has processes cannot limit its children, and the
//! group of a login belongs to root. So a process asks for a scope of its own, which ends with it.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, io};

use rustix::process::geteuid;

use super::at;
use super::hierarchy::{Group, Version};

const RUN: &str = "systemd-run";

/// Has the id of the process for which a scope was made.
const SCOPE_VARIABLE: &str = "SMRCLOUD_SCOPE";

pub(super) fn manages(group: &Group) -> bool {
    group.version == Version::V2 && Path::new("/run/systemd/system").exists()
}

/// A command that executes its further arguments in a new scope, with the same process id.
pub(super) fn scope(properties: &[String]) -> Command {
    let (mut command, user) = (Command::new(RUN), geteuid());
    if !user.is_root() {
        // cron does not set it.
        command.arg("--user").env("XDG_RUNTIME_DIR", format!("/run/user/{}", user.as_raw()));
    }
    command.args(["--scope", "--quiet", "--collect"]);
    command.args(properties.iter().map(|property| format!("--property={property}"))).arg("--");
    command
}

/// Executes this program again in a scope that it may divide, unless it is in one.
pub(super) fn delegate() -> io::Result<()> {
    let pid = std::process::id().to_string();
    if env::var_os(SCOPE_VARIABLE).is_some_and(|value| value == *pid) {
        return Ok(());
    }
    let mut command = scope(&["Delegate=yes".to_owned()]);
    command.arg(env::current_exe()?).args(env::args_os().skip(1)).env(SCOPE_VARIABLE, pid);
    Err(at(Path::new(RUN))(command.exec()))
}
