//! Agents on plain Linux machines, which the system's `ssh` reaches. Keys, jump hosts and known hosts are
//! those of its configuration.
//!
//! ```text
//!   ~/.local/state/smrcloud/bin/DIGEST   this program, copied again if its digest is another
//!   ~/.local/state/smrcloud/agents/NAME  the directory of an agent
//! ```
//!
//! The script `start` in that directory starts the agent, now and after a reboot; see `boot.sh`.

mod housekeeping;

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use smr_node::program;
use smr_plan::place::SshTarget;
use smr_plan::{Place, PlaceKind, PlaceName, ServiceName};
use smr_text::untrusted::one_line;
use tokio::io::{AsyncWriteExt, copy};
use tokio::process::Command;
use tokio::time::timeout;

use super::ProviderError;
use super::reservations::{self, Reservations};
use crate::agent::{PORT_TAKEN, TOKEN_VARIABLE};
use crate::new_agent::{AfterReboot, AgentState, NewAgent, Remains, own_digest};

/// How long `ssh` may take to connect.
const CONNECT_SECONDS: u32 = 5;

/// How long a script may run there.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the copy of this program may take, also over a slow line.
const COPY_TIMEOUT: Duration = Duration::from_secs(600);

/// How long an agent and its replica may take to end.
const END_SECONDS: u32 = 15;

/// Exit code of `ssh` if it cannot connect.
const UNREACHABLE: i32 = 255;

/// Exit code of `flock`, and of the script around it, if there is no such directory.
const NO_FILE: i32 = 66;

/// Exit code of the script that receives this program, if other bytes arrive.
const DAMAGED: i32 = 65;

/// Where the directories of agents are.
pub(super) const AGENTS: &str = "~/.local/state/smrcloud/agents";

/// Begins each script. Nothing in it comes from users, except names that contain no special characters.
const BASE: &str = "set -eu; umask 077; cd; mkdir -p .local/state/smrcloud/bin .local/state/smrcloud/agents; cd \
                    .local/state/smrcloud";

/// Functions that have the machine start agents after a reboot.
const BOOT: &str = include_str!("boot.sh");

/// Succeeds if an agent would start after a reboot. Only an attempt shows whether a crontab can be written.
const STARTS_AT_BOOT: &str = "umask 077; register probe && unregister probe";

/// Succeeds if a confined replica outlasts the login. cron does not help with that.
const KEEPS_SCOPES: &str = "! needs_own_systemd || lingers";

/// Runs the pack that arrives as input. `/tmp` may forbid executables.
const ASK_NAME: &str = "dir=$PWD/bin/try.$$; trap \"rm -rf \\\"\\$dir\\\"\" EXIT; mkdir -p \"$dir\"; cat >\"$dir/pack\"; \
                        chmod 700 \"$dir/pack\"; \"$dir/pack\" name \"$dir\"";

/// Deletes the directory of an agent, which is the current one. Mount points stay, without files.
const ERASE: &str = "cd ..; rm -rf \"$OLDPWD\" || [ -z \"$(find \"$OLDPWD\" -name lost+found -prune -o ! -type d -print 2>&1)\" ]";

/// Follows [`ERASE`]. The last agent takes the programs with it.
const ERASE_PROGRAMS: &str =
    "cd ..; if rmdir agents 2>/dev/null; then rm -rf bin; cd ..; rmdir smrcloud 2>/dev/null || true; fi";

pub(super) struct Machine {
    place: PlaceName,
    target: SshTarget,
}

impl Machine {
    pub(super) fn new(place: &Place, target: SshTarget) -> Machine {
        Machine { place: place.name.clone(), target }
    }

    /// Checks that an agent can be started there.
    pub(super) async fn check(&self) -> Result<AfterReboot, ProviderError> {
        self.program().await?;
        let starts = self.run(&format!("{BOOT}{STARTS_AT_BOOT}")).await?.status.success();
        Ok(if starts { AfterReboot::Starts } else { AfterReboot::NeedsSupervisor })
    }

