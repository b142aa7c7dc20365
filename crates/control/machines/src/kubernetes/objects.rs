//! The objects of a replica, as pure values. Their pods pass the level `restricted` of
//! <https://kubernetes.io/docs/concepts/security/pod-security-standards/>.

use serde_json::{Value, json};
use smr_crypto::{Digest, PublicKey};
use smr_docker::{DATA, PROGRAM, USER};
use smr_plan::{Cluster, Place, ServiceName};

use crate::agent::{TOKEN_VARIABLE, Token};
use crate::new_agent::NewAgent;

/// The label of all objects of services, and its value.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "smrcloud");

/// The name of the service, for people.
const SERVICE_LABEL: &str = "smrcloud.com/service";

/// Distinguishes services of one name.
pub(super) const GROUP_LABEL: &str = "smrcloud.com/group";

/// The [`name`] of a replica, or that of a trial.
pub(super) const AGENT_LABEL: &str = "smrcloud.com/agent";

/// The annotation of a pod with its [`template_digest`].
pub(super) const TEMPLATE: &str = "smrcloud.com/template";

pub(super) const CONTAINER: &str = "replica";

/// The ports of a pod follow each other, from this one on.
const PORT: u16 = 7000;
const PORTS: [&str; Place::PORTS_PER_REPLICA as usize] = ["agent", "replica", "metrics"];

/// Kubernetes adds 11 characters to the name of a StatefulSet in a label, which has at most 63.
const SERVICE_CHARS_MAX: usize = 32;

/// An agent waits for its replica for less.
const GRACE_SECONDS: u32 = 15;

/// The name of all objects of a replica. It does not depend on the place, so clients find its successor.
pub(crate) fn name(agent: &NewAgent) -> String {
    format!(
        "{:.SERVICE_CHARS_MAX$}-{}-{:.8}",
        agent.service.as_str(),
        agent.number(),
        agent.first.to_string()
    )
}

/// The name of a service's budget, and the value of its [`GROUP_LABEL`].
pub(super) fn group(service: &ServiceName, first: PublicKey) -> String {
    format!("{service}-{:.8}", first.to_string())
}

/// Selects the objects of all services with this name.
pub(super) fn of_name(service: &ServiceName) -> String {
    format!("{SERVICE_LABEL}={}", label(service))
}

pub(super) fn group_labels(service: &ServiceName, first: PublicKey) -> Value {
    json!({
        MANAGED_BY.0: MANAGED_BY.1,
        SERVICE_LABEL: label(service),
        GROUP_LABEL: group(service, first),
    })
}

/// Covers all that a place may change in the pod of a replica.
pub(super) fn template_digest(place: &Place) -> String {
    let parts = json!([place.image, resources(place), place.cluster().map(|cluster| &cluster.pod)]);
    format!("{:.16}", Digest::plain(&[parts.to_string().as_bytes()]).to_string())
}

/// A label ends with a letter or a digit.
fn label(service: &ServiceName) -> &str {
    service.as_str().trim_end_matches('-')
}

pub(super) struct Objects<'a> {
    pub(super) place: &'a Place,
    pub(super) cluster: &'a Cluster,
    pub(super) agent: &'a NewAgent,
}

