//! The folder of a project with a home of its own, and commands that keep running in it.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::homes;
use crate::processes::DEADLINE;
use crate::processes::deployed::signal;

pub(crate) struct Project {
    root: TempDir,
    /// The `PATH` of its commands.
    pub(crate) path: Vec<PathBuf>,
    /// The words before its shell, such as those that enter a namespace.
    pub(crate) prefix: Vec<String>,
}

impl Project {
    /// Its commands find the `smrcloud` of this build.
    pub(crate) fn new() -> Project {
        let program = Path::new(env!("CARGO_BIN_EXE_smrcloud"));
        let mut path = vec![program.parent().expect("a folder").to_owned()];
        path.extend(std::env::split_paths(&std::env::var_os("PATH").expect("a path")));
        let project = Project { root: tempfile::tempdir().expect("a directory"), path, prefix: Vec::new() };
        fs::create_dir(project.file("")).expect("a directory");
        homes::with_engine(&project.root.path().join("home"));
        project
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.root.path().join("shop").join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).expect("a file");
    }

    pub(crate) fn edit(&self, name: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.file(name)).expect("a file");
        assert!(text.contains(old), "{name} has no {old}");
        self.write(name, &text.replace(old, new));
    }

    pub(crate) fn output(&self, script: &str) -> Output {
        self.shell(script).output().expect("a shell")
    }

    /// The standard output of a script that must succeed.
    pub(crate) fn run(&self, script: &str) -> String {
        let output = self.output(script);
        let [said, complained] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        assert!(output.status.success(), "{script}: {said}{complained}");
        said.trim_end().to_owned()
    }

    /// Starts a command that prints a line of JSON for each event.
    pub(crate) fn start(&self, line: &str) -> Running {
        let mut child = self.shell(&format!("exec {line}")).stdout(Stdio::piped()).spawn().expect("a shell");
        let (lines, (sender, events)) =
            (BufReader::new(child.stdout.take().expect("a pipe")).lines(), channel());
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Running { child, events }
    }

    /// The processes that work in the project or in its home.
    pub(crate) fn processes(&self) -> Vec<PathBuf> {
        let is_here = |process: &PathBuf| {
            fs::read_link(process.join("cwd")).is_ok_and(|dir| dir.starts_with(self.root.path()))
        };
        fs::read_dir("/proc")
            .expect("the processes")
            .flatten()
            .map(|entry| entry.path())
            .filter(is_here)
            .collect()
    }

    fn shell(&self, script: &str) -> Command {
        let words = Vec::from_iter(self.prefix.iter().map(String::as_str).chain(["bash", "-ec", script]));
        let mut shell = Command::new(words[0]);
        shell.args(&words[1..]).current_dir(self.file("")).stdin(Stdio::null());
        shell.env("PATH", std::env::join_paths(&self.path).expect("a path")).env_remove("SMRCLOUD");
        shell.env("SMRCLOUD_HOME", self.root.path().join("home"));
        shell
    }
}

/// A command that is interrupted when this value is dropped.
pub(crate) struct Running {
    child: Child,
    events: Receiver<String>,
}

impl Running {
    /// Waits for an event that has this text. A refusal that was not waited for fails the test.
    pub(crate) fn until(&self, text: &str) -> Value {
        loop {
            let line =
                self.events.recv_timeout(DEADLINE * 10).unwrap_or_else(|why| panic!("no {text}: {why}"));
            println!("{line}");
            let event: Value = serde_json::from_str(&line).expect("JSON");
            if line.contains(text) {
                return event;
            }
            assert_ne!(event["event"], "refused");
        }
    }

    /// Waits until its gateway answers, and returns the address.
    pub(crate) fn address(&self) -> String {
        self.until(r#""listen":"#)["listen"].as_str().expect("an address").to_owned()
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether it ends with success after Ctrl-C.
    pub(crate) fn interrupt(&mut self) -> bool {
        if self.child.try_wait().expect("a child").is_none() {
            signal(self.child.id(), Signal::INT);
        }
        self.child.wait().expect("a child").success()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.interrupt();
    }
}

/// The status and body of the answer of a gateway.
pub(crate) fn post(address: &str, path: &str, body: &Value) -> io::Result<(u16, Value)> {
    let (mut stream, body, mut answer) = (TcpStream::connect(address)?, body.to_string(), String::new());
    let head = format!("Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("POST {path} HTTP/1.0\r\n{head}\r\n\r\n{body}").as_bytes())?;
    stream.read_to_string(&mut answer)?;
    let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok());
    let (status, (_, body)) =
        status.zip(answer.split_once("\r\n\r\n")).ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((status, serde_json::from_str(body)?))
}

pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the repository")
}
