//! Makes two processes of one machine differ as those of two machines may.

use std::ffi::OsString;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs, io};

use rustix::process::{getegid, geteuid};
use smr_trial::Machine;
use tempfile::TempDir;

const HOST_NAME: &str = "second-replica";

/// The C library counts the cores in this file, whichever ones a process may use.
const ONLINE_CORES: &str = "/sys/devices/system/cpu/online";

/// Most entries of the working directory that get a link in the other one.
const LINKS_MAX: usize = 10_000;

/// Variables with these beginnings control runtimes, not programs.
const RESERVED: [&str; 10] =
    ["SMRCLOUD", "PYTHON", "LD_", "NODE_OPTIONS", "JAVA_", "GO", "RUST", "CARGO", "DOCKER", "GRPC"];

/// A respect in which machines differ.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Condition {
    TimeZone,
    Environment,
    HostName,
    Cores,
    Directory,
    Locale,
}

impl Condition {
    pub(crate) const ALL: [Condition; 6] = [
        Condition::TimeZone,
        Condition::Environment,
        Condition::HostName,
        Condition::Cores,
        Condition::Directory,
        Condition::Locale,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Condition::TimeZone => "the time zone or the local date",
            Condition::Environment => "the environment variables",
            Condition::HostName => "the host name",
            Condition::Cores => "the number of cores",
            Condition::Directory => "the working directory",
            Condition::Locale => "the locale",
        }
    }
}

/// The means of this machine to vary each condition.
pub(crate) struct Machines {
    scratch: TempDir,
    /// Those that the program reads, with their values for the second process.
    variables: Vec<(String, OsString)>,
    /// Wrappers. Empty if they do not work here.
    host_name: Vec<OsString>,
    cores: Vec<OsString>,
}

impl Machines {
    pub(crate) fn new(variables: &[String]) -> io::Result<Machines> {
        let scratch = tempfile::Builder::new().permissions(PermissionsExt::from_mode(0o700)).tempdir()?;
        let (dir, online) = (scratch.path().join("elsewhere"), scratch.path().join("online"));
        fs::create_dir(&dir)?;
        for entry in env::current_dir().and_then(fs::read_dir).into_iter().flatten().flatten().take(LINKS_MAX)
        {
            symlink(entry.path(), dir.join(entry.file_name()))?;
        }
        let listed = fs::read_to_string(ONLINE_CORES).unwrap_or_default();
        let last: u32 =
            listed.trim().rsplit(['-', ',']).next().and_then(|last| last.parse().ok()).unwrap_or(0);
        fs::write(&online, format!("0-{}\n", last + 1))?;
        let more_cores =
            in_namespace("--mount", &format!("mount -n --bind \"$0\" {ONLINE_CORES}"), online.into());
        let one_core = ["taskset", "-c", &rustix::thread::sched_getcpu().to_string()].map(OsString::from);
        Ok(Machines {
            scratch,
            variables: other_values(variables, |name| env::var_os(name)),
            host_name: working(in_namespace("--uts", "hostname \"$0\"", HOST_NAME.into())),
            cores: [working(more_cores), working(one_core.into())].concat(),
        })
    }

    pub(crate) fn can_vary(&self, condition: Condition) -> bool {
        match condition {
            Condition::HostName => !self.host_name.is_empty(),
            Condition::Cores => !self.cores.is_empty(),
            _ => true,
        }
    }

    /// Two machines that differ in these conditions.
    pub(crate) fn pair(&self, varied: &[Condition]) -> [Machine; 2] {
        let mut first = Machine::default();
        set(&mut first, &["TZ"], zone("Pacific/Pago_Pago", "SST11"));
        set(&mut first, &["LANG", "LC_ALL"], "C.UTF-8");
        let mut second = first.clone();
        for condition in varied {
            match condition {
                // The zones are 25 hours apart, so their dates always differ.
                Condition::TimeZone => set(&mut second, &["TZ"], zone("Pacific/Kiritimati", "LINT-14")),
                Condition::Locale => set(&mut second, &["LANG", "LC_ALL"], "tr_TR.UTF-8"),
                Condition::Environment => self.vary_environment(&mut second),
                Condition::HostName => second.wrapper.extend(self.host_name.clone()),
                Condition::Cores => second.wrapper.extend(self.cores.clone()),
                Condition::Directory => second.dir = Some(self.scratch.path().join("elsewhere")),
            }
        }
        [first, second]
    }

    fn vary_environment(&self, machine: &mut Machine) {
        // Later variables replace these.
        machine.variables.splice(..0, self.variables.clone());
        set(machine, &["USER", "LOGNAME", "HOSTNAME"], HOST_NAME);
        // These lead to the same files by other words.
        for (name, usual, more) in
            [("HOME", "", "/."), ("TMPDIR", "/tmp", "/."), ("PATH", "/usr/bin", ":/bin")]
        {
            let mut value = env::var_os(name).unwrap_or(usual.into());
            value.push(more);
            machine.variables.push((name.to_owned(), value));
        }
    }
}

/// For each variable that is not reserved, another value than the first process inherits.
fn other_values(names: &[String], inherited: fn(&str) -> Option<OsString>) -> Vec<(String, OsString)> {
    let free = names.iter().filter(|name| !RESERVED.iter().any(|it| name.starts_with(it)));
    // A digit passes as a text, a number and a switch.
    let other = |name: &str| if inherited(name).is_some_and(|value| value == "7") { "8" } else { "7" };
    free.map(|name| (name.clone(), other(name).into())).collect()
}

fn set(machine: &mut Machine, names: &[&str], value: &str) {
    machine.variables.extend(names.iter().map(|name| ((*name).to_owned(), value.into())));
}

/// The C library understands the second form without a database of zones.
fn zone(name: &'static str, posix: &'static str) -> &'static str {
    if Path::new("/usr/share/zoneinfo").join(name).exists() { name } else { posix }
}

/// Runs `setup` in a new namespace, with `argument` as `$0`. An ordinary user is root for that, and has the
/// own ids again afterwards; see unshare(1).
fn in_namespace(kind: &str, setup: &str, argument: OsString) -> Vec<OsString> {
    let (user, group, is_ordinary) = (geteuid().as_raw(), getegid().as_raw(), !geteuid().is_root());
    let back =
        if is_ordinary { format!("unshare --map-user={user} --map-group={group}") } else { String::new() };
    let script = format!("{setup} && exec {back} \"$@\"");
    let words = ["unshare", kind].into_iter().chain(is_ordinary.then_some("--map-root-user"));
    words.chain(["sh", "-c", &script]).map(OsString::from).chain([argument]).collect()
}

/// Empty if the wrapper fails on this machine.
fn working(wrapper: Vec<OsString>) -> Vec<OsString> {
    let output = Command::new(&wrapper[0]).args(&wrapper[1..]).arg("true").stdin(Stdio::null()).output();
    if output.is_ok_and(|output| output.status.success()) { wrapper } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_gets_another_value_also_if_it_is_set_but_not_if_it_is_reserved() {
        let names = ["CURRENCY", "DAYS", "PYTHONPATH"].map(String::from);
        let values = other_values(&names, |name| Some(if name == "DAYS" { "7" } else { "EUR" }.into()));
        assert_eq!(values, [("CURRENCY".into(), "7".into()), ("DAYS".into(), "8".into())]);
    }
}
