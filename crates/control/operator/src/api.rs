//! The operator's own requests to the API server.

use serde_json::{Value, json};
use smr_machines::kubernetes::{Footprint, Kubectl, KubectlError, MANAGED_BY};
use smr_plan::Cluster;
use tracing::warn;

use crate::description::Node;
use crate::resource::{FINALIZER, Metadata, OPERATOR, Resource};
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

    /// The objects of all services in the namespace.
    pub(crate) async fn objects(&self) -> Result<Vec<Value>, KubectlError> {
        let (label, value) = MANAGED_BY;
        self.0
            .list(&format!("{},configmaps,deployments", Footprint::KINDS), &format!("{label}={value}"))
            .await
    }

    pub(crate) async fn own_image(&self) -> Result<String, KubectlError> {
        let image = r#"--output=jsonpath={.spec.template.spec.containers[?(@.name=="operator")].image}"#;
        self.0.run(&["get", "statefulset", OPERATOR, image], None).await
    }

    pub(crate) async fn secret(&self, name: &str) -> Result<Value, KubectlError> {
        let text = self.0.run(&["get", "secret", name, "--output=json"], None).await?;
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    pub(crate) async fn is_namespace_deleted(&self) -> Result<bool, KubectlError> {
        let words = ["get", "namespace", &self.0.namespace, "--output=jsonpath={.status.phase}"];
        Ok(self.0.run(&words, None).await? == "Terminating")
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

    async fn patch(&self, metadata: &Metadata, flags: &[&str], patch: &Value) -> Result<(), KubectlError> {
        let words = [&["patch", RESOURCES, &metadata.name, "--patch-file=/dev/stdin"], flags].concat();
        self.0.run(&words, Some(patch)).await.map(drop)
    }
}

/// Logs the error of a repeated request only when it changes.
#[derive(Default)]
pub(crate) struct LastError(Option<KubectlError>);

impl LastError {
    pub(crate) fn note<T>(&mut self, result: Result<T, KubectlError>, message: &str) -> Option<T> {
        let before = std::mem::replace(&mut self.0, result.as_ref().err().cloned());
        if let Some(error) = self.0.as_ref().filter(|_| self.0 != before) {
            warn!(%error, "{message}");
        }
        result.ok()
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Hold {
    Taken,
    Released,
}
