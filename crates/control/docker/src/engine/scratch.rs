//! Containers that exist for one call, and that no service owns.

use std::time::{Duration, SystemTime};

use bollard::body_full;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{
    CreateContainerOptions, LogsOptions, RemoveContainerOptions, UploadToContainerOptions,
};
use futures_util::TryStreamExt;
use hyper::body::Bytes;

use super::containers::{LOGS_BYTES_MAX, START_MAX, collect};
use super::images::LOAD_MAX;
use super::{CALL_MAX, Engine};
use crate::container::confined;
use crate::error::EngineError;
use crate::image::{DATA, Recipe, archive_of};

/// The program that runs once, in [`DATA`].
const FILE: &str = "program";

/// How a program has ended, and what it wrote.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Output {
    pub code: i64,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

impl Engine {
    /// Runs a further program in the image of a recipe, without a network. It may write to [`DATA`].
    ///
    /// # Errors
    /// The engine cannot make the image or the container, or the program exceeds the time limit.
    pub async fn run_once(
        &self,
        recipe: &Recipe,
        program: &[u8],
        arguments: &[&str],
        time_limit: Duration,
    ) -> Result<Output, EngineError> {
        let body = ContainerCreateBody {
            image: Some(self.image(recipe).await?.0),
            entrypoint: Some(recipe.command_line_of(&format!("{DATA}/{FILE}"), program)),
            cmd: Some(arguments.iter().copied().map(str::to_owned).collect()),
            host_config: Some(HostConfig { network_mode: Some("none".to_owned()), ..confined(None) }),
            ..ContainerCreateBody::default()
        };
        let container = self.create_scratch(body).await?;
        let output = async {
            self.upload(&container, DATA, archive_of(FILE, program)).await?;
            self.start(&container).await?;
            let code = self.call("finish a trial run", time_limit, self.exit_code(&container)).await?;
            let stdout =
                self.written(&container, LogsOptions { stdout: true, ..LogsOptions::default() }).await?;
            let stderr =
                self.written(&container, LogsOptions { stderr: true, ..LogsOptions::default() }).await?;
            Ok(Output { code, stdout, stderr })
        };
        let output = output.await;
        let removed = self.remove_scratch(&container).await;
        output.and_then(|output| removed.map(|()| output))
    }

    /// Returns the id of a new container. Its name shows its origin, in case this process is killed.
    pub(super) async fn create_scratch(&self, body: ContainerCreateBody) -> Result<String, EngineError> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let name = Some(format!("smrcloud-scratch-{now}"));
        let options = CreateContainerOptions { name, ..CreateContainerOptions::default() };
        let created = self.docker.create_container(Some(options), body);
        Ok(self.call("make a temporary container", START_MAX, created).await?.id)
    }

    pub(super) async fn upload(&self, container: &str, to: &str, archive: Bytes) -> Result<(), EngineError> {
        let options = UploadToContainerOptions { path: to.to_owned(), ..UploadToContainerOptions::default() };
        let uploaded = self.docker.upload_to_container(container, Some(options), body_full(archive));
        self.call("copy a program into a container", LOAD_MAX, uploaded).await
    }

    pub(super) async fn remove_scratch(&self, container: &str) -> Result<(), EngineError> {
        let options = RemoveContainerOptions { force: true, v: true, link: false };
        let removed = self.docker.remove_container(container, Some(options));
        self.call("remove a temporary container", START_MAX, removed).await
    }

    async fn exit_code(&self, container: &str) -> Result<i64, Error> {
        match self.docker.wait_container(container, None).try_for_each(|_| async { Ok(()) }).await {
            Err(Error::DockerContainerWaitError { code, .. }) => Ok(code),
            ended => ended.map(|()| 0),
        }
    }

    async fn written(&self, container: &str, options: LogsOptions) -> Result<Vec<u8>, EngineError> {
        let read = collect(self.docker.logs(container, Some(options)), LOGS_BYTES_MAX);
        self.call("show the output of a trial run", CALL_MAX, read).await
    }
}