    /// Starts an agent. Returns false if one of its ports is in use.
    pub(super) async fn start(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        let program = self.program().await?;
        let token = agent.token.as_ref().map(|token| token.reveal()).unwrap_or_default();
        let (name, port, administrator) = (agent.name(), agent.port, agent.administrator);
        // cron and systemd have a shorter `PATH` than a login, and the application may need it.
        let start = format!(
            "set -e; umask 077; cd; cd .local/state/smrcloud; PATH=$(cat agents/{name}/path); export PATH; \
             exec bin/{program} agent --background --dir \"$PWD/agents/{name}\" --port {port} \
             --administrator {administrator}"
        );
        // A replica that runs matters more than its next reboot.
        let script = format!(
            "{BOOT}{BASE}; mkdir -p agents/{name}; cd agents/{name}; \
             keep() {{ test \"$(cat $1 2>/dev/null)\" = \"$2\" || {{ printf '%s\\n' \"$2\" >$1.new && mv $1.new $1; }}; }}; \
             keep path \"$PATH\"; keep start '{start}'; register {name} || true; \
             {TOKEN_VARIABLE}={token} exec sh start"
        );
        let started = self.run(&script).await?;
        match started.status.code() {
            Some(0) => Ok(true),
            Some(code) if code == i32::from(PORT_TAKEN) => Ok(false),
            _ => Err(self.failed("start an agent", &started)),
        }
    }

    pub(super) async fn reservations(&self) -> Result<Reservations, ProviderError> {
        let listed = self.run(&format!("cd {AGENTS} && {}", reservations::LIST)).await?;
        Ok(Reservations::read(&String::from_utf8_lossy(&listed.stdout)))
    }

    pub(super) async fn state(&self, agent: &NewAgent) -> AgentState {
        // The agent holds this lock as long as it runs. Without its directory, nothing is created.
        let script = format!("cd {AGENTS}/{} || exit {NO_FILE}; flock --nonblock lock true", agent.name());
        match self.run(&script).await.ok().and_then(|output| output.status.code()) {
            Some(0) => AgentState::Ended,
            Some(1) => AgentState::Runs,
            Some(NO_FILE) => AgentState::Lost,
            _ => AgentState::Unknown,
        }
    }

    pub(super) async fn has_service(&self, service: &ServiceName) -> Result<bool, ProviderError> {
        let script = format!("ls {AGENTS} | grep -qx 'smrcloud-{service}-[0-9][0-9]*i*-[^-]*'");
        Ok(self.run(&script).await?.status.success())
    }

    pub(super) async fn remove(&self, agent: &NewAgent, remains: Remains) -> Result<(), ProviderError> {
        match remains {
            Remains::Data => self.end(agent, "true").await,
            Remains::Nothing => self.end(agent, &format!("{ERASE}; {ERASE_PROGRAMS}")).await,
        }
    }

    /// Leaves the programs for the next agent.
    pub(super) async fn remove_temporary(&self, agent: &NewAgent) -> Result<(), ProviderError> {
        self.end(agent, ERASE).await
    }

    async fn end(&self, agent: &NewAgent, rest: &str) -> Result<(), ProviderError> {
        let removed = self.run(&format!("{BOOT}{}", ending(&agent.name(), rest))).await?;
        if removed.status.success() { Ok(()) } else { Err(self.failed("remove a replica", &removed)) }
    }

    /// Copies this program there, unless an intact copy is there already. Returns its name.
    async fn program(&self) -> Result<String, ProviderError> {
        let (path, name) = (program::this(), own_digest()?.to_string());
        // The assignment passes on the exit code if there is no `sha256sum`.
        let verify = |file: &str| format!("sum=$(sha256sum < {file}); test \"${{sum%% *}}\" = {name}");
        let file = format!("bin/{name}");
        let known = self.run(&format!("{BASE}; test -x {file}; {}", verify(&file))).await?;
        match known.status.code() {
            Some(0) => return Ok(name),
            Some(1) => {}
            _ => return Err(self.failed("look for the agent's program", &known)),
        }
        // For `cat`, a cut connection is an ordinary end of its input. A power cut leaves a part behind,
        // which a later copy deletes. The login shell may be another one than `sh`.
        let script = format!(
            "sh -c '{BASE}; find bin -name \"new.*\" -mmin +{} -exec rm -f {{}} + || true; \
             trap \"rm -f bin/new.$$\" EXIT; cat > bin/new.$$; {} || exit {DAMAGED}; \
             chmod 700 bin/new.$$; mv bin/new.$$ {file}'",
            COPY_TIMEOUT.as_secs() / 60,
            verify("bin/new.$$")
        );
        let copied = self.send(&path, &script).await?;
        match copied.status.code() {
            Some(0) => Ok(name),
            Some(DAMAGED) => Err(ProviderError::Site {
                place: self.place.clone(),
                why: format!(
                    "the agent's program arrived at {} with another SHA-256; try again",
                    self.target
                ),
            }),
            _ => Err(self.failed("copy the agent's program", &copied)),
        }
    }

