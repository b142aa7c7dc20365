//! Where replicas run: a place is an engine, a machine or a part of a cluster that takes some of them.

mod cluster;
mod cores;
mod limits;
mod machine;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use cluster::Cluster;
pub use cores::{BadCores, Cores, Millicores};
pub(crate) use limits::unenforced_cores;
pub use machine::{BadMachine, Engine, Host, SshTarget};

/// A place for replicas, as a blueprint stores it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    pub name: PlaceName,
    /// Places of one zone may fail together.
    pub zone: ZoneName,
    pub kind: PlaceKind,
    /// Under which clients and other replicas reach the place. A loopback address if all places are on this
    /// machine.
    pub address: Host,
    /// Free for services. None: any port may be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<PortRange>,
    /// Processor cores for each replica. None: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cores: Option<Cores>,
    /// Memory for each replica. None: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Most replicas of a service here. None: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas_max: Option<u16>,
    /// The image of a Docker place that has the application's interpreter. None: containers have only
    /// SMRCloud. In a cluster, it is the whole image of the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    #[serde(default, skip_serializing_if = "Traits::is_empty")]
    pub traits: Traits,
}

/// What the planner knows about a place. Replicas do not depend on it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Traits {
    /// Zones of one region may fail together. All places without one share a region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<ZoneName>,
    /// For a replica and month, in hundredths. None: it costs nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub price_cents: Option<u64>,
    /// Places of one platform may have the same vulnerability. In lower case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
    /// Of its machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures_per_1000_years: Option<u64>,
    /// After a failure of its machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair_ms: Option<u64>,
}

impl Traits {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Traits::default()
    }
}

impl Place {
    /// Ports of a replica, one after the other: of its agent, its own, and that of its metrics.
    pub const PORTS_PER_REPLICA: u16 = 3;

    /// This machine, without limits.
    #[must_use]
    pub fn here(name: PlaceName) -> Place {
        Place {
            zone: ZoneName::from(&name),
            name,
            kind: PlaceKind::Here,
            address: Host::LOOPBACK,
            ports: None,
            cores: None,
            memory_bytes: None,
            replicas_max: None,
            image: None,
            traits: Traits::default(),
        }
    }

    /// A loopback address of `ssh` or of an engine may be a tunnel. Then `address` names the machine.
    pub(crate) fn is_on_this_machine(&self) -> bool {
        matches!(self.kind, PlaceKind::Here | PlaceKind::Docker(Engine::Unix(_)))
            || (self.kind.host().is_none() && self.address.is_loopback())
    }

    pub(crate) fn shares_machine_with(&self, other: &Place) -> bool {
        // The pods of a service keep to different nodes.
        if self.cluster().or(other.cluster()).is_some() {
            return self.name == other.name;
        }
        (self.is_on_this_machine() && other.is_on_this_machine())
            || (self.kind.host().is_some() && self.kind.host() == other.kind.host())
            || (!self.address.is_loopback() && self.address == other.address)
    }

    /// The number of replicas of a service that fit here.
    #[must_use]
    pub fn room(&self) -> usize {
        let per_replica = usize::from(Place::PORTS_PER_REPLICA);
        let ports = self.ports.map_or(usize::MAX, |ports| ports.iter().count() / per_replica);
        self.replicas_max.map_or(usize::MAX, usize::from).min(ports)
    }
}

/// What runs the replicas of a place.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PlaceKind {
    /// This machine, as processes.
    Here,
    /// A Linux machine, as processes.
    Ssh(SshTarget),
    /// A Docker engine, as containers.
    Docker(Engine),
    /// A Kubernetes cluster, as pods.
    Kubernetes(Box<Cluster>),
}

