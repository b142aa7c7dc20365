//! The limits that a process shares with its confined application. The process sets them itself, so they hold
//! whichever program starts it, and follow the load without a supervisor.

use std::io::{self, PipeWriter};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde::{Deserialize, Serialize};
use smr_os::files::{FileError, Secrecy, read_json, write_atomically};
use smr_plan::{Cores, Millicores, Place};
use smr_text::untrusted::one_line;
use tracing::warn;

use super::cgroup::{APPLICATION, APPLICATION_TASKS_MAX, REPLICA};
use super::hierarchy::Group;
use super::{CannotConfine, systemd};
use crate::governor::{Governor, Sample};

const FILE: &str = "limits.json";

const FILE_BYTES_MAX: usize = 1024;

const LOOK_EVERY: Duration = Duration::from_secs(1);

const DEFAULT_BYTES_MIN: u64 = 512 << 20;

const SHORT_CORES: Millicores = Millicores(2000);

/// Joins the groups before `--`, and executes the rest. For lack of memory, Linux kills these processes
/// before the replica.
const JOIN: &str = r#"while test "$1" != --; do echo 0 >"$1/cgroup.procs"; shift; done; shift
echo 1000 >/proc/self/oom_score_adj; ulimit -c 0; exec env -i PATH="$PATH" "$@""#;

/// What the place of a replica states. Only the replica of a confined service is bound by it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Limits {
    pub cores: Option<Cores>,
    pub memory_bytes: Option<u64>,
    /// Whether they bind a built-in application. A pack knows by itself whether it is confined.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bind_builtin: bool,
}

/// Why an application starts. It decides the limits that are not stated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    Replica,
    /// The first start, fuzzing, a rehearsal, or a comparison.
    Trial,
    /// It has the whole state, perhaps on another machine than its replicas.
    Replay,
}

impl Limits {
    pub fn of(place: &Place) -> Limits {
        Limits { cores: place.cores, memory_bytes: place.memory_bytes, bind_builtin: false }
    }

    /// States the limits for the pack that runs in `dir`, now or later.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(self, dir: &Path) -> Result<(), FileError> {
        if Limits::read(dir).is_ok_and(|stated| stated == self) {
            return Ok(());
        }
        write_atomically(&dir.join(FILE), &serde_json::to_vec(&self).expect("plain data"), Secrecy::Secret)
    }

    /// # Errors
    /// The file is damaged.
    pub fn read(dir: &Path) -> io::Result<Limits> {
        Ok(read_json(&dir.join(FILE), FILE_BYTES_MAX).map_err(io::Error::other)?.unwrap_or_default())
    }

    /// A replica has to catch up, so it begins at the upper bound.
    fn first_cores(self, purpose: Purpose) -> Option<Millicores> {
        self.cores.map(|cores| cores.bounds().1).or((purpose != Purpose::Replica).then_some(SHORT_CORES))
    }

    fn bytes(self, purpose: Purpose, machine_bytes: u64) -> u64 {
        let share = machine_bytes / if purpose == Purpose::Replay { 2 } else { 8 };
        self.memory_bytes.unwrap_or(share.max(DEFAULT_BYTES_MIN))
    }

    fn set(self, group: &Group, purpose: Purpose) -> io::Result<()> {
        group.limit_cores(self.first_cores(purpose))?;
        group.limit_memory(self.bytes(purpose, machine_bytes()))
    }
}

/// Puts this process and its later children under the limits that are stated in `dir`. It may execute this
/// program again, so it precedes all other work.
///
/// # Errors
/// The machine gives this user no control groups.
pub fn limit_this_process(dir: &Path, purpose: Purpose) -> Result<(), CannotConfine> {
    let (own, limits) = (Group::own()?.before_limits(), Limits::read(dir)?);
    if systemd::manages(&own) {
        systemd::delegate()?;
    }
    let group = own.create_child()?;
    if !systemd::manages(&own) {
        // The pipe closes when this process ends.
        std::mem::forget(group.remove_later()?);
    }
    group.child(REPLICA).join()?;
    group.enable()?;
    limits.set(&group, purpose)?;
    if purpose == Purpose::Replica {
        let dir = dir.to_owned();
        thread::Builder::new().name("limits".to_owned()).spawn(move || follow(&group, &dir, limits))?;
    }
    Ok(())
}