    /// Runs a command line there, with a file as its input.
    async fn send(&self, path: &Path, line: &str) -> Result<Output, ProviderError> {
        let mut code = Vec::new();
        let read = smr_os::engine::self_contained(path).and_then(|mut whole| whole.read_to_end(&mut code));
        read.map_err(|error| self.error(&error))?;
        let sent = async {
            let mut ssh = self.ssh(line).spawn()?;
            let mut input = ssh.stdin.take().expect("it is a pipe");
            // If this fails, `ssh` says why.
            let _ = copy(&mut &code[..], &mut input).await;
            drop(input);
            ssh.wait_with_output().await
        };
        let sent = timeout(COPY_TIMEOUT, sent).await.unwrap_or_else(|late| Err(late.into()));
        sent.map_err(|error| self.error(&error))
    }

    /// Runs a script there. It arrives over standard input, because other users see arguments.
    async fn run(&self, script: &str) -> Result<Output, ProviderError> {
        // The shell runs nothing of a group whose end does not arrive.
        let script = format!("{{ {script}; }}\n");
        let running = async {
            let mut ssh = self.ssh("sh -s").spawn()?;
            let mut input = ssh.stdin.take().expect("it is a pipe");
            let _ = input.write_all(script.as_bytes()).await;
            drop(input);
            ssh.wait_with_output().await
        };
        let output = timeout(SCRIPT_TIMEOUT, running).await.unwrap_or_else(|late| Err(late.into()));
        let output = output.map_err(|error| self.error(&error))?;
        if output.status.code() == Some(UNREACHABLE) {
            Err(self.failed("connect", &output))
        } else {
            Ok(output)
        }
    }

    fn ssh(&self, script: &str) -> Command {
        let mut command = Command::new("ssh");
        // The user's configuration may ask for a terminal, which would change the bytes of a copy and echo
        // the token, or for a command of its own.
        command.args(["-T", "-o", "RemoteCommand=none"]);
        command.args(["-o", "BatchMode=yes", "-o", &format!("ConnectTimeout={CONNECT_SECONDS}")]);
        if let Some(port) = self.target.port {
            command.args(["-p", &port.to_string()]);
        }
        if let Some(user) = &self.target.user {
            command.args(["-l", user]);
        }
        command.args(["--", &self.target.name, script]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    fn error(&self, error: &std::io::Error) -> ProviderError {
        ProviderError::Site { place: self.place.clone(), why: format!("`ssh` fails: {error}") }
    }

    fn failed(&self, what: &str, output: &Output) -> ProviderError {
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.lines().rfind(|line| !line.trim().is_empty());
        let why = last.map_or_else(|| output.status.to_string(), one_line);
        ProviderError::Site {
            place: self.place.clone(),
            why: format!("cannot {what} at {}: {why}", self.target),
        }
    }
}

/// Checks that a confined replica can run at an `ssh` place while its user is not logged in.
///
/// # Errors
/// The machine does not answer, or the replica would end with the login.
pub async fn check_lingering(place: &Place) -> Result<(), ProviderError> {
    let PlaceKind::Ssh(target) = &place.kind else { return Ok(()) };
    if Machine::new(place, target.clone()).run(&format!("{BOOT}{KEEPS_SCOPES}")).await?.status.success() {
        return Ok(());
    }
    let why = format!(
        "a confined replica needs the systemd of its user, which runs only during a login at {target}; type \
         `loginctl enable-linger` there"
    );
    Err(ProviderError::Site { place: place.name.clone(), why })
}

/// Has a temporary copy of a pack start its application at a place, and print its name.
///
/// # Errors
/// The machine does not answer.
pub async fn ask_name(place: &Place, target: &SshTarget, pack: &Path) -> Result<Output, ProviderError> {
    let machine = Machine::new(place, target.clone());
    let output = machine.send(pack, &format!("sh -c '{BASE}; {ASK_NAME}'")).await?;
    if output.status.code() == Some(UNREACHABLE) {
        Err(machine.failed("connect", &output))
    } else {
        Ok(output)
    }
}

/// The script that ends an agent, and runs `rest` in its directory. An agent that holds the lock runs, so the
/// process is its own. A crontab that cannot be written must not keep a replica running.
fn ending(name: &str, rest: &str) -> String {
    format!(
        "{BASE}; if cd agents/{name} 2>/dev/null; then flock --nonblock lock true || kill \"$(cat pid)\"; \
         flock --timeout {END_SECONDS} lock true; {rest}; fi; cd; unregister {name} || true"
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Stand-ins for the commands of a machine. Its crontab is the file `table`.
    const MACHINE: &str = r#"
        crontab() {
            case $1 in
            -l) test ! -e denied || { echo 'not allowed' >&2; return 1; }
                cat table 2>/dev/null || { echo 'no crontab for user' >&2; return 1; } ;;
            -r) rm table ;;
            -) test ! -e full && cat >table ;;
            esac
        }
        loginctl() { cat linger; }
        has_cron() { test -e cron && entries >/dev/null; }
        set -eu
    "#;

