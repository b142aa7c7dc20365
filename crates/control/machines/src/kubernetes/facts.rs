//! What the objects of a cluster say about an agent. It is pure.

use serde_json::Value;

use super::objects::{CONTAINER, TEMPLATE};
use crate::new_agent::AgentState;

/// The reasons for which a container waits while its start proceeds.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// The scheduler says this while a volume is being made.
const UNBOUND: &str = "unbound immediate";

/// How the labels end by which local volumes name their node. A zone without nodes may get new ones.
const NODE_LABELS: [&str; 3] = ["/hostname", "/node", "/nodename"];

pub(super) struct Found {
    pub(super) claim: Option<Value>,
    pub(super) set: Option<Value>,
    pub(super) pod: Option<Value>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Pod {
    Runs,
    /// For a volume or an image, which may take minutes.
    Waits(String),
    /// No node has room for it.
    Unplaced(String),
    /// Kubernetes tries again, most likely in vain.
    Fails(String),
}

impl Found {
    pub(super) fn among(objects: Vec<Value>) -> Found {
        let mut found = Found { claim: None, set: None, pod: None };
        for object in objects {
            match text(&object["kind"]) {
                "PersistentVolumeClaim" => found.claim = Some(object),
                "StatefulSet" => found.set = Some(object),
                _ => found.pod = Some(object),
            }
        }
        found
    }

    /// The state of an agent that does not answer, with the reason. `template` is the digest that its pod
    /// should have.
    pub(super) fn state(&self, template: &str) -> (AgentState, String) {
        let (state, reason) = match (&self.claim, &self.set, &self.pod) {
            (Some(claim), ..) if claim["status"]["phase"] == "Lost" => {
                (AgentState::Lost, "its volume is deleted")
            }
            (claim, ..) if claim.as_ref().is_none_or(is_deleted) => {
                (AgentState::Lost, "its claim is deleted")
            }
            (_, None, _) => (AgentState::Ended, "its StatefulSet is deleted"),
            (_, _, None) => (AgentState::Unknown, "its StatefulSet has no pod"),
            (_, _, Some(pod)) => {
                let (name, node) = (text(&pod["metadata"]["name"]), text(&pod["spec"]["nodeName"]));
                return match Pod::of(pod) {
                    Pod::Runs => {
                        (AgentState::Runs, format!("its pod {name} on the node {node} does not answer"))
                    }
                    Pod::Waits(why) | Pod::Unplaced(why) | Pod::Fails(why) => {
                        let state =
                            if self.is_stuck(template) { AgentState::Ended } else { AgentState::Unknown };
                        (state, format!("its pod {name} {why}"))
                    }
                };
            }
        };
        (state, reason.to_owned())
    }

    /// Whether a change that was given up has left a pod that does not start.
    pub(super) fn is_stuck(&self, template: &str) -> bool {
        self.pod.as_ref().is_some_and(|pod| {
            pod["metadata"]["annotations"][TEMPLATE] != template && Pod::of(pod) != Pod::Runs
        })
    }

