//! Gives images to an engine.

use std::time::Duration;

use bollard::body_stream;
use bollard::models::{ContainerConfig, ContainerCreateBody, HealthConfig, ImageInspect};
use bollard::query_parameters::{
    CommitContainerOptionsBuilder, CreateImageOptions, ImportImageOptions, InspectImageOptions,
};
use futures_util::{TryStreamExt, stream};

use super::{CALL_MAX, Engine};
use crate::container::ImageId;
use crate::error::EngineError;
use crate::image::{DATA, PROGRAM, Recipe, USER};

/// How long an engine may take to receive and unpack an image. A cut connection ends the call earlier.
pub(super) const LOAD_MAX: Duration = Duration::from_secs(600);

/// How long an engine may take to fetch an image from its registry.
const PULL_MAX: Duration = Duration::from_mins(30);

impl Engine {
    /// Builds an image in the engine, if the engine does not have it yet.
    ///
    /// # Errors
    /// The program is made for another kind of machine, the engine cannot pull the base, or it does not take
    /// the image.
    pub async fn image(&self, recipe: &Recipe) -> Result<ImageId, EngineError> {
        if recipe.machine() != self.machine {
            return Err(EngineError::Machine {
                program: recipe.program().to_owned(),
                made_for: recipe.machine(),
                address: self.address.to_string(),
                machine: self.machine.clone(),
            });
        }
        let base = match recipe.base() {
            Some(name) => Some(self.base(name).await?),
            None => None,
        };
        // The name of a base may pass to another image.
        let suffix = base.iter().map(|base| format!("-{:.12}", base.0.trim_start_matches("sha256:")));
        let name = recipe.name() + &suffix.collect::<String>();
        if let Some(image) = self.find_image(&name, recipe).await? {
            return Ok(image);
        }
        let what = format!("load the image {name}");
        if let Some(base) = base {
            self.extend(base, recipe, &name).await?;
        } else {
            let archive = body_stream(stream::iter(recipe.archive()));
            let answers = self.docker.import_image(ImportImageOptions::default(), archive, None);
            self.call(&what, LOAD_MAX, answers.try_for_each(|_| async { Ok(()) })).await?;
        }
        self.find_image(&name, recipe).await?.ok_or_else(|| self.lost_image(what))
    }

    /// The image with this name. The engine pulls it if it has none.
    async fn base(&self, name: &str) -> Result<ImageId, EngineError> {
        let what = format!("pull the image {name}");
        if self.inspect(name).await?.is_none() {
            let options =
                CreateImageOptions { from_image: Some(tagged(name)), ..CreateImageOptions::default() };
            let answers = self.docker.create_image(Some(options), None, None);
            self.call(&what, PULL_MAX, answers.try_for_each(|_| async { Ok(()) })).await?;
        }
        self.inspect(name).await?.and_then(|image| image.id).map(ImageId).ok_or_else(|| self.lost_image(what))
    }

    /// Copies the files of a recipe into a container of `base`, and commits that as the image `name`.
    async fn extend(&self, base: ImageId, recipe: &Recipe, name: &str) -> Result<(), EngineError> {
        let none = HealthConfig { test: Some(vec!["NONE".to_owned()]), ..HealthConfig::default() };
        // The image inherits these from the container.
        let body = ContainerCreateBody {
            image: Some(base.0),
            entrypoint: Some(recipe.command_line(PROGRAM)),
            user: Some(format!("{USER}:{USER}")),
            labels: Some(recipe.labels().into()),
            healthcheck: Some(none),
            stop_signal: Some("SIGTERM".to_owned()),
            ..ContainerCreateBody::default()
        };
        let container = self.create_scratch(body).await?;
        let committed = async {
            self.upload(&container, "/", recipe.layer()).await?;
            let (repo, tag) = name.split_once(':').expect("the name of a recipe has a tag");
            let options = CommitContainerOptionsBuilder::new().container(&container).repo(repo).tag(tag);
            let config = ContainerConfig { working_dir: Some(DATA.to_owned()), ..ContainerConfig::default() };
            let committed = self.docker.commit_container(options.build(), config);
            self.call(&format!("make the image {name}"), LOAD_MAX, committed).await.map(drop)
        };
        let committed = committed.await;
        committed.and(self.remove_scratch(&container).await)
    }

    async fn find_image(&self, name: &str, recipe: &Recipe) -> Result<Option<ImageId>, EngineError> {
        let Some(image) = self.inspect(name).await? else { return Ok(None) };
        let labels = image.config.and_then(|config| config.labels).unwrap_or_default();
        Ok(image.id.filter(|_| recipe.is_in(labels.iter())).map(ImageId))
    }

    async fn inspect(&self, name: &str) -> Result<Option<ImageInspect>, EngineError> {
        let inspected = self.docker.inspect_image(name, None::<InspectImageOptions>);
        match self.call(&format!("show the image {name}"), CALL_MAX, inspected).await {
            Err(EngineError::Refused { code: 404, .. }) => Ok(None),
            image => image.map(Some),
        }
    }

    fn lost_image(&self, what: String) -> EngineError {
        let why = "it took the image and does not have it".to_owned();
        EngineError::Refused { address: self.address.to_string(), what, why, code: 0 }
    }
}

/// The name with the usual tag, if it has none. An engine would otherwise pull all tags.
fn tagged(name: &str) -> String {
    let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_tag { name.to_owned() } else { format!("{name}:latest") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tag_is_pulled() {
        assert_eq!(["node", "host:5000/node"].map(tagged), ["node:latest", "host:5000/node:latest"]);
        for name in ["node:24", "host:5000/node:24", "node@sha256:00"] {
            assert_eq!(tagged(name), name);
        }
    }
}
