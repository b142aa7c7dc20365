//! The operator's own requests to the API server.

use serde_json::{Value, json};
use smr_cloud::provider::kubernetes::{Kubectl, KubectlError};
use smr_plan::Cluster;
use tracing::warn;

use crate::description::Node;
use crate::resource::{FINALIZER, Metadata, Resource};
use crate::status::Status;

const RESOURCES: &str = "replicatedservices.smrcloud.com";

#[derive(Clone)]
pub(crate) struct Api(pub(crate) Kubectl);

impl Api {
    pub(crate) async fn resources(&self) -> Result<Vec<Resource>, KubectlError> {
        let read = |object| {
            serde_json::from_value(object).inspect_err(|error| warn!(%error, "cannot read a resource")).ok()
        };
        Ok(self.0.list(RESOURCES, "").await?.into_iter().filter_map(read).collect())
    }

    pub(crate) async fn nodes(&self) -> Result<Vec<Node>, KubectlError> {
        let node = |node: &Value| {
            let labels = &node["metadata"]["labels"];
            let zone = labels[Cluster::ZONE_KEY].as_str().map(str::to_owned);
            Node { zone, is_worker: labels["node-role.kubernetes.io/control-plane"].is_null() }
        };
        Ok(self.0.list("nodes", "").await?.iter().map(node).collect())
    }

    /// Adds or removes the finalizer. Fails if the resource has changed since it was listed.
    pub(crate) async fn hold(&self, metadata: &Metadata, hold: Hold) -> Result<(), KubectlError> {
        let others = metadata.finalizers.iter().map(String::as_str).filter(|name| *name != FINALIZER);
        let finalizers = Vec::from_iter(others.chain(matches!(hold, Hold::Taken).then_some(FINALIZER)));
        let patch =
            json!({ "metadata": { "resourceVersion": metadata.resource_version, "finalizers": finalizers } });
        self.patch(metadata, &["--type=merge"], &patch).await
    }

    pub(crate) async fn write_status(
        &self,
        metadata: &Metadata,
        status: &Status,
    ) -> Result<(), KubectlError> {
        let patch = json!([
            { "op": "test", "path": "/metadata/uid", "value": metadata.uid },
            { "op": "add", "path": "/status", "value": status },
        ]);
        self.patch(metadata, &["--type=json", "--subresource=status"], &patch).await
    }

    /// Writes the ConfigMap of a descriptor. It disappears with its resource.
    pub(crate) async fn publish(&self, metadata: &Metadata, descriptor: &Value) -> Result<(), KubectlError> {
        let Metadata { name, uid, .. } = metadata;
        let owner = json!({ "apiVersion": "smrcloud.com/v1alpha1", "kind": "ReplicatedService", "name": name, "uid": uid });
        let map = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": format!("{name}-descriptor"), "ownerReferences": [owner] },
            "data": { "descriptor.json": format!("{descriptor:#}\n") },
        });
        self.0.apply(&map).await
    }

    async fn patch(&self, metadata: &Metadata, flags: &[&str], patch: &Value) -> Result<(), KubectlError> {
        let words = [&["patch", RESOURCES, &metadata.name, "--patch-file=/dev/stdin"], flags].concat();
        self.0.run(&words, Some(patch)).await.map(drop)
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Hold {
    Taken,
    Released,
}