    /// The volume of a pod that has no node.
    pub(super) fn awaited_volume(&self) -> Option<&str> {
        self.pod.as_ref().filter(|pod| pod["spec"]["nodeName"].is_null())?;
        self.claim.as_ref()?["spec"]["volumeName"].as_str()
    }
}

impl Pod {
    /// The reasons follow the name of the pod in a sentence.
    pub(super) fn of(pod: &Value) -> Pod {
        let (status, node) = (&pod["status"], text(&pod["spec"]["nodeName"]));
        let with = |list, key, value| items(&status[list]).find(|item| item[key] == value);
        let state = with("containerStatuses", "name", CONTAINER).map_or(&Value::Null, |it| &it["state"]);
        let (waiting, ended) = (&state["waiting"], &state["terminated"]);
        match with("conditions", "type", "PodScheduled").filter(|it| it["status"] == "False") {
            _ if is_deleted(pod) => Pod::Waits(format!("is being stopped on the node {node}")),
            Some(unscheduled) => {
                // The rest says that no other pod can be removed for it.
                let all = cause(unscheduled);
                let why = [" preemption:", " no new claims"]
                    .iter()
                    .fold(&*all, |why, rest| why.split(rest).next().unwrap_or_default());
                let pending = if why.contains(UNBOUND) { Pod::Waits } else { Pod::Unplaced };
                pending(format!("is pending: {why}"))
            }
            None if state["running"].is_object() => Pod::Runs,
            None if ended.is_object() => {
                Pod::Fails(format!("has exited with code {}: {}", ended["exitCode"], cause(ended)))
            }
            None if status["phase"] == "Failed" => Pod::Fails(format!("has failed: {}", cause(status))),
            None if waiting.is_object() && !STARTING.contains(&text(&waiting["reason"])) => {
                Pod::Fails(format!("does not start: {}", cause(waiting)))
            }
            None if node.is_empty() => {
                Pod::Waits("is pending: it waits for a node and its volume".to_owned())
            }
            None => Pod::Waits(format!("is pending: the node {node} pulls its image and mounts its volume")),
        }
    }
}

pub(super) fn is_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// The label and its value by which a volume names the only node that has it.
pub(super) fn node_of(volume: &Value) -> Option<(&str, &str)> {
    let [term] = volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"].as_array()?.as_slice()
    else {
        return None;
    };
    items(&term["matchExpressions"]).find_map(|rule| {
        let (label, [node]) = (text(&rule["key"]), rule["values"].as_array()?.as_slice()) else {
            return None;
        };
        let names_node = rule["operator"] == "In" && NODE_LABELS.iter().any(|end| label.ends_with(end));
        names_node.then_some((label, text(node)))
    })
}

fn cause(status: &Value) -> String {
    let parts = [text(&status["reason"]), text(&status["message"])];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", ")
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn container(state: Value) -> Value {
        let mut pod = json!({ "kind": "Pod", "metadata": { "name": "p" }, "spec": { "nodeName": "n" } });
        pod["status"]["containerStatuses"] =
            json!([{ "name": "sidecar", "state": { "running": {} } }, { "name": CONTAINER }]);
        pod["status"]["containerStatuses"][1]["state"] = state;
        pod
    }

    #[test]
    fn only_a_lost_claim_or_volume_is_a_loss() {
        let (claim, set) = (json!({ "kind": "PersistentVolumeClaim" }), json!({ "kind": "StatefulSet" }));
        let deleted = json!({ "kind": "PersistentVolumeClaim", "metadata": { "deletionTimestamp": "t" } });
        let unbound = json!({ "kind": "PersistentVolumeClaim", "status": { "phase": "Lost" } });
        let condition =
            json!({ "type": "PodScheduled", "status": "False", "message": "0/3 nodes. preemption: no" });
        let stuck =
            json!({ "kind": "Pod", "metadata": { "name": "p" }, "status": { "conditions": [condition] } });
        let mut pending = stuck.clone();
        pending["metadata"]["annotations"][TEMPLATE] = "t".into();
        let runs = container(json!({ "running": {} }));
        for (objects, state, reason) in [
            (vec![&set, &pending], AgentState::Lost, "its claim is deleted"),
            (vec![&deleted, &set, &runs], AgentState::Lost, "its claim is deleted"),
            (vec![&unbound, &set, &pending], AgentState::Lost, "its volume is deleted"),
            (vec![&claim], AgentState::Ended, "its StatefulSet is deleted"),
            (vec![&claim, &set], AgentState::Unknown, "its StatefulSet has no pod"),
            (vec![&claim, &set, &pending], AgentState::Unknown, "its pod p is pending: 0/3 nodes."),
            (vec![&claim, &set, &stuck], AgentState::Ended, "its pod p is pending: 0/3 nodes."),
            (vec![&claim, &set, &runs], AgentState::Runs, "its pod p on the node n does not answer"),
        ] {
            assert_eq!(
                Found::among(objects.into_iter().cloned().collect()).state("t"),
                (state, reason.to_owned())
            );
        }
    }

    #[test]
    fn a_slow_pull_is_waited_for_and_a_failed_one_is_not() {
        let waiting = |reason| Pod::of(&container(json!({ "waiting": { "reason": reason } })));
        assert!(matches!(waiting("ContainerCreating"), Pod::Waits(_)));
        assert_eq!(waiting("ImagePullBackOff"), Pod::Fails("does not start: ImagePullBackOff".to_owned()));
    }

    #[test]
    fn a_volume_of_a_zone_or_of_several_nodes_needs_no_single_node() {
        let needs = |key, values: &[&str]| {
            let term = json!({ "matchExpressions": [{ "key": key, "operator": "In", "values": values }] });
            node_of(&json!({ "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } } } }))
                .is_some()
        };
        assert!(needs("kubernetes.io/hostname", &["a"]));
        assert!(
            !needs("kubernetes.io/hostname", &["a", "b"]) && !needs("topology.kubernetes.io/zone", &["a"])
        );
    }
}
