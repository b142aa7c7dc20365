//! Five machines with `sshd`, and the host of their provider.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use crate::hosts::{Host, Network};
use crate::processes::places::{Ssh, keygen, shell};
use crate::processes::project::Project;

pub(super) const PLACES: [&str; 5] = ["berlin", "oslo", "paris", "rome", "vienna"];

pub(super) const AGENTS: &str = "~/.local/state/smrcloud/agents";

pub(super) struct Fleet {
    daemons: [Ssh; 5],
    pub(super) hosts: [Host; 5],
    pub(super) user: Host,
    pub(super) network: Network,
    key: PathBuf,
}

impl Fleet {
    /// Moves the calling thread to the provider's host. The project has `places.toml`, with so many `cores`
    /// at each place.
    pub(super) fn start(cores: u32) -> (Fleet, Project) {
        let (network, mut project) = (Network::new(), Project::new());
        let (user, hosts, key) =
            (network.host("user"), PLACES.map(|name| network.host(name)), project.file("key"));
        keygen(&key);
        let daemons = hosts.each_ref().map(|host| Ssh::start(host, &key));
        user.enter();
        project.write("ssh", &format!("#!/bin/sh\nexec /usr/bin/ssh -F /dev/null -i {key:?} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \"$@\""));
        fs::set_permissions(project.file("ssh"), Permissions::from_mode(0o755)).expect("a mode");
        project.path.insert(0, project.file(""));
        let place = |Host { name, ipv4, .. }: &Host| {
            format!("[[place]]\nname = '{name}'\nssh = 'root@{ipv4}'\ncores = {cores}\n")
        };
        project.write("places.toml", &hosts.each_ref().map(place).concat());
        (Fleet { daemons, hosts, user, network, key }, project)
    }

    /// The names of the agents on each machine.
    pub(super) fn agents(&self) -> [String; 5] {
        self.hosts.each_ref().map(|host| shell(host, &format!("ls {AGENTS} || true")))
    }

    pub(super) fn pids(&self) -> [String; 5] {
        self.hosts.each_ref().map(|host| shell(host, &format!("cat {AGENTS}/*/pid || true")))
    }

    /// No connection is closed: packets to the machine are lost.
    pub(super) fn power_off(&mut self, machine: usize) {
        self.hosts[machine].cut();
        self.daemons[machine].end(&self.hosts[machine]);
    }

    pub(super) fn power_on(&mut self, machine: usize) {
        self.hosts[machine].heal();
        self.daemons[machine].start_again(&self.hosts[machine], &self.key);
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.hosts.iter().for_each(Host::end_processes);
    }
}
