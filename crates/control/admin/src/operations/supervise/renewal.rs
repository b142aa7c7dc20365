//! Replaces a supervisor that runs an earlier program, or has earlier variables. One of an earlier release
//! would order the settings that it knows again and again, and so remove newer ones.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use smr_orchestrator::problem::Watch;
use smr_orchestrator::watch_of;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;

use super::background::start;
use crate::error::Error;
use crate::service::Service;

/// Time for a supervisor to exit, and for systemd to start the next one.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

const POLL: Duration = Duration::from_millis(20);

/// Replaces the supervisor if this program is an upgrade of it.
pub(crate) fn replace_outdated(service: &Service<'_>) -> Result<(), Error> {
    let dir = service.dir;
    let Some(pid) = supervisor(dir).filter(|pid| is_outdated(*pid)) else { return Ok(()) };
    restart(service, "an earlier program")?;
    if let Some(pid) = supervisor(dir).filter(|next| *next == pid || is_outdated(*next)) {
        let what = format!("the supervisor of {} (process {pid}) runs an earlier program", dir.name());
        // It would start its own executable on a converted state, and remove the settings that it does not
        // know.
        if is_earlier(Path::new(&format!("/proc/{pid}/exe"))) {
            return Err(Error::failed(what).with_help("end it, and repeat this command; nothing has changed"));
        }
        service.warn(format!("{what}; restart it"));
    }
    Ok(())
}

/// Restarts a supervisor in the background or under systemd. Leaves one in a terminal, since its replicas
/// would stop with it. Returns whether there is none of that kind.
pub(crate) fn restart(service: &Service<'_>, has: &str) -> Result<bool, Error> {
    let dir = service.dir;
    let Some(pid) = supervisor(dir) else { return Ok(true) };
    let Some(parent) = Parent::of(&read(pid, "cmdline"), &read(pid, "cgroup")) else { return Ok(false) };
    service.follower.say(&format!("replacing the supervisor, which has {has}"));
    let stuck = || {
        Error::failed(format!("the supervisor with {has} (process {pid}) does not exit"))
            .with_help("end that process, and repeat this command")
    };
    // With the lock, the signal interrupts no repair.
    let lock = within(|| dir.lock().ok()).ok_or_else(stuck)?;
    // Another command may have replaced it meanwhile.
    if supervisor(dir) == Some(pid) {
        // After SIGTERM, that of a unit stops its replicas. After SIGKILL they continue, and it is restarted.
        let signal = if parent == Parent::Systemd { Signal::KILL } else { Signal::TERM };
        let number = i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or_else(stuck)?;
        kill_process(number, signal).map_err(|_| stuck())?;
    }
    drop(lock);
    within(|| (supervisor(dir) != Some(pid)).then_some(())).ok_or_else(stuck)?;
    let next = if parent == Parent::Systemd { within(|| supervisor(dir)) } else { supervisor(dir) };
    if next.is_none() {
        start(service)?;
    }
    Ok(true)
}

/// Whether `program` is of an earlier release than this one.
#[must_use]
pub fn is_earlier(program: &Path) -> bool {
    order(program).is_some_and(Ordering::is_lt)
}

/// The environment of the running supervisor, and the value of its `--tpm`.
#[must_use]
pub fn started_with(service: &ServiceDir) -> Option<(BTreeMap<String, String>, Option<String>)> {
    let pid = supervisor(service)?;
    let (environment, command_line) = (read(pid, "environ"), read(pid, "cmdline"));
    let pairs = environment.split('\0').filter_map(|pair| pair.split_once('='));
    let tpm = command_line.split('\0').skip_while(|word| *word != "--tpm").nth(1);
    Some((pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(), tpm.map(str::to_owned)))
}

/// The starter of a supervisor without a terminal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Parent {
    Command,
    Systemd,
}

impl Parent {
    fn of(command_line: &str, control_groups: &str) -> Option<Parent> {
        match command_line.split_terminator('\0').collect::<Vec<_>>()[..] {
            [_, "supervise", _, "--tpm", _] => Some(Parent::Command),
            [_, "supervise", name, "--system"] => {
                let unit = format!("/smrcloud-{name}.service");
                control_groups.lines().any(|group| group.ends_with(&unit)).then_some(Parent::Systemd)
            }
            _ => None,
        }
    }
}

fn supervisor(service: &ServiceDir) -> Option<u32> {
    let record = service.record().ok()?.filter(|record| watch_of(record) == Watch::Kept)?;
    Some(record.watcher?.pid())
}

/// Whether a process runs an earlier release, or a build of this one whose file an installation has replaced.
fn is_outdated(pid: u32) -> bool {
    // The link leads to the program also after that.
    let link = format!("/proc/{pid}/exe");
    let is_deleted =
        std::fs::read_link(&link).is_ok_and(|file| file.to_string_lossy().ends_with(" (deleted)"));
    order(Path::new(&link)).is_some_and(|order| order.is_lt() || order.is_eq() && is_deleted)
}

/// Compares the release of a program with this one.
fn order(program: &Path) -> Option<Ordering> {
    order_of(&String::from_utf8_lossy(&Command::new(program).arg("--version").output().ok()?.stdout))
}

fn order_of(version: &str) -> Option<Ordering> {
    let numbers = |text: &str| text.split('.').map(str::parse).collect::<Result<Vec<u32>, _>>().ok();
    Some(numbers(version.trim().strip_prefix("smrcloud ")?)?.cmp(&numbers(env!("CARGO_PKG_VERSION"))?))
}

fn read(pid: u32, file: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default()).into_owned()
}

/// The first result of `attempt`. `None` after [`EXIT_TIMEOUT`].
fn within<T>(attempt: impl Fn() -> Option<T>) -> Option<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            None if began.elapsed() < EXIT_TIMEOUT => std::thread::sleep(POLL),
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_their_numbers() {
        let versions =
            ["smrcloud 0.1.0\n", concat!("smrcloud ", env!("CARGO_PKG_VERSION")), "smrcloud 10.0.0"];
        assert_eq!(versions.map(order_of), [Ordering::Less, Ordering::Equal, Ordering::Greater].map(Some));
        assert_eq!(["other 0.1.0", ""].map(order_of), [None, None]);
    }

    #[test]
    fn only_a_supervisor_in_the_background_or_in_its_unit_is_replaced() {
        let (system, unit) =
            ("smrcloud\0supervise\0kv\0--system\0", "0::/system.slice/smrcloud-kv.service\n");
        assert_eq!(Parent::of("smrcloud\0supervise\0kv\0--tpm\0/dev/tpmrm0\0", ""), Some(Parent::Command));
        assert_eq!(Parent::of(system, unit), Some(Parent::Systemd));
        assert_eq!(Parent::of(system, "0::/user.slice/session-1.scope\n"), None);
        assert_eq!(Parent::of("smrcloud\0up\0kv.toml\0--tpm\0/dev/tpmrm0\0", unit), None);
    }
}
