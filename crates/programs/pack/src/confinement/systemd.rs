//! Control groups from systemd. In version 2, a group that has processes cannot limit its children, and the
//! group of a login belongs to root. So a process asks for a scope of its own, which ends with it.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, io};

use rustix::process::geteuid;
use smr_text::untrusted::one_line;

use super::at;
use super::hierarchy::{Group, Version, missing_controllers};

const RUN: &str = "systemd-run";

/// Has the id of the process for which a scope was made.
const SCOPE_VARIABLE: &str = "SMRCLOUD_SCOPE";

const LIST_CONTROLLERS: &str =
    r#"cat "/sys/fs/cgroup`sed -n s/^0:://p /proc/self/cgroup`/cgroup.controllers""#;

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

/// Checks that a scope gets all controllers. systemd silently ignores a limit whose controller it lacks.
pub(super) fn check() -> io::Result<()> {
    let mut command = scope(&["Delegate=yes".to_owned()]);
    let listed = command.args(["/bin/sh", "-c", LIST_CONTROLLERS]).output().map_err(at(Path::new(RUN)))?;
    let (what, remedy) = match missing_controllers(&String::from_utf8_lossy(&listed.stdout)) {
        None => return Ok(()),
        Some(missing) if listed.status.success() => (
            format!("systemd does not delegate {missing}"),
            "set `Delegate=cpu memory pids` with `systemctl edit user@.service`",
        ),
        Some(_) => (
            format!("`{RUN}` fails: {}", one_line(String::from_utf8_lossy(&listed.stderr).trim())),
            "`loginctl enable-linger` starts the systemd of this user",
        ),
    };
    Err(io::Error::other(if geteuid().is_root() { what } else { format!("{what}; {remedy}") }))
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
