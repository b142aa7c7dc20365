//! Machines for tests: each has a network namespace with addresses and a name of its own, and may run a
//! Docker engine. A bridge connects them. They share the disk, so the test itself reaches the socket of each
//! engine.
//!
//! ```text
//!   test process --- unix socket --- engine -+- host a   10.77.0.2  fd77::2
//!                                            |
//!                                         bridge
//!                                            |
//!   test process --- unix socket --- engine -+- host b   10.77.0.3  fd77::3
//! ```
//!
//! Everything is removed when its value is dropped, also after a panic.

#![allow(dead_code, reason = "the tests of two crates use a part of it each")]

pub(crate) mod delay;
mod dockerd;
pub(crate) mod images;
mod names;
mod namespace;

use std::cell::Cell;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tempfile::TempDir;

pub(crate) use dockerd::Dockerd;
use names::Names;
pub(crate) use namespace::Namespace;

/// Tools without which there are no hosts.
const TOOLS: [&str; 4] = ["dockerd", "ip", "nsenter", "unshare"];

/// Lines with an address and a name.
const HOSTS_FILE: &str = "hosts.txt";

/// A bridge, and the names of the hosts at it.
pub(crate) struct Network {
    bridge: Namespace,
    hosts: Cell<u8>,
    dir: TempDir,
}

/// A machine of its own, but for its disk and process ids.
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) ipv4: Ipv4Addr,
    pub(crate) ipv6: Ipv6Addr,
    namespace: Arc<Namespace>,
    /// Names the end of its cable in the namespace of the bridge.
    cable: String,
    bridge: u32,
    dir: PathBuf,
}

impl Network {
    /// A network without hosts.
    pub(crate) fn new() -> Network {
        if let Some(why) = missing() {
            panic!("no engine can run here: {why}");
        }
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join(HOSTS_FILE), "127.0.0.1 localhost\n::1 localhost\n").expect("a file");
        let bridge = Namespace::new("true");
        bridge.ip("link add bridge type bridge");
        bridge.ip("link set bridge up");
        Network { bridge, hosts: Cell::new(1), dir }
    }

    /// Connects a new host. All hosts know its name.
    pub(crate) fn host(&self, name: &str) -> Host {
        self.connect(name, true)
    }

    /// As [`Network::host`], without an IPv4 address.
    pub(crate) fn host_with_ipv6(&self, name: &str) -> Host {
        self.connect(name, false)
    }

    fn connect(&self, name: &str, has_ipv4: bool) -> Host {
        let number = self.hosts.get() + 1;
        self.hosts.set(number);
        let (ipv4, ipv6) =
            (Ipv4Addr::new(10, 77, 0, number), Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, number.into()));
        let names = self.dir.path().join(HOSTS_FILE);
        let mut file = OpenOptions::new().append(true).open(&names).expect("the file with names");
        writeln!(file, "{ipv6} {name}").expect("a line");
        if has_ipv4 {
            writeln!(file, "{ipv4} {name}").expect("a line");
        }

        // An engine of this machine would otherwise lend its containerd.
        let own = "if [ -d /run/containerd ]; then mount -t tmpfs none /run/containerd; fi";
        let namespace = Namespace::new(&format!("mount --bind '{}' /etc/hosts && {own}", names.display()));
        let cable = format!("cable{number}");
        let pid = namespace.pid();
        self.bridge.ip(&format!("link add {cable} type veth peer name eth0 netns {pid}"));
        self.bridge.ip(&format!("link set {cable} master bridge up"));
        namespace.ip("link set lo up");
        if has_ipv4 {
            namespace.ip(&format!("address add {ipv4}/24 dev eth0"));
        }
        namespace.ip(&format!("address add {ipv6}/64 dev eth0 nodad"));
        namespace.ip("link set eth0 up");
        let dir = self.dir.path().join(name);
        fs::create_dir(&dir).expect("each host has another name");
        Host {
            name: name.to_owned(),
            ipv4,
            ipv6,
            namespace: Arc::new(namespace),
            cable,
            bridge: self.bridge.pid(),
            dir,
        }
    }
}

impl Host {
    /// Runs a program on this host. Its process id is that of the returned command's child.
    pub(crate) fn command(&self, program: impl AsRef<Path>) -> Command {
        self.namespace.command(program.as_ref())
    }

    /// Moves the calling thread into the network of this host.
    pub(crate) fn enter(&self) {
        let network = fs::File::open(format!("/proc/{}/ns/net", self.namespace.pid())).expect("a namespace");
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).expect("the right");
    }

    /// Starts a Docker engine with further options of `dockerd`. Its containers know the names of all hosts.
    pub(crate) fn engine(&self, options: &[&str]) -> Dockerd {
        let names = self.dir.with_file_name(HOSTS_FILE);
        let names = Names::serve(self.namespace.pid(), self.ipv4, names);
        let server = format!("--dns={}", self.ipv4);
        let options = options.iter().copied().chain([server.as_str()]).collect::<Vec<_>>();
        Dockerd::start(self.namespace.clone(), names, &self.dir, &options)
    }

    /// Both addresses.
    pub(crate) fn addresses(&self) -> [IpAddr; 2] {
        [self.ipv4.into(), self.ipv6.into()]
    }

    /// Kills everything that runs on this host.
    pub(crate) fn end_processes(&self) {
        self.namespace.end_processes();
    }

    /// Unplugs the cable. Packets in both directions are lost.
    pub(crate) fn cut(&self) {
        namespace::ip(self.bridge, &format!("link set {} down", self.cable));
    }

    pub(crate) fn heal(&self) {
        namespace::ip(self.bridge, &format!("link set {} up", self.cable));
    }
}

/// Why no host can be made here.
fn missing() -> Option<String> {
    let works = |program: &str, options: &[&str]| {
        let mut command = Command::new(program);
        command.args(options).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command.status().is_ok_and(|status| status.success())
    };
    let lacks = |tool: &&&str| !works("sh", &["-c", &format!("command -v {tool}")]);
    if let Some(tool) = TOOLS.iter().find(lacks) {
        return Some(format!("there is no `{tool}`"));
    }
    let mount = ["--net", "--mount", "--pid", "--fork", "mount", "-t", "tmpfs", "none", "/mnt"];
    (!works("unshare", &mount)).then(|| "it takes the right to make namespaces and to mount".to_owned())
}
