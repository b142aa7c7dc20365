//! Agents in the pods of a Kubernetes cluster, which the system's `kubectl` reaches.
//!
//! ```text
//!   for each replica:    a claim with its keys and data, which no other object owns
//!                        a StatefulSet of one pod, which Kubernetes starts again wherever the claim allows
//!                        a Service, which keeps its address
//!                        a Secret with the agent's token, until the agent has used it
//!   for each namespace:  a disruption budget
//! ```
//!
//! An eviction or a new address of a pod is a restart of its replica. Only a lost volume is a replacement.

pub mod budget;
mod drift;
mod facts;
mod kubectl;
mod objects;
mod trial;
mod waiting;

use std::time::Duration;

use serde_json::{Value, json};
use smr_plan::place::Host;
use smr_plan::{Cluster, Millicores, Place, ServiceName};
use smr_text::untrusted::one_line;
use tokio::time::{Instant, sleep, timeout};

use super::ProviderError;
use crate::new_agent::{AgentState, NewAgent, Remains};
use facts::Found;
use objects::{AGENT_LABEL, CONTAINER, Objects, template_digest};
use waiting::Waiter;

pub use drift::{Footprint, Object};
pub use kubectl::{Kubectl, KubectlError};
pub use objects::MANAGED_BY;
pub(super) use objects::name;
pub use trial::{PodVerb, delete_earlier_trials, run_once};
pub(super) use waiting::is_supervising;
pub use waiting::reporting_waits;
pub use waiting::supervising;

/// Each pod has this variable.
const IN_POD: &str = "KUBERNETES_SERVICE_HOST";

/// How long each question about a silent agent may delay a look at its service.
const LOOK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long deleted objects may take to disappear.
const END_TIMEOUT: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(500);

const KINDS: &str = "persistentvolumeclaims,statefulsets,pods";

pub(super) struct Pods {
    place: Place,
    cluster: Cluster,
    kubectl: Kubectl,
}

/// The host name of an agent, unless the address of its place leads to it.
pub(super) fn own_host(place: &Place, agent: &NewAgent) -> Option<Host> {
    place.is_cluster_internal().then(|| Host::Name(format!("{}.{}", name(agent), place.address)))
}

/// Whether a pod did not start because no node takes it, or because of a quota.
pub fn lacks_room(error: &ProviderError) -> bool {
    matches!(error, ProviderError::Unplaced { .. }) || error.to_string().contains("exceeded quota")
}

impl Pods {
    pub(super) fn new(place: &Place, cluster: &Cluster) -> Pods {
        Pods { place: place.clone(), cluster: cluster.clone(), kubectl: Kubectl::of(cluster) }
    }

    /// Checks that this process can reach an agent there, and that the cluster would accept its pod.
    pub(super) async fn check(&self, agent: &NewAgent) -> Result<(), ProviderError> {
        self.check_reach()?;
        let checked = async { self.kubectl.dry_run(&self.stateful_set(agent).await?).await };
        checked.await.map_err(|error| self.failed(error))
    }

    /// Starts an agent, and waits until its container runs. Returns false if one of its ports is in use.
    pub(super) async fn start(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        self.check_reach()?;
        let started = match self.create(agent).await {
            Ok(false) => return Ok(false),
            Ok(true) => self
                .await_pod(
                    &name(agent),
                    if agent.token.is_some() && !agent.is_interim {
                        Waiter::Patient
                    } else {
                        Waiter::Hurried
                    },
                )
                .await
                .map(|_| true),
            Err(error) => Err(self.failed(error)),
        };
        if started.is_err() && agent.token.is_some() {
            // The reason matters more than what may be left.
            let _ = self.remove(agent, Remains::Nothing).await;
        }
        started
    }

    /// A token that stays is of no use: an agent proves its key only once.
    pub(super) async fn delete_token(&self, agent: &NewAgent) {
        let _ = self.kubectl.delete(&[format!("secret/{}", name(agent))]).await;
    }

    /// The state of an agent that does not answer, and the cluster's reason for that.
    pub(super) async fn examine(&self, agent: &NewAgent) -> (AgentState, Option<String>) {
        let unknown = |why: &dyn ToString| {
            (
                AgentState::Unknown,
                Some(format!("neither its pod nor its cluster answers: {}", why.to_string())),
            )
        };
        let found = match timeout(LOOK_TIMEOUT, self.find(agent)).await {
            Ok(Ok(found)) => found,
            Ok(Err(error)) => return unknown(&error),
            Err(_) => return unknown(&format!("`kubectl` takes more than {LOOK_TIMEOUT:?}")),
        };
        // What is known of the pod stands if the cluster is slow, or the user lacks the right to see nodes.
        let (state, reason) = match timeout(LOOK_TIMEOUT, self.deleted_node(&found)).await {
            Ok(Ok(Some(node))) => {
                (AgentState::Lost, format!("its volume was on the node {node}, which is deleted"))
            }
            _ => found.state(&template_digest(&self.place)),
        };
        (state, Some(one_line(&reason)))
    }

    pub(super) async fn has_claim(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        Ok(self.find(agent).await.map_err(|error| self.failed(error))?.claim.is_some())
    }

    pub(super) async fn has_service(&self, service: &ServiceName) -> Result<bool, ProviderError> {
        let claims = self.kubectl.list("persistentvolumeclaims", &objects::of_name(service)).await;
        Ok(!claims.map_err(|error| self.failed(error))?.iter().all(facts::is_deleted))
    }

