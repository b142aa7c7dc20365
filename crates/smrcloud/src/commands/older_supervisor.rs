//! Replaces a supervisor of an earlier release. It would order the settings that it knows again and again,
//! and so remove newer ones, such as `state_bytes_max`.

use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use smr_cloud::problem::Watch;
use smr_cloud::{Home, RecordStore, ServiceDir, watch_of};
use smr_node::trusted::tpm::Device;

use super::supervise;
use crate::output::{Output, Trouble};

/// Time for a supervisor to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Replaces the supervisor of `service` if it runs an earlier release in the background. Warns of one that
/// runs under systemd or in a terminal, since its replicas would stop with it.
pub(super) fn replace(
    home: &Home,
    service: &ServiceDir,
    tpm: &Device,
    output: Output,
) -> Result<(), Trouble> {
    let record = service.record().ok().flatten().filter(|record| watch_of(record) == Watch::Kept);
    let Some(pid) = record.and_then(|record| record.watcher).map(|watcher| watcher.pid()) else {
        return Ok(());
    };
    // The link leads to the program also after an installation has replaced its file.
    let version = Command::new(format!("/proc/{pid}/exe")).arg("--version").output();
    if !version.is_ok_and(|version| is_older(&String::from_utf8_lossy(&version.stdout))) {
        return Ok(());
    }
    let command_line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let Some(device) = background_tpm(&command_line) else {
        output.warning(&format!(
            "the supervisor of {} (process {pid}) runs an earlier release, and removes settings that it does not \
             know, such as state_bytes_max. Restart it with this release",
            service.name()
        ));
        return Ok(());
    };
    output.progress("replacing the supervisor of an earlier release")?;
    let signalled =
        i32::try_from(pid).ok().and_then(Pid::from_raw).map(|pid| kill_process(pid, Signal::TERM));
    let began = Instant::now();
    while supervise::runs(service)? {
        if signalled != Some(Ok(())) || began.elapsed() > EXIT_TIMEOUT {
            return Err(Trouble::new(format!(
                "the supervisor of an earlier release (process {pid}) does not exit"
            ))
            .help("end that process, and repeat this command"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    supervise::start(service, home.path(), device.parse().as_ref().unwrap_or(tpm))
}

/// Whether the output of `--version` names a release before this one.
fn is_older(version: &str) -> bool {
    let numbers = |text: &str| text.split('.').map(str::parse).collect::<Result<Vec<u32>, _>>().ok();
    let other = version.trim().strip_prefix("smrcloud ").and_then(numbers);
    other.is_some_and(|other| Some(other) < numbers(env!("CARGO_PKG_VERSION")))
}

/// The TPM in the command line of a supervisor that `up --detach` started. `None` for other supervisors.
fn background_tpm(command_line: &str) -> Option<&str> {
    match command_line.split_terminator('\0').collect::<Vec<_>>()[..] {
        [_, "supervise", _, "--tpm", device] => Some(device),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_earlier_release_in_the_background_is_replaced() {
        assert!(is_older("smrcloud 0.1.0\n"));
        for version in [concat!("smrcloud ", env!("CARGO_PKG_VERSION")), "smrcloud 10.0.0", "other 0.1.0", ""]
        {
            assert!(!is_older(version), "{version}");
        }
        assert_eq!(background_tpm("smrcloud\0supervise\0kv\0--tpm\0/dev/tpmrm0\0"), Some("/dev/tpmrm0"));
        assert_eq!(background_tpm("smrcloud\0supervise\0kv\0--system\0"), None);
        assert_eq!(background_tpm("smrcloud\0up\0kv.toml\0--tpm\0/dev/tpmrm0\0"), None);
    }
}
