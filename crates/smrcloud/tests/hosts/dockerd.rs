//! A Docker engine of a host.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::names::Names;
use super::namespace::Namespace;

/// Far more than an engine takes on a slow machine.
const DEADLINE: Duration = Duration::from_secs(120);

const POLL: Duration = Duration::from_millis(20);

const CGROUPS: &str = "/sys/fs/cgroup";

/// An engine, its containers and its data. Its processes have a process namespace, in which all end with the
/// first one.
pub(crate) struct Dockerd {
    process: Child,
    host: Arc<Namespace>,
    dir: PathBuf,
    options: Vec<String>,
    _names: Names,
}

impl Dockerd {
    pub(super) fn start(host: Arc<Namespace>, names: Names, dir: &Path, options: &[&str]) -> Dockerd {
        let dir = dir.join("docker");
        fs::create_dir_all(&dir).expect("a directory");
        let enabled = Command::new("sh").args(["-c", include_str!("controllers.sh"), "sh", CGROUPS]).status();
        assert!(enabled.expect("a shell").success(), "containers cannot have limits");
        let options = Vec::from_iter(options.iter().map(|option| (*option).to_owned()));
        let process = spawn(&host, &dir, &options);
        let mut engine = Dockerd { process, host, dir, options, _names: names };
        engine.wait();
        engine
    }

    /// For `--engine`, from every host and from the test itself.
    pub(crate) fn address(&self) -> String {
        format!("unix://{}", self.socket().display())
    }

    /// Whether it is receiving or unpacking an image.
    pub(crate) fn is_loading(&self) -> bool {
        !folders(&self.dir.join("data/tmp")).is_empty()
    }

    /// Ends the engine and all containers at once, as a power cut does, and starts it again.
    pub(crate) fn restart(&mut self) {
        self.end();
        self.start_again();
    }

    pub(crate) fn start_again(&mut self) {
        self.process = spawn(&self.host, &self.dir, &self.options);
        self.wait();
    }

    fn socket(&self) -> PathBuf {
        self.dir.join("socket")
    }

    fn wait(&mut self) {
        let began = Instant::now();
        while !answers(&self.socket()) {
            let log = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
            let ended = self.process.try_wait().expect("its state");
            assert!(ended.is_none(), "the engine ended: {}", log());
            assert!(began.elapsed() < DEADLINE, "the engine does not answer: {}", log());
            sleep(POLL);
        }
    }

    /// Ends the engine and all containers at once, as a power cut does.
    pub(crate) fn end(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        // The last processes end a moment after the first one, and only then their groups can be removed.
        let began = Instant::now();
        while !remove_groups(Path::new(CGROUPS), &group(&self.dir), 2) && began.elapsed() < DEADLINE {
            sleep(POLL);
        }
    }
}

impl Drop for Dockerd {
    fn drop(&mut self) {
        self.end();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

fn spawn(host: &Namespace, dir: &Path, options: &[String]) -> Child {
    let path = |name: &str| dir.join(name).display().to_string();
    // These name processes of an engine that is gone.
    let _ = fs::remove_dir_all(path("exec"));
    let _ = fs::remove_file(path("pid"));
    let _ = fs::remove_file(path("socket"));
    let mut command = host.command(Path::new("unshare"));
    command.args(["--pid", "--fork", "--kill-child", "--mount", "--mount-proc", "dockerd"]);
    command.args(["--data-root", &path("data"), "--exec-root", &path("exec"), "--pidfile", &path("pid")]);
    command.args(["--host", &format!("unix://{}", path("socket")), "--cgroup-parent", &group(dir)]);
    command.args(["--exec-opt", "native.cgroupdriver=cgroupfs"]).args(options);
    let log = File::create(path("log")).expect("a file");
    command.stdin(Stdio::null()).stdout(log.try_clone().expect("a file")).stderr(log);
    command.spawn().expect("`nsenter` runs")
}

fn answers(socket: &Path) -> bool {
    let ask = || {
        let mut stream = UnixStream::connect(socket)?;
        stream.write_all(b"GET /_ping HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok::<_, std::io::Error>(answer)
    };
    ask().is_ok_and(|answer| answer.contains(" 200 "))
}

/// The control group of all containers, named after the directory, which no other engine has.
fn group(dir: &Path) -> String {
    let names = dir.iter().rev().skip(1).take(2).map(|name| name.to_string_lossy().replace('.', ""));
    format!("/smr-{}", names.collect::<Vec<_>>().join("-"))
}

/// Removes the empty groups that killed containers leave, in each hierarchy. Returns whether none is left.
fn remove_groups(under: &Path, name: &str, depth: u8) -> bool {
    let group = under.join(name.trim_start_matches('/'));
    let inner = if depth > 0 { folders(under) } else { Vec::new() };
    let is_left = |folder: &PathBuf| *folder != group && !remove_groups(folder, name, depth - 1);
    let left = inner.iter().filter(|folder| is_left(folder)).count();
    remove_empty(&group);
    left == 0 && !group.exists()
}

fn remove_empty(group: &Path) {
    folders(group).iter().for_each(|folder| remove_empty(folder));
    let _ = fs::remove_dir(group);
}

fn folders(under: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(under).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}
