//! A network namespace and a mount namespace, which a process holds open.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// Lives as long as this value. The process also ends with the test, because its input does.
pub(crate) struct Namespace(Child);

impl Namespace {
    /// `prepare` is a script that mounts what only these processes see.
    pub(crate) fn new(prepare: &str) -> Namespace {
        let mut holder = Command::new("unshare");
        holder.args([
            "--net",
            "--mount",
            "sh",
            "-c",
            &format!("{prepare} && echo ready && exec cat >/dev/null"),
        ]);
        let mut holder = holder.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a namespace");
        let mut said = String::new();
        let output = holder.stdout.take().expect("a pipe");
        BufReader::new(output).read_line(&mut said).expect("its output");
        let namespace = Namespace(holder);
        assert_eq!(said, "ready\n", "preparing the namespace failed");
        namespace
    }

    pub(crate) fn pid(&self) -> u32 {
        self.0.id()
    }

    /// A program that runs in the namespaces.
    pub(crate) fn command(&self, program: &Path) -> Command {
        enter(self.pid(), program)
    }

    /// Kills all processes in this namespace but the one that holds it open.
    pub(crate) fn end_processes(&self) {
        let network = |pid: &str| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
        let (holder, own) = (self.pid().to_string(), network(&self.pid().to_string()));
        for process in fs::read_dir("/proc").expect("processes").flatten() {
            let pid = process.file_name().to_string_lossy().into_owned();
            if pid != holder && own.is_some() && network(&pid) == own
                // A thread of the test may have entered the namespace.
                && let Some(pid) = pid.parse().ok().and_then(Pid::from_raw).filter(|pid| *pid != rustix::process::getpid())
            {
                // It may have ended with another one.
                let _ = kill_process(pid, Signal::KILL);
            }
        }
    }

    pub(crate) fn ip(&self, arguments: &str) {
        ip(self.pid(), arguments);
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A program that runs in the namespaces of a process.
pub(crate) fn enter(pid: u32, program: &Path) -> Command {
    let mut command = Command::new("nsenter");
    command.args(["--target", &pid.to_string(), "--net", "--mount", "--wdns=/", "--"]).arg(program);
    command
}

/// Runs `ip` in the namespaces of a process.
pub(crate) fn ip(pid: u32, arguments: &str) {
    let output = enter(pid, Path::new("ip")).args(arguments.split(' ')).output().expect("`ip` runs");
    assert!(output.status.success(), "ip {arguments}: {}", String::from_utf8_lossy(&output.stderr));
}