    fn run(home: &tempfile::TempDir, script: &str) {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("{BOOT}{MACHINE}{script}")]).env("HOME", home.path()).current_dir(home);
        assert!(shell.status().unwrap().success(), "{script}");
    }

    #[test]
    fn the_other_lines_of_a_crontab_stay_as_they_are() {
        let home = tempfile::tempdir().unwrap();
        let (table, own) =
            (home.path().join("table"), b"SHELL=/bin/zsh\n\n# caf\xe9\n0 3 * * * printf '\\%s\\n' *\n");
        run(&home, "touch cron; register a; register a; test $(wc -l <table) = 1; unregister a");
        assert!(!table.exists());
        fs::write(&table, own).unwrap();
        run(&home, "register a & register ab & wait; register a; unregister ab; unregister other");
        let line = b"@reboot sh .local/state/smrcloud/agents/a/start >/dev/null 2>&1\n";
        assert_eq!(fs::read(&table).unwrap(), [&line[..], own].concat());
        run(&home, "unregister a; touch denied; if register a || set_entry a line; then exit 1; fi");
        assert_eq!(fs::read(&table).unwrap(), own);
    }

    #[test]
    fn without_cron_an_agent_gets_a_unit_only_if_its_user_lingers() {
        let home = tempfile::tempdir().unwrap();
        let units = home.path().join(".config/systemd/user");
        run(&home, "echo Linger=no >linger; if register a; then exit 1; fi");
        assert!(!units.exists());
        run(&home, "echo Linger=yes >linger; register a; register a");
        let unit = fs::read_to_string(units.join("default.target.wants/a.service")).unwrap();
        assert!(unit.ends_with("ExecStart=/bin/sh %h/.local/state/smrcloud/agents/a/start\n"), "{unit}");
        run(&home, "unregister a; test -z \"$(find .config ! -type d)\"");
    }

    #[test]
    fn a_crontab_that_cannot_be_written_starts_no_agent() {
        for (files, linger, code) in [("cron", "no", 0), ("cron full", "no", 1), ("cron full", "yes", 0)] {
            let home = tempfile::tempdir().unwrap();
            let machine = format!("touch {files}; echo Linger={linger} >linger; set +e");
            run(&home, &format!("{machine}; {STARTS_AT_BOOT}; test $? = {code} && ! grep -Rq probe ."));
        }
    }

    #[test]
    fn cron_does_not_replace_lingering_for_a_confined_replica() {
        let home = tempfile::tempdir().unwrap();
        for (needs, linger, code) in [(true, "no", 1), (true, "yes", 0), (false, "no", 0)] {
            let machine =
                format!("needs_own_systemd() {{ {needs}; }}; touch cron; echo Linger={linger} >linger");
            run(&home, &format!("{machine}; set +e; {KEEPS_SCOPES}; test $? = {code}"));
        }
    }

    #[test]
    fn an_agent_is_erased_although_the_crontab_cannot_be_written() {
        let home = tempfile::tempdir().unwrap();
        let base = home.path().join(".local/state/smrcloud");
        run(&home, &format!("touch cron; register a; register b; touch full; {BASE}; mkdir agents/a"));
        run(&home, &ending("a", ERASE));
        assert!(!base.join("agents/a").exists() && base.join("bin").exists());
        run(
            &home,
            &format!(
                "rm full; {BASE}; mkdir agents/b; {}",
                ending("b", &format!("{ERASE}; {ERASE_PROGRAMS}"))
            ),
        );
        assert!(!base.exists());
        run(&home, "test $(wc -l <table) = 1");
    }

    #[test]
    fn a_pack_is_asked_for_its_name_and_leaves_no_files() {
        let home = tempfile::tempdir().unwrap();
        let asked = format!("printf '#!/bin/sh\\necho $1' | sh -c '{BASE}; {ASK_NAME}'");
        run(&home, &format!("said=$({asked}); test $said = name; rmdir .local/state/smrcloud/bin"));
    }
}
