//! Runs and watches containers.

use std::collections::HashMap;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, VolumeCreateRequest};
use bollard::query_parameters::{
    CreateContainerOptions, InspectContainerOptions, ListVolumesOptions, LogsOptions, RemoveContainerOptions,
    RemoveVolumeOptions, StartContainerOptions, StopContainerOptions,
};
use futures_util::{Stream, StreamExt};

use super::{CALL_MAX, Engine};
use crate::container::{Container, REPLICA_LABEL, SERVICE_LABEL, State};
use crate::error::EngineError;

/// How long an engine may take to start a container.
pub(super) const START_MAX: Duration = Duration::from_secs(60);

/// Most bytes of a log that are returned.
pub const LOGS_BYTES_MAX: usize = 4 << 20;

impl Engine {
    /// Makes and starts a container, and its volume if there is none of this name.
    ///
    /// # Errors
    /// The name or a port is taken, or the engine refuses. Then no container is left, but the volume stays.
    pub async fn run(&self, container: &Container) -> Result<(), EngineError> {
        let name = checked(&container.name)?;
        self.own_volume(container).await?;
        let options =
            CreateContainerOptions { name: Some(name.to_owned()), ..CreateContainerOptions::default() };
        let created = self.docker.create_container(Some(options), container.body());
        let created = self.call(&format!("make the container {name}"), CALL_MAX, created).await;
        created.map_err(|error| match error {
            EngineError::Refused { code: 409, address, .. } => {
                EngineError::NameTaken { address, name: name.to_owned() }
            }
            error => error,
        })?;
        match self.start(name).await {
            Err(EngineError::Refused { address, what, why, code }) => {
                self.remove(name).await?;
                Err(match container.taken_port(&why) {
                    Some(port) => EngineError::PortTaken { address, port },
                    None => EngineError::Refused { address, what, why, code },
                })
            }
            started => started,
        }
    }

    /// Starts a container again that was stopped.
    ///
    /// # Errors
    /// The engine has no such container, or cannot start it.
    pub async fn start(&self, name: &str) -> Result<(), EngineError> {
        let started = self.docker.start_container(checked(name)?, None::<StartContainerOptions>);
        self.missing(name, self.call(&format!("start {name}"), START_MAX, started).await).map(drop)
    }

    /// # Errors
    /// The engine does not answer.
    pub async fn state(&self, name: &str) -> Result<State, EngineError> {
        let found = self.find(name).await?;
        Ok(found.and_then(|found| found.state).map_or(State::Missing, State::from))
    }

    /// Asks a program to end, and kills it when `grace` has passed. The engine does not start it again. A
    /// container that is missing or has ended is no error.
    ///
    /// # Errors
    /// The container is not one of ours, or the engine does not answer.
    pub async fn stop(&self, name: &str, grace: Duration) -> Result<(), EngineError> {
        let Some(id) = self.find_own(name).await? else { return Ok(()) };
        let grace_s = i32::try_from(grace.as_secs()).unwrap_or(i32::MAX);
        let options = StopContainerOptions { t: Some(grace_s), ..StopContainerOptions::default() };
        let stopped = self.docker.stop_container(&id, Some(options));
        self.call(&format!("stop {name}"), grace.saturating_add(CALL_MAX), stopped).await.map(drop)
    }

    /// Removes a container, and kills its program if it runs. A missing one is no error. Its volume stays.
    ///
    /// # Errors
    /// The container is not one of ours, or the engine does not answer.
    pub async fn remove(&self, name: &str) -> Result<(), EngineError> {
        let Some(id) = self.find_own(name).await? else { return Ok(()) };
        // Also removes volumes without a name.
        let options = RemoveContainerOptions { force: true, v: true, link: false };
        let removed = self.docker.remove_container(&id, Some(options));
        self.call(&format!("remove {name}"), START_MAX, removed).await
    }

    /// # Errors
    /// The volume is not one of ours, or the engine does not answer.
    pub async fn has_volume(&self, name: &str) -> Result<bool, EngineError> {
        let volume = self.docker.inspect_volume(checked(name)?);
        match self.call(&format!("show the volume {name}"), CALL_MAX, volume).await {
            Err(EngineError::Refused { code: 404, .. }) => Ok(false),
            volume => self.check_owner(name, &volume?.labels).map(|()| true),
        }
    }

