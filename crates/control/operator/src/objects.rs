//! The objects that belong to a resource, as pure values. Those of its replicas are in `orchestrator`.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde_json::{Value, json};
use smr_machines::kubernetes::{MANAGED_BY, Object};
use smr_records::record::Record;
use smr_wire::Timestamp;

use crate::resource::{Metadata, OPERATOR};
use crate::status::{Event, date};

/// Kubernetes allows the message of an event 1 KiB.
const EVENT_CHARS_MAX: usize = 1000;

const METRICS_PORT: u16 = 9464;

/// As `smrcloud descriptor` prints it.
pub(crate) fn descriptor(owner: &Metadata, record: &Record) -> Object {
    let descriptor = json!(record.descriptor_document());
    Object::new(json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": owned(owner, &format!("{}-descriptor", owner.name)),
        "data": { "descriptor.json": format!("{descriptor:#}\n") },
    }))
}

/// Leads Prometheus to the `port` that the supervisor of this resource has in the operator's pod.
pub(crate) fn supervisor(owner: &Metadata, port: u16) -> Object {
    Object::new(json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": owned(owner, &format!("smrcloud-supervisor-{}", owner.name)),
        "spec": {
            "selector": { "app.kubernetes.io/name": OPERATOR },
            "publishNotReadyAddresses": true,
            "ports": [{ "name": "metrics", "port": METRICS_PORT, "targetPort": port }],
        },
    }))
}

/// An event that recurs has the same name, so a lasting fault does not fill the cluster's store.
pub(crate) fn event(owner: &Metadata, event: &Event, now: Timestamp) -> Value {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((&owner.uid, event));
    let mut involved = reference(owner);
    involved["namespace"] = json!(owner.namespace);
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": { "name": format!("{}.{hash:016x}", owner.name) },
        "involvedObject": involved,
        "source": { "component": OPERATOR },
        "type": event.severity,
        "reason": event.reason,
        "message": format!("{:.EVENT_CHARS_MAX$}", event.message),
        "firstTimestamp": date(now),
        "lastTimestamp": date(now),
    })
}

/// The metadata of an object that disappears with its resource.
pub(crate) fn owned(owner: &Metadata, name: &str) -> Value {
    json!({ "name": name, "labels": { MANAGED_BY.0: MANAGED_BY.1 }, "ownerReferences": [reference(owner)] })
}

fn reference(Metadata { name, uid, .. }: &Metadata) -> Value {
    json!({ "apiVersion": "smrcloud.com/v1alpha1", "kind": "ReplicatedService", "name": name, "uid": uid })
}
