//! The ports of an offer's machine, which the services of its customers share.

use std::fs::{self, Permissions};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;

use super::{Ssh, keygen};
use crate::hosts::Network;
use crate::processes::offer::scene::Scene;
use crate::processes::project::Project;

#[test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
fn extended_a_stopped_service_keeps_its_ports_and_none_of_them_has_metrics() {
    let (network, mut project) = (Network::new(), Project::new());
    let (host, key) = (network.host("berlin"), project.file("key"));
    keygen(&key);
    let _daemon = Ssh::start(&host, &key);
    host.enter();
    let options = "-F /dev/null -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null";
    project.write("ssh", &format!("#!/bin/sh\nexec /usr/bin/ssh {options} -i {key:?} \"$@\""));
    fs::set_permissions(project.file("ssh"), Permissions::from_mode(0o755)).expect("a mode");
    project.path.insert(0, project.file(""));
    let address = host.addresses()[0];
    project.write(
        "places.toml",
        &format!("[[place]]\nname = 'berlin'\nports = '7000-7029'\nssh = 'root@{address}'"),
    );
    let (scene, _server) = Scene::start(project, "--places places.toml");
    let first = create_beside_a_stopped_service(&scene);

    scene.run("provider", "down first");
    for port in [first.port() - 1, first.port()] {
        let _foreign = TcpListener::bind((first.ip(), port)).expect("a free port");
        let error = scene.refused("provider", "up first");
        assert!(error.contains(&port.to_string()) && !error.contains("lost"), "{error}");
    }
    scene.run("provider", "up first");
    assert_eq!(scene.run("provider", "call first get a"), "kept");
}

#[test]
#[ignore = "needs root; .ci/full runs it"]
fn extended_a_stopped_service_keeps_its_port_in_a_range_of_the_servers_own_machine() {
    let (network, project) = (Network::new(), Project::new());
    let host = network.host("server");
    host.enter();
    project.write("places.toml", "[[place]]\nname = 'here'\nports = '7000-7029'");
    let (scene, _server) = Scene::start(project, "--places places.toml");
    create_beside_a_stopped_service(&scene);
}

/// Returns the endpoint of the stopped service `first`, which then runs again.
fn create_beside_a_stopped_service(scene: &Scene) -> SocketAddr {
    let endpoint = || scene.json("provider", "descriptor first")["endpoints"][0].clone();
    scene.kv("provider", "first", "faults = 0");
    scene.run("provider", "call first put a kept");
    let before = endpoint();
    scene.run("provider", "down first");
    let customers = ["ann", "bob"];
    customers.iter().for_each(|name| drop(scene.customer(name, "")));
    std::thread::scope(|scope| {
        for name in customers {
            scope.spawn(move || scene.kv(name, name, "faults = 0"));
        }
    });
    scene.run("provider", "up first");
    assert_eq!((&*scene.run("provider", "call first get a"), &endpoint()), ("kept", &before));
    let first: SocketAddr = serde_json::from_value(before).expect("an address");
    assert!(TcpStream::connect((first.ip(), first.port() + 1)).is_err());
    first
}
