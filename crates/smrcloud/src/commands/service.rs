//! `smrcloud service`: has systemd start a service with the machine.

use std::ffi::OsString;
use std::fs::{DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use clap::{Args, Subcommand};
use serde::Serialize;
use smr_os::files::{self, Secrecy};
use smr_plan::{Durability, PlaceKind, ServiceName};

use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Service {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Have systemd start the service with this machine, and keep it running.
    ///
    /// For root, the service starts with the machine. For other users, it starts when they log in, or with
    /// the machine after `loginctl enable-linger`. The exit code is 1 if systemd did not enable the unit.
    Install {
        /// The service's name.
        service: String,
        /// Print the unit and change nothing.
        #[arg(long)]
        print: bool,
    },
    /// Undo `install`. The service itself keeps running.
    Remove {
        /// The service's name.
        service: String,
    },
}

/// A systemd unit.
#[derive(Serialize)]
struct Unit {
    /// The name of the unit.
    name: String,
    /// Its file.
    file: PathBuf,
    /// The contents of that file.
    text: String,
    /// Whether systemd knows that the unit starts with the machine.
    enabled: bool,
}

impl Service {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Verb::Install { service, print } => install(&service, print, output),
            Verb::Remove { service } => remove(&service, output),
        }
    }
}

fn install(service: &str, print: bool, output: Output) -> Result<ExitCode, Trouble> {
    let (_, record) = services::service(service)?;
    if record.blueprint.durability == Durability::Memory {
        return Err(Trouble::new(format!(
            "{service} keeps its state in memory only, so it cannot come back"
        ))
        .help("say durability = \"disk\" in the description of a new service"));
    }
    let mut unit = unit(&services::name(service)?)?;
    let has_engine = record.blueprint.places.iter().any(|place| matches!(place.kind, PlaceKind::Docker(_)));
    if has_engine || record.blueprint.application.is_separate() {
        unit.text = with_environment(&unit.text, std::env::var_os)?;
    }
    if print {
        output.result(&unit, |unit| unit.text.trim_end().to_owned())?;
        return Ok(ExitCode::SUCCESS);
    }
    write(&unit).map_err(|error| Trouble::new(format!("cannot write {}: {error}", unit.file.display())))?;
    unit.enabled = systemctl(&["enable", &unit.name]);
    let words = |unit: &Unit| {
        let Unit { name, file, enabled, .. } = unit;
        let (scope, linger) = scope();
        let enable = if *enabled { "" } else { &format!("  systemctl{scope} enable {name}\n") };
        format!(
            "{service} has the unit {}.\n\nNow, or with the next start of this machine:\n{enable}  systemctl{scope} start {name}{linger}",
            file.display()
        )
    };
    let written = output.result(&unit, words);
    if !unit.enabled {
        return Err(Trouble::new(format!(
            "`systemctl enable {}` failed, so {service} does not start with this machine",
            unit.name
        ))
        .help("type that command to see why"));
    }
    written.map_err(|lost| lost.but(format!("{} is written", unit.file.display())))?;
    Ok(ExitCode::SUCCESS)
}

fn remove(service: &str, output: Output) -> Result<ExitCode, Trouble> {
    let unit = unit(&services::name(service)?)?;
    systemctl(&["disable", &unit.name]);
    std::fs::remove_file(&unit.file)
        .map_err(|error| Trouble::new(format!("cannot remove {}: {error}", unit.file.display())))?;
    output.result(&unit, |unit| format!("{} is removed", unit.file.display()))?;
    Ok(ExitCode::SUCCESS)
}

/// Has the unit of a service run this program, if it names one that `is_outdated`.
pub(super) fn renew_unit(service: &ServiceName, is_outdated: impl Fn(&Path) -> bool, output: Output) {
    let Ok(Unit { file, text, .. }) = unit(service) else { return };
    let installed = std::fs::read_to_string(&file).unwrap_or_default();
    let Some(renewed) = renewed(&installed, &text, is_outdated) else { return };
    match files::write_atomically(&file, renewed.as_bytes(), Secrecy::Public) {
        Ok(()) if systemctl(&["daemon-reload"]) => {
            output.note(&format!("{} runs this program now", file.display()));
        }
        Ok(()) => {
            output.warning(&format!("{} is changed, but `systemctl daemon-reload` failed", file.display()));
        }
        Err(error) => output.warning(&format!("the unit still runs an earlier program: {error}")),
    }
}

/// The `installed` unit with the program of the `fresh` one. The operator's other lines stay. `None` if it
/// is up to date, or belongs to the service of another home.
fn renewed(installed: &str, fresh: &str, is_outdated: impl Fn(&Path) -> bool) -> Option<String> {
    fn start(unit: &str) -> Option<&str> {
        unit.lines().find_map(|line| Some(line.strip_prefix("ExecStart=\"")?.rsplit_once("\" supervise ")?.0))
    }
    let home = fresh.lines().find(|line| line.contains("SMRCLOUD_HOME="))?;
    let (old, new) = (start(installed)?, start(fresh)?);
    let program = old.replace("%%", "%").replace("\\\"", "\"").replace("\\\\", "\\");
    (installed.lines().any(|line| line == home) && old != new && is_outdated(Path::new(&program)))
        .then(|| installed.replace(&format!("ExecStart=\"{old}\""), &format!("ExecStart=\"{new}\"")))
}

