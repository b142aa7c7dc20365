//! Lists the metrics endpoints of a service in a file for Prometheus' `file_sd_configs`. A replica that
//! is down stays in the file, so that an alert can see that it is.

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;

use serde::{Deserialize, Serialize};
use smr_machines::machine::Seen;
use smr_machines::reachable;
use smr_os::files::{FileError, Secrecy, read_json, write_atomically};
use smr_records::error::DeployError;
use smr_records::service::ServiceDir;
use smr_wire::ReplicaId;

use crate::inventory::replica_health::ReplicaHealth;

const BYTES_MAX: usize = 1 << 20;

/// An entry of the file. Prometheus adds the labels to all that it reads there.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Target {
    targets: [String; 1],
    labels: Labels,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Labels {
    service: String,
    component: Component,
    /// The number of the replica, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replica: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Component {
    Replica,
    Supervisor,
}

/// Where the metrics of a replica are, or were before it ended.
pub(crate) fn metrics_of(service: &ServiceDir, replica: ReplicaId, seen: &Seen) -> Option<String> {
    match &seen.public {
        Some(_) => seen.metrics.clone(),
        // The disk of the replica may be gone.
        None => find(&stored(service), Component::Replica, Some(&replica.to_string())),
    }
}

/// The address of the last supervisor in the file.
pub(crate) fn supervisor(service: &ServiceDir) -> Option<SocketAddr> {
    find(&stored(service), Component::Supervisor, None)?.parse().ok()
}

/// The port at which the last supervisor has its metrics.
pub fn supervisor_port(service: &ServiceDir) -> Option<u16> {
    Some(supervisor(service)?.port())
}

/// Writes the file if it has changed.
pub(crate) fn follow_targets(
    service: &ServiceDir,
    replicas: &[ReplicaHealth],
    supervisor: Option<SocketAddr>,
) -> Result<(), DeployError> {
    if targets(service, replicas, supervisor) == stored(service) {
        return Ok(());
    }
    // The command that holds the lock may erase the service. A later call writes the file.
    let Some(_lock) = service.try_lock()? else { return Ok(()) };
    if service.exists() {
        follow(service, replicas, supervisor)?;
    }
    Ok(())
}

/// As [`follow_targets`], for a command that has locked the service.
pub(crate) fn follow(
    service: &ServiceDir,
    replicas: &[ReplicaHealth],
    supervisor: Option<SocketAddr>,
) -> Result<(), FileError> {
    let targets = targets(service, replicas, supervisor);
    if targets == stored(service) {
        return Ok(());
    }
    let path = service.targets();
    let dir = path.parent().expect("the file is in a directory of its own");
    // Prometheus usually runs as another user. The directory above decides whether that one may enter.
    match DirBuilder::new().mode(0o755).create(dir) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(FileError::io(dir, error)),
        _ => {}
    }
    let json = serde_json::to_vec_pretty(&targets).expect("plain data with text keys");
    write_atomically(&path, &json, Secrecy::Public)
}

fn targets(service: &ServiceDir, replicas: &[ReplicaHealth], supervisor: Option<SocketAddr>) -> Vec<Target> {
    let target = |component, replica, address| Target {
        targets: [address],
        labels: Labels { service: service.name().to_string(), component, replica },
    };
    let replicas = replicas.iter().filter_map(|health| {
        Some(target(Component::Replica, Some(health.replica.to_string()), health.metrics.clone()?))
    });
    replicas
        .chain(supervisor.map(|at| target(Component::Supervisor, None, reachable(at).to_string())))
        .collect()
}

/// The entries of the file; none if it is missing or damaged, because it is written again then.
fn stored(service: &ServiceDir) -> Vec<Target> {
    read_json(&service.targets(), BYTES_MAX).ok().flatten().unwrap_or_default()
}

fn find(targets: &[Target], component: Component, replica: Option<&str>) -> Option<String> {
    let is_it = |labels: &Labels| labels.component == component && labels.replica.as_deref() == replica;
    targets.iter().find(|target| is_it(&target.labels)).map(|target| target.targets[0].clone())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use smr_fixtures::blueprint;
    use smr_machines::Provider;
    use smr_machines::process::Processes;
    use smr_node::Identity;
    use smr_node::serve::{PUBLIC_FILE, PublicFile};
    use smr_records::service::Home;

    use super::*;
    use crate::inventory::collection::tests::process_in;
    use crate::inventory::diagnosis::tests::up;

    #[tokio::test]
    async fn the_file_names_all_endpoints_and_keeps_that_of_a_replica_whose_disk_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
        service.create().unwrap();
        for (index, metrics) in [Some("0.0.0.0:7000"), None, Some("127.0.0.1:7002")].iter().enumerate() {
            let dir = service.replica(index);
            let replica = Identity::create_or_open(&dir).unwrap().public(
                smr_crypto::PublicKey([0; 32]),
                None,
                "x:1".to_owned(),
            );
            let file = PublicFile {
                replica,
                incarnations: None,
                pid: 1,
                metrics: metrics.map(|at| at.parse().unwrap()),
                begins: smr_replica::FORMAT,
            };
            fs::write(dir.join(PUBLIC_FILE), serde_json::to_vec(&file).unwrap()).unwrap();
        }
        let replicas = async || {
            let mut replicas = Vec::new();
            for index in 0..3 {
                let handle = process_in(service.replica(index));
                let seen = (&Processes::default() as &dyn Provider).look(&handle).await.unwrap();
                let replica = ReplicaId::at(index);
                let metrics = metrics_of(&service, replica, &seen);
                replicas.push(ReplicaHealth { replica, metrics, ..up(0) });
            }
            replicas
        };
        let at = "127.0.0.1:7009".parse().unwrap();
        follow_targets(&service, &replicas().await, Some(at)).unwrap();
        assert_eq!(supervisor(&service), Some(at));
        let read =
            || serde_json::from_slice::<serde_json::Value>(&fs::read(service.targets()).unwrap()).unwrap();
        let expected = serde_json::json!([
            { "targets": ["127.0.0.1:7000"], "labels": { "service": "kv", "component": "replica", "replica": "0" } },
            { "targets": ["127.0.0.1:7002"], "labels": { "service": "kv", "component": "replica", "replica": "2" } },
            { "targets": ["127.0.0.1:7009"], "labels": { "service": "kv", "component": "supervisor" } },
        ]);
        assert_eq!(read(), expected);
        fs::remove_dir_all(service.replica(2)).unwrap();
        follow_targets(&service, &replicas().await, None).unwrap();
        assert_eq!(read().as_array().unwrap()[..], expected.as_array().unwrap()[..2]);
        service.erase().unwrap();
        follow_targets(&service, &replicas().await, Some(at)).unwrap();
        assert!(!service.targets().exists(), "a supervisor that is late does not bring it back");
    }
}
