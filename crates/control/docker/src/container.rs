//! A container as it is asked for, and as its engine describes it.

use std::collections::BTreeMap;
use std::fmt;
use std::num::{NonZeroU32, NonZeroU64};

use bollard::models::{
    ContainerCreateBody, ContainerState, ContainerStateStatusEnum, HealthConfig, HostConfig,
    HostConfigLogConfig, Mount, MountType, PortBinding, RestartPolicy, RestartPolicyNameEnum,
};

use crate::image::DATA;

/// Label with the service to which a container or volume belongs.
pub const SERVICE_LABEL: &str = "com.smrcloud.service";

/// Label with the replica to which a container or volume belongs.
pub const REPLICA_LABEL: &str = "com.smrcloud.replica";

/// Size of a log file, and how many of them an engine keeps for a container.
const LOG_FILE_SIZE: &str = "10m";
const LOG_FILES: &str = "3";

/// Between two runs of the health command, in nanoseconds. Its time limit is the same.
const HEALTH_EVERY_NS: i64 = 10_000_000_000;

/// Nanoseconds of processor time in each second, for a thousandth of a core.
pub(crate) const MILLICORE_NS: i64 = 1_000_000;

/// A container to run. Its root is read-only, and its program has no privileges.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Container {
    pub name: String,
    pub service: String,
    pub replica: String,
    pub image: ImageId,
    /// Arguments of the program.
    pub command: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Name of the volume at [`DATA`]. Made if the engine does not have it.
    pub volume: String,
    pub network: Network,
    /// Most processor time, in thousandths of a core.
    pub millicores: Option<NonZeroU32>,
    /// Most memory. A program that needs more is killed.
    pub memory_bytes: Option<NonZeroU64>,
    /// A command with its arguments that succeeds while the container is healthy. `docker ps` shows the
    /// result.
    pub health: Vec<String>,
}

/// How a container is reached.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Network {
    /// It has a network of its own. The map has each of its TCP ports, and the port of the machine that leads
    /// to it, on all addresses.
    Bridge(BTreeMap<u16, u16>),
    /// It shares the addresses and ports of its machine, also the loopback address.
    Host,
}

/// What a container does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum State {
    Missing,
    /// Made, and never started.
    Created,
    Running,
    /// The program ended, and the engine starts it again.
    Restarting(Exit),
    Exited(Exit),
}

/// How the program of a container ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Exit {
    /// 128 and the number of the signal, if one ended it.
    pub code: i64,
    pub out_of_memory: bool,
}

impl Container {
    /// Labels of the container and its volume.
    pub(crate) fn ownership(&self) -> impl Iterator<Item = (String, String)> {
        [(SERVICE_LABEL.to_owned(), self.service.clone()), (REPLICA_LABEL.to_owned(), self.replica.clone())]
            .into_iter()
    }

    pub(crate) fn body(&self) -> ContainerCreateBody {
        ContainerCreateBody {
            image: Some(self.image.0.clone()),
            cmd: Some(self.command.clone()),
            env: Some(self.env.iter().map(|(name, value)| format!("{name}={value}")).collect()),
            exposed_ports: Some(self.published().map(|(port, _)| format!("{port}/tcp")).collect()),
            labels: Some(self.ownership().collect()),
            healthcheck: (!self.health.is_empty()).then(|| HealthConfig {
                test: Some(std::iter::once("CMD".to_owned()).chain(self.health.clone()).collect()),
                interval: Some(HEALTH_EVERY_NS),
                timeout: Some(HEALTH_EVERY_NS),
                ..HealthConfig::default()
            }),
            host_config: Some(self.host_config()),
            ..ContainerCreateBody::default()
        }
    }

    /// The ports of the container, each with that of the machine.
    fn published(&self) -> impl Iterator<Item = (&u16, &u16)> {
        let ports = match &self.network {
            Network::Bridge(ports) => Some(ports),
            Network::Host => None,
        };
        ports.into_iter().flatten()
    }