/// Tries a process within limits, without a sandbox.
///
/// # Errors
/// What this machine lacks.
pub fn check_limits() -> io::Result<()> {
    let (mut command, _group) = limited_command()?;
    let tried = command.arg("true").current_dir("/").output()?;
    let said = || io::Error::other(one_line(String::from_utf8_lossy(&tried.stderr).trim()));
    tried.status.success().then_some(()).ok_or_else(said)
}

/// The processor time of a confined replica and its application. `None` for any other process.
pub fn processor_time(pid: u32) -> Option<Duration> {
    let group = Group::of(&pid.to_string()).ok()?.around_replica()?;
    Some(group.time(|file| fs::read_to_string(file).ok())?.used)
}

/// A command that executes its further arguments as the application of this process. If this process has no
/// limits, the command gets a group of its own, which lasts as long as the returned pipe.
pub(super) fn limited_command() -> io::Result<(Command, Option<PipeWriter>)> {
    command_within(DEFAULT_BYTES_MIN)
}

/// The same, with this much memory for a group of its own.
pub(super) fn command_within(memory_bytes: u64) -> io::Result<(Command, Option<PipeWriter>)> {
    let (own, mut command, mut remover) = (Group::own()?, Command::new("/bin/sh"), None);
    let mut application = own.application();
    if application.is_none() && systemd::manages(&own) {
        systemd::check()?;
        command = systemd::scope(&[
            format!("CPUQuota={}%", SHORT_CORES.0 / 10),
            format!("MemoryMax={memory_bytes}"),
            format!("TasksMax={APPLICATION_TASKS_MAX}"),
        ]);
        // systemd may expand the variables in a script.
        command.args(["env", "-i", &format!("PATH={}", std::env::var("PATH").unwrap_or_default())]);
        return Ok((command, None));
    } else if application.is_none() {
        let group = own.create_child()?;
        remover = Some(group.remove_later()?);
        group.enable()?;
        Limits { memory_bytes: Some(memory_bytes), ..Limits::default() }.set(&group, Purpose::Trial)?;
        application = Some(group.child(APPLICATION));
    }
    command.args(["-ec", JOIN, "sh"]).args(application.iter().flat_map(Group::dirs)).arg("--");
    Ok((command, remover))
}

fn follow(group: &Group, dir: &Path, mut limits: Limits) {
    loop {
        limits = govern(group, dir, limits);
        if let Err(error) = limits.set(group, Purpose::Replica) {
            warn!(%error, "the new limits hold only from the next start");
        }
    }
}

/// Moves the processor limit within its range, until `dir` states other limits. Returns those.
fn govern(group: &Group, dir: &Path, limits: Limits) -> Limits {
    let (began, range) = (Instant::now(), limits.cores.filter(|cores| cores.is_range()));
    let mut governed = range.map(|cores| (Governor::new(cores), cores.bounds().1));
    loop {
        thread::sleep(LOOK_EVERY);
        if let Some(other) = Limits::read(dir).ok().filter(|stated| *stated != limits) {
            return other;
        }
        if let Some((governor, limit)) = &mut governed
            && let Some(time) = group.time(|file| fs::read_to_string(file).ok())
        {
            let next = governor.step(Sample { at: began.elapsed(), time, limit: *limit }).limit;
            if next != *limit && group.limit_cores(Some(next)).is_ok() {
                *limit = next;
            }
        }
    }
}

fn machine_bytes() -> u64 {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let kib = text.split_whitespace().skip_while(|word| *word != "MemTotal:").nth(1);
    kib.and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0) << 10
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stated_limits_hold_for_every_purpose_and_memory_is_never_unlimited() {
        let all = |limits: Limits, machine_gib: u64| {
            [Purpose::Replica, Purpose::Trial, Purpose::Replay].map(|purpose| {
                (limits.first_cores(purpose).map(|it| it.0), limits.bytes(purpose, machine_gib << 30) >> 20)
            })
        };
        let stated = Limits { cores: "1-3".parse().ok(), memory_bytes: Some(100 << 20), bind_builtin: false };
        assert_eq!(all(stated, 16), [(Some(3000), 100); 3]);
        assert_eq!(all(Limits::default(), 16), [(None, 2048), (Some(2000), 2048), (Some(2000), 8192)]);
        assert_eq!(all(Limits::default(), 1)[0], (None, 512));
    }
}
