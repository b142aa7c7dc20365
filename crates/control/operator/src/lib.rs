//! The operator of one namespace in a Kubernetes cluster. It turns each `ReplicatedService` into a
//! description, and leaves the rest to `orchestrator`, as the command line does.
//!
//! ```text
//!   a controller for each resource:  spec --> description --> program --> restore, apply --> record
//!                                    record and listed objects --> objects to write, replicas to replace
//!                                    supervisor --> status, events
//! ```
//!
//! The administrator's keys are on the volume of its pod, so it needs no election. It executes no program of
//! a resource: a short-lived pod packs and fuzzes that, and another replays an archive.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod api;
mod archive;
mod change;
mod controller;
mod description;
mod gateway;
mod manifests;
mod monitor;
mod objects;
mod repair;
mod replay;
mod resource;
mod service;
mod status;
mod uploads;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::Value;
use smr_machines::kubernetes::{Kubectl, KubectlError, delete_earlier_trials};
use smr_node::monitoring::{Endpoint, MonitoringAddress};
use smr_records::service::Home;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::info;

use api::{Api, Hold, LastError};
use controller::Listed;
pub use manifests::{DEFINITION, Manifests};
use monitor::Monitor;
pub use replay::replay;
use resource::Resource;
use status::words;
pub use uploads::{Upload, Uploads};

/// Between two lists. Health comes from the replicas, so only changes of resources wait for this.
const LIST_EVERY: Duration = Duration::from_secs(2);

/// Between two lists of the objects, which are many more.
const OBJECTS_EVERY: Duration = Duration::from_secs(6);

/// Kubernetes kills a pod 30 s after it has asked it to stop.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(25);

struct Running {
    uid: String,
    /// `None` once the resource is gone. The controller ends then.
    resource: Option<watch::Sender<Resource>>,
    thread: JoinHandle<()>,
}

/// Runs a controller for each resource, until `stopped`. Services continue without the operator, and without
/// the API server.
///
/// # Errors
/// The system refuses a thread.
pub async fn operate(
    home: Home,
    kubectl: Kubectl,
    monitoring: MonitoringAddress,
    stopped: impl Future<Output = ()>,
) -> io::Result<()> {
    let (api, monitor, objects) = (Api(kubectl), Arc::new(Monitor::new()), watch::Sender::default());
    let _endpoint = Endpoint::start(monitoring, None, monitor.clone()).await;
    info!(namespace = api.0.namespace, "the operator begins");
    // It outlives the lists: without it, each controller would begin to undo its attempt.
    let mut running = BTreeMap::new();
    tokio::select! {
        result = list_resources(&mut running, &home, &api, objects.subscribe(), &monitor) => result?,
        () = list_objects(&api, &objects) => {}
        () = stopped => {}
    }
    let releasing = async {
        let mut last_error = LastError::default();
        while last_error.note(release_namespace(&api).await, "cannot check the finalizers").is_none() {
            sleep(LIST_EVERY).await;
        }
    };
    let _ = timeout(RELEASE_TIMEOUT, releasing).await;
    Ok(())
}

async fn list_resources(
    running: &mut BTreeMap<String, Running>,
    home: &Home,
    api: &Api,
    objects: Listed,
    monitor: &Monitor,
) -> io::Result<()> {
    let mut last_error = LastError::default();
    change::remove_scratch(home);
    last_error.note(delete_earlier_trials(&api.0).await, "cannot delete the Jobs of the previous operator");
    loop {
        let resources = api.resources().await;
        monitor.listed(resources.clone().map_err(words));
        if let Some(resources) = last_error.note(resources, "cannot list the resources") {
            follow(running, resources, home, api, &objects)?;
        }
        sleep(LIST_EVERY).await;
    }
}

/// After an error the list is empty. Each controller then lists the objects itself, and reports the error.
async fn list_objects(api: &Api, objects: &watch::Sender<Arc<[Value]>>) {
    loop {
        objects.send_replace(api.objects().await.unwrap_or_default().into());
        sleep(OBJECTS_EVERY).await;
    }
}

/// A deleted namespace gets no further operator, so this one removes the finalizers. It still has its rights,
/// because Kubernetes deletes the pods of a namespace before all other objects (KEP-5080).
async fn release_namespace(api: &Api) -> Result<(), KubectlError> {
    if api.is_namespace_deleted().await? {
        for resource in api.resources().await?.iter().filter(|resource| resource.has_finalizer()) {
            api.hold(&resource.metadata, Hold::Released).await?;
        }
    }
    Ok(())
}

/// A name has one controller at a time, also if its resource was deleted and created again.
fn follow(
    running: &mut BTreeMap<String, Running>,
    resources: Vec<Resource>,
    home: &Home,
    api: &Api,
    objects: &Listed,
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
            let thread = controller::spawn(home.clone(), api.clone(), objects.clone(), receiver)?;
            running.insert(name, Running { uid, resource: Some(sender), thread });
        }
    }
    Ok(())
}
