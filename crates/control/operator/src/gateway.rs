//! The objects of a resource's public gateway, as pure values.
//!
//! Its pods have the descriptor, the TLS certificate and the relay key. They have no token of the cluster.

use serde::Deserialize;
use serde_json::{Value, json};
use smr_crypto::{Digest, IdentityKey};
use smr_machines::kubernetes::Object;
use smr_plan::{Blueprint, Cluster};
use smr_text::problem::SECRET_KEY_PREFIX;

use crate::objects::owned;
use crate::resource::Metadata;

const REPLICAS: u32 = 2;
const PORT: u16 = 8443;
const USER: u32 = 10001;

const LABEL: &str = "smrcloud.com/gateway";

/// Admission webhooks rewrite pod templates, so only their digest is compared.
const TEMPLATE_ANNOTATION: &str = "smrcloud.com/template";

/// `gateway` in a spec.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct GatewaySpec {
    tls_secret: String,
    /// The definition of the resource has its default.
    service_type: String,
    #[serde(default)]
    proxies: Vec<String>,
}

pub(crate) struct Gateway<'a> {
    pub(crate) owner: &'a Metadata,
    pub(crate) spec: &'a GatewaySpec,
    pub(crate) blueprint: &'a Blueprint,
    /// That of the operator. The image of a resource could read any TLS Secret of the namespace.
    pub(crate) image: &'a str,
    pub(crate) relay_seed: [u8; 32],
}

/// In this order.
#[derive(PartialEq, Eq, Debug, Default)]
pub(crate) struct Steps {
    /// As `KIND/NAME`.
    pub(crate) deleted: Vec<String>,
    /// The operator may neither read nor patch a Secret, so it replaces this one with each Deployment.
    pub(crate) secret: Option<Value>,
    pub(crate) written: Vec<Object>,
}

impl Steps {
    /// For a resource without a gateway.
    pub(crate) fn removing(owner: &Metadata, found: &[Value]) -> Steps {
        let name = name(owner);
        let is_own = |it: &Value| it["name"] == name && it["ownerReferences"][0]["uid"] == owner.uid;
        let exists = found.iter().any(|it| is_own(&it["metadata"]));
        let others = ["service", "poddisruptionbudget", "deployment"].map(|kind| format!("{kind}/{name}"));
        let all = [format!("secret/{}", secret_name(owner))].into_iter().chain(others);
        Steps { deleted: all.filter(|_| exists).collect(), ..Steps::default() }
    }
}