    /// Whether a volume belongs to a service with this name.
    ///
    /// # Errors
    /// The engine does not answer.
    pub async fn has_volumes_of(&self, service: &str) -> Result<bool, EngineError> {
        let filters = HashMap::from([("label".to_owned(), vec![format!("{SERVICE_LABEL}={service}")])]);
        let listed = self.docker.list_volumes(Some(ListVolumesOptions { filters: Some(filters) }));
        Ok(self.call("list the volumes", CALL_MAX, listed).await?.volumes.is_some_and(|all| !all.is_empty()))
    }

    /// Removes a volume with everything in it. A missing one is no error.
    ///
    /// # Errors
    /// The volume is not one of ours, a container uses it, or the engine does not answer.
    pub async fn remove_volume(&self, name: &str) -> Result<(), EngineError> {
        if !self.has_volume(name).await? {
            return Ok(());
        }
        let removed = self.docker.remove_volume(name, None::<RemoveVolumeOptions>);
        self.call(&format!("remove the volume {name}"), START_MAX, removed).await
    }

    /// The last lines that a program wrote to standard output and standard error.
    ///
    /// # Errors
    /// The engine has no such container, or does not answer.
    pub async fn logs(&self, name: &str, lines: usize) -> Result<String, EngineError> {
        let options =
            LogsOptions { stdout: true, stderr: true, tail: lines.to_string(), ..LogsOptions::default() };
        let read = collect(self.docker.logs(checked(name)?, Some(options)), LOGS_BYTES_MAX);
        let read = self.call(&format!("show the log of {name}"), CALL_MAX, read).await;
        self.missing(name, read).map(|log| String::from_utf8_lossy(&log).into_owned())
    }

    /// Makes the volume of a container, or checks that the existing one is ours.
    async fn own_volume(&self, container: &Container) -> Result<(), EngineError> {
        let name = checked(&container.volume)?;
        let volume = VolumeCreateRequest {
            name: Some(name.to_owned()),
            labels: Some(container.ownership().collect()),
            ..VolumeCreateRequest::default()
        };
        let volume = self.docker.create_volume(volume);
        let volume = self.call(&format!("make the volume {name}"), CALL_MAX, volume).await?;
        self.check_owner(name, &volume.labels)
    }

    async fn find(&self, name: &str) -> Result<Option<ContainerInspectResponse>, EngineError> {
        let found = self.docker.inspect_container(checked(name)?, None::<InspectContainerOptions>);
        match self.call(&format!("show {name}"), CALL_MAX, found).await {
            Err(EngineError::Refused { code: 404, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Identifies a container for ever, while its name may pass to another one. Refuses those that others
    /// made.
    async fn find_own(&self, name: &str) -> Result<Option<String>, EngineError> {
        Ok(self.inspect_own(name).await?.and_then(|found| found.id))
    }

    pub(super) async fn inspect_own(
        &self,
        name: &str,
    ) -> Result<Option<ContainerInspectResponse>, EngineError> {
        let Some(found) = self.find(name).await? else { return Ok(None) };
        let labels = found.config.as_ref().and_then(|config| config.labels.clone()).unwrap_or_default();
        self.check_owner(name, &labels)?;
        Ok(Some(found))
    }

    fn check_owner(&self, name: &str, labels: &HashMap<String, String>) -> Result<(), EngineError> {
        match [SERVICE_LABEL, REPLICA_LABEL].iter().all(|label| labels.contains_key(*label)) {
            true => Ok(()),
            false => Err(EngineError::Foreign { address: self.address.to_string(), name: name.to_owned() }),
        }
    }

    fn missing<T>(&self, name: &str, answer: Result<T, EngineError>) -> Result<T, EngineError> {
        answer.map_err(|error| match error {
            EngineError::Refused { code: 404, address, .. } => {
                EngineError::Missing { address, name: name.to_owned() }
            }
            error => error,
        })
    }
}

/// The rule of engines. Other names could change the meaning of a request.
fn checked(name: &str) -> Result<&str, EngineError> {
    let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.len() > 1
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    is_valid.then_some(name).ok_or_else(|| EngineError::Name { name: name.to_owned() })
}

/// The beginning of an answer in parts.
pub(super) async fn collect<T: AsRef<[u8]>>(
    parts: impl Stream<Item = Result<T, Error>>,
    bytes_max: usize,
) -> Result<Vec<u8>, Error> {
    let (mut parts, mut all) = (std::pin::pin!(parts), Vec::new());
    while all.len() < bytes_max
        && let Some(part) = parts.next().await
    {
        all.extend_from_slice(part?.as_ref());
    }
    all.truncate(bytes_max);
    Ok(all)
}
