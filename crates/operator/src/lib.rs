//! The operator of one namespace in a Kubernetes cluster. It turns each `ReplicatedService` into a
//! description, and leaves the rest to `cloud`, as the command line does.
//!
//! ```text
//!   list the resources --> a controller for each:  resource --> description --> program --> apply
//!                                                  supervisor --> status of the resource, descriptor
//! ```
//!
//! The administrator's keys are on the volume of its pod, so it needs no election. It executes no program of
//! a resource: a short-lived pod packs and fuzzes that.
//!
//! **Internal to SMRCloud**: its interface may change with any release. See `docs/stability.md`.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod api;
mod change;
mod controller;
mod description;
mod manifests;
mod resource;
mod status;

use std::collections::BTreeMap;
use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

use smr_cloud::Home;
use smr_cloud::provider::kubernetes::Kubectl;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use api::Api;
pub use manifests::Manifests;
use resource::Resource;

/// Between two lists. Health comes from the replicas, so only changes of resources wait for this.
const LIST_EVERY: Duration = Duration::from_secs(2);

struct Running {
    uid: String,
    /// `None` once the resource is gone. The controller ends then.
    resource: Option<watch::Sender<Resource>>,
    thread: JoinHandle<()>,
}

/// Runs a controller for each resource, without end. Services continue while the API server is away.
///
/// # Errors
/// The system refuses a thread.
pub async fn operate(home: Home, kubectl: Kubectl) -> io::Result<()> {
    let (api, mut running, mut last_error) = (Api(kubectl), BTreeMap::new(), None);
    change::remove_scratch(&home);
    info!(namespace = api.0.namespace, "the operator begins");
    loop {
        match api.resources().await {
            Ok(resources) => {
                last_error = None;
                follow(&mut running, resources, &home, &api)?;
            }
            Err(error) if last_error.as_ref() == Some(&error) => {}
            Err(error) => {
                warn!(%error, "cannot list the resources");
                last_error = Some(error);
            }
        }
        sleep(LIST_EVERY).await;
    }
}

/// A name has one controller at a time, also if its resource was deleted and created again.
fn follow(
    running: &mut BTreeMap<String, Running>,
    resources: Vec<Resource>,
    home: &Home,
    api: &Api,
) -> io::Result<()> {
    running.retain(|_, controller| !controller.thread.is_finished());
    for controller in running.values_mut() {
        controller.resource.take_if(|_| resources.iter().all(|it| it.metadata.uid != controller.uid));
    }
    for resource in resources {
        let (name, uid) = (resource.metadata.name.clone(), resource.metadata.uid.clone());
        if let Some(controller) = running.get(&name) {
            controller.resource.iter().for_each(|sender| drop(sender.send_replace(resource.clone())));
        } else {
            let (sender, receiver) = watch::channel(resource);
            let thread = controller::spawn(home.clone(), api.clone(), receiver)?;
            running.insert(name, Running { uid, resource: Some(sender), thread });
        }
    }
    Ok(())
}