impl PlaceKind {
    /// The host of the machine. None: this machine, or nodes that a cluster chooses.
    #[must_use]
    pub fn host(&self) -> Option<&Host> {
        let host = match self {
            PlaceKind::Here | PlaceKind::Docker(Engine::Unix(_)) | PlaceKind::Kubernetes(_) => return None,
            PlaceKind::Ssh(target) | PlaceKind::Docker(Engine::Ssh(target)) => &target.host,
            PlaceKind::Docker(Engine::Tcp { host, .. }) => host,
        };
        (!host.is_loopback()).then_some(host)
    }
}

/// Names a place in a description: 1 to 40 letters, digits and `-`. Letter case does not count.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct PlaceName(String);

/// Names places that may fail together: a zone or a region. It has the form of a [`PlaceName`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ZoneName(PlaceName);

impl PlaceName {
    pub const LENGTH_MAX: usize = 40;

    /// # Errors
    /// `name` has other characters, or the wrong length.
    pub fn new(name: &str) -> Result<PlaceName, BadPlaceName> {
        let fits = (1..=PlaceName::LENGTH_MAX).contains(&name.len())
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
            && !name.starts_with('-');
        if fits { Ok(PlaceName(name.to_ascii_lowercase())) } else { Err(BadPlaceName) }
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for PlaceName {
    type Error = BadPlaceName;

    fn try_from(name: String) -> Result<PlaceName, BadPlaceName> {
        PlaceName::new(&name)
    }
}

impl fmt::Display for PlaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "a name has 1 to {} English letters, digits and `-`, and does not begin with `-`",
    PlaceName::LENGTH_MAX
)]
pub struct BadPlaceName;

impl ZoneName {
    /// # Errors
    /// `name` has other characters, or the wrong length.
    pub fn new(name: &str) -> Result<ZoneName, BadPlaceName> {
        PlaceName::new(name).map(ZoneName)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

/// The zone of a place that shares its fate with no other.
impl From<&PlaceName> for ZoneName {
    fn from(place: &PlaceName) -> ZoneName {
        ZoneName(place.clone())
    }
}

impl fmt::Display for ZoneName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Ports from `first` to `last`, both included. As text: `7000-7099`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PortRange {
    first: u16,
    last: u16,
}

impl PortRange {
    /// All ports of the range, in order.
    pub fn iter(self) -> impl Iterator<Item = u16> {
        self.first..=self.last
    }
}

impl FromStr for PortRange {
    type Err = BadPorts;

    fn from_str(text: &str) -> Result<PortRange, BadPorts> {
        let (first, last) = text.split_once(['-', '–']).unwrap_or((text, text));
        match (machine::port(first.trim()), machine::port(last.trim())) {
            (Some(first), Some(last)) if first <= last => Ok(PortRange { first, last }),
            _ => Err(BadPorts),
        }
    }
}

impl TryFrom<String> for PortRange {
    type Error = BadPorts;

    fn try_from(text: String) -> Result<PortRange, BadPorts> {
        text.parse()
    }
}

impl From<PortRange> for String {
    fn from(ports: PortRange) -> String {
        ports.to_string()
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("ports are the first and the last one, from 1 to 65535, such as \"7000-7099\"")]
pub struct BadPorts;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_ports_are_read_as_people_write_them() {
        assert_eq!(PlaceName::new("Berlin-1"), PlaceName::new("berlin-1"));
        for bad in ["", "-a", "a_b", "a b", "ä", &"a".repeat(41)] {
            assert_eq!(PlaceName::new(bad), Err(BadPlaceName), "{bad}");
        }
        for (text, shown) in [("7000-7099", "7000-7099"), ("7000 – 7001", "7000-7001"), ("80", "80-80")] {
            assert_eq!(text.parse::<PortRange>().map(String::from), Ok(shown.to_owned()));
        }
        for bad in ["", "-", "0-9", "9-8", "1-65536", "1-2-3", "+1", "a"] {
            assert_eq!(bad.parse::<PortRange>(), Err(BadPorts), "{bad}");
        }
        assert_eq!("7000-7002".parse::<PortRange>().expect("ports").iter().count(), 3);
    }
}
