//! etcd with its default settings, and TLS to clients and between members.

use std::path::Path;
use std::process::Command;

use super::cluster::{Member, System};
use crate::process::{Trouble, output};
use crate::root;

pub(super) const SYSTEM: System = System { name: "etcd", provide, warm_rounds: 1, generator, server };

const MODULE: &str = "go.etcd.io/etcd/server/v3";

/// Builds the version with which the suites of etcd's API compare. Debian's is years older.
fn provide(folder: &Path) -> Result<String, Trouble> {
    let suites = root().join("crates/smrcloud/tests/etcd");
    let go = |arguments: &[&str]| {
        let mut go = Command::new("go");
        go.args(arguments).current_dir(&suites);
        go
    };
    output(go(&["build", "-buildvcs=false", "-o"]).arg(folder.join("etcd")).arg(MODULE))?;
    let version = output(&mut go(&["list", "-m", "-f", "{{.Version}}", MODULE]))?;
    Ok(version.trim().trim_start_matches('v').to_owned())
}

fn generator(folder: &Path) -> Result<Command, Trouble> {
    let (source, program) = (root().join("crates/tools/xtask/peers/etcd"), folder.join("load"));
    output(Command::new("go").args(["build", "-buildvcs=false", "-o"]).arg(&program).current_dir(source))?;
    Ok(Command::new(program))
}

fn server(folder: &Path, member: &Member, all: &[Member]) -> Result<Command, Trouble> {
    let url = |port| format!("https://127.0.0.1:{port}");
    let cluster: Vec<String> =
        all.iter().map(|member| format!("{}={}", member.id, url(member.member_port))).collect();
    let (clients, members) = (url(member.client_port), url(member.member_port));
    let mut etcd = Command::new(folder.join("etcd"));
    etcd.args(["--name", &member.id.to_string(), "--initial-cluster", &cluster.join(",")])
        .args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients])
        .args(["--listen-peer-urls", &members, "--initial-advertise-peer-urls", &members])
        .args(["--cert-file", "certificate.pem", "--key-file", "key.pem"])
        .args(["--peer-cert-file", "certificate.pem", "--peer-key-file", "key.pem"])
        .args(["--peer-trusted-ca-file", "certificate.pem", "--peer-client-cert-auth"])
        .args(["--logger", "zap", "--log-level", "error"]);
    Ok(etcd)
}