/// Options of `systemctl` for the units of this user, and what else they need.
fn scope() -> (&'static str, &'static str) {
    if is_root() { ("", "") } else { (" --user", "\n  loginctl enable-linger") }
}

/// A unit runs commands as this user, so no umask may let other users change it.
fn write(unit: &Unit) -> std::io::Result<()> {
    unit.file.parent().map_or(Ok(()), |dir| DirBuilder::new().recursive(true).mode(0o755).create(dir))?;
    let mut file = File::options().write(true).create(true).truncate(true).mode(0o644).open(&unit.file)?;
    file.write_all(unit.text.as_bytes())
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Without systemd, for example in a container, the unit is written all the same.
fn systemctl(arguments: &[&str]) -> bool {
    let mut command = Command::new("systemctl");
    if !is_root() {
        command.arg("--user");
    }
    command.args(arguments).output().is_ok_and(|output| output.status.success())
}

fn unit(service: &ServiceName) -> Result<Unit, Trouble> {
    let name = format!("smrcloud-{service}.service");
    let units = if is_root() {
        PathBuf::from("/etc/systemd/system")
    } else {
        let variable =
            |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let config =
            variable("XDG_CONFIG_HOME").or_else(|| variable("HOME").map(|home| home.join(".config")));
        config.ok_or_else(|| Trouble::new("neither HOME nor XDG_CONFIG_HOME is set"))?.join("systemd/user")
    };
    let program = std::env::current_exe().map_err(Trouble::new)?;
    let home = std::path::absolute(services::home()?.path()).map_err(Trouble::new)?;
    let text = text(service, &program, &home)?;
    Ok(Unit { file: units.join(&name), name, text, enabled: false })
}

/// The unit. If the supervisor fails, the replicas continue, and systemd starts another one.
fn text(service: &ServiceName, program: &Path, home: &Path) -> Result<String, Trouble> {
    let (program, home) = (quoted(program)?, quoted(home)?);
    Ok(format!(
        "[Unit]\n\
         Description=The replicated service {service}\n\
         Wants=network-online.target\n\
         After=network-online.target\n\
         \n\
         [Service]\n\
         Environment=\"SMRCLOUD_HOME={home}\"\n\
         ExecStart=\"{program}\" supervise {service} --system\n\
         KillMode=process\n\
         OOMPolicy=continue\n\
         Restart=on-failure\n\
         RestartSec=5\n\
         LimitMEMLOCK=infinity\n\
         \n\
         [Install]\n\
         WantedBy={}\n",
        if is_root() { "multi-user.target" } else { "default.target" }
    ))
}

/// Adds the variables by which a service finds its tools and its engines. systemd has other values.
fn with_environment(
    unit: &str,
    variable: impl Fn(&'static str) -> Option<OsString>,
) -> Result<String, Trouble> {
    let mut lines = "[Service]\n".to_owned();
    for name in ["PATH"].into_iter().chain(smr_docker::VARIABLES) {
        if let Some(value) = variable(name) {
            lines += &format!("Environment=\"{name}={}\"\n", quoted(Path::new(&value))?);
        }
    }
    Ok(unit.replacen("[Service]\n", &lines, 1))
}

/// A path within double quotes, as systemd.syntax(7) wants it.
fn quoted(path: &Path) -> Result<String, Trouble> {
    let text = path.to_str().filter(|text| !text.contains(char::is_control));
    let text = text.ok_or_else(|| Trouble::new(format!("no unit can name the path {}", path.display())))?;
    Ok(text.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_gets_the_search_path_of_its_installer() {
        let unit = with_environment("[Service]\nA=1\n", |name| (name == "PATH").then(|| "/5%:/bin".into()));
        assert_eq!(unit.expect("text"), "[Service]\nEnvironment=\"PATH=/5%%:/bin\"\nA=1\n");
    }

    #[test]
    fn a_unit_gets_the_docker_context_of_its_installer() {
        let unit = with_environment("[Service]\n", |name| (name == "DOCKER_CONTEXT").then(|| "rack".into()));
        assert_eq!(unit.expect("text"), "[Service]\nEnvironment=\"DOCKER_CONTEXT=rack\"\n");
    }

    #[test]
    fn an_upgrade_changes_only_the_program_in_the_unit_of_its_own_home() {
        let name = ServiceName::new("kv").expect("a name");
        let unit = |program, home| text(&name, Path::new(program), Path::new(home)).expect("text");
        let (installed, fresh) = (unit("/5%/old", "/srv") + "User=kv\n", unit("/new", "/srv"));
        let is_old = |program: &Path| program == Path::new("/5%/old");
        assert_eq!(renewed(&installed, &fresh, is_old), Some(fresh.clone() + "User=kv\n"));
        assert_eq!(renewed(&installed, &unit("/new", "/other"), is_old), None);
        assert_eq!(renewed(&installed, &fresh, |_| false), None);
    }

    #[test]
    fn paths_reach_systemd_as_they_are() {
        let name = ServiceName::new("kv").expect("a name");
        let unit =
            text(&name, Path::new("/opt/50% \"a\\b\" $x/smrcloud"), Path::new("/srv/$x")).expect("text");
        assert!(
            unit.contains(r#"ExecStart="/opt/50%% \"a\\b\" $x/smrcloud" supervise kv --system"#),
            "{unit}"
        );
        assert!(unit.contains(r#"Environment="SMRCLOUD_HOME=/srv/$x""#), "{unit}");
        assert!(text(&name, Path::new("/a\nb"), Path::new("/")).is_err());
    }
}