impl Objects<'_> {
    pub(super) fn claim(&self) -> Value {
        let spec = json!({
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": self.cluster.storage_class,
            "resources": { "requests": { "storage": self.cluster.storage_bytes.to_string() } },
        });
        json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": self.metadata(), "spec": spec })
    }

    pub(super) fn secret(&self, token: &Token) -> Value {
        let data = json!({ "token": token.reveal() });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": self.metadata(), "stringData": data })
    }

    /// Metrics get no node port, since they have no access control.
    pub(super) fn service(&self) -> Value {
        let is_internal = self.place.is_cluster_internal();
        let port = |(name, port): (&str, u16)| match is_internal {
            true => Some(json!({ "name": name, "port": port, "targetPort": name })),
            false => (name != "metrics")
                .then(|| json!({ "name": name, "port": port, "targetPort": name, "nodePort": port })),
        };
        let spec = json!({
            "type": if is_internal { "ClusterIP" } else { "NodePort" },
            "selector": { AGENT_LABEL: name(self.agent) },
            // Replicas have to meet before they are ready.
            "publishNotReadyAddresses": true,
            "ports": Vec::from_iter(PORTS.into_iter().zip(self.agent.port..=u16::MAX).filter_map(port)),
        });
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": self.metadata(), "spec": spec })
    }

    pub(super) fn stateful_set(&self) -> Value {
        let spec = json!({
            "replicas": 1,
            "serviceName": name(self.agent),
            "selector": { "matchLabels": { AGENT_LABEL: name(self.agent) } },
            // Only the planner knows whether the service can spare this replica.
            "updateStrategy": { "type": "OnDelete" },
            "template": {
                "metadata": { "labels": self.pod_labels(), "annotations": { TEMPLATE: template_digest(self.place) } },
                "spec": self.pod(),
            },
        });
        json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": self.metadata(), "spec": spec })
    }

    fn pod(&self) -> Value {
        // Root owns the top of the volume.
        let (dir, port, key) =
            (format!("{DATA}/agent"), PORT.to_string(), self.agent.administrator.to_string());
        let mut pod = pod(self.place, &["agent", "--dir", &dir, "--port", &port, "--administrator", &key]);
        let token = json!({ "secretKeyRef": { "name": name(self.agent), "key": "token", "optional": true } });
        pod["containers"][0]["env"] = json!([{ "name": TOKEN_VARIABLE, "valueFrom": token }]);
        pod["volumes"] =
            json!([{ "name": "data", "persistentVolumeClaim": { "claimName": name(self.agent) } }]);
        if let Some(zone) = &self.cluster.zone_label {
            pod["nodeSelector"][Cluster::ZONE_KEY] = json!(zone);
        }
        // Two replicas on one node would fail together, and could block its drain for ever.
        let group = group(&self.agent.service, self.agent.first);
        let mut others = json!({ "matchLabels": { GROUP_LABEL: group } });
        if self.agent.is_interim {
            let replaced = name(&NewAgent { is_interim: false, ..self.agent.clone() });
            others["matchExpressions"] =
                json!([{ "key": AGENT_LABEL, "operator": "NotIn", "values": [replaced] }]);
        }
        let apart = json!([{ "labelSelector": others, "topologyKey": "kubernetes.io/hostname" }]);
        pod["affinity"] =
            json!({ "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": apart } });
        pod
    }

    fn metadata(&self) -> Value {
        json!({ "name": name(self.agent), "labels": self.labels() })
    }

    /// An interim pod may share a node with the replica for which it stands in, whose pod avoids all of the
    /// group. Nor must the budget count both.
    fn pod_labels(&self) -> Value {
        let mut labels = self.labels();
        if let Some(labels) = labels.as_object_mut().filter(|_| self.agent.is_interim) {
            labels.remove(GROUP_LABEL);
        }
        labels
    }

    fn labels(&self) -> Value {
        let mut labels = group_labels(&self.agent.service, self.agent.first);
        labels[AGENT_LABEL] = name(self.agent).into();
        labels
    }
}

/// A pod that runs `smrcloud` with these `words` until it is deleted, or for `seconds`. It has no claim.
pub(super) fn trial(
    place: &Place,
    name: &str,
    words: &[&str],
    seconds: u64,
    limit_ranges: &[Value],
) -> Value {
    let mut pod = pod(place, words);
    pod["restartPolicy"] = "Never".into();
    pod["volumes"] = json!([{ "name": "data", "emptyDir": {} }]);
    // The replicas may have all the room of the nodes. A LimitRange that may refuse a request of 0 has to
    // admit that of a replica.
    if !limit_ranges.iter().any(bounds_requests) {
        pod["containers"][0]["resources"]["requests"] = json!({ "cpu": "0", "memory": "0" });
    }
    let spec = json!({
        "backoffLimit": 0,
        // The Job also disappears if the command that made it is killed.
        "activeDeadlineSeconds": seconds,
        "ttlSecondsAfterFinished": 120,
        "template": { "metadata": { "labels": { AGENT_LABEL: name } }, "spec": pod },
    });
    json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": { "name": name }, "spec": spec })
}

fn bounds_requests(limit_range: &Value) -> bool {
    let limits = limit_range["spec"]["limits"].as_array().into_iter().flatten();
    limits
        .filter(|limit| limit["type"] != "PersistentVolumeClaim")
        .any(|limit| limit["min"].is_object() || limit["maxLimitRequestRatio"].is_object())
}