    fn host_config(&self) -> HostConfig {
        // Without an address, the port is published on all of them.
        let binding = |port: &u16| PortBinding { host_ip: None, host_port: Some(port.to_string()) };
        let ports =
            self.published().map(|(inner, outer)| (format!("{inner}/tcp"), Some(vec![binding(outer)])));
        let memory = self.memory_bytes.and_then(|bytes| i64::try_from(bytes.get()).ok());
        HostConfig {
            restart_policy: Some(RestartPolicy {
                name: Some(RestartPolicyNameEnum::UNLESS_STOPPED),
                maximum_retry_count: None,
            }),
            network_mode: (self.network == Network::Host).then(|| "host".to_owned()),
            port_bindings: Some(ports.collect()),
            nano_cpus: self.millicores.map(|millicores| i64::from(millicores.get()) * MILLICORE_NS),
            memory,
            // As much with swap as without: secrets in memory do not reach a disk.
            memory_swap: memory,
            ..confined(Some(self.volume.clone()))
        }
    }

    /// The port of the machine that was taken, if an engine says so.
    pub(crate) fn taken_port(&self, complaint: &str) -> Option<u16> {
        const TAKEN: [&str; 2] = ["port is already allocated", "address already in use"];
        let is_named =
            |port: &&u16| [" ", ":"].iter().any(|end| complaint.contains(&format!(":{port}{end}")));
        let ports = || self.published().map(|(_, port)| port);
        TAKEN
            .iter()
            .any(|words| complaint.contains(words))
            .then(|| ports().find(is_named).or(ports().next()).copied())?
    }
}

/// What all containers have in common. A volume without a name is removed with its container.
pub(crate) fn confined(volume: Option<String>) -> HostConfig {
    let log = [("max-size", LOG_FILE_SIZE), ("max-file", LOG_FILES)];
    HostConfig {
        readonly_rootfs: Some(true),
        security_opt: Some(vec!["no-new-privileges".to_owned()]),
        cap_drop: Some(vec!["ALL".to_owned()]),
        tmpfs: Some([("/tmp".to_owned(), String::new())].into()),
        mounts: Some(vec![Mount {
            target: Some(DATA.to_owned()),
            source: volume,
            typ: Some(MountType::VOLUME),
            ..Mount::default()
        }]),
        log_config: Some(HostConfigLogConfig {
            typ: Some("json-file".to_owned()),
            config: Some(log.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
        }),
        ..HostConfig::default()
    }
}

impl From<ContainerState> for State {
    fn from(state: ContainerState) -> State {
        let exit = Exit {
            code: state.exit_code.unwrap_or_default(),
            out_of_memory: state.oom_killed.unwrap_or_default(),
        };
        match state.status {
            Some(ContainerStateStatusEnum::CREATED) => State::Created,
            Some(ContainerStateStatusEnum::RESTARTING) => State::Restarting(exit),
            _ if state.running == Some(true) => State::Running,
            _ => State::Exited(exit),
        }
    }
}

/// Identifies an image of an engine. The image never changes, while its name may pass to another one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ImageId(pub String);

impl fmt::Display for ImageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container() -> Container {
        Container {
            name: "kv-0".to_owned(),
            service: "kv".to_owned(),
            replica: "0".to_owned(),
            image: ImageId("sha256:00".to_owned()),
            command: Vec::new(),
            env: BTreeMap::new(),
            volume: "kv-0".to_owned(),
            network: Network::Bridge([(80, 8080), (81, 8081)].into()),
            millicores: None,
            memory_bytes: None,
            health: Vec::new(),
        }
    }

    #[test]
    fn the_taken_port_is_found_in_what_engines_say() {
        for complaint in [
            "Bind for 0.0.0.0:8081 failed: port is already allocated",
            "failed to bind host port for 0.0.0.0:8081:172.17.0.2:81/tcp: address already in use",
            "listen tcp6 [::]:8081: bind: address already in use",
        ] {
            assert_eq!(container().taken_port(complaint), Some(8081), "{complaint}");
        }
        assert_eq!(container().taken_port("no space left on device"), None);
    }

    #[test]
    fn only_a_container_with_a_health_command_is_asked() {
        assert_eq!(container().body().healthcheck, None);
        let asked = Container { health: vec!["/program".to_owned()], ..container() };
        let test = asked.body().healthcheck.unwrap().test.unwrap();
        assert_eq!(test, ["CMD", "/program"]);
    }

    #[test]
    fn a_container_has_the_label_of_its_service() {
        let labels = container().body().labels.unwrap();
        assert_eq!(labels[SERVICE_LABEL], "kv");
    }
}
