//! A place in a Kubernetes cluster.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Place, PlaceKind};

/// Where in a cluster the pods of a place run, and which volumes they get.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// A context of `kubectl`.
    pub context: String,
    pub namespace: String,
    /// The value of [`Cluster::ZONE_KEY`] on its nodes. None: any node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone_label: Option<String>,
    /// For new claims. None: the default of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// For new claims.
    pub storage_bytes: u64,
    /// A strategic merge patch for the pod template.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<Value>,
}

impl Cluster {
    /// The label by which Kubernetes knows the zone of a node.
    pub const ZONE_KEY: &str = "topology.kubernetes.io/zone";

    /// Whether equal names stand for the same objects in both.
    #[must_use]
    pub fn shares_namespace_with(&self, other: &Cluster) -> bool {
        (&self.context, &self.namespace) == (&other.context, &other.namespace)
    }
}

impl Place {
    #[must_use]
    pub fn cluster(&self) -> Option<&Cluster> {
        if let PlaceKind::Kubernetes(cluster) = &self.kind { Some(cluster) } else { None }
    }

    /// Whether only programs in its cluster reach the place. Each replica then has a host name of its own,
    /// which ends with the `address` of the place.
    #[must_use]
    pub fn is_cluster_internal(&self) -> bool {
        self.cluster().is_some() && self.ports.is_none()
    }

    /// The key of a description by which `asked` differs from this place, and which its pods cannot follow.
    #[must_use]
    pub fn fixed_difference(&self, asked: &Place) -> Option<&'static str> {
        match (self.cluster(), asked.cluster()) {
            (None, None) => None,
            (Some(here), Some(asked)) if here.context != asked.context => Some("kubernetes"),
            (Some(here), Some(asked)) if here.namespace != asked.namespace => Some("namespace"),
            (Some(here), Some(asked)) if here.zone_label != asked.zone_label => Some("zone_label"),
            (Some(_), Some(_)) => (self.ports.is_some() != asked.ports.is_some()).then_some("address"),
            _ => Some("kubernetes"),
        }
    }
}

impl PlaceKind {
    /// Whether an agent at `other` takes the name and the files of the same replica's agent here.
    #[must_use]
    pub fn shares_agents_with(&self, other: &PlaceKind) -> bool {
        match (self, other) {
            (PlaceKind::Kubernetes(one), PlaceKind::Kubernetes(other)) => one.shares_namespace_with(other),
            _ => self == other,
        }
    }
}