/// What the pods of replicas and trials share, so that one patch fits both.
fn pod(place: &Place, words: &[&str]) -> Value {
    let ports =
        PORTS.into_iter().zip(PORT..).map(|(name, port)| json!({ "name": name, "containerPort": port }));
    let container = json!({
        "name": CONTAINER,
        "image": place.image,
        "command": [PROGRAM],
        "args": words,
        "ports": Vec::from_iter(ports),
        "resources": resources(place),
        // A replica that is cut off is not ready, so the budget counts it as away. There is no liveness
        // probe: the agent restarts its replica, and has none during a release.
        "readinessProbe": {
            "httpGet": { "path": "/readyz", "port": "metrics" },
            "periodSeconds": 2,
            "timeoutSeconds": 2,
            "failureThreshold": 2,
        },
        // An `emptyDir` for /tmp would make `kubectl drain` refuse.
        "volumeMounts": [{ "name": "data", "mountPath": DATA }, { "name": "data", "mountPath": "/tmp", "subPath": "tmp" }],
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": { "drop": ["ALL"] },
        },
    });
    json!({
        "containers": [container],
        // Programs come from this machine.
        "nodeSelector": { "kubernetes.io/arch": architecture() },
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": USER,
            "runAsGroup": USER,
            "fsGroup": USER,
            // Otherwise each mount would open the keys to the group, and the agent would refuse them.
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": { "type": "RuntimeDefault" },
        },
    })
}

fn resources(place: &Place) -> Value {
    let mut resources = json!({});
    if let Some(cores) = place.cores {
        let (least, most) = cores.bounds();
        // A limit that fell to the request would change the pod's class of service, which a resize must not.
        resources["requests"]["cpu"] = format!("{}m", least.0 - u32::from(cores.is_range())).into();
        resources["limits"]["cpu"] = format!("{}m", most.0).into();
    }
    if let Some(bytes) = place.memory_bytes {
        resources["limits"]["memory"] = bytes.to_string().into();
    }
    resources
}

/// As Go names it.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use smr_plan::description::parse_places;
    use smr_wire::ReplicaId;

    use super::*;

    fn with_objects(more: &str, check: impl Fn(&Objects<'_>)) {
        let text = format!("[[place]]\nname = 'a'\nkubernetes = 'c'\nimage = 'i'\n{more}");
        let (place, key) = (parse_places(&text, "p").unwrap().remove(0), PublicKey([0xab; 32]));
        let (service, replica) =
            (ServiceName::new(&format!("{}-", "a".repeat(39))).unwrap(), ReplicaId(u16::MAX));
        let agent = NewAgent {
            service,
            replica,
            is_interim: false,
            first: key,
            administrator: key,
            port: 30_003,
            token: None,
        };
        check(&Objects { place: &place, cluster: place.cluster().unwrap(), agent: &agent });
    }

    #[test]
    fn the_longest_service_name_gives_valid_names_and_labels() {
        with_objects("", |objects| {
            assert!(name(objects.agent).len() <= 52);
            for value in objects.labels().as_object().unwrap().values().map(|value| value.as_str().unwrap()) {
                assert!(value.len() <= 63 && !value.ends_with('-'), "{value}");
            }
        });
    }

    #[test]
    fn a_trial_requests_nothing_unless_a_limit_range_may_refuse_that() {
        with_objects("cores = 2", |objects| {
            for (bound, request) in [("max", "0"), ("min", "2000m"), ("maxLimitRequestRatio", "2000m")] {
                let range = json!({ "spec": { "limits": [{ "type": "Container", bound: { "cpu": "2" } }] } });
                let pod = &trial(objects.place, "t", &[], 1, &[range])["spec"]["template"]["spec"];
                assert_eq!(pod["containers"][0]["resources"]["requests"]["cpu"], request);
            }
        });
    }

    #[test]
    fn metrics_get_no_node_port_and_a_range_of_cores_stays_above_its_request() {
        with_objects("address = 'lb'\nports = '30000-30099'\ncores = '1-2'\nmemory = '1 GiB'", |objects| {
            let ports = objects.service()["spec"]["ports"].as_array().unwrap().clone();
            assert_eq!(Vec::from_iter(ports.iter().map(|port| &port["nodePort"])), [30_003, 30_004]);
            let expected = json!({ "requests": { "cpu": "999m" }, "limits": { "cpu": "2000m", "memory": "1073741824" } });
            assert_eq!(objects.pod()["containers"][0]["resources"], expected);
        });
    }
}