impl Gateway<'_> {
    pub(crate) fn steps(&self, found: &[Value]) -> Steps {
        let others = [self.service(), self.budget()].map(Object::new);
        let mut written = Vec::from_iter(others.into_iter().filter(|object| !object.is_among(found)));
        let (deployment, mut compared) = (self.deployment(), self.deployment());
        compared["spec"] = json!({ "replicas": REPLICAS });
        if Object::new(compared).is_among(found) {
            return Steps { written, ..Steps::default() };
        }
        written.push(Object::new(deployment));
        Steps {
            deleted: vec![format!("secret/{}", secret_name(self.owner))],
            secret: Some(self.secret()),
            written,
        }
    }

    fn secret(&self) -> Value {
        let key = format!("{SECRET_KEY_PREFIX}{}\n", Digest(self.relay_seed));
        let metadata = owned(self.owner, &secret_name(self.owner));
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "relay.key": key } })
    }

    fn service(&self) -> Value {
        let ports = json!([{ "name": "https", "port": 443, "targetPort": PORT }]);
        let mut spec = json!({ "type": self.spec.service_type, "selector": self.labels(), "ports": ports });
        if self.spec.service_type != "ClusterIP" {
            // Otherwise all callers would share the address of a node, and its limits.
            spec["externalTrafficPolicy"] = "Local".into();
        }
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": self.metadata(), "spec": spec })
    }

    fn budget(&self) -> Value {
        json!({
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": self.metadata(),
            "spec": { "maxUnavailable": 1, "selector": self.selector() },
        })
    }

    fn deployment(&self) -> Value {
        let key = IdentityKey::from_seed(&self.relay_seed).public();
        let template = json!({
            "metadata": { "labels": self.labels(), "annotations": { "smrcloud.com/relay-key": key } },
            "spec": self.pod(),
        });
        let mut metadata = self.metadata();
        metadata["annotations"][TEMPLATE_ANNOTATION] =
            json!(Digest::plain(&[template.to_string().as_bytes()]));
        let spec = json!({ "replicas": REPLICAS, "selector": self.selector(), "template": template });
        json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec })
    }

    fn pod(&self) -> Value {
        let cluster = self.blueprint.place_of(0).and_then(|place| place.cluster());
        let spread = |key: &str, otherwise: &str| {
            json!({
                "topologyKey": key,
                "maxSkew": 1,
                "whenUnsatisfiable": otherwise,
                "labelSelector": self.selector(),
                "matchLabelKeys": ["pod-template-hash"],
                "nodeTaintsPolicy": "Honor",
            })
        };
        let zones =
            cluster.filter(|it| it.zone_label.is_some()).map(|_| spread(Cluster::ZONE_KEY, "DoNotSchedule"));
        let nodes = spread("kubernetes.io/hostname", "ScheduleAnyway");
        let mut pod = json!({
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "topologySpreadConstraints": Vec::from_iter(zones.into_iter().chain([nodes])),
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [self.container()],
            "volumes": [
                { "name": "service", "configMap": { "name": format!("{}-descriptor", self.owner.name) } },
                { "name": "key", "secret": { "secretName": secret_name(self.owner) } },
                { "name": "tls", "secret": { "secretName": self.spec.tls_secret, "items": [
                    // A Secret of another kind shows nothing to the pod.
                    { "key": "tls.crt", "path": "tls.crt" },
                    { "key": "tls.key", "path": "tls.key" },
                ] } },
            ],
        });
        for key in ["imagePullSecrets", "nodeSelector", "tolerations"] {
            if let Some(value) = cluster.and_then(|it| it.pod.as_ref()?["spec"].get(key)) {
                pod[key] = value.clone();
            }
        }
        pod
    }

    fn container(&self) -> Value {
        let fixed = format!(
            "/program gateway /gateway/service/descriptor.json --public --listen=0.0.0.0:{PORT} \
             --key=/gateway/key/relay.key --tls-cert=/gateway/tls/tls.crt --tls-key=/gateway/tls/tls.key"
        );
        let origins =
            self.blueprint.web.iter().flat_map(|web| &web.origins).map(|it| format!("--origin={it}"));
        let proxies = self.spec.proxies.iter().map(|proxy| format!("--proxy={proxy}"));
        let mount = |name| json!({ "name": name, "mountPath": format!("/gateway/{name}"), "readOnly": true });
        json!({
            "name": "gateway",
            "image": self.image,
            "command": Vec::from_iter(fixed.split(' ').map(str::to_owned).chain(origins).chain(proxies)),
            "ports": [{ "name": "https", "containerPort": PORT }],
            "readinessProbe": { "tcpSocket": { "port": PORT }, "periodSeconds": 2 },
            "resources": { "requests": { "cpu": "100m", "memory": "64Mi" } },
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": { "drop": ["ALL"] },
            },
            "volumeMounts": (["service", "key", "tls"].map(mount)),
        })
    }

    fn metadata(&self) -> Value {
        owned(self.owner, &name(self.owner))
    }

    fn selector(&self) -> Value {
        json!({ "matchLabels": self.labels() })
    }

    fn labels(&self) -> Value {
        json!({ LABEL: self.owner.name })
    }
}

fn name(owner: &Metadata) -> String {
    format!("{}-gateway", owner.name)
}

/// The operator deletes it unseen, so no Secret of a user may have this name.
fn secret_name(owner: &Metadata) -> String {
    format!("{}-relay-{}", owner.name, owner.uid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::tests::planned;

    fn with_gateway<T>(origins: &[&str], seed: u8, test: impl FnOnce(Gateway<'_>) -> T) -> T {
        let spec = json!({ "application": { "command": ["a"] }, "access": { "clients": [] }, "web": { "origins": origins } });
        test(Gateway {
            owner: &Metadata { name: "shop".to_owned(), ..Metadata::default() },
            spec: &GatewaySpec {
                tls_secret: "tls".into(),
                service_type: "ClusterIP".into(),
                proxies: vec![],
            },
            blueprint: &planned(&["a", "b", "c"], spec).unwrap(),
            image: "operator:1",
            relay_seed: [seed; 32],
        })
    }

    #[test]
    fn pods_are_replaced_only_for_another_key_or_other_origins() {
        let origins = ["https://a.test", "https://b.test"];
        let mut found = with_gateway(&origins, 1, |it| [it.deployment(), it.service(), it.budget()]);
        found[0]["spec"]["template"]["spec"]["containers"][0]["image"] = "mirror/operator:1".into();
        assert_eq!(with_gateway(&origins, 1, |it| it.steps(&found)), Steps::default());
        for (origins, seed) in [(&origins[..1], 1), (&origins[..], 2)] {
            let steps = with_gateway(origins, seed, |it| it.steps(&found));
            assert_eq!((steps.written.len(), steps.secret.is_some()), (1, true));
        }
        let removed = |found| with_gateway(&origins, 1, |it| Steps::removing(it.owner, found).deleted.len());
        assert_eq!([removed(&found[..1]), removed(&[])], [4, 0]);
    }

    #[test]
    fn pods_keep_to_different_zones_and_only_the_secret_has_the_key() {
        with_gateway(&["https://a.test"], 7, |gateway| {
            assert_eq!(gateway.pod()["topologySpreadConstraints"][0]["topologyKey"], Cluster::ZONE_KEY);
            let has_key = |object: Value| object.to_string().contains(&Digest([7; 32]).to_string());
            assert_eq!([gateway.secret(), gateway.deployment()].map(has_key), [true, false]);
        });
    }
}
