//! A `ReplicatedService`, as `definition.yaml` defines it.

use serde::Deserialize;
use serde_json::{Map, Value};
use smr_machines::Remains;
use smr_records::options::Consent;

use crate::status::Status;

/// The name of the objects in `manifests.yaml`.
pub(crate) const OPERATOR: &str = "smrcloud-operator";

/// Keeps a deleted resource until its service has stopped.
pub(crate) const FINALIZER: &str = "smrcloud.com/stop";

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Resource {
    pub(crate) metadata: Metadata,
    /// A wrong one must not hide the other resources of a list, so it is read later.
    #[serde(default)]
    pub(crate) spec: Value,
    #[serde(default)]
    pub(crate) status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    /// Grows with each change of the spec.
    pub(crate) generation: u64,
    pub(crate) deletion_timestamp: Option<String>,
    pub(crate) finalizers: Vec<String>,
}

/// Its keys are spelt as in a description, so that errors name them.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Spec {
    /// `None`: the image that the service has, and for a new one that of the operator.
    pub(crate) image: Option<String>,
    pub(crate) backups: Option<BackupsSpec>,
    pub(crate) restore: Option<Restore>,
    /// The zone labels of the nodes. Empty: those that the cluster has.
    #[serde(default)]
    pub(crate) zones: Vec<String>,
    #[serde(default)]
    pub(crate) may_survive_less: bool,
    #[serde(default)]
    pub(crate) accept_data_loss: bool,
    #[serde(flatten)]
    pub(crate) described: Map<String, Value>,
}

/// A service that does not exist yet begins with an uploaded backup, or with a point of an archive.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Restore {
    pub(crate) key: Key,
    pub(crate) archive: Option<String>,
    pub(crate) until: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Key {
    New,
    Same,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct BackupsSpec {
    #[serde(default)]
    pub(crate) secret: String,
    #[serde(flatten)]
    pub(crate) described: Map<String, Value>,
}

impl Spec {
    pub(crate) fn consent(&self) -> Consent {
        Consent { accepts_data_loss: self.accept_data_loss, ..Consent::default() }
    }
}

impl Resource {
    pub(crate) fn is_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    pub(crate) fn has_finalizer(&self) -> bool {
        self.metadata.finalizers.iter().any(|name| name == FINALIZER)
    }

    pub(crate) fn remains(&self) -> Remains {
        if self.spec["on_delete"] == "erase" { Remains::Nothing } else { Remains::Data }
    }

    pub(crate) fn spec(&self) -> Result<Spec, String> {
        Spec::deserialize(&self.spec).map_err(|error| format!("the spec cannot be read: {error}"))
    }
}