    /// The names of all agents that have a claim in the namespace.
    pub(super) async fn agents(&self) -> Result<Vec<String>, ProviderError> {
        let claims = self.kubectl.list("persistentvolumeclaims", AGENT_LABEL).await;
        let name = |claim: &Value| Some(claim["metadata"]["name"].as_str()?.to_owned());
        Ok(claims.map_err(|error| self.failed(error))?.iter().filter_map(name).collect())
    }

    /// The last line that the agent wrote.
    pub(super) async fn last_line(&self, agent: &NewAgent) -> Option<String> {
        let pod = format!("{}-0", name(agent));
        let log = self.kubectl.run(&["logs", &pod, "--container", CONTAINER, "--tail=1"], None).await.ok()?;
        log.lines().last().filter(|line| *line != super::agent::LISTENS.trim_end()).map(one_line)
    }

    /// Changes the processor limit of a pod that runs. The next pod has the upper bound of its template.
    pub(super) async fn resize(&self, name: &str, limit: Millicores) -> Result<(), ProviderError> {
        let container =
            json!({ "name": CONTAINER, "resources": { "limits": { "cpu": format!("{}m", limit.0) } } });
        let patch = json!({ "spec": { "containers": [container] } }).to_string();
        let words = ["patch", "pod", &format!("{name}-0"), "--subresource=resize", "--patch", &patch];
        self.kubectl.run(&words, None).await.map(drop).map_err(|error| self.failed(error))
    }

    /// With its data, an agent keeps its Service, and so its ports.
    pub(super) async fn remove(&self, agent: &NewAgent, remains: Remains) -> Result<(), ProviderError> {
        let removed = async {
            self.delete_pod(agent, remains).await?;
            if remains == Remains::Nothing {
                self.kubectl.delete(&[format!("service/{}", name(agent))]).await?;
                budget::delete_if_unused(&self.kubectl, agent).await?;
            }
            Ok(())
        };
        removed.await.map_err(|error| self.failed(error))
    }

    fn check_reach(&self) -> Result<(), ProviderError> {
        if !self.place.is_cluster_internal() || std::env::var_os(IN_POD).is_some() {
            return Ok(());
        }
        let why = "without `address` and `ports`, only pods of its cluster reach its replicas, and this command \
                   runs outside. Name an address that leads to the nodes, and a range of node ports";
        Err(ProviderError::Site { place: self.place.name.clone(), why: why.to_owned() })
    }

    async fn create(&self, agent: &NewAgent) -> Result<bool, KubectlError> {
        let objects = self.objects(agent);
        match self.kubectl.apply(&objects.service()).await {
            Err(error) if error.is_port_taken() => return Ok(false),
            applied => applied?,
        }
        if let Some(token) = &agent.token {
            // An interrupted deployment may have left them. Nothing is lost, because no record knows them.
            self.delete_pod(agent, Remains::Nothing).await?;
            self.kubectl.create(&[objects.secret(token), objects.claim()]).await?;
            if let Some(budget) = budget::of_interim(agent) {
                self.kubectl.apply(&budget).await?;
            }
        } else if self.find(agent).await?.is_stuck(&template_digest(&self.place)) {
            self.delete_pod(agent, Remains::Data).await?;
        }
        self.kubectl.apply(&self.stateful_set(agent).await?).await.map(|()| true)
    }

    /// Without data that remain, the pod may be on a node that never confirms its end. It has no keys that
    /// its successor could contradict, so it is deleted by force.
    async fn delete_pod(&self, agent: &NewAgent, remains: Remains) -> Result<(), KubectlError> {
        let (name, began) = (name(agent), Instant::now());
        let mut words = vec![format!("statefulset/{name}"), format!("pod/{name}-0")];
        if remains == Remains::Nothing {
            words.extend([
                format!("persistentvolumeclaim/{name}"),
                format!("secret/{name}"),
                "--force".to_owned(),
            ]);
        }
        loop {
            self.kubectl.delete(&words).await?;
            let Found { claim, set, pod } = self.find(agent).await?;
            if set.or(pod).or(claim.filter(|_| remains == Remains::Nothing)).is_none() {
                return Ok(());
            }
            if began.elapsed() > END_TIMEOUT {
                return Err(KubectlError::new(&format!("the pod or the claim {name} does not disappear")));
            }
            sleep(POLL).await;
        }
    }

    async fn find(&self, agent: &NewAgent) -> Result<Found, KubectlError> {
        Ok(Found::among(self.kubectl.list(KINDS, &format!("{AGENT_LABEL}={}", name(agent))).await?))
    }

    /// The node that a pending pod needs for its volume, if the cluster no longer has it.
    async fn deleted_node(&self, found: &Found) -> Result<Option<String>, KubectlError> {
        let Some(volume) = found.awaited_volume() else { return Ok(None) };
        let volume = self.kubectl.json(&["get", "persistentvolume", volume], None).await?;
        let Some((label, node)) = facts::node_of(&volume) else { return Ok(None) };
        Ok(self.kubectl.list("nodes", &format!("{label}={node}")).await?.is_empty().then(|| node.to_owned()))
    }

    async fn stateful_set(&self, agent: &NewAgent) -> Result<Value, KubectlError> {
        self.kubectl.patched(self.objects(agent).stateful_set(), self.cluster.pod.as_ref()).await
    }

    fn objects<'a>(&'a self, agent: &'a NewAgent) -> Objects<'a> {
        Objects { place: &self.place, cluster: &self.cluster, agent }
    }

    fn failed(&self, error: KubectlError) -> ProviderError {
        ProviderError::Cluster { place: self.place.name.clone(), error }
    }
}
